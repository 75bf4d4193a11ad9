//! Packs a file or folder of this machine as a tar archive.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use tokio::sync::mpsc::Sender;

use super::paths::located;

/// The number of bytes that are sent at a time.
pub const CHUNK: usize = 64 * 1024;

/// Sends `source` under this name, and returns the special files that it has skipped. With an empty
/// name, sends the content of a folder.
pub fn pack(source: &Path, name: &Path, sender: Sender<io::Result<Bytes>>) -> io::Result<Vec<PathBuf>> {
    let mut packer = Packer {
        archive: tar::Builder::new(BufWriter::with_capacity(CHUNK, Upload(sender))),
        pending: vec![(source.to_owned(), name.to_owned())],
        skipped: Vec::new(),
    };
    match packer.add_all() {
        // The upload reports why the engine stopped reading.
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error),
        _ => Ok(packer.skipped),
    }
}

struct Packer {
    archive: tar::Builder<BufWriter<Upload>>,
    /// Paths with their names in the archive.
    pending: Vec<(PathBuf, PathBuf)>,
    skipped: Vec<PathBuf>,
}

impl Packer {
    fn add_all(&mut self) -> io::Result<()> {
        while let Some((path, name)) = self.pending.pop() {
            self.add(&path, &name).map_err(|error| located(&path, &error))?;
        }
        self.archive.finish()?;
        self.archive.get_mut().flush()
    }

    fn add(&mut self, path: &Path, name: &Path) -> io::Result<()> {
        let found = path.symlink_metadata()?;
        let mut header = tar::Header::new_gnu();
        header.set_metadata(&found);
        if found.is_symlink() {
            self.archive.append_link(&mut header, name, path.read_link()?)?;
        } else if found.is_file() {
            let mut content = File::open(path)?.take(found.len());
            self.archive.append_data(&mut header, name, &mut content)?;
            if content.limit() > 0 {
                return Err(io::Error::other("the file became shorter during the copy"));
            }
        } else if found.is_dir() {
            if !name.as_os_str().is_empty() {
                self.archive.append_data(&mut header, name, io::empty())?;
            }
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                self.pending.push((entry.path(), name.join(entry.file_name())));
            }
        } else {
            self.skipped.push(path.to_owned());
        }
        Ok(())
    }
}

struct Upload(Sender<io::Result<Bytes>>);

impl Write for Upload {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map(|()| bytes.len()).map_err(|_| ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
