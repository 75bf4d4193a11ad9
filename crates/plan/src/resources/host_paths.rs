//! Lists the host paths that replicas bind.
//!
//! Only the host knows whether a path exists, so `deploy` checks that before it changes anything.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::project_files;
use crate::plan_builder::PlanBuilder;
use crate::preflight::placeholders;
use crate::{Action, placement};
use hoist_compose::model::{MountKind, Service};

/// A host path that the replicas of a service bind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPath {
    pub service: String,
    pub path: String,
    /// The hosts that the replicas may run on.
    pub hosts: Vec<String>,
    /// `bind.create_host_path`: create a missing path as a folder.
    pub create: bool,
}

/// Adds the bind sources of a service to the plan. `concerns` selects them by the value of
/// `create_host_path`.
pub(crate) fn add(builder: &mut PlanBuilder<'_>, service: &Service, hosts: &[String], concerns: impl Fn(bool) -> bool) {
    if hosts.is_empty() {
        return;
    }
    for mount in &service.mounts {
        let MountKind::Bind {
            source,
            create_host_path: create,
            ..
        } = &mount.kind
        else {
            continue;
        };
        // Only the host of a replica knows the path to which Swarm expands a placeholder.
        if concerns(*create)
            && project_files::source(builder.project, mount).is_none()
            && placeholders::first(source).is_none()
        {
            builder.plan.host_paths.push(HostPath {
                service: service.name.clone(),
                path: source.clone(),
                hosts: hosts.to_vec(),
                create: *create,
            });
        }
    }
}

/// Adds the steps that copy files of the project to the hosts that may run these services.
pub(crate) fn copy_project_files(builder: &mut PlanBuilder<'_>, services: &[&Service]) {
    let (project, observed) = (builder.project, builder.situation.observed);
    let Some(cluster) = &observed.cluster else { return };
    let mut wanted: BTreeMap<&Path, BTreeSet<String>> = BTreeMap::new();
    for service in services {
        for mount in &service.mounts {
            let source = project_files::source(project, mount);
            let Some((source, found)) = source.and_then(|source| observed.bind_sources.get_key_value(source)) else {
                continue;
            };
            let done = if builder.intent.keeps_definitions() {
                &found.present
            } else {
                &found.current
            };
            let fitting = placement::fitting(service, &cluster.nodes).unwrap_or_default();
            let hosts = fitting.iter().map(|node| node.host_name().to_owned());
            let hosts: Vec<String> = hosts.filter(|host| !done.contains(host)).collect();
            if hosts.is_empty() {
                continue;
            }
            if let (
                None,
                MountKind::Bind {
                    source,
                    create_host_path: false,
                    ..
                },
            ) = (&found.digest, &mount.kind)
            {
                builder.plan.host_paths.push(HostPath {
                    service: service.name.clone(),
                    path: source.clone(),
                    hosts: hosts.clone(),
                    create: false,
                });
            }
            wanted.entry(source).or_default().extend(hosts);
        }
    }
    // The steps share one manifest on each host. A folder comes before the sources inside it.
    let mut previous = None;
    for (source, hosts) in wanted {
        let found = &observed.bind_sources[source];
        let is_new = hosts.is_disjoint(&found.present);
        let reason = match (&found.digest, is_new) {
            (None, _) => "nothing to copy from this machine",
            (_, true) => "from this machine",
            (_, false) => "content changed",
        };
        let action = Action::CopyFiles {
            source: source.to_owned(),
            hosts: hosts.into_iter().collect(),
            is_new,
        };
        previous = Some(builder.push(action, previous.into_iter().collect(), reason));
    }
    builder.objects.extend(previous);
}
