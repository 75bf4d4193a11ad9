//! Lists the host paths that replicas bind.
//!
//! Only the host knows whether a path exists, so `deploy` checks that before it changes anything.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::project_files;
use crate::Intent;
use crate::plan_builder::PlanBuilder;
use crate::preflight::placeholders;
use crate::{Action, Plan, data, placement};
use hoist_compose::model::{MountKind, Project, Service, cinder};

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
    let all = of_service(builder.project(), service, hosts).into_iter();
    builder
        .details_mut()
        .host_paths
        .extend(all.filter(|path| !hosts.is_empty() && concerns(path.create)));
}

/// Returns the host paths of the containers that a plan creates. Their engines create missing ones.
pub fn of_containers(project: &Project, plan: &Plan) -> Vec<HostPath> {
    let containers = plan.steps.iter().flat_map(|step| step.action.containers());
    let with_services = containers.filter_map(|planned| Some((project.services.get(&planned.service)?, &planned.host)));
    with_services
        .flat_map(|(service, host)| of_service(project, service, std::slice::from_ref(host)))
        .collect()
}

fn of_service(project: &Project, service: &Service, hosts: &[String]) -> Vec<HostPath> {
    let mut paths = Vec::new();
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
        if project_files::copied(project, mount).is_none() && placeholders::first(source).is_none() {
            paths.push(HostPath {
                service: service.name.clone(),
                path: source.clone(),
                hosts: hosts.to_vec(),
                create: *create,
            });
        }
    }
    paths
}

/// Adds the steps that copy files of the project to the hosts that may run these services.
pub(crate) fn copy_project_files(builder: &mut PlanBuilder<'_>, services: &[&Service]) {
    let (project, observed) = (builder.project(), builder.observed());
    let Some(cluster) = &observed.cluster else { return };
    let mut wanted: BTreeMap<&Path, BTreeSet<String>> = BTreeMap::new();
    for service in services {
        for mount in &service.mounts {
            let source = project_files::copied(project, mount);
            let Some((source, found)) = source.and_then(|source| observed.bind_sources.get_key_value(&source)) else {
                continue;
            };
            // A rollback reads no files, so the hosts keep what they have.
            let is_unread = found.digest.is_none() && matches!(builder.intent(), Intent::Restore { .. });
            let done = if builder.intent().keeps_definitions() || is_unread {
                &found.present
            } else {
                &found.current
            };
            let mut unattached = (*service).clone();
            unattached
                .deploy
                .constraints
                .retain(|text| cinder::of_constraint(text).is_none());
            let fitting = placement::fitting(&unattached, &cluster.nodes).unwrap_or_default();
            let hosts = fitting.iter().map(|node| node.host_name().to_owned());
            let mut hosts: Vec<String> = hosts.filter(|host| !done.contains(host)).collect();
            // Other sources must be wherever a move may take the service.
            let path = project_files::on_host(&project.name, source);
            if (builder.pins().ties.sources(&service.name).iter()).any(|own| data::contains(&own.name, &path)) {
                let pinned = builder.pins().hosts_with_data(project, service, observed);
                hosts.retain(|host| pinned.is_empty() || pinned.contains(host));
            }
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
                builder.details_mut().host_paths.push(HostPath {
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
    if let Some(last) = previous {
        builder.before_all_services(last);
    }
}
