//! Converts Compose services to containers and decides when they change.

pub(crate) mod container_changes;
pub(crate) mod container_spec;
pub(crate) mod default_restarts;
pub mod secret_folder;
pub mod shared_host;
