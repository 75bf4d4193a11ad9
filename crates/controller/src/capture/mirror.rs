//! Keeps a copy of a folder or file up to date, with all that restic saves of it: owners, modes, times, extended
//! attributes, hard links and holes. The original may change at any time.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags, Timespec, Timestamps, XattrFlags};
use rustix::io::Errno;

/// The unit in which files are compared.
const BLOCK: usize = 64 << 10;
/// Linux's limit for the value of an extended attribute, and for the list of their names.
const ATTRIBUTE_LIMIT: usize = 64 << 10;

pub(super) struct Mirror {
    source: PathBuf,
    target: PathBuf,
    root: Option<Entry>,
    /// Whether the last update has left out something that changed while it was read.
    has_gaps: bool,
    /// Whether the last update has met only settled entries.
    is_settled: bool,
}

/// What shows that a file has changed.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Fingerprint {
    identity: Identity,
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Identity {
    device: u64,
    inode: u64,
    kind: fs::FileType,
}

/// A file as it was before it was copied.
struct Entry {
    fingerprint: Fingerprint,
    /// Whether each write since then must have changed the fingerprint. Otherwise, only the content can tell.
    is_settled: bool,
    children: BTreeMap<OsString, Entry>,
}

/// One update.
struct Pass {
    settled_before: i64,
    /// The first copy of each file with several names.
    links: HashMap<Fingerprint, PathBuf>,
    has_gaps: bool,
    is_settled: bool,
    buffers: [Vec<u8>; 2],
}

impl Mirror {
    pub(super) fn new(source: PathBuf, target: PathBuf) -> Mirror {
        Mirror {
            source,
            target,
            root: None,
            has_gaps: false,
            is_settled: false,
        }
    }

    pub(super) fn source(&self) -> &Path {
        &self.source
    }

    /// Copies what may have changed. The next update trusts the fingerprints of files that have not changed since
    /// `settled_before`, in seconds since 1970.
    pub(super) fn update(&mut self, settled_before: i64) -> io::Result<()> {
        let mut pass = Pass {
            settled_before,
            links: HashMap::new(),
            has_gaps: false,
            is_settled: true,
            buffers: [vec![0; BLOCK], vec![0; BLOCK]],
        };
        self.root = pass.visit(&self.source, &self.target, self.root.take())?;
        self.has_gaps = pass.has_gaps;
        self.is_settled = pass.is_settled;
        Ok(())
    }

    /// Returns whether [`Self::is_unchanged`] also holds for writers that run.
    pub(super) fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// Returns whether all files have the fingerprints that they had before the last update copied them.
    pub(super) fn is_unchanged(&self) -> bool {
        !self.has_gaps && self.root.as_ref().is_some_and(|root| root.is_unchanged(&self.source))
    }
}

impl Fingerprint {
    fn of(metadata: &Metadata) -> Fingerprint {
        Fingerprint {
            identity: Identity {
                device: metadata.dev(),
                inode: metadata.ino(),
                kind: metadata.file_type(),
            },
            size: metadata.size(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }

    fn is_at(self, path: &Path) -> bool {
        fs::symlink_metadata(path).is_ok_and(|metadata| Fingerprint::of(&metadata) == self)
    }
}

impl Entry {
    fn is_unchanged(&self, path: &Path) -> bool {
        self.fingerprint.is_at(path) && (self.children.iter()).all(|(name, child)| child.is_unchanged(&path.join(name)))
    }
}

impl Pass {
    /// Returns `None`, and leaves no copy, if the file went away or was replaced while it was read.
    fn visit(&mut self, source: &Path, target: &Path, known: Option<Entry>) -> io::Result<Option<Entry>> {
        let failed = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", source.display()));
        match fs::symlink_metadata(source) {
            Ok(metadata) => match self.copy(source, target, &metadata, known) {
                Ok(entry) => return Ok(Some(entry)),
                Err(error) if is_gone(&error) => {}
                Err(error) if error.kind() != ErrorKind::StorageFull && !Fingerprint::of(&metadata).is_at(source) => {}
                Err(error) if metadata.is_dir() => return Err(error),
                Err(error) => return Err(failed(error)),
            },
            Err(error) if is_gone(&error) => {}
            Err(error) => return Err(failed(error)),
        }
        self.has_gaps = true;
        remove(target).map(|()| None)
    }

    fn copy(&mut self, source: &Path, target: &Path, metadata: &Metadata, known: Option<Entry>) -> io::Result<Entry> {
        let fingerprint = Fingerprint::of(metadata);
        let mut entry = Entry {
            fingerprint,
            is_settled: metadata.ctime() < self.settled_before,
            children: BTreeMap::new(),
        };
        self.is_settled &= entry.is_settled;
        let is_current = (known.as_ref()).is_some_and(|known| known.is_settled && known.fingerprint == fingerprint);
        let can_be_updated = is_current || metadata.is_dir() || metadata.is_file();
        let known = match known {
            Some(known) if known.fingerprint.identity != fingerprint.identity || !can_be_updated => {
                remove(target).map(|()| None)?
            }
            known => known,
        };
        if metadata.is_dir() {
            if known.is_none() {
                fs::create_dir(target)?;
            }
            let former = known.map(|known| known.children).unwrap_or_default();
            entry.children = self.copy_children(source, target, former)?;
        } else if let Some(first) = self.links.get(&fingerprint) {
            if known.is_none() || fs::symlink_metadata(first)?.ino() != fs::symlink_metadata(target)?.ino() {
                remove(target)?;
                fs::hard_link(first, target)?;
            }
            return Ok(entry);
        } else if !is_current {
            self.copy_content(source, target, metadata)?;
        }
        if !is_current {
            self.copy_attributes(source, target, metadata)?;
        }
        if !is_current || metadata.is_dir() {
            copy_times(target, metadata)?;
        }
        if !metadata.is_dir() && metadata.nlink() > 1 {
            self.links.insert(fingerprint, target.to_owned());
        }
        Ok(entry)
    }

    fn copy_children(
        &mut self,
        source: &Path,
        target: &Path,
        mut former: BTreeMap<OsString, Entry>,
    ) -> io::Result<BTreeMap<OsString, Entry>> {
        let mut children = BTreeMap::new();
        for found in fs::read_dir(source)?.collect::<io::Result<Vec<_>>>()? {
            let name = found.file_name();
            // A folder that changes can list a name twice.
            let known = former.remove(&name).or_else(|| children.remove(&name));
            if let Some(child) = self.visit(&found.path(), &target.join(&name), known)? {
                children.insert(name, child);
            }
        }
        for name in former.keys() {
            remove(&target.join(name))?;
        }
        Ok(children)
    }

    fn copy_content(&mut self, source: &Path, target: &Path, metadata: &Metadata) -> io::Result<()> {
        if metadata.is_symlink() {
            return symlink(fs::read_link(source)?, target);
        }
        if !metadata.is_file() {
            let kind = FileType::from_raw_mode(metadata.mode());
            return Ok(rustix::fs::mknodat(CWD, target, kind, Mode::empty(), metadata.rdev())?);
        }
        // It may have become a link or a pipe by now.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK;
        let original = File::from(rustix::fs::open(source, flags, Mode::empty())?);
        let copy = (File::options().read(true).write(true).create(true).truncate(false)).open(target)?;
        copy.set_len(metadata.size())?;
        let [new, old] = &mut self.buffers;
        let mut offset = 0;
        while offset < metadata.size() {
            let wanted = (metadata.size() - offset).min(BLOCK as u64) as usize;
            let length = original.read_at(&mut new[..wanted], offset)?;
            if length == 0 {
                // It has shrunk, which its fingerprint shows.
                break;
            }
            // Reading is faster than writing, and leaves the holes.
            copy.read_exact_at(&mut old[..length], offset)?;
            if new[..length] != old[..length] {
                copy.write_all_at(&new[..length], offset)?;
            }
            offset += length as u64;
        }
        Ok(())
    }

    fn copy_attributes(&mut self, source: &Path, target: &Path, metadata: &Metadata) -> io::Result<()> {
        // This clears capabilities and the set-user-ID bit, so it comes first.
        lchown(target, Some(metadata.uid()), Some(metadata.gid()))?;
        let buffer = &mut self.buffers[0][..ATTRIBUTE_LIMIT];
        // The copy may have inherited an access control list from its folder.
        for name in attribute_names(target, buffer)? {
            rustix::fs::lremovexattr(target, name)?;
        }
        for name in attribute_names(source, buffer)? {
            let length = rustix::fs::lgetxattr(source, &name, &mut *buffer)?;
            match rustix::fs::lsetxattr(target, &name, &buffer[..length], XattrFlags::empty()) {
                // It belongs to another kind of file system, as `system.nfs4_acl` does.
                Err(Errno::NOTSUP) => {}
                set => set?,
            }
        }
        if metadata.is_symlink() {
            return Ok(());
        }
        fs::set_permissions(target, metadata.permissions())
    }
}

/// Leaves out the label of SELinux, which the host sets, and which no restore writes.
fn attribute_names(path: &Path, buffer: &mut [u8]) -> io::Result<Vec<Vec<u8>>> {
    let length = match rustix::fs::llistxattr(path, &mut *buffer) {
        Err(Errno::NOTSUP) => 0,
        listed => listed?,
    };
    let names = buffer[..length].split(|byte| *byte == 0);
    Ok(names
        .filter(|name| !name.is_empty() && *name != b"security.selinux")
        .map(<[u8]>::to_vec)
        .collect())
}

fn copy_times(target: &Path, metadata: &Metadata) -> io::Result<()> {
    let modified = Timespec {
        tv_sec: metadata.mtime(),
        tv_nsec: metadata.mtime_nsec(),
    };
    let times = Timestamps {
        last_access: modified,
        last_modification: modified,
    };
    Ok(rustix::fs::utimensat(CWD, target, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Returns whether a path has lost the file that it had a moment ago.
pub(super) fn is_gone(error: &io::Error) -> bool {
    use ErrorKind::{IsADirectory, NotADirectory, NotFound};
    matches!(error.kind(), NotFound | NotADirectory | IsADirectory)
}

/// Removes a file or folder, if it exists.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
