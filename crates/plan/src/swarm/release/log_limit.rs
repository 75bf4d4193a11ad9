//! Limits the log of a service without `logging` on hosts whose engines would keep all of it.
//!
//! The limit is no part of the definition. A service gets it with new replicas, and has it until the next ones.

use std::collections::HashMap;

use hoist_engine::LOG_ROTATION;
use hoist_engine::models::{HostConfigLogConfig, ServiceSpec, TaskSpecLogDriver};

const DRIVER: &str = "json-file";

/// What an engine does with the log of a container that sets nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogDefault {
    Unlimited,
    /// The same as Hoist's limit, as on an engine that Hoist has set up.
    Rotated,
    /// Another driver or limit, which the owner of the host has chosen.
    Chosen,
}

impl LogDefault {
    /// Reads the settings that an engine has given to such a container.
    pub fn of(config: &HostConfigLogConfig) -> LogDefault {
        let options = config.config.clone().unwrap_or_default();
        if config.typ.as_deref() != Some(DRIVER) {
            LogDefault::Chosen
        } else if !options.contains_key("max-size") {
            LogDefault::Unlimited
        } else if rotation().iter().all(|(name, value)| options.get(name) == Some(value)) {
            LogDefault::Rotated
        } else {
            LogDefault::Chosen
        }
    }
}

/// Returns whether replicas on hosts with these defaults get the limit. Swarm has one setting for all hosts, which
/// must not replace the choice of any.
pub fn is_due(defaults: &[LogDefault]) -> bool {
    defaults.contains(&LogDefault::Unlimited) && !defaults.contains(&LogDefault::Chosen)
}

fn rotation() -> HashMap<String, String> {
    let options = LOG_ROTATION.map(|(name, value)| (name.to_owned(), value.to_owned()));
    options.into()
}

fn of_service() -> TaskSpecLogDriver {
    TaskSpecLogDriver {
        name: Some(DRIVER.to_owned()),
        options: Some(rotation()),
    }
}

/// Returns the limit as the settings of a container.
pub fn of_container() -> HostConfigLogConfig {
    HostConfigLogConfig {
        typ: Some(DRIVER.to_owned()),
        config: Some(rotation()),
    }
}

fn driver(spec: &ServiceSpec) -> Option<&TaskSpecLogDriver> {
    spec.task_template.as_ref()?.log_driver.as_ref()
}

pub fn is_set(spec: &ServiceSpec) -> bool {
    driver(spec) == Some(&of_service())
}

/// Returns whether a service has no other settings for its log than the limit.
pub(crate) fn may_set(spec: &ServiceSpec) -> bool {
    driver(spec).is_none() || is_set(spec)
}

/// Callers take the digest of a definition before, so that no running service restarts only for this.
pub fn set(spec: &mut ServiceSpec) {
    spec.task_template.get_or_insert_default().log_driver = Some(of_service());
}

pub fn unset(spec: &mut ServiceSpec) {
    spec.task_template.get_or_insert_default().log_driver = None;
}

/// Gives a definition without `logging` the limit of the running service, so that it is no difference.
pub(crate) fn keep(spec: &mut ServiceSpec, running: &ServiceSpec) {
    if driver(spec).is_none() && is_set(running) {
        set(spec);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::LogDefault::{Chosen, Rotated, Unlimited};
    use super::*;

    #[test]
    fn only_json_files_without_a_size_are_unlimited() {
        for (driver, options, expected) in [
            ("json-file", json!({}), Unlimited),
            ("json-file", json!({"tag": "web"}), Unlimited),
            ("json-file", json!({"max-size": "20m", "max-file": "5"}), Rotated),
            ("json-file", json!({"max-size": "1g"}), Chosen),
            ("local", json!({}), Chosen),
            ("journald", json!({}), Chosen),
        ] {
            let config = serde_json::from_value(json!({"Type": driver, "Config": options})).unwrap();
            assert_eq!(LogDefault::of(&config), expected, "{driver} {options}");
        }
    }

    #[test]
    fn limit_replaces_the_choice_of_no_host() {
        assert!(is_due(&[Unlimited, Rotated]));
        assert!(!is_due(&[Rotated, Rotated]));
        assert!(!is_due(&[Unlimited, Chosen]));
    }
}
