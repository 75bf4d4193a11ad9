//! Converts Compose services to Swarm services and decides when they change.

pub mod endpoint_mode;
pub mod outages;
pub mod pin;
#[doc(hidden)]
pub mod release;
pub mod replicas;
pub mod runtime;
pub mod service_changes;
pub mod service_spec;
#[doc(hidden)]
pub mod slow_stop;
pub(crate) mod spec_parts;
pub(crate) mod stored_spec;
pub mod trial;
pub(crate) mod update_order;
pub mod update_pace;

pub use hoist_engine::stopped;
