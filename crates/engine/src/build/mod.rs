//! Builds images: packs the build context and sends it to an engine.

pub(crate) mod context;
pub(crate) mod dockerignore;
mod image;
mod named_contexts;
