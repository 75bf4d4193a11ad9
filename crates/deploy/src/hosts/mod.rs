//! Creates, prepares, updates, drains and removes the hosts of a pool.

mod baseline;
pub(crate) mod connect;
pub(crate) mod decommission;
pub(crate) mod drain_host;
pub(crate) mod engine_warnings;
pub(crate) mod firewall;
pub(crate) mod host_data;
pub(crate) mod make_ready;
pub(crate) mod outages;
pub(crate) mod patch_host;
pub mod pool;
pub(crate) mod ports;
pub mod preflight;
mod protection;
pub(crate) mod remove_hosts;
pub(crate) mod resources;
pub(crate) mod restart_engine;
pub(crate) mod serving;
pub mod settings;
pub(crate) mod trust;
pub(crate) mod update_hosts;
