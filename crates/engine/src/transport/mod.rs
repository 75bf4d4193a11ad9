//! Sends requests to engines: connections, time limits, retries and the choice of a manager.
//! `registry` has the only requests that go to a registry instead.

mod api_version;
pub(crate) mod connection;
pub(crate) mod endpoint;
pub(crate) mod http_client;
pub mod in_memory;
mod managers;
pub mod read_ahead;
pub(crate) mod registry;
pub(crate) mod request;
pub(crate) mod retry;
pub mod tls;
mod whole_response;
