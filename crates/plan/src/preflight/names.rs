//! Checks names that the kernel does not accept.

use super::{PreflightError, placeholders};
use hoist_compose::model::Service;

/// The longest host name that Linux accepts (`HOST_NAME_MAX`).
const LONGEST_HOSTNAME: usize = 64;

pub(super) fn check(service: &Service) -> Vec<PreflightError> {
    let mut errors = Vec::new();
    let hostname = service.hostname.as_deref().unwrap_or_default();
    // The length of a placeholder's value is unknown.
    if hostname.len() > LONGEST_HOSTNAME && placeholders::first(hostname).is_none() {
        errors.push(PreflightError::HostnameTooLong {
            service: service.name.clone(),
            length: hostname.len(),
        });
    }
    errors
}
