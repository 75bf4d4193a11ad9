//! Hoist deploys Compose files to many hosts.
//!
//! The modules form layers. From top to bottom:
//!
//! 1. `cli`
//! 2. `ui`
//! 3. `deploy`
//! 4. `plan`, `hosts`, `bootstrap`, and the crate `hoist_import`
//! 5. `difference`, `private_file`, and the crates `hoist_compose` and `hoist_engine`
//! 6. `visible`
//!
//! A layer uses only the ones below it, except for the plain data types in `docs/architecture.md`.

pub mod bootstrap;
pub mod cli;
pub mod deploy;
pub mod difference;
pub mod hosts;
pub mod plan;
mod private_file;
#[cfg(test)]
mod testing;
pub mod ui;
mod visible;
