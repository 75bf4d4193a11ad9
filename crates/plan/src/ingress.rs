//! Plans the pool's ingress: the system services that serve the routes of all services.
//!
//! HAProxy runs as two kinds of global Swarm services:
//!
//! - An ingress *listener* holds one port on every host and forwards connections to the routers.
//!   Its configuration does not depend on the routes, so it does not have to change with them.
//! - The ingress *routers*, one on each host, terminate TLS, choose a replica and check its health.
//!   For a new configuration, Swarm replaces the routers; each new one starts before the old one
//!   stops.
//!
//! So no port closes and no connection is cut when projects change. Certificates stay secrets of
//! the cluster. A host that was offline gets the current configuration from the cluster.
//!
//! A label of each service contains its routes. Only `tls: auto` and the list of former names keep further state.

#[doc(hidden)]
pub mod address;
pub mod automatic;
mod certificates;
mod claims;
mod clash;
mod difference;
mod error;
mod former_names;
mod networks;
mod notes;
#[doc(hidden)]
pub mod old_routers;
mod options;
mod other_projects;
mod problems;
pub mod questions;
pub mod redirects;
mod render;
mod system;
mod validate;

pub use claims::{
    Claim, ClaimedRoute, RouteProtocol, certificate_key, certificate_name, certificates_in_use, claims, routes,
};
pub(crate) use difference::after as claims_after;
pub use difference::{ImageRefresh, IngressChange, IngressPlan, is_outdated, repair};
pub use error::IngressError;
pub use networks::{network, network_of};
pub use options::{RouteOptions, SecretKind};
#[doc(hidden)]
pub use problems::problem;
pub use system::{System, SystemConfig, system, system_on};
pub use validate::valid_claims;

pub(super) use certificates::missing as missing_certificates;
pub(super) use claims::of_service;
pub(super) use difference::{certificates, check, connect_routers_first, release_port, settle, settle_with_notes};
pub(super) use other_projects::is_their_change;
pub(super) use system::secret_reference;

/// Name of the overlay network between listeners and routers, and of the routers' service.
pub const NAME: &str = hoist_engine::acme::ROUTERS;

#[cfg(test)]
mod tests;
