//! Checks names that the cluster or the kernel does not accept.

use super::{PreflightError, placeholders};
use crate::plan_builder::PlanBuilder;
use crate::swarm::service_spec;
use hoist_compose::model::Service;

/// The longest host name that Linux accepts (`HOST_NAME_MAX`).
const LONGEST_HOSTNAME: usize = 64;

pub(super) fn check(builder: &PlanBuilder<'_>, service: &Service, as_containers: bool) -> Vec<PreflightError> {
    let mut errors = Vec::new();
    let name = service_spec::name(&builder.project().name, &service.name);
    if let (false, Some(reason)) = (as_containers, why_refused(&name)) {
        errors.push(PreflightError::ServiceName {
            service: service.name.clone(),
            name,
            reason,
        });
    }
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

/// Returns why the cluster refuses the name of a service or network (swarmkit,
/// `validateAnnotations`). `None` if it accepts the name.
pub(super) fn why_refused(name: &str) -> Option<&'static str> {
    let is_valid = |character: char| character.is_ascii_alphanumeric() || "-_".contains(character);
    let ends = |character: char| character.is_ascii_alphanumeric();
    if name.len() > 63 {
        Some("it has more than 63 characters")
    } else if !name.chars().all(is_valid) {
        Some("it may contain only letters, digits, `-` and `_`")
    } else if !name.starts_with(ends) || !name.ends_with(ends) {
        Some("it must begin and end with a letter or digit")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::why_refused;

    #[test]
    fn cluster_names_are_dns_names_with_underscores() {
        for name in ["shop_web", "shop_web-1", "a", &"a".repeat(63)] {
            assert_eq!(why_refused(name), None, "{name}");
        }
        for name in ["shop_web.1", "shop_web_", "-shop", "shop web", "", &"a".repeat(64)] {
            assert!(why_refused(name).is_some(), "{name}");
        }
    }
}
