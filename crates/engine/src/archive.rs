//! Walks folders of this machine and packs tar archives, for builds, `cp` and mounted files.
//!
//! All of it blocks, so it runs on a thread of its own. No archive is ever completely in memory.

mod chunks;
mod pack;
mod walk;

pub use chunks::{CHUNK, ChunkReader, ChunkReceiver, ChunkWriter, in_background};
pub use pack::Packer;
pub use walk::{Entry, Unreadable, walk, walk_below};
