//! Waits until changes have taken effect, and finds out why they have not.

mod aborted_start;
pub mod address_probe;
mod blocked;
pub(crate) mod condition;
pub(crate) mod converge;
pub(crate) mod failure_log;
pub(crate) mod failure_reason;
pub(crate) mod failures;
pub(crate) mod jobs;
pub(crate) mod lifetime;
pub(crate) mod old_replicas;
pub mod published;
pub(crate) mod routers;
pub(crate) mod routes;
pub(crate) mod running;
pub(crate) mod swarm_update;
mod task_summary;

// Former paths.
pub use crate::polling;
