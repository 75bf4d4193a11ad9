//! Renders everything that a person sees: progress, tables, findings and errors.
//!
//! The only I/O is writing to the streams of [`Output`].

pub mod audit;
pub mod diagnostics;
pub mod error;
pub mod history;
mod json;
mod live;
pub mod logs;
pub mod measure;
pub mod output;
pub mod pki;
mod plain;
pub mod plan;
pub mod plural;
pub mod progress;
pub mod recovery;
pub mod rolling;
#[cfg(test)]
mod samples;
mod style;
pub mod support;
pub mod tables;
mod text;
pub mod volume_move;
mod words;

pub use output::{ColourChoice, Output, Stream};
pub use progress::{ProgressDisplay, ProgressMode};
