//! Finds the secrets that an environment would get from the project, although none of its own files says so.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{Acceptance, Hazard, shown_file};
use hoist_base::difference::confidential::{is_confidential, password_in};
use hoist_compose::model::{FileSource, InheritedVariable, Project};
use hoist_compose::overlay::siblings;

/// Words in the names of variables that lead to a store, which may need no password.
const STORES: [&str; 13] = [
    "database",
    "db",
    "postgres",
    "postgresql",
    "mysql",
    "mongo",
    "mongodb",
    "redis",
    "amqp",
    "rabbitmq",
    "broker",
    "smtp",
    "elasticsearch",
];
const ADDRESSES: [&str; 4] = ["url", "uri", "conn", "connection"];
/// The last words of names that only describe a secret, such as `TOKEN_TTL`.
const SETTINGS: [&str; 12] = [
    "file",
    "path",
    "dir",
    "enabled",
    "ttl",
    "timeout",
    "expiry",
    "expires",
    "lifetime",
    "length",
    "algorithm",
    "method",
];

pub(super) fn find(project: &Project) -> Vec<Hazard> {
    let environment = &project.environment;
    let Some(family) = environment.family() else {
        return Vec::new();
    };
    let own_version = |file: &Path| shown_file(project, &siblings(file, family)[0]);
    let mut by_file: BTreeMap<String, Vec<&InheritedVariable>> = BTreeMap::new();
    for variable in &environment.inherited_variables {
        if may_be_secret(project, variable) {
            by_file
                .entry(shown_file(project, &variable.file))
                .or_default()
                .push(variable);
        }
    }
    let mut hazards = Vec::new();
    for (file, variables) in by_file {
        let names: BTreeSet<String> = variables
            .iter()
            .map(|variable| format!("`{}`", variable.name))
            .collect();
        let names = names.into_iter().collect::<Vec<_>>().join(", ");
        let first = variables[0];
        hazards.push(Hazard {
            path: first.attribute.clone(),
            harm: format!("environment `{family}` would get {names} from `{file}`, which is not its file"),
            remedy: format!("set each in `{}`", own_version(&first.file)),
            acceptance: Some(Acceptance::Line {
                purpose: "to share a value".to_owned(),
                line: format!("{0}=${{{0}}}", first.name),
                within: "that file".to_owned(),
            }),
        });
    }
    let own_file = project.files.first().map(|file| own_version(file)).unwrap_or_default();
    for key in &environment.inherited_secrets {
        let remedy = match project.secrets.get(key).map(|secret| &secret.source) {
            Some(FileSource::Environment { variable, .. }) => format!("set `{variable}` in `.env.{family}`"),
            _ => format!("give it a source of its own in `{own_file}`, such as `secrets: {{{key}: {{file: FILE}}}}`"),
        };
        hazards.push(Hazard {
            path: format!("secrets.{key}"),
            harm: format!(
                "environment `{family}` would get the secret `{key}` of project `{}`",
                environment.base
            ),
            remedy,
            acceptance: Some(Acceptance::Line {
                purpose: "if it is shared, or your shell sets it".to_owned(),
                line: format!("secrets: {{{key}: {{}}}}"),
                within: format!("`{own_file}`"),
            }),
        });
    }
    hazards
}

/// Returns whether an environment would get a variable from the project's environment files that may be secret.
pub fn inherits_secret_variables(project: &Project) -> bool {
    let mut variables = project.environment.inherited_variables.iter();
    variables.any(|variable| may_be_secret(project, variable))
}

fn may_be_secret(project: &Project, InheritedVariable { name, value, .. }: &InheritedVariable) -> bool {
    if project.encrypted.values.contains(value) || password_in(value).is_some() {
        return true;
    }
    let lower = name.to_ascii_lowercase();
    let words: Vec<&str> = lower.split('_').collect();
    let has = |known: &[&str]| words.iter().any(|word| known.contains(word));
    let is_setting = words.last().is_some_and(|last| SETTINGS.contains(last));
    if is_setting || ["", "true", "false"].contains(&value.to_ascii_lowercase().as_str()) {
        return false;
    }
    is_confidential(name, &[value.as_str().into()]) || has(&STORES) && has(&ADDRESSES) && !is_of_service(project, value)
}

/// Returns whether a URL names a service of the project, of which each environment has its own.
fn is_of_service(project: &Project, url: &str) -> bool {
    let after_scheme = url.split_once("://").map_or(url, |(_, rest)| rest);
    let address = after_scheme.split_once('@').map_or(after_scheme, |(_, rest)| rest);
    let host = address.split([':', '/', '?']).next().unwrap_or_default();
    // `sqlite:///data/db` has no host.
    host.is_empty() || project.services.contains_key(host)
}
