//! Writes a backup next to its final path, and renames it once it is complete and on the disk.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use super::background::Background;
use super::{INVENTORY, LARGEST_INVENTORY, PART, Recipients, StreamSum, part_name};
use crate::commands::save_file::inventory::{Inventory, SavedStream};
use crate::error::BackupError;

/// Without [`close`], the encryption stays unfinished, so that no program accepts the file.
type EncryptedArchive = tar::Builder<GzEncoder<age::stream::StreamWriter<BufWriter<File>>>>;

/// A backup in progress. If it is dropped, the file at its path stays as it was.
pub(crate) struct BackupWriter {
    path: PathBuf,
    partial: PartialFile,
    archive: Background<io::Result<EncryptedArchive>>,
    streams: Vec<SavedStream>,
    sum: StreamSum,
    parts: u64,
    buffer: Vec<u8>,
}

/// The encrypted file before it has its name. The next run replaces that of a killed one.
struct PartialFile {
    path: PathBuf,
    inode: u64,
}

impl PartialFile {
    /// Returns false if another run with the same path has replaced the file.
    fn is_own(&self) -> bool {
        fs::symlink_metadata(&self.path).is_ok_and(|found| found.ino() == self.inode)
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if self.is_own() {
            let _replaced_by_the_next_run = fs::remove_file(&self.path);
        }
    }
}

impl BackupWriter {
    pub(crate) fn create(path: &Path, recipients: Recipients) -> Result<BackupWriter, BackupError> {
        let (file, partial) = open(path).map_err(|error| unwritable(path, &error))?;
        Ok(BackupWriter {
            path: path.to_owned(),
            partial,
            archive: Background::start(move || encrypt(file, &recipients)),
            streams: Vec::new(),
            sum: StreamSum::new(),
            parts: 0,
            buffer: Vec::new(),
        })
    }

    /// Appends to the current stream.
    pub(crate) async fn write(&mut self, mut bytes: &[u8]) -> Result<(), BackupError> {
        self.sum.add(bytes);
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(PART - self.buffer.len()));
            self.buffer.extend_from_slice(now);
            bytes = later;
            if self.buffer.len() == PART {
                self.write_part().await?;
            }
        }
        Ok(())
    }

    /// Ends the current stream and returns its index.
    pub(crate) async fn end_stream(&mut self) -> Result<usize, BackupError> {
        self.write_part().await?;
        self.parts = 0;
        let sum = std::mem::replace(&mut self.sum, StreamSum::new());
        self.streams.push(sum.finish());
        Ok(self.streams.len() - 1)
    }

    /// Adds the checksums of the streams to the inventory, writes it, and gives the file its name.
    pub(crate) async fn finish(mut self, inventory: &mut Inventory) -> Result<(), BackupError> {
        let path = self.path.clone();
        let failed = |error: &dyn std::fmt::Display| unwritable(&path, error);
        inventory.streams = std::mem::take(&mut self.streams);
        // Never write a file that a restore would refuse.
        inventory.check().map_err(|reason| failed(&reason))?;
        let text = serde_json::to_vec(inventory).map_err(|error| failed(&error))?;
        if text.len() > LARGEST_INVENTORY {
            return Err(failed(&"revisions, configs and secrets exceed 256 MiB"));
        }
        self.append(INVENTORY.to_owned(), text).await?;
        let archive = self.written().await?;
        let closed = Background::start(move || close(archive)).take().await;
        closed.flatten().map_err(|error| failed(&error))?;
        if !self.partial.is_own() {
            return Err(failed(&"another command writes the same file"));
        }
        hoist_base::private_file::rename(&self.partial.path, &path).map_err(|error| failed(&error))
    }

    async fn write_part(&mut self) -> Result<(), BackupError> {
        let (name, part) = (
            part_name(self.streams.len(), self.parts),
            std::mem::take(&mut self.buffer),
        );
        self.parts += 1;
        self.append(name, part).await
    }

    /// Begins to write an entry. The next call returns its error.
    async fn append(&mut self, name: String, content: Vec<u8>) -> Result<(), BackupError> {
        let mut archive = self.written().await?;
        self.archive = Background::start(move || {
            let mut header = tar::Header::new_ustar();
            header.set_size(content.len() as u64);
            header.set_mode(0o600);
            archive.append_data(&mut header, &name, content.as_slice())?;
            Ok(archive)
        });
        Ok(())
    }

    async fn written(&mut self) -> Result<EncryptedArchive, BackupError> {
        let archive = self.archive.take().await.flatten();
        archive.map_err(|error| unwritable(&self.path, &error))
    }
}

fn open(path: &Path) -> io::Result<(File, PartialFile)> {
    // The rename would replace a device such as `/dev/stdout`.
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("it is not a regular file"));
    }
    let partial = path.with_added_extension("partial");
    match fs::remove_file(&partial) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&partial)?;
    let inode = file.metadata()?.ino();
    Ok((file, PartialFile { path: partial, inode }))
}

fn encrypt(file: File, recipients: &Recipients) -> io::Result<EncryptedArchive> {
    let recipients = recipients.0.iter().map(|one| one.as_ref() as &dyn age::Recipient);
    let encryptor = age::Encryptor::with_recipients(recipients).map_err(|error| io::Error::other(error.to_string()))?;
    let encrypted = encryptor.wrap_output(BufWriter::new(file))?;
    Ok(tar::Builder::new(GzEncoder::new(encrypted, Compression::fast())))
}

fn close(archive: EncryptedArchive) -> io::Result<()> {
    let mut file = archive.into_inner()?.finish()?.finish()?;
    file.flush()?;
    file.get_ref().sync_all()
}

pub(crate) fn unwritable(path: &Path, reason: &dyn std::fmt::Display) -> BackupError {
    BackupError::Unwritable {
        path: path.display().to_string(),
        reason: reason.to_string(),
    }
}
