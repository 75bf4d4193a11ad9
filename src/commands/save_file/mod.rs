//! Writes and reads the file of `hoist save`. `saving` and `restoring` have the work on the pool.
//! `inventory` describes a backup, and `file` encrypts it together with the data.

pub mod file;
pub mod inventory;
pub mod output;
pub mod passphrase;
pub mod restoring;
pub mod saving;
