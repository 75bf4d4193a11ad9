//! State that outlives a command: locks, revisions, audit records, known projects and digests.

pub mod audit;
pub(crate) mod brought_images;
pub(crate) mod built_from;
pub mod command_text;
pub mod contents;
pub mod digest_key;
pub(crate) mod first_reads;
pub(crate) mod format;
pub(super) mod json_file;
pub mod known_projects;
pub mod paused_for_save;
pub mod revisions;
pub(crate) mod signing;

// Former paths.
pub use crate::lock;
