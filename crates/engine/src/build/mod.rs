//! Builds images with BuildKit or with the classic builder of an engine.

mod buildkit;
mod cache;
mod choice;
pub(crate) mod context;
pub(crate) mod dockerfile;
pub(crate) mod dockerignore;
pub(crate) mod fingerprint;
mod image;
mod named_contexts;
pub(crate) mod private_files;
pub(crate) mod service_image;
