//! Finds the secrets and variables that an environment gets only because the project has them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use hoist_base::difference::confidential::password_in;

use super::Derivation;
use crate::dotenv::{self, Variables};
use crate::model::{Encrypted, InheritedVariable, Project};
use crate::private_files;
use crate::tree::{Node, Value};
use crate::typed::read::{entries, flag, text};

/// The attributes of a secret that say where its value comes from.
pub(super) const SOURCES: [&str; 3] = ["file", "environment", "x-command"];

/// Returns whether a value still has the secret that it has in the project. `URL=db://app:$PASSWORD@$HOST` is the
/// environment's own if that sets `PASSWORD`, but not if it sets only `HOST`.
fn keeps_secret(value: &str, in_project: Option<&String>) -> bool {
    let secret = |text| password_in(text).unwrap_or(text);
    in_project.is_some_and(|other| secret(other.as_str()) == secret(value))
}

impl Derivation<'_> {
    /// Returns the files with the secrets of the project itself.
    pub(crate) fn private_files_of_base(&self) -> BTreeSet<PathBuf> {
        self.base.iter().flat_map(private_files::in_tree).collect()
    }

    /// Returns those of `values` that the project gets from an `env_file` too. `text` is the content of that file.
    pub(crate) fn inherited_from(&self, file: &Path, text: &str, values: &Variables) -> Vec<String> {
        let mut of_base = self.base.iter().flat_map(private_files::env_files);
        if !of_base.any(|other| other == file) {
            return Vec::new();
        }
        let in_project = dotenv::overrides("", text, &|name| self.overlay.base_variables.get(name).cloned());
        let inherited = (values.iter())
            .filter(|(name, value)| *name != Encrypted::ALL && keeps_secret(value, in_project.get(*name)));
        inherited.map(|(name, _)| name.clone()).collect()
    }

    /// Returns the variables of `.env` that the attributes of the final tree have.
    pub(crate) fn inherited_variables(
        &self,
        tree: &Node,
        variables: &BTreeMap<String, String>,
    ) -> Vec<InheritedVariable> {
        let inherited = self.overlay.inherited_variables.iter().filter_map(|(name, file)| {
            let value = variables.get(name)?;
            if value.is_empty() || !keeps_secret(value, self.overlay.base_variables.get(name)) {
                return None;
            }
            let mut sections = ["services", "configs", "volumes"].into_iter();
            let in_section = sections.find_map(|key| attribute_with(key, tree.get(key)?, name, value));
            let mut configs = entries(tree, "configs");
            let config = configs.find(|(_, config)| text(&config.value, "environment").as_ref() == Some(name));
            Some(InheritedVariable {
                name: name.clone(),
                value: value.clone(),
                file: file.clone(),
                attribute: in_section.or(config.map(|(key, _)| format!("configs.{key}")))?,
            })
        });
        inherited.collect()
    }

    /// Returns the keys of the secrets that services, builds, routes or its own pool would get from the project.
    pub(crate) fn inherited_secrets(&self, tree: &Node, project: &Project) -> Vec<String> {
        let mut used = BTreeSet::new();
        for service in project.services.values() {
            used.extend(service.secrets.iter().map(|secret| &secret.source));
            used.extend(service.build.iter().flat_map(|build| build.secrets.values()));
            used.extend(service.ingress.iter().flat_map(|route| &route.options.basic_auth));
        }
        let mut of_pool = Vec::new();
        if let (Some(settings), false) = (tree.get("x-pool"), project.environment.shares_pool) {
            add_secret_keys(settings, &mut of_pool);
        }
        used.extend(&of_pool);
        let inherited = entries(tree, "secrets").filter(|(key, secret)| {
            // Another pool has external secrets of its own.
            let is_of_own_pool = flag(&secret.value, "external") && !project.environment.may_be_guest();
            used.contains(key) && !is_of_own_pool && self.is_inherited_secret(key, &secret.value)
        });
        inherited.map(|(key, _)| key.clone()).collect()
    }

    fn is_inherited_secret(&self, key: &str, secret: &Node) -> bool {
        let variable = text(secret, "environment");
        if let Some(stated) = self.stated(&["secrets", key]) {
            // `KEY: {}` says that it is shared.
            let is_of_project = |name| self.overlay.inherited_variables.contains_key(&name);
            return stated.get("environment").is_some() && variable.is_some_and(is_of_project);
        }
        let source = |secret: &Node| {
            let name = flag(secret, "external").then(|| text(secret, "name").unwrap_or_else(|| key.to_owned()));
            (SOURCES.map(|key| secret.get(key).map(Node::to_json)), name)
        };
        let own = &self.overlay.own_variables;
        let is_set_anew = variable.is_some_and(|name| own.contains(&name) || own.contains(Encrypted::ALL));
        !is_set_anew && self.of_base(&["secrets", key]).map(source) == Some(source(secret))
    }
}

/// Returns the path of an attribute that has the value of a variable. A later file may have replaced the one that
/// names it, so this requires both.
fn attribute_with(path: &str, node: &Node, name: &str, value: &str) -> Option<String> {
    match &node.value {
        Value::Map(mapping) => (mapping.iter())
            .find_map(|(key, entry)| attribute_with(&format!("{path}.{key}"), &entry.value, name, value)),
        Value::List(items) => items.iter().find_map(|item| attribute_with(path, item, name, value)),
        Value::Text(text) if text.contains(value) => {
            let written = node.place.text();
            let is_named = written.contains(name) || path.ends_with(&format!(".{name}")) && !written.contains(value);
            is_named.then(|| path.to_owned())
        }
        _ => None,
    }
}

/// Adds the secrets of receivers, zones and the like.
fn add_secret_keys(settings: &Node, keys: &mut Vec<String>) {
    keys.extend(text(settings, "secret"));
    let values = settings.as_map().into_iter().flatten().map(|(_, entry)| &entry.value);
    for inner in values.chain(settings.as_list().unwrap_or_default()) {
        add_secret_keys(inner, keys);
    }
}
