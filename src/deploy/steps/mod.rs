//! Carries out the steps of a plan, one module per kind of change.

pub(in crate::deploy) mod batches;
pub(in crate::deploy) mod builds;
pub(in crate::deploy) mod carried_volumes;
pub(in crate::deploy) mod container_files;
mod container_request;
pub(in crate::deploy) mod containers;
pub(in crate::deploy) mod dependencies;
mod endpoints;
pub mod execute;
pub(in crate::deploy) mod hooks;
pub(in crate::deploy) mod host_paths;
pub mod images;
pub(in crate::deploy) mod ingress;
pub(in crate::deploy) mod mirror;
pub(in crate::deploy) mod networks;
pub(in crate::deploy) mod object_ids;
pub(in crate::deploy) mod previous_containers;
pub(in crate::deploy) mod previous_version;
mod registry_mirror;
pub(in crate::deploy) mod remove_resource;
pub(in crate::deploy) mod replace_containers;
pub(in crate::deploy) mod scale_running;
pub(in crate::deploy) mod services;
pub(in crate::deploy) mod stop_timeout;
