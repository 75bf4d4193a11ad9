//! Waits until changes have taken effect, and finds out why they have not.

pub(in crate::deploy) mod address_probe;
mod blocked;
pub(in crate::deploy) mod condition;
pub(in crate::deploy) mod container_watch;
pub(in crate::deploy) mod converge;
pub(in crate::deploy) mod failure_log;
pub(in crate::deploy) mod failure_reason;
pub mod published;
pub(in crate::deploy) mod swarm_update;
pub(in crate::deploy) mod task_watch;
