//! Finds the contents that a command has not fetched, and lets it compare the rest. This crate runs no program for
//! a secret, so nothing that it reads from a cluster can start one.

use std::collections::BTreeMap;

use super::{is_withheld, routes, used};
use hoist_compose::Project;
use hoist_compose::model::FileSource;
use hoist_plan::ObjectKind;
use hoist_plan::operations::revision::Revision;

/// Names the secrets and files that a comparison leaves out, if there are any.
pub fn not_compared(project: &Project) -> Option<String> {
    let secrets = project.secrets.iter().filter(|(_, own)| is_withheld(&own.source));
    let files = project
        .encrypted
        .sealed_files
        .iter()
        .map(|file| format!("the values of `{file}`"));
    let all = Vec::from_iter(secrets.map(|(key, _)| format!("secret `{key}`")).chain(files));
    (!all.is_empty()).then(|| format!("not compared: {}", all.join(", ")))
}

/// Returns the key of a content in `Encrypted::assumed`.
pub(super) fn key_of(kind: ObjectKind, key: &str) -> String {
    if kind == ObjectKind::Config {
        format!("/{key}")
    } else {
        key.to_owned()
    }
}

/// Returns the project for a comparison in which these contents are those of a revision.
pub(crate) fn assuming(project: &Project, revision: Option<&Revision>) -> Project {
    const UNKNOWN: &str = "000000000000";
    let mut digests = BTreeMap::new();
    for (kind, key, object) in used(project) {
        let is_config = kind == ObjectKind::Config;
        if is_withheld(&object.source) && !(is_config && matches!(object.source, FileSource::File(_))) {
            let names = revision.map(|own| {
                if is_config {
                    &own.applied.configs
                } else {
                    &own.applied.secrets
                }
            });
            // A name ends with as much of the digest as is compared.
            let digest = names.and_then(|all| all.get(key)?.rsplit('_').next());
            digests.insert(key_of(kind, key), digest.unwrap_or(UNKNOWN).to_owned());
        }
    }
    let of_routes = routes::all(project)
        .into_iter()
        .filter(routes::RouteSecret::is_withheld);
    digests.extend(of_routes.map(|own| (own.key, UNKNOWN.to_owned())));
    let mut project = project.clone();
    project.encrypted.assumed = Some(digests);
    project
}
