//! Fixes one moment of volumes that belong together, on their host, for the steps of a backup that upload them.
//!
//! Each volume gets a folder in the project's scratch volume, with one of two entries:
//!
//! - `data`: a copy. It is made while the writers run. Only if something has changed meanwhile are they paused, for the
//!   changed files. No upload is a part of the pause, so a slow repository cannot prolong it.
//! - `last-change`: the time of the newest change, for a large volume that nothing writes to. It needs no space:
//!   `provision/backup.sh` reads the volume itself, and accepts the snapshot if that time is still the same.

mod mirror;
mod pause;

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;
use std::process::ExitCode;

use self::mirror::Mirror;
use self::pause::Pause;
use crate::Failure;
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, backups};

/// Data of up to this size is always copied, which costs less than a repeated upload.
const SMALL: u64 = 64 << 20;
/// Data that has not changed for these seconds will probably not change during its upload.
const QUIET: i64 = 10;
/// The bytes that a copy leaves to the services. A full disk would stop them.
const RESERVE: u64 = 256 << 20;
/// The seconds within which two changes of a file can get the same time, on the coarsest file system.
const GRANULARITY: i64 = 2;
/// The second pass copies what has changed during the first, which may have taken long.
const LIVE_PASSES: usize = 2;

/// Runs the commands [`backups::CAPTURE`] and [`pause::GUARD`]; `None` for any other.
pub(crate) fn run(arguments: &[String]) -> Option<ExitCode> {
    let outcome = match arguments {
        [command, project, attempt, names @ ..] if command == backups::CAPTURE => block_on(async |engine| {
            let is_last = attempt.parse::<u32>()? >= backups::ATTEMPTS;
            let outcome = capture(engine, project, names, is_last).await;
            if !matches!(outcome, Ok(0)) {
                mirror::remove(Path::new(backups::MOMENT))?;
            }
            outcome
        }),
        [command, step, writers @ ..] if command == pause::GUARD => {
            block_on(async |engine| pause::guard(engine, step, writers).await.map(|()| 0))
        }
        _ => return None,
    };
    Some(outcome.map_or_else(
        |error| {
            let _has_no_other_output = writeln!(io::stderr(), "{}", cause_chain(&*error));
            ExitCode::FAILURE
        },
        |code| ExitCode::from(code as u8),
    ))
}

fn block_on(work: impl AsyncFnOnce(&Engine) -> Result<i64, Failure>) -> Result<i64, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async { work(&crate::engine("the host")?).await })
}

/// Returns the exit code.
async fn capture(engine: &Engine, project: &str, names: &[String], is_last: bool) -> Result<i64, Failure> {
    let mut mirrors = prepare(names, is_last)?;
    for _ in 0..LIVE_PASSES {
        for mirror in &mut mirrors {
            let settled_before = flush(mirror.source())?;
            mirror.update(settled_before)?;
        }
        if mirrors.iter().all(Mirror::is_settled) && are_unchanged(&mirrors) {
            return Ok(0);
        }
    }
    let pause = Pause::begin(engine, project, names).await?;
    let updated = mirrors.iter_mut().try_for_each(|mirror| mirror.update(i64::MIN));
    // A process of the host, or of another one, cannot be paused.
    let is_one_moment = are_unchanged(&mirrors);
    let was_in_time = pause.end().await?;
    updated?;
    Ok(if !was_in_time {
        backups::PAUSE_TOO_LONG
    } else if is_one_moment {
        0
    } else {
        backups::CHANGED
    })
}

fn are_unchanged(mirrors: &[Mirror]) -> bool {
    mirrors.iter().all(Mirror::is_unchanged)
}

/// Creates the folder of each volume, and returns the copies to make.
fn prepare(names: &[String], is_last: bool) -> Result<Vec<Mirror>, Failure> {
    let root = Path::new(backups::MOMENT);
    mirror::remove(root)?;
    fs::DirBuilder::new().mode(0o700).create(root)?;
    let disk = rustix::fs::statvfs(root)?;
    let mut free = (disk.f_bavail * disk.f_frsize).saturating_sub(RESERVE);
    let mut mirrors = Vec::new();
    for name in names {
        let source = backups::captured_mount(name);
        let folder = root.join(backups::moment_folder(name));
        fs::create_dir(&folder)?;
        let settled_before = flush(Path::new(&source))?;
        let mut usage = Usage::default();
        usage.add(Path::new(&source))?;
        let needed = usage.bytes + usage.bytes / 10;
        if is_last || usage.bytes <= SMALL || usage.last_change > settled_before - QUIET {
            if needed <= free {
                free -= needed;
                mirrors.push(Mirror::new(source.into(), folder.join("data")));
                continue;
            }
            let [needed, free] = [needed, free].map(hoist_base::size::of);
            writeln!(
                io::stdout(),
                "a copy of `{name}` needs {needed}, and the host can spare {free}"
            )?;
        }
        // A change within the same second would not show, so no snapshot may be accepted then.
        let is_settled = usage.last_change < settled_before;
        let last_change = if is_settled { usage.last_change } else { -1 };
        fs::write(folder.join("last-change"), last_change.to_string())?;
    }
    Ok(mirrors)
}

/// Returns a time. Each further write to a file that was last changed before it gives that file a new time.
///
/// A write through `mmap` sets the time only if its page was clean, so this writes all pages to the disk.
fn flush(path: &Path) -> io::Result<i64> {
    let now = crate::now();
    rustix::fs::syncfs(fs::File::open(path)?)?;
    Ok(now - GRANULARITY)
}

#[derive(Default)]
struct Usage {
    bytes: u64,
    /// The newest `ctime`, which also shows removals and renamings, and which no program can set back.
    last_change: i64,
}

impl Usage {
    fn add(&mut self, path: &Path) -> io::Result<()> {
        let added = fs::symlink_metadata(path).and_then(|metadata| {
            self.bytes += metadata.blocks() * 512;
            self.last_change = self.last_change.max(metadata.ctime());
            if metadata.is_dir() {
                fs::read_dir(path)?.try_for_each(|entry| self.add(&entry?.path()))?;
            }
            Ok(())
        });
        match added {
            Err(error) if mirror::is_gone(&error) => Ok(()),
            added => added,
        }
    }
}
