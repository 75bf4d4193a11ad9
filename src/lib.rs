//! Hoist deploys Compose files to many hosts.
//!
//! This crate has the command line (`cli`) and its output (`ui`). The layers below them are crates
//! of their own, which it re-exports: `deploy` uses `plan` and `bootstrap`, and these use `hosts`.

pub mod cli;
pub mod ui;

pub use hoist_base::difference;
use hoist_base::visible;
pub use hoist_bootstrap as bootstrap;
pub use hoist_deploy as deploy;
pub use hoist_hosts as hosts;
pub use hoist_plan as plan;
