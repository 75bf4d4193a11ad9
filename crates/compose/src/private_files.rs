//! Finds the files that hold a project's secrets. On a pool, no image and no mount gets them by default.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::model::{GroupProvider, Project};
use crate::source::Source;
use crate::tree::Node;
use crate::typed::read::entries;
use crate::{parse, paths};

/// Returns the files of `secrets` and `env_file` in the text of a Compose file that is not loaded, such as that of
/// another environment. Relative paths start at `directory`.
pub fn in_text(text: &str, directory: &Path) -> BTreeSet<PathBuf> {
    // The commands of that environment report its errors.
    let documents = parse::parse(&Arc::new(Source::new("", text))).unwrap_or_default();
    let absolute = |file: PathBuf| paths::normal(&directory.join(file).display().to_string()).into();
    documents.iter().flat_map(in_tree).map(absolute).collect()
}

/// Does the same for a document in any stage before its `env_file`s are resolved.
pub(crate) fn in_tree(tree: &Node) -> BTreeSet<PathBuf> {
    let of_secrets = entries(tree, "secrets").filter_map(|(_, secret)| secret.value.get("file")?.as_text());
    of_secrets.map(PathBuf::from).chain(env_files(tree)).collect()
}

/// Returns the `env_file`s of all services and jobs.
pub(crate) fn env_files(tree: &Node) -> impl Iterator<Item = PathBuf> {
    let services = entries(tree, "services").chain(entries(tree, "jobs"));
    let attributes = services.filter_map(|(_, service)| service.value.get("env_file"));
    let files = attributes.flat_map(|files| files.as_list().unwrap_or(std::slice::from_ref(files)));
    files.filter_map(|file| file.get("path").unwrap_or(file).as_text().map(PathBuf::from))
}

/// Returns the private keys of routes and hosts.
pub(crate) fn keys(project: &Project) -> Vec<PathBuf> {
    let routes = project.services.values().flat_map(|service| &service.ingress);
    let certificates = routes.filter_map(|route| route.tls.as_ref());
    let mut keys: Vec<PathBuf> = certificates
        .map(|tls| tls.key.as_ref().unwrap_or(&tls.cert).clone())
        .collect();
    for group in project.hosts.values() {
        if let GroupProvider::Ssh(hosts) = &group.provider {
            keys.extend(hosts.iter().filter_map(|host| host.identity_file.clone()));
        }
    }
    keys
}
