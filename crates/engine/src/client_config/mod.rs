//! Reads the configuration of the Docker client: contexts and registry credentials.

pub mod context;
pub mod context_store;
mod credential_helper;
pub mod credentials;
pub mod logins;
