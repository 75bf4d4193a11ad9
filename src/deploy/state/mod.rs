//! State that outlives a command: locks, revisions, known projects and content digests.

pub(in crate::deploy) mod command_text;
pub mod contents;
pub(in crate::deploy) mod digest_key;
pub(super) mod json_file;
pub mod known_projects;
pub mod lock;
pub(in crate::deploy) mod revisions;
