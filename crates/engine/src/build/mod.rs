//! Builds images: packs the build context and sends it to an engine.

mod context;
mod dockerignore;
mod image;
mod named_contexts;
