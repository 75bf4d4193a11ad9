//! Unpacks the archive of a container, which may be hostile.
//!
//! Nothing is written outside the target: an entry must be in a folder that the archive has listed,
//! such a folder is never a link and is never replaced, and files are always created, never opened.

use std::collections::HashSet;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt, lchown, symlink};
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use tar::{EntryType, Header};

use super::cp_paths::located;

/// The destination of a copy on this machine.
pub struct CopyTarget {
    /// The name with which all entries begin; empty for the root of a container.
    pub top: PathBuf,
    /// The path that replaces this name.
    pub root: PathBuf,
    /// Whether `root` may be created as a symbolic link. False if `root` is the destination of the
    /// command, because the next `cp` would follow that link.
    pub may_be_link: bool,
    /// Whether files get the owners of the archive.
    pub owners: bool,
}

#[derive(Default)]
struct Unpacked {
    folders: HashSet<PathBuf>,
    files: HashSet<PathBuf>,
    /// New folders get their modes last, because these may forbid writing.
    new_folders: Vec<(PathBuf, Header)>,
    skipped: Vec<PathBuf>,
}

impl CopyTarget {
    /// Writes the entries, and returns the special files that it has skipped.
    pub fn unpack(&self, archive: impl Read) -> io::Result<Vec<PathBuf>> {
        let mut done = Unpacked::default();
        for entry in tar::Archive::new(archive).entries()? {
            let mut entry = entry?;
            let path = self.path_of(&entry.path()?)?;
            self.add(&mut entry, &path, &mut done)
                .map_err(|error| located(&path, &error))?;
        }
        for (path, header) in done.new_folders.iter().rev() {
            self.set_attributes(&File::open(path)?, path, header)
                .map_err(|error| located(path, &error))?;
        }
        Ok(done.skipped)
    }

    fn path_of(&self, name: &Path) -> io::Result<PathBuf> {
        let parts = name
            .components()
            .filter(|part| !matches!(part, Component::RootDir | Component::CurDir));
        match parts.collect::<PathBuf>().strip_prefix(&self.top) {
            Ok(rest) if rest.components().all(|part| matches!(part, Component::Normal(_))) => {
                Ok(self.root.components().chain(rest.components()).collect())
            }
            _ => Err(io::Error::other(format!(
                "the archive names `{}`, outside the source",
                name.display()
            ))),
        }
    }

    fn add(&self, entry: &mut tar::Entry<'_, impl Read>, path: &Path, done: &mut Unpacked) -> io::Result<()> {
        let is_root = path == self.root;
        if !is_root && !path.parent().is_some_and(|parent| done.folders.contains(parent)) {
            return Err(io::Error::other("its parent is not a folder of the archive"));
        }
        let header = entry.header().clone();
        let link = entry.link_name()?.unwrap_or_default().into_owned();
        match header.entry_type() {
            EntryType::Directory => {
                if !path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
                    fs::DirBuilder::new().mode(0o700).create(path)?;
                    done.new_folders.push((path.to_owned(), header));
                }
                done.folders.insert(path.to_owned());
                return Ok(());
            }
            EntryType::Regular | EntryType::GNUSparse => {
                remove_file(path)?;
                let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
                if io::copy(entry, &mut file)? < entry.size() {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                self.set_attributes(&file, path, &header)?;
            }
            EntryType::Symlink if is_root && !self.may_be_link => {
                return Err(io::Error::other(
                    "the source is a symbolic link; use `--follow-link`, or copy it into a folder",
                ));
            }
            EntryType::Symlink => {
                remove_file(path)?;
                symlink(link, path)?;
                self.set_owner(path, &header)?;
            }
            EntryType::Link => {
                let original = self.path_of(&link)?;
                if !done.files.contains(&original) {
                    return Err(io::Error::other("it links to a file outside the archive"));
                }
                remove_file(path)?;
                fs::hard_link(original, path)?;
            }
            _ => {
                done.skipped.push(path.to_owned());
                return Ok(());
            }
        }
        done.files.insert(path.to_owned());
        Ok(())
    }

    fn set_attributes(&self, file: &File, path: &Path, header: &Header) -> io::Result<()> {
        if let Some(time) = UNIX_EPOCH.checked_add(Duration::from_secs(header.mtime()?)) {
            file.set_modified(time)?;
        }
        // Set-user-ID and set-group-ID bits would give a container's program rights on this
        // machine.
        file.set_permissions(Permissions::from_mode(header.mode()? & 0o1777))?;
        self.set_owner(path, header)
    }

    fn set_owner(&self, path: &Path, header: &Header) -> io::Result<()> {
        if !self.owners {
            return Ok(());
        }
        match lchown(path, header.uid()?.try_into().ok(), header.gid()?.try_into().ok()) {
            // Like `cp -a`: only root can give files to other users.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
            other => other,
        }
    }
}

/// Removes a file or link, if there is one. Fails for a folder.
fn remove_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Follows a download. A tar archive has an end marker, so only a truncated one is read this far.
pub struct Truncated;

impl Read for Truncated {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(ErrorKind::UnexpectedEof.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use EntryType::{Directory, Link, Regular, Symlink};

    /// Unpacks entries (type, name, link) next to a file, and checks that nothing else has changed.
    fn is_accepted(entries: &[(EntryType, &str, &str)]) -> bool {
        let mut archive = tar::Builder::new(Vec::new());
        for (kind, name, link) in entries {
            let mut header = Header::new_gnu();
            // The setters refuse `..`.
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.as_old_mut().linkname[..link.len()].copy_from_slice(link.as_bytes());
            header.set_entry_type(*kind);
            header.set_size(0);
            header.set_mode(0o755);
            header.set_cksum();
            archive.append(&header, io::empty()).unwrap();
        }
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("other"), "kept").unwrap();
        let target = CopyTarget {
            top: "top".into(),
            root: folder.path().join("copy"),
            may_be_link: false,
            owners: false,
        };
        let outcome = target.unpack(archive.into_inner().unwrap().as_slice());
        assert_eq!(fs::read_to_string(folder.path().join("other")).unwrap(), "kept");
        outcome.is_ok()
    }

    #[test]
    fn archive_cannot_write_outside_the_target() {
        let (top, up) = ((Directory, "top/", ""), (Symlink, "top/up", ".."));
        let through = (Regular, "top/up/other", "");
        assert!(is_accepted(&[
            top,
            up,
            (Regular, "top/a", ""),
            (Link, "top/b", "top/a")
        ]));
        assert!(is_accepted(&[
            top,
            (Symlink, "top/a", "../other"),
            (Regular, "top/a", "")
        ]));
        assert!(!is_accepted(&[top, (Regular, "other", "")]));
        assert!(!is_accepted(&[top, (Regular, "top/../other", "")]));
        assert!(!is_accepted(&[top, up, through]));
        assert!(!is_accepted(&[top, up, (Directory, "top/up/", ""), through]));
        assert!(!is_accepted(&[top, (Directory, "top/up/", ""), up, through]));
        assert!(!is_accepted(&[top, up, (Link, "top/a", "top/up/other")]));
        assert!(!is_accepted(&[(Symlink, "top", "other")]));
    }
}
