//! Copies images and volumes from one engine to others.

mod archive_digest;
#[doc(hidden)]
pub mod cp_paths;
pub mod host_path;
pub mod local_files;
pub mod transfer;
#[doc(hidden)]
pub mod unpack;
pub mod volume_copy;
