//! Copies images and volumes from one engine to others.

mod archive_digest;
pub mod host_path;
pub mod local_files;
pub mod transfer;
pub mod volume_copy;
