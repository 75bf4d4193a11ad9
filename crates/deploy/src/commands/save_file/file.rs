//! Writes and reads the file of a backup: a compressed tar archive, encrypted with age.
//!
//! A tar entry needs its size in advance, so each stream is split into the entries
//! `streams/STREAM/PART`. The last entry is `inventory.json`, which has their checksums. Plain text
//! never reaches a disk, and memory holds only a few parts.

mod background;
mod keys;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

pub use keys::{Identities, Recipients};
pub(crate) use reader::{BackupReader, damaged, verify};
pub(crate) use writer::{BackupWriter, unwritable};

use aws_lc_rs::digest::{Context, SHA256};

use super::inventory::SavedStream;
use hoist_plan::digest;

const INVENTORY: &str = "inventory.json";
/// Largest size of the inventory in bytes.
const LARGEST_INVENTORY: usize = 256 << 20;
/// Size of a part in bytes. Only the last one of a stream is smaller.
const PART: usize = 1 << 20;

fn part_name(stream: usize, part: u64) -> String {
    format!("streams/{stream}/{part:08}")
}

/// The size and the checksum of a stream so far.
struct StreamSum {
    bytes: u64,
    hash: Context,
}

impl StreamSum {
    fn new() -> StreamSum {
        StreamSum {
            bytes: 0,
            hash: Context::new(&SHA256),
        }
    }

    fn add(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.hash.update(bytes);
    }

    fn finish(self) -> SavedStream {
        SavedStream {
            bytes: self.bytes,
            sha256: digest::hexadecimal(self.hash.finish().as_ref()),
        }
    }
}
