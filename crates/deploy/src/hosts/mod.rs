//! Creates, prepares, updates, drains and removes the hosts of a pool.

mod baseline;
pub(crate) mod cloud_volumes;
pub mod connect;
pub(crate) mod decommission;
pub(crate) mod dns;
pub(crate) mod drain_host;
mod engine_mix;
pub mod engine_warnings;
pub(crate) mod handover;
pub mod make_ready;
mod news;
pub(crate) mod outages;
pub mod patch_host;
pub(crate) mod paths;
pub mod preflight;
pub(crate) mod remove_hosts;
pub(crate) mod resources;
pub mod restart_engine;
pub(crate) mod serving;
pub mod update_hosts;

// Former paths.
pub use crate::pool::{self, settings, trust};
