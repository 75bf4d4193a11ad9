//! Hoist deploys Compose files to many hosts.
//!
//! This crate has the commands, the command line (`cli`) and the output (`ui`). The layers below them
//! are crates of their own, which it re-exports: `deploy` uses `plan` and `bootstrap`, and these use
//! `hosts`.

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
