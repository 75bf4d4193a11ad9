//! The Compose file under construction, with its comments and messages.
//!
//! It uses the types of `docker-compose-types`. Callers address values by their path in the output.

use std::collections::BTreeSet;
use std::str::FromStr;

use docker_compose_types::{Compose, ComposeVolume, Extension, Labels, MapOrEmpty, NetworkSettings, Service};
use indexmap::IndexMap;
use serde_yaml::Value;

use crate::check::Invalid;
use hoist_compose::source::{Diagnostic, Place};

/// A path of keys in the output, such as `services`, `web`, `deploy`.
pub(crate) type OutputPath = Vec<String>;

/// Returns the path with these keys.
pub(crate) fn at<const N: usize>(keys: [&str; N]) -> OutputPath {
    keys.iter().map(|key| (*key).to_owned()).collect()
}

/// A comment in the output, before a key or at the end of a mapping.
#[derive(Debug)]
pub(crate) struct Comment {
    /// Path of the key that the comment describes. The comment is at the end of the key's value if
    /// that is a mapping with entries, otherwise before the key.
    pub at: OutputPath,
    /// Text of the comment. Lines that begin with `|` are not wrapped.
    pub text: String,
}

/// A value of the input that refers to a service, such as a link or a port rule.
#[derive(Debug)]
pub(crate) struct ServiceReference {
    pub service: String,
    /// Name of the value for messages.
    pub what: String,
    pub place: Place,
}

#[derive(Debug, Default)]
pub(crate) struct Conversion {
    pub compose: Compose,
    /// Values that the types above cannot represent, by path. See [`Conversion::untyped`].
    pub untyped: Vec<(OutputPath, Value)>,
    /// Values that Hoist refuses, by path, and by index if they are items of a list. Each index
    /// applies after the removal of the values before it.
    pub invalid: Vec<Invalid>,
    /// References to report if the check of the output removes their service.
    pub references: Vec<ServiceReference>,
    /// Variables that must be set, because the output does not load without their values.
    pub needed: BTreeSet<String>,
    /// Comment at the top of the output, by paragraph.
    pub head: Vec<String>,
    pub comments: Vec<Comment>,
    pub warnings: Vec<Diagnostic>,
    pub errors: Vec<Diagnostic>,
}

impl Conversion {
    /// Returns the service with this name, and adds it if it is missing.
    pub(crate) fn service(&mut self, name: &str) -> &mut Service {
        let services = &mut self.compose.services.0;
        services
            .entry(name.to_owned())
            .or_default()
            .get_or_insert_with(Service::default)
    }

    /// Records that a value of the input refers to a service of the output.
    pub(crate) fn refer(&mut self, service: &str, what: String, place: &Place) {
        self.references.push(ServiceReference {
            service: service.to_owned(),
            what,
            place: place.clone(),
        });
    }

    /// Reports the references to a service that is no longer in the output.
    pub(crate) fn report_references(&mut self, service: &str) {
        let references = std::mem::take(&mut self.references);
        let why = format!("the service `{service}` is not in the output");
        for reference in references.iter().filter(|reference| reference.service == service) {
            self.not_converted(Vec::new(), &reference.what, &why, &reference.place);
        }
        self.references = references;
    }

    /// Returns whether a service is removed from the output, and references to it are reported.
    pub(crate) fn has_reported(&self, service: &str) -> bool {
        self.invalid.iter().any(|value| value.at == ["services", service])
            && self.references.iter().any(|reference| reference.service == service)
    }

    /// Adds a volume if it is missing. It has an explicit `name`, so its name on the host has no
    /// project prefix.
    pub(crate) fn volume(&mut self, name: &str) {
        let volumes = &mut self.compose.volumes.0;
        volumes.entry(name.to_owned()).or_insert(named_volume(name));
    }

    /// Returns the network with this name, and adds it if it is missing.
    pub(crate) fn network(&mut self, name: &str) -> &mut NetworkSettings {
        let networks = &mut self.compose.networks.0;
        let network = networks.entry(name.to_owned()).or_default();
        if matches!(network, MapOrEmpty::Empty) {
            *network = MapOrEmpty::Map(NetworkSettings::default());
        }
        match network {
            MapOrEmpty::Map(network) => network,
            MapOrEmpty::Empty => unreachable!("it was filled above"),
        }
    }

    /// Sets one of Hoist's `x-` extensions in a service, or at the top level without a service.
    pub(crate) fn extension(&mut self, service: Option<&str>, name: &str, value: Value) {
        let Ok(key) = Extension::from_str(name) else {
            return self.untyped(at([name]), value);
        };
        match service {
            Some(service) => self.service(service).extensions.insert(key, value),
            None => self.compose.extensions.insert(key, value),
        };
    }

    /// Sets a value that `docker-compose-types` cannot represent. There are four reasons:
    ///
    /// - The crate does not know a key of the specification: `cpu_shares`, `cpuset` and the other
    ///   `cpu_*`, `blkio_config`, `dns_search`, `isolation`, `mac_address`, `memswap_limit`,
    ///   `oom_*`, `uts`, `deploy.update_config.order`, `deploy.placement.max_replicas_per_node`,
    ///   `ipam.config.ip_range`, …
    /// - The crate's field is a number or a boolean, but the value is a variable:
    ///   `privileged: ${PRIVILEGED:-true}`.
    /// - The crate omits the value when it prints: `scale: 0`, `retries: 0`, an explicit `false`.
    /// - The crate supports only one syntax: `deploy.labels` must be a list, and a secret with a
    ///   `name` must have `external`.
    pub(crate) fn untyped(&mut self, path: OutputPath, value: Value) {
        self.untyped.push((path, value));
    }

    /// Adds a comment without a warning, with information about a translated value.
    pub(crate) fn add_comment(&mut self, at: OutputPath, text: impl Into<String>) {
        let comment = Comment { at, text: text.into() };
        if !self
            .comments
            .iter()
            .any(|other| other.at == comment.at && other.text == comment.text)
        {
            self.comments.push(comment);
        }
    }

    /// Reports a value without an equivalent: adds a comment to the output and a warning with the
    /// location in the input.
    pub(crate) fn not_converted(&mut self, at: OutputPath, what: &str, why: &str, place: &Place) {
        self.not_converted_value(at, what, None, why, place);
    }

    /// Does the same as [`Conversion::not_converted`]. The comment also shows the value; the warning does not.
    pub(crate) fn not_converted_value(
        &mut self,
        at: OutputPath,
        what: &str,
        value: Option<&str>,
        why: &str,
        place: &Place,
    ) {
        self.note(at, what, value, why);
        let message = format!("`{what}` is a comment in the output: {why}");
        self.add_warning(Diagnostic::warning(message, Some(place.clone())));
    }

    /// Reports a key that the format of the input does not have. The comment does not show its
    /// value, which can be a secret.
    pub(crate) fn unknown_key(&mut self, key: &str, owner: &str, place: &Place, hint: Option<String>) {
        let hint = hint.map(|hint| format!(": {hint}")).unwrap_or_default();
        self.not_converted(Vec::new(), key, &format!("{owner} has no such key{hint}"), place);
    }

    /// Reports a translated value that the user must check: adds a comment to the output and a
    /// warning.
    pub(crate) fn warn(&mut self, at: OutputPath, text: &str, place: &Place) {
        self.add_comment(at, text);
        self.add_warning(Diagnostic::warning(text, Some(place.clone())));
    }

    /// Does the same as [`Conversion::warn`] for a value that depends on a variable without an answer.
    pub(crate) fn warn_of_variable(&mut self, at: OutputPath, text: &str, place: &Place) {
        self.add_comment(at, text);
        let hint = "set the variable in a file for `--answers`";
        self.add_warning(Diagnostic::warning(text, Some(place.clone())).hint(hint));
    }

    fn add_warning(&mut self, found: Diagnostic) {
        if !self.warnings.contains(&found) {
            self.warnings.push(found);
        }
    }

    /// Adds a comment about a value without an equivalent, if the user has nothing to do.
    pub(crate) fn note(&mut self, at: OutputPath, what: &str, value: Option<&str>, why: &str) {
        let mut text = format!("{what}: {why}");
        if let Some(value) = value.filter(|value| !value.is_empty()) {
            if value.contains('\n') || value.chars().count() > 60 {
                for line in value.lines() {
                    text.push_str("\n| ");
                    text.push_str(line);
                }
            } else {
                text = format!("{what}: {value} ({why})");
            }
        }
        self.add_comment(at, text);
    }

    pub(crate) fn error(&mut self, message: impl Into<String>, place: &Place, hint: Option<String>) {
        let mut found = Diagnostic::error(message, Some(place.clone()));
        found.hint = hint;
        if !self.errors.contains(&found) {
            self.errors.push(found);
        }
    }
}

/// Returns a volume without settings.
pub(crate) fn empty_volume() -> ComposeVolume {
    ComposeVolume {
        driver: None,
        driver_opts: IndexMap::new(),
        external: None,
        labels: Labels::default(),
        name: None,
    }
}

/// Returns a volume with this name on the host.
pub(crate) fn named_volume(name: &str) -> MapOrEmpty<ComposeVolume> {
    let mut volume = empty_volume();
    volume.name = Some(name.to_owned());
    MapOrEmpty::Map(volume)
}
