//! State that outlives a command: locks, revisions, audit records, known projects and digests.

pub mod audit;
pub mod backup_file;
pub(in crate::deploy) mod brought_images;
pub(crate) mod command_text;
pub mod contents;
pub(in crate::deploy) mod digest_key;
pub(in crate::deploy) mod first_reads;
pub(in crate::deploy) mod format;
pub(super) mod json_file;
pub mod known_projects;
pub mod lock;
pub(in crate::deploy) mod paused_for_save;
pub(in crate::deploy) mod revisions;
pub(in crate::deploy) mod signing;
