//! Creates, prepares, updates, drains and removes the hosts of a pool.

mod baseline;
pub mod connect;
pub(crate) mod decommission;
pub(crate) mod drain_host;
mod engine_mix;
pub mod engine_warnings;
pub(crate) mod firewall;
pub(crate) mod host_data;
pub mod make_ready;
mod news;
pub(crate) mod outages;
pub mod patch_host;
pub(crate) mod paths;
pub mod pool;
pub(crate) mod ports;
pub mod preflight;
mod protection;
pub(crate) mod remove_hosts;
pub(crate) mod resources;
pub mod restart_engine;
pub(crate) mod serving;
pub mod settings;
pub mod trust;
pub mod update_hosts;
