//! Hoist deploys Compose files to many hosts.
//!
//! This crate has the commands, the command line (`cli`) and the output (`ui`). The layers below them
//! are crates of their own, which it re-exports: `deploy` uses `plan` and `bootstrap`, and these use
//! `hosts`.
//!
//! # What the crates promise
//!
//! Released paths, names and signatures stay. Structs may gain fields, enums variants, and traits
//! methods with a default. So take values from Hoist's functions or from `..Default::default()`, and
//! match with `..` and `_`. Items with `#[doc(hidden)]` only serve Hoist's own crates, and may change.

pub mod cli;
mod commands;
pub mod open_files;
mod public_paths;
pub mod ui;

pub use hoist_base::difference;
use hoist_base::visible;
pub use hoist_bootstrap as bootstrap;
pub use hoist_hosts as hosts;
pub use public_paths::{deploy, plan};
