//! Runs `backup cp`: streams a part of a snapshot to this machine. No host stores any of it.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::{SnapshotChoice, named_source, reading_session};
use crate::commands::save_file::file;
use crate::error::{DeployError, UnattendedError};
use crate::operator::Operator;
use crate::session::repository::{on_spare_host, snapshots};
use hoist_compose::Project;
use hoist_engine::archive::ChunkReader;
use hoist_engine::{cp_paths::in_container, unpack::CopyTarget};

/// What to take from a snapshot.
#[derive(Debug, Clone, Copy)]
pub enum SnapshotPart<'a> {
    /// A file or folder, from the top of the volume.
    Path(&'a str),
    Dump,
}

/// Writes a part of a volume's snapshot to a new path, or into an existing folder. Takes no lock.
///
/// # Errors
///
/// The path exists, or restic cannot read the part. Nothing is written then.
pub async fn copy_out(
    project: &Arc<Project>,
    operator: &Operator,
    (volume, part): (&str, SnapshotPart<'_>),
    choice: &SnapshotChoice,
    destination: &Path,
) -> Result<(), DeployError> {
    // The file may no longer have the volume.
    let key = named_source(project, volume).map_or_else(|_| volume.to_owned(), |source| source.key);
    let (path, name) = match part {
        SnapshotPart::Path(path) => {
            let path = in_container(path).display().to_string();
            (format!("/backup/data{path}"), format!("{key}{path}"))
        }
        SnapshotPart::Dump => ("/backup/dump/output".to_owned(), format!("{key}.dump")),
    };
    let (path, mut target) = (path.trim_end_matches('/'), destination.to_owned());
    if target.is_dir() {
        target.extend(Path::new(&name).file_name());
    }
    let unwritable = |error: io::Error| file::unwritable(&target, &error);
    if target.symlink_metadata().is_ok() {
        return Err(unwritable(io::Error::other("it exists; name another destination")).into());
    }
    let folder =
        tempfile::TempDir::with_prefix_in(".hoist-", target.parent().unwrap_or(&target)).map_err(unwritable)?;

    let session = reading_session(project, operator).await?;
    let (scratch, observed) = on_spare_host(&session).await?;
    let all = snapshots(&scratch, &observed, project).await?;
    let (chosen, warnings) = choice.among(&all, &[&key])?;
    warnings.into_iter().for_each(|own| operator.events.emit(own));
    let [snapshot] = chosen[..] else {
        return Err(snapshots::unclear(&key, &chosen).into());
    };
    let ((sender, queue), unfinished) = (mpsc::channel(4), folder.path().join("copy"));
    let (top, root) = (PathBuf::from(&path[1..]), unfinished.clone());
    let writing = tokio::task::spawn_blocking(move || {
        write(
            ChunkReader {
                queue,
                rest: Bytes::new(),
            },
            top,
            root,
        )
    });
    let ended = scratch
        .run_script(&["hoist-read", &snapshot.id, path], Vec::new(), Some(sender))
        .await?;
    let written = writing.await.map_err(io::Error::other).flatten();
    if ended.code == NO_SUCH_PATH {
        let part = match part {
            SnapshotPart::Path(path) => format!("file or folder `{path}`"),
            SnapshotPart::Dump => "dump".to_owned(),
        };
        return Err(UnattendedError::NotInSnapshot {
            id: format!("{:.8}", snapshot.id),
            part,
        }
        .into());
    }
    ended.output(&format!("read {snapshot}"))?;
    written
        .and_then(|()| std::fs::rename(unfinished, &target))
        .map_err(unwritable)?;
    session.note(format!("wrote {} from {snapshot}", target.display()));
    Ok(())
}

/// An exit code of `hoist-read`.
const NO_SUCH_PATH: i64 = 94;

/// Writes what `hoist-read` prints to `root`. Only this user may read it.
fn write(mut printed: impl Read, top: PathBuf, root: PathBuf) -> io::Result<()> {
    let mut kind = [0];
    printed.read_exact(&mut kind)?;
    if kind == *b"f" {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(root)?;
        return io::copy(&mut printed, &mut file).map(drop);
    }
    // restic's archive lacks the folder itself.
    let (mut first, mut header) = (tar::Builder::new(Vec::new()), tar::Header::new_gnu());
    header.set_entry_type(tar::EntryType::Directory);
    header.set_size(0);
    header.set_mode(0o700);
    header.set_mtime(jiff::Timestamp::now().as_second().unsigned_abs());
    first.append_data(&mut header, &top, io::empty())?;
    let target = CopyTarget {
        top,
        root,
        may_be_link: false,
        owners: false,
    };
    target.unpack(first.get_ref().chain(printed)).map(drop)
}
