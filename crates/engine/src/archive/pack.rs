//! Writes tar archives.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Read, Write};

use super::{CHUNK, Entry};

/// A tar archive under construction.
pub struct Packer<W: Write>(tar::Builder<BufWriter<W>>);

impl<W: Write> Packer<W> {
    /// Starts an archive.
    pub fn new(writer: W) -> Self {
        Packer(tar::Builder::new(BufWriter::with_capacity(CHUNK, writer)))
    }

    /// Adds a file, a link or a folder without its content. `owner` replaces the ids of its user and
    /// group. Returns false for a socket, pipe or device, which it leaves out.
    pub fn add(&mut self, entry: &Entry<'_>, owner: Option<(u64, u64)>) -> io::Result<bool> {
        let Entry { path, name, metadata } = entry;
        let mut header = tar::Header::new_gnu();
        header.set_metadata(metadata);
        if let Some((user, group)) = owner {
            header.set_uid(user);
            header.set_gid(group);
        }
        if metadata.is_symlink() {
            self.0.append_link(&mut header, name, fs::read_link(path)?)?;
        } else if metadata.is_dir() {
            self.0.append_data(&mut header, name, io::empty())?;
        } else if metadata.is_file() {
            let mut content = File::open(path)?.take(metadata.len());
            self.0.append_data(&mut header, name, &mut content)?;
            if content.limit() > 0 {
                return Err(io::Error::new(
                    ErrorKind::UnexpectedEof,
                    "it became shorter while it was read",
                ));
            }
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Adds a file from memory, or a folder if the name ends with a slash.
    pub fn add_bytes(&mut self, name: &str, content: &[u8], mode: u32, (user, group): (u64, u64)) -> io::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(mode);
        header.set_uid(user);
        header.set_gid(group);
        header.set_entry_type(if name.ends_with('/') {
            tar::EntryType::Directory
        } else {
            tar::EntryType::Regular
        });
        self.0.append_data(&mut header, name.trim_start_matches('/'), content)
    }

    /// Ends the archive, and returns its writer.
    pub fn finish(self) -> io::Result<W> {
        Ok(self.0.into_inner()?.into_inner()?)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::archive::walk_below;

    #[test]
    fn file_that_shrinks_is_an_error_with_its_path() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("log"), "some lines").unwrap();
        let mut packer = Packer::new(Vec::new());
        let error = walk_below(folder.path(), Path::new(""), &mut |entry| {
            fs::write(entry.path, "")?;
            packer.add(entry, None)
        });
        let message = error.unwrap_err().to_string();
        assert!(
            message.ends_with("/log: it became shorter while it was read"),
            "{message}"
        );
    }
}
