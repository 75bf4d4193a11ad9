//! Reads a backup twice: first to verify all of it, then to pass its streams on.
//!
//! No name in the file becomes a path, and no size in it decides how much memory is reserved.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use flate2::read::GzDecoder;
use tokio::sync::mpsc;

use super::background::Background;
use super::{INVENTORY, Identities, LARGEST_INVENTORY, PART, StreamSum, part_name};
use crate::commands::save_file::inventory::{FORMAT, FORMAT_WITH_OPTIONS, Inventory, SavedStream};
use crate::error::BackupError;

/// A tar archive pads each entry to a multiple of this many bytes.
const BLOCK: u64 = 512;

enum BackupEntry {
    Part(StreamPart),
    /// The text of the last entry.
    Inventory(Vec<u8>),
}

/// A part of a stream. The last one has the checksum of the whole stream.
struct StreamPart {
    stream: usize,
    bytes: Bytes,
    end: Option<SavedStream>,
}

/// Reads the whole file and returns its inventory, if every byte is as it was written.
pub(crate) async fn verify(path: &Path, identities: &Identities) -> Result<Inventory, BackupError> {
    let (mut entries, mut streams) = (BackupEntries::open(path, identities), Vec::new());
    let text = loop {
        match entries.next().await? {
            BackupEntry::Part(part) => streams.extend(part.end),
            BackupEntry::Inventory(text) => break text,
        }
    };
    let inventory = parse(&text).map_err(|reason| damaged(path, &reason))?;
    match inventory.streams == streams {
        true => Ok(inventory),
        false => Err(damaged(path, &"its streams do not have the checksums of its inventory")),
    }
}

fn parse(text: &[u8]) -> Result<Inventory, String> {
    #[derive(serde::Deserialize)]
    struct Version {
        format: u32,
    }
    // The parser's own message could quote a secret.
    let invalid = |error: serde_json::Error| format!("its inventory is invalid at byte {}", error.column());
    let Version { format } = serde_json::from_slice(text).map_err(invalid)?;
    if !(FORMAT..=FORMAT_WITH_OPTIONS).contains(&format) {
        return Err(format!(
            "it has format {format}, and this version of Hoist reads {FORMAT} to {FORMAT_WITH_OPTIONS}"
        ));
    }
    let inventory: Inventory = serde_json::from_slice(text).map_err(invalid)?;
    inventory.check().map(|()| inventory)
}

/// Gives the streams of a verified backup in their order.
pub(crate) struct BackupReader {
    verified: Vec<SavedStream>,
    entries: BackupEntries,
}

impl BackupReader {
    pub(crate) fn open(path: &Path, identities: &Identities, inventory: &Inventory) -> BackupReader {
        BackupReader {
            verified: inventory.streams.clone(),
            entries: BackupEntries::open(path, identities),
        }
    }

    /// Sends a stream to all targets, and skips the streams before it. Ends early if no target reads
    /// any more.
    ///
    /// If the file has changed since it was verified, the targets get an error instead of the last
    /// part.
    pub(crate) async fn send(
        &mut self,
        stream: usize,
        targets: Vec<mpsc::Sender<io::Result<Bytes>>>,
        mut progress: impl FnMut(u64),
    ) -> Result<(), BackupError> {
        let mut sent = 0;
        while !targets.iter().all(mpsc::Sender::is_closed) {
            let part = self.next(stream).await;
            for target in &targets {
                let chunk = part.as_ref().map(|part| part.bytes.clone());
                // An engine may stop reading before the padding at the end.
                let _closed = target.send(chunk.map_err(|_| io::ErrorKind::InvalidData.into())).await;
            }
            let part = part?;
            sent += part.bytes.len() as u64;
            progress(sent);
            if part.end.is_some() {
                break;
            }
        }
        Ok(())
    }

    async fn next(&mut self, stream: usize) -> Result<StreamPart, BackupError> {
        while let BackupEntry::Part(part) = self.entries.next().await? {
            if part.stream < stream {
                continue;
            }
            let is_verified = |end: &SavedStream| self.verified.get(stream) == Some(end);
            if part.stream == stream && part.end.as_ref().is_none_or(is_verified) {
                return Ok(part);
            }
            break;
        }
        Err(damaged(&self.entries.path, &"it has changed since it was verified"))
    }
}

/// The entries of a file. The next one is read while the caller uses the current one.
struct BackupEntries {
    path: PathBuf,
    next: Background<Result<(DecryptedArchive, BackupEntry), BackupError>>,
}

impl BackupEntries {
    fn open(path: &Path, identities: &Identities) -> BackupEntries {
        let (own_path, identities) = (path.to_owned(), identities.clone());
        BackupEntries {
            path: path.to_owned(),
            next: Background::start(move || decrypt(&own_path, &identities)?.advance(&own_path)),
        }
    }

    async fn next(&mut self) -> Result<BackupEntry, BackupError> {
        let path = self.path.clone();
        let (archive, entry) = self.next.take().await.map_err(|error| damaged(&path, &error))??;
        if matches!(entry, BackupEntry::Part(_)) {
            self.next = Background::start(move || archive.advance(&path));
        }
        Ok(entry)
    }
}

fn decrypt(path: &Path, identities: &Identities) -> Result<DecryptedArchive, BackupError> {
    let sealed = |reason: &dyn std::fmt::Display| BackupError::Sealed {
        path: path.display().to_string(),
        reason: reason.to_string(),
    };
    let file = File::open(path).map_err(|error| sealed(&error))?;
    let keys = identities.0.iter().map(|one| one.as_ref() as &dyn age::Identity);
    let opened = age::Decryptor::new_buffered(BufReader::new(file)).and_then(|file| file.decrypt(keys));
    let plain = opened.map_err(|error| match error {
        age::DecryptError::NoMatchingKeys | age::DecryptError::DecryptionFailed => {
            sealed(&"it was saved for another key or passphrase")
        }
        age::DecryptError::ExcessiveWork { .. } => sealed(&"its passphrase needs too much memory"),
        _ => damaged(path, &"it does not begin with a valid header of age"),
    })?;
    Ok(DecryptedArchive {
        plain: GzDecoder::new(plain),
        stream: 0,
        part: 0,
        sum: StreamSum::new(),
    })
}

/// An archive that is read up to the start of an entry.
struct DecryptedArchive {
    plain: GzDecoder<age::stream::StreamReader<BufReader<File>>>,
    stream: usize,
    part: u64,
    sum: StreamSum,
}

impl DecryptedArchive {
    fn advance(mut self, path: &Path) -> Result<(Self, BackupEntry), BackupError> {
        let entry = self.read_entry().map_err(|error| damaged(path, &error))?;
        Ok((self, entry))
    }

    fn read_entry(&mut self) -> io::Result<BackupEntry> {
        let unexpected = || io::Error::other("it has an unexpected entry");
        let header = self
            .read_header()?
            .ok_or_else(|| io::Error::other("it has no inventory"))?;
        let is_inventory = self.part == 0 && *header.path_bytes() == *INVENTORY.as_bytes();
        let is_next = *header.path_bytes() == *part_name(self.stream, self.part).as_bytes();
        let (size, limit) = (
            header.entry_size()?,
            if is_inventory { LARGEST_INVENTORY } else { PART },
        );
        if !(is_inventory || is_next) || size > limit as u64 {
            return Err(unexpected());
        }
        let (mut content, padded) = (Vec::new(), size.next_multiple_of(BLOCK));
        if self.plain.by_ref().take(padded).read_to_end(&mut content)? as u64 != padded {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        content.truncate(size as usize);
        if !is_inventory {
            return Ok(BackupEntry::Part(self.count(content.into())));
        }
        if self.read_header()?.is_some() {
            return Err(unexpected());
        }
        // Only the last block of age shows that nothing was cut off or appended.
        io::copy(&mut self.plain, &mut io::sink())?;
        io::copy(self.plain.get_mut(), &mut io::sink())?;
        Ok(BackupEntry::Inventory(content))
    }

    /// Returns `None` at the end of the archive.
    fn read_header(&mut self) -> io::Result<Option<tar::Header>> {
        let mut archive = tar::Archive::new(self.plain.by_ref().take(BLOCK));
        let entry = archive.entries()?.raw(true).next().transpose()?;
        Ok(entry.map(|entry| entry.header().clone()))
    }

    fn count(&mut self, bytes: Bytes) -> StreamPart {
        self.sum.add(&bytes);
        let (stream, is_last) = (self.stream, bytes.len() < PART);
        let end = is_last.then(|| std::mem::replace(&mut self.sum, StreamSum::new()).finish());
        (self.stream, self.part) = if is_last {
            (stream + 1, 0)
        } else {
            (stream, self.part + 1)
        };
        StreamPart { stream, bytes, end }
    }
}

pub(crate) fn damaged(path: &Path, reason: &dyn std::fmt::Display) -> BackupError {
    BackupError::Damaged {
        path: path.display().to_string(),
        reason: reason.to_string(),
    }
}
