//! Converts Compose services to Swarm services and decides when they change.

pub mod replicas;
pub mod runtime;
pub(in crate::plan) mod service_changes;
pub mod service_spec;
pub mod stopped;
pub(in crate::plan) mod update_order;
pub mod update_pace;
