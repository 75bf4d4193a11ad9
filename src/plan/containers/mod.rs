//! Converts Compose services to containers and decides when they change.

pub(in crate::plan) mod container_changes;
pub(in crate::plan) mod container_spec;
pub mod secret_folder;
pub(in crate::plan) mod shared_host;
