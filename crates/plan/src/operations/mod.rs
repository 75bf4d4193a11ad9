//! Plans the changes of each operation, such as `up`, `down` or a rolling upgrade.

#[doc(hidden)]
pub mod as_viewer;
pub mod cloud_volumes;
pub mod down;
pub mod draining;
pub(crate) mod former_runtime;
mod handover;
pub mod host_updates;
pub mod hosts;
pub mod in_service;
pub(crate) mod left_running;
pub mod orphans;
pub mod rebalance;
pub mod revision;
pub mod rolling;
pub mod up;
pub mod volume_move;
