//! Carries out the steps of a plan, one module per kind of change.

pub(crate) mod batches;
pub mod bind_copies;
pub(crate) mod builds;
pub(crate) mod carried_volumes;
pub(crate) mod carry_over;
pub(crate) mod container_files;
mod container_request;
pub(crate) mod containers;
pub(crate) mod dependencies;
pub(crate) mod dns_records;
mod endpoints;
pub mod execute;
mod hook_output;
pub(crate) mod hooks;
pub(crate) mod host_paths;
pub mod images;
pub(crate) mod ingress;
mod log_limits;
pub(crate) mod networks;
pub(crate) mod object_ids;
pub(crate) mod one_off;
mod pre_start;
pub(crate) mod previous_containers;
pub(crate) mod previous_version;
mod registry_mirror;
mod release;
pub(crate) mod remove_resource;
pub(crate) mod replace_containers;
mod replica_times;
pub(crate) mod resources;
pub(crate) mod scale_running;
pub(crate) mod services;
mod stop_first;
pub(crate) mod stop_timeout;
mod trial;

// Former paths.
pub use self::bind_copies as mirror;
