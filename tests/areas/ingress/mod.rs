//! Tests routes under load, their options, the routers, and overlay networks.

mod changes;
mod discovery;
mod overlay_networks;
mod routers;
mod routes;
