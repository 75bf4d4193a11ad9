//! Installs and configures Docker on hosts and verifies that it works.

pub(crate) mod api_addresses;
pub(crate) mod daemon_json;
pub(crate) mod first_container;
pub(crate) mod install;
pub(crate) mod restart;
pub(crate) mod security_modules;
pub(crate) mod source;
pub(crate) mod verify_api;
