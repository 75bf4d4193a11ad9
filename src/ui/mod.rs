//! Renders everything that a person sees: progress, tables, findings and errors.
//!
//! The only I/O is writing to the streams of [`Output`], and the screen of [`monitor`].

pub mod audit;
pub mod backup;
pub mod diagnostics;
pub mod doctor;
pub mod drill;
pub mod error;
pub mod history;
pub mod host_images;
pub mod host_patches;
pub mod jobs;
mod json;
pub mod lists;
mod live;
pub mod logs;
pub mod measure;
pub mod monitor;
pub mod output;
pub mod password;
pub mod pki;
mod plain;
pub mod plan;
pub mod plural;
pub mod progress;
pub mod ps;
pub mod recovery;
pub mod rolling;
#[cfg(test)]
mod samples;
pub mod status;
pub(crate) mod style;
pub mod support;
pub mod survival;
pub mod tables;
pub mod template;
pub mod terminal;
pub(crate) mod text;
mod timings;
pub mod traffic;
pub mod volume_move;
mod words;

pub use output::{ColourChoice, Output, Stream};
pub use progress::{ProgressDisplay, ProgressMode};
