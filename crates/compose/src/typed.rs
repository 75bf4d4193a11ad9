//! Converts the finished tree to the typed [`Project`].
//!
//! This last stage also checks values that the schema cannot check, such as `restart`, modes and
//! counts. It treats values that an earlier stage has reported as missing.

mod affinity;
mod attached;
mod cinder;
mod deploy;
mod hooks;
mod limits;
mod mounts;
pub mod notify;
mod pull_policy;
pub mod read;
mod resources;
mod service;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use indexmap::IndexMap;

use super::findings::Findings;
use super::model::{FileObject, Project, Service};
use super::paths::Base;
use super::places::Places;
use super::profiles::Disabled;
use super::tree::Node;
use super::{hosts, output};

pub use mounts::option_beyond_mounts;

/// The properties of the project that are not in the tree.
pub struct ProjectContext<'a> {
    pub name: String,
    pub directory: std::path::PathBuf,
    pub files: Vec<std::path::PathBuf>,
    pub variables: &'a BTreeMap<String, String>,
}

/// Creates the project from its finished tree. `unusable` collects valid settings that Hoist cannot
/// run.
pub fn project(
    tree: Arc<Node>,
    disabled: &Disabled,
    frame: ProjectContext<'_>,
    findings: &mut Findings,
    unusable: &mut Findings,
) -> Project {
    let base = Base {
        directory: &frame.directory,
        home: frame.variables.get("HOME").map(String::as_str),
    };
    let section = |key: &str| tree.get(key).and_then(Node::as_map).into_iter().flatten();
    let mut services: IndexMap<String, Service> = IndexMap::new();
    for (name, entry) in section("services") {
        let mut service = service::service(name, &entry.value, &base, unusable);
        crate::jobs::read(&mut service, &entry.value, &tree, findings);
        services.insert(name.clone(), service);
    }
    // The canonical form keeps optional dependencies on missing services; the typed project does
    // not.
    let names: HashSet<String> = services.keys().cloned().collect();
    for service in services.values_mut() {
        service.depends_on.retain(|name, _| names.contains(name));
        service.separator = crate::Separator::of(frame.variables);
    }
    let on_pool = section("x-hosts").next().is_some();
    let networks = section("networks").map(|(key, entry)| {
        let mut network = resources::network(&entry.value);
        if on_pool && !network.external && matches!(network.driver.as_deref(), None | Some("overlay" | "bridge")) {
            network.name = crate::names::in_cluster(&network.name);
        }
        (key.clone(), network)
    });
    let volumes = section("volumes").map(|(key, entry)| (key.clone(), resources::volume(&entry.value)));
    let objects = |kind, read: fn(&Node, &BTreeMap<String, String>) -> FileObject| {
        section(kind)
            .map(|(key, entry)| (key.clone(), read(&entry.value, frame.variables)))
            .collect()
    };
    // As in docker compose, the values of an inactive service cause no errors.
    let unchecked_mounts = |service| mounts::mounts(service, &mut Findings::default());
    let extensions = read::extensions(&tree, &["x-hosts", "x-pool", "x-openstack"]);
    let environment = crate::overlay::read(&tree);
    let pool_name = if environment.shares_pool {
        &environment.base
    } else {
        &frame.name
    };
    let mut project = Project {
        services,
        disabled: disabled.keys().cloned().collect(),
        disabled_mounts: disabled.values().map(|entry| unchecked_mounts(&entry.value)).collect(),
        networks: networks.collect(),
        volumes: volumes.collect(),
        configs: objects("configs", resources::file_object),
        secrets: objects("secrets", resources::secret),
        hosts: hosts::groups(&tree, &base, findings),
        pool: hosts::pool(&tree, pool_name, &base, findings),
        openstack: hosts::openstack(&tree, &base, findings),
        backup: None,
        notify: notify::read(&tree, frame.variables, findings),
        hosts_part: output::hosts_part(&tree),
        canonical: output::Canonical::new(Arc::clone(&tree)),
        extensions,
        places: Places::of(Arc::clone(&tree)),
        environment,
        data_source: None,
        commit: None,
        private_files: Default::default(),
        unread_override: None,
        supplied: crate::supplied::attributes(&tree),
        encrypted: Default::default(),
        default_platform: (frame.variables.get("DOCKER_DEFAULT_PLATFORM").cloned()).filter(|own| !own.is_empty()),
        name: frame.name,
        directory: frame.directory,
        files: frame.files,
    };
    hosts::apply_bastion(&mut project, &tree, findings);
    hosts::address::apply(&mut project, &tree, findings);
    cinder::translate(&mut project, &tree, findings);
    project
}

#[cfg(test)]
mod tests;
