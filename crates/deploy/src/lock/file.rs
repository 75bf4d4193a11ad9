//! Implements the project lock for a single engine as a file in the state directory.
//!
//! The operating system locks the file and releases it when its process ends, for whatever reason.
//! The content describes the holder.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;

use super::{Attempt, LockCheck};
use crate::error::DeployError;
use crate::holder::Holder;
use crate::operator::Operator;

/// The lock of a project without a pool.
pub(super) struct FileLock {
    path: PathBuf,
    holder: Holder,
    /// The open file. It is locked until it is closed.
    file: Mutex<Option<File>>,
}

impl FileLock {
    pub(super) fn new(path: PathBuf, holder: Holder) -> FileLock {
        FileLock {
            path,
            holder,
            file: Mutex::new(None),
        }
    }

    pub(super) fn try_to_take(&self) -> Result<Attempt, DeployError> {
        self.try_to_take_file().map_err(|error| failure(&self.path, &error))
    }

    fn try_to_take_file(&self) -> io::Result<Attempt> {
        if let Some(folder) = self.path.parent() {
            hoist_base::private_file::create_folder(folder)?;
        }
        loop {
            let mut file = OpenOptions::new()
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .mode(0o600)
                .open(&self.path)?;
            match file.try_lock() {
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => return Ok(Attempt::HeldBy(read_holder(&self.path)?)),
                Err(TryLockError::Error(error)) => return Err(error),
            }
            // The last holder removes the file before closing it. If that happened after `open`,
            // others would create a new file, so try again.
            if !is_at(&file, &self.path) {
                continue;
            }
            let from = read(&self.path)?;
            file.set_len(0)?;
            let words = serde_json::to_vec_pretty(&self.holder.labels()).map_err(io::Error::other)?;
            file.write_all(&words)?;
            *self.file.lock() = Some(file);
            return Ok(Attempt::Taken { from });
        }
    }

    /// Checks whether the locked file still exists at its path.
    pub(super) fn check(&self) -> LockCheck {
        let file = self.file.lock();
        match &*file {
            Some(file) if !is_at(file, &self.path) => LockCheck::Lost(read(&self.path).ok().flatten()),
            _ => LockCheck::Ours,
        }
    }

    /// Removes the file if this process still holds the lock.
    pub(super) fn release_if_held(&self) -> io::Result<()> {
        let file = self.file.lock().take();
        match file {
            Some(file) if is_at(&file, &self.path) => std::fs::remove_file(&self.path),
            _ => Ok(()),
        }
    }
}

/// Returns the path of the lock file for a project on the operator's engine.
pub(super) fn path(operator: &Operator, project: &str) -> PathBuf {
    operator.state.join("locks").join(operator.project_on_engine(project))
}

/// Returns the holder, and whether it may still run. A test of the lock would make others fail.
pub(super) fn peek(path: &Path) -> Result<Option<(Holder, bool)>, DeployError> {
    let holder = read(path).map_err(|error| failure(path, &error))?;
    let runs = holder.as_ref().map(|holder| !holder.is_gone());
    Ok(holder.zip(runs))
}

/// Removes a lock, even if another command holds it, and returns its holder.
pub(super) fn remove(path: &Path) -> Result<Option<Holder>, DeployError> {
    let removed = || {
        let holder = read(path)?;
        match std::fs::remove_file(path) {
            Ok(()) => Ok(Some(holder.unwrap_or_else(|| Holder::of_labels(&Default::default())))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    };
    removed().map_err(|error: io::Error| failure(path, &error))
}

/// Returns the holder that the file describes. `None` if the file does not exist or is empty.
fn read(path: &Path) -> io::Result<Option<Holder>> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes)
            .ok()
            .map(|labels| Holder::of_labels(&labels))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the holder of a locked file. Waits for a moment, because the holder may be about to
/// write.
fn read_holder(path: &Path) -> io::Result<Holder> {
    for _ in 0..10 {
        if let Some(holder) = read(path)? {
            return Ok(holder);
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(Holder::of_labels(&Default::default()))
}

fn is_at(file: &File, path: &Path) -> bool {
    let (Ok(own), Ok(found)) = (file.metadata(), std::fs::metadata(path)) else {
        return false;
    };
    (own.dev(), own.ino()) == (found.dev(), found.ino())
}

fn failure(path: &Path, error: &io::Error) -> DeployError {
    DeployError::content("lock", path.display(), error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock(folder: &Path, user: &str) -> FileLock {
        FileLock::new(
            folder.join("locks/shop-engine"),
            Holder::this_process(user, "laptop", "up"),
        )
    }

    #[test]
    fn lock_has_one_known_holder_until_released() {
        let folder = tempfile::tempdir().unwrap();
        let (ann, ben) = (lock(folder.path(), "ann"), lock(folder.path(), "ben"));
        assert!(matches!(ann.try_to_take().unwrap(), Attempt::Taken { from: None }));
        let Attempt::HeldBy(holder) = ben.try_to_take().unwrap() else {
            panic!("the lock has two holders")
        };
        assert_eq!(holder, ann.holder);
        assert!(matches!(ann.check(), LockCheck::Ours));
        ann.release_if_held().unwrap();
        assert!(!ann.path.exists());
        assert!(matches!(ben.try_to_take().unwrap(), Attempt::Taken { from: None }));
    }

    #[test]
    fn lock_of_an_ended_process_is_taken_over() {
        let folder = tempfile::tempdir().unwrap();
        let (ann, ben) = (lock(folder.path(), "ann"), lock(folder.path(), "ben"));
        assert!(matches!(ann.try_to_take().unwrap(), Attempt::Taken { .. }));
        // The end of a process closes the file too.
        drop(ann.file.lock().take());
        let Attempt::Taken { from: Some(left) } = ben.try_to_take().unwrap() else {
            panic!("the previous holder is unknown")
        };
        assert_eq!(left.user, "ann");
    }

    #[test]
    fn removed_lock_can_be_taken_by_another_holder() {
        let folder = tempfile::tempdir().unwrap();
        let (ann, ben) = (lock(folder.path(), "ann"), lock(folder.path(), "ben"));
        assert!(matches!(ann.try_to_take().unwrap(), Attempt::Taken { .. }));
        assert_eq!(remove(&ann.path).unwrap().unwrap().user, "ann");
        assert!(matches!(ann.check(), LockCheck::Lost(None)));
        assert!(matches!(ben.try_to_take().unwrap(), Attempt::Taken { from: None }));
        let LockCheck::Lost(Some(to)) = ann.check() else {
            panic!("the lock is not lost")
        };
        assert_eq!(to.user, "ben");
        ann.release_if_held().unwrap();
        assert!(ben.path.exists());
        assert_eq!(remove(&ann.path.with_extension("none")).unwrap(), None);
    }
}
