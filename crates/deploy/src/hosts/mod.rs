//! Creates, prepares, updates, drains and removes the hosts of a pool.

mod address;
mod baseline;
pub(crate) mod cloud_volumes;
pub mod connect;
pub(crate) mod decommission;
pub(crate) mod drain_host;
mod engine_mix;
pub mod engine_warnings;
mod firewall;
pub(crate) mod handover;
pub mod make_ready;
pub(crate) mod news;
pub(crate) mod on_request;
pub(crate) mod outages;
pub mod patch_host;
pub(crate) mod paths;
pub mod preflight;
pub(crate) mod remove_hosts;
pub mod restart_engine;
pub(crate) mod serving;
pub mod trust;
pub mod update_hosts;
pub(crate) mod viewers;

// Former paths.
pub use crate::pool::{self, settings};
