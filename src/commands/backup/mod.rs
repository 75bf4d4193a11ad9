//! Implements `hoist save`, `hoist restore` and, in `repository`, `hoist backup`.
//!
//! `save` and `restore` have the arguments, `saving` and `restoring` the work on the pool.
//! `inventory` describes a backup, and `file` encrypts it together with the data.

pub mod file;
pub mod inventory;
pub mod output;
mod passphrase;
pub mod repository;
pub mod restore;
pub mod restoring;
pub mod save;
pub mod saving;
