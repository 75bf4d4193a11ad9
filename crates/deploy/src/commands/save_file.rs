//! The file of `save` and `restore`: `inventory` describes a backup, and `file` encrypts it together with the data.

pub mod file;
pub mod inventory;
