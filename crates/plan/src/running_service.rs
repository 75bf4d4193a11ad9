//! Finds the running replicas of a service, on either runtime.

use std::collections::BTreeMap;
use std::path::Path;

use super::replacement::{answers_for, list};
use crate::data::{self, DataSource};
use crate::swarm::{service_changes, spec_parts};
use hoist_compose::Project;
use hoist_engine::observation::{ObservedContainer, ObservedNode, ObservedService, ObservedTask};
use hoist_engine::{Observation, labels};

/// Returns whether a running service or container belongs to no service of the file, by its labels.
/// Services of inactive profiles are not orphans.
pub(super) fn is_orphan(project: &Project, labels: &BTreeMap<String, String>) -> bool {
    !labels
        .get(labels::SERVICE)
        .is_some_and(|name| project.services.contains_key(name) || project.disabled.contains(name))
}

/// A named volume or a path of the hosts to which replicas can write.
pub(super) struct Written<'a> {
    pub name: &'a str,
    /// The path in the replicas. The list of containers does not have it for bind mounts.
    target: Option<&'a str>,
}

impl Written<'_> {
    pub(super) fn is_at(&self, path: &str) -> bool {
        self.target.is_some_and(|target| Path::new(target) == Path::new(path))
    }

    pub(super) fn may_overlap(&self, path: &str) -> bool {
        self.target
            .is_none_or(|target| data::contains(target, path) || data::contains(path, target))
    }
}

/// A running service, on either runtime.
pub(super) struct RunningService<'a> {
    pub service: Option<&'a ObservedService>,
    pub containers: Vec<&'a ObservedContainer>,
}

impl<'a> RunningService<'a> {
    pub(super) fn of(observed: &'a Observation, name: &str) -> Self {
        let own = |labels: &BTreeMap<String, String>| labels.get(labels::SERVICE).is_some_and(|found| found == name);
        RunningService {
            service: observed.services.iter().find(|found| own(&found.labels)),
            containers: observed.containers.iter().filter(|found| own(&found.labels)).collect(),
        }
    }

    /// Returns the container whose namespaces and volumes other services share.
    pub(super) fn first_container(&self) -> Option<&'a ObservedContainer> {
        let replicas = self.containers.iter().copied().filter(|found| !found.is_one_off());
        replicas.min_by_key(|found| &found.name)
    }

    /// Returns the entries `NAME=VALUE` that its replicas have.
    pub(super) fn environment(&self) -> &'a [String] {
        let of_swarm =
            (self.service).and_then(|found| crate::swarm::spec_parts::container(&found.spec)?.env.as_deref());
        let of_container = || self.first_container()?.definition.as_ref()?.config.env.as_deref();
        of_swarm.or_else(of_container).unwrap_or_default()
    }

    pub(super) fn exists(&self) -> bool {
        self.service.is_some() || self.first_container().is_some()
    }

    /// Returns the number of replicas that the service is set to.
    pub(super) fn replicas(&self) -> u64 {
        match self.service {
            Some(service) => service.replicas.unwrap_or(0),
            None => self.containers.iter().filter(|found| !found.is_one_off()).count() as u64,
        }
    }

    /// Returns the number that it has when it is not stopped; `None` if it does not exist, or is global.
    pub(super) fn replicas_wanted(&self) -> Option<u64> {
        match self.service {
            Some(service) => service_changes::replicas_wanted(service),
            None => Some(self.replicas()).filter(|count| *count > 0),
        }
    }

    pub(super) fn written(&self) -> Vec<Written<'a>> {
        let mut all = Vec::new();
        let container = self.service.and_then(|service| spec_parts::container(&service.spec));
        for mount in container
            .into_iter()
            .flat_map(|container| container.mounts.iter().flatten())
        {
            if let Some(name) = mount.source.as_deref()
                && mount.read_only != Some(true)
            {
                let target = mount.target.as_deref();
                all.push(Written { name, target });
            }
        }
        if let Some(container) = self.first_container() {
            let volumes = container.volumes.iter().filter(|volume| !volume.is_anonymous());
            all.extend(volumes.map(|volume| Written {
                name: &volume.name,
                target: Some(&volume.target),
            }));
            let paths = container.details.writable_binds.iter();
            all.extend(paths.map(|name| Written { name, target: None }));
        }
        all.retain(|written| !written.name.is_empty() && !data::is_system_path(written.name));
        all
    }

    pub(super) fn writes_to(&self, source: &DataSource) -> bool {
        self.written().iter().any(|written| source.has_name(written.name))
    }

    pub(super) fn labels(&self) -> Option<&'a BTreeMap<String, String>> {
        let first = self.containers.iter().find(|found| !found.is_one_off());
        self.service
            .map(|service| &service.labels)
            .or(first.map(|container| &container.labels))
    }

    pub(super) fn label(&self, label: &str) -> Option<&'a str> {
        self.labels()?.get(label).map(String::as_str)
    }

    pub(super) fn answers_for(&self) -> Vec<String> {
        self.labels().map(answers_for).unwrap_or_default()
    }

    pub(super) fn replaced_earlier(&self) -> Vec<String> {
        let labels = self.labels();
        labels.map_or_else(Vec::new, |labels| list(labels, labels::REPLACES_EARLIER))
    }
}

/// Returns the node that a task is assigned to.
pub(super) fn node_of<'a>(nodes: &'a [ObservedNode], task: &ObservedTask) -> Option<&'a ObservedNode> {
    nodes.iter().find(|node| task.node_id.as_ref() == Some(&node.id))
}
