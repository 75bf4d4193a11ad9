//! Plans the move of a volume to another host: which volumes move with it, which services stop, and
//! where an interrupted move continues.
//!
//! Until a copy is known to be complete, the original has the valid data. From then on, the copy
//! has it. A config in the cluster marks a complete copy, independently of the copy itself.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::in_service;
use crate::resources::volumes;
use crate::swarm::{replicas, service_spec};
use crate::{order, placement};
use hoist_compose::model::{DeployMode, Project, Service};
use hoist_engine::observation::{ObservedNode, ObservedObject, ObservedService, ObservedVolume};
use hoist_engine::{Observation, labels, models};

/// Volumes that move to one host together, because services use them together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeMove {
    pub to: String,
    pub volumes: Vec<MovingVolume>,
    /// Services of the file that mount any of the volumes, each after its dependencies.
    pub services: Vec<String>,
    /// Marks of earlier moves that are no longer valid.
    pub stale_marks: Vec<String>,
}

impl VolumeMove {
    /// Returns whether all volumes are already on the new host. Then only the services may still
    /// have to start there.
    pub fn is_complete(&self) -> bool {
        self.volumes
            .iter()
            .all(|moving_volume| moving_volume.stage == Stage::OnTarget)
    }
}

/// One of the volumes that move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MovingVolume {
    /// Key in the Compose file.
    pub key: String,
    /// Name in the engine.
    pub name: String,
    pub stage: Stage,
}

/// The progress of a volume's move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// The data is on host `from`. `discard`: the new host has an incomplete copy, or an old volume
    /// that a finished move left behind.
    Copy { from: String, discard: bool },
    /// The copy is complete. The original on host `from` is removed when the services run.
    Copied { from: String },
    /// The data is on the new host. Host `unfinished` has an incomplete copy of it.
    Return { unfinished: String },
    /// The data is only on the new host.
    OnTarget,
}

/// Why a volume cannot move.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VolumeMoveError {
    #[error("project `{project}` runs on one engine: its volumes cannot move to another host")]
    OneEngine { project: String },
    #[error("no volume `{volume}` in project `{project}`")]
    NoSuchVolume {
        volume: String,
        project: String,
        known: Vec<String>,
    },
    #[error("no host `{host}` in the cluster")]
    NoSuchHost { host: String, known: Vec<String> },
    #[error("volume `{volume}` is not on any host yet")]
    Nowhere { volume: String },
    #[error("volume `{volume}` is not a local volume: its driver or options determine where its data is stored")]
    NotLocal { volume: String },
    #[error("volume `{volume}` is on several hosts: {}", hosts.join(", "))]
    Several { volume: String, hosts: Vec<String> },
    #[error("service `{service}` runs on every host, with a volume `{volume}` on each")]
    EveryHost { service: String, volume: String },
    #[error(
        "service `{service}` has an unconfirmed upgrade: its previous version needs the volume on its current host"
    )]
    Unconfirmed { service: String },
    #[error("service `{service}` is a running job: stopping it would discard its work")]
    JobRunning { service: String },
    #[error("host `{host}` {reason}")]
    HostUnfit { host: String, reason: String },
    #[error("service `{service}` cannot run on `{host}`: {rule}")]
    Excluded {
        service: String,
        host: String,
        rule: String,
    },
    #[error("host `{host}` already has another volume `{volume}` with its own data")]
    Taken { volume: String, host: String },
    #[error("volume `{volume}` on `{host}` is also used by {user}, which does not belong to this project")]
    InUse { volume: String, host: String, user: String },
    #[error(
        "the copy of volume `{volume}` on `{host}` differs from the data that was read on `{from}`, and was removed"
    )]
    Differs { volume: String, host: String, from: String },
}

impl VolumeMoveError {
    /// Returns a hint: what to do about the error.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            VolumeMoveError::OneEngine { .. } => "add hosts under `x-hosts`".into(),
            VolumeMoveError::NoSuchVolume { known, .. } if known.is_empty() => {
                "the project has no named volumes".into()
            }
            VolumeMoveError::NoSuchVolume { known, .. } => {
                format!("use one of the project's volumes: {}", known.join(", "))
            }
            VolumeMoveError::NoSuchHost { known, .. } => {
                format!("use one of the cluster's hosts: {}", known.join(", "))
            }
            VolumeMoveError::Nowhere { .. } => "run `hoist up` to create it on the host of its service".into(),
            VolumeMoveError::Several { .. } | VolumeMoveError::Taken { .. } => {
                "check the data in these volumes, then run `docker volume rm` on the hosts whose copy you do not \
                 need"
                    .into()
            }
            VolumeMoveError::HostUnfit { .. } => "run `hoist hosts ls` to see the state of the hosts".into(),
            VolumeMoveError::Unconfirmed { service } => {
                format!("run `hoist confirm {service}` or `hoist rollback {service}` first")
            }
            VolumeMoveError::JobRunning { .. } => {
                "move the volume once the job has completed (`hoist ps --all`)".into()
            }
            VolumeMoveError::Excluded { .. } => {
                "change `deploy.placement.constraints`, or add a matching label to the host".into()
            }
            VolumeMoveError::InUse { .. } => "remove that container first".into(),
            VolumeMoveError::Differs { .. } => {
                "make sure that nothing else writes to the volume, and run the same command again".into()
            }
            VolumeMoveError::NotLocal { .. } | VolumeMoveError::EveryHost { .. } => return None,
        })
    }
}

/// Plans the move of a volume, which is given by its key or by its name in the engine. `marks`: the
/// configs that mark complete copies.
///
/// # Errors
///
/// [`VolumeMoveError`]. Nothing has been changed.
pub fn volume_move(
    project: &Project,
    observed: &Observation,
    marks: &[ObservedObject],
    volume: &str,
    to: &str,
) -> Result<VolumeMove, VolumeMoveError> {
    let Some(cluster) = &observed.cluster else {
        return Err(VolumeMoveError::OneEngine {
            project: project.name.clone(),
        });
    };
    let found = project
        .volumes
        .iter()
        .find(|(key, _)| *key == volume || names(project, observed, key).iter().any(|(_, name)| *name == volume));
    let Some((first, known)) = found else {
        return Err(VolumeMoveError::NoSuchVolume {
            volume: volume.to_owned(),
            project: project.name.clone(),
            known: project.volumes.keys().cloned().collect(),
        });
    };
    if !known.is_local() {
        return Err(VolumeMoveError::NotLocal { volume: first.clone() });
    }
    let Some(node) = ObservedNode::of_host(&cluster.nodes, to) else {
        return Err(VolumeMoveError::NoSuchHost {
            host: to.to_owned(),
            known: cluster.nodes.iter().map(|node| node.host_name().to_owned()).collect(),
        });
    };
    if !node.ready || !node.active {
        let reason = if node.ready {
            "is drained and accepts no replicas"
        } else {
            "is down"
        };
        return Err(VolumeMoveError::HostUnfit {
            host: to.to_owned(),
            reason: reason.to_owned(),
        });
    }
    let (keys, services) = together(project, first)?;
    // The options name a folder or a device of the host, which a copy on another host lacks.
    if let Some(key) = keys.iter().find(|key| !project.volumes[**key].driver_opts.is_empty()) {
        return Err(VolumeMoveError::NotLocal {
            volume: (*key).to_owned(),
        });
    }
    let upgraded = in_service::states(observed);
    for service in &services {
        if upgraded.contains_key(&service.name) {
            return Err(VolumeMoveError::Unconfirmed {
                service: service.name.clone(),
            });
        }
        if replicas::is_unfinished_job(observed, &service.name) {
            return Err(VolumeMoveError::JobRunning {
                service: service.name.clone(),
            });
        }
        if let Some(rule) = placement::broken(&service.deploy.constraints, node) {
            return Err(VolumeMoveError::Excluded {
                service: service.name.clone(),
                host: to.to_owned(),
                rule: format!("`{rule}` is not met"),
            });
        }
    }
    let mut stale_marks = Vec::new();
    let mut moving_volumes = Vec::new();
    for (key, name) in keys.into_iter().flat_map(|key| names(project, observed, key)) {
        let holders: Vec<&ObservedVolume> = observed.volumes.iter().filter(|volume| volume.name == *name).collect();
        let own_marks = marks
            .iter()
            .filter(|mark| mark.labels.get(labels::MOVED_VOLUME) == Some(name));
        let (valid, stale): (Vec<_>, Vec<_>) = own_marks.partition(|mark| is_valid(mark, &holders));
        stale_marks.extend(stale.into_iter().map(|mark| mark.name.clone()));
        if let Some(host) = silent_holder(observed, &services, name, &holders, to) {
            return Err(VolumeMoveError::HostUnfit {
                host,
                reason: format!("does not answer, and volume `{key}` may be there"),
            });
        }
        let stage = stage(key, &holders, &valid, to)?;
        if let Stage::Copy { discard: true, .. } = stage {
            stale_marks.extend(valid.into_iter().map(|mark| mark.name.clone()));
        }
        moving_volumes.push(MovingVolume {
            key: key.to_owned(),
            name: name.clone(),
            stage,
        });
    }
    let ordered = order::in_dependency_order(project).unwrap_or_default().into_iter();
    let names: BTreeSet<&str> = services.iter().map(|service| service.name.as_str()).collect();
    Ok(VolumeMove {
        to: to.to_owned(),
        volumes: moving_volumes,
        services: ordered
            .map(|service| service.name.clone())
            .filter(|name| names.contains(name.as_str()))
            .collect(),
        stale_marks,
    })
}

/// Returns pairs of a volume's key and its name on the engines. There are several names if each
/// replica has its own volume.
fn names<'a>(project: &'a Project, observed: &'a Observation, key: &'a str) -> BTreeSet<(&'a str, &'a String)> {
    let found = volumes::instances(project, key, observed);
    match found.is_empty() {
        true => BTreeSet::from([(key, &project.volumes[key].name)]),
        false => found.into_iter().map(|volume| (key, &volume.name)).collect(),
    }
}

/// Returns the volumes that must move together because services mount them together, and these
/// services.
fn together<'a>(project: &'a Project, first: &'a str) -> Result<(Vec<&'a str>, Vec<&'a Service>), VolumeMoveError> {
    let mut keys = vec![first];
    let mut services: Vec<&Service> = Vec::new();
    let mut next = 0;
    while let Some(key) = keys.get(next).copied() {
        for service in project.services.values() {
            let mounted = volumes::local_volumes(project, service);
            if !mounted.contains(&key) || services.iter().any(|known| known.name == service.name) {
                continue;
            }
            if matches!(service.deploy.mode, DeployMode::Global | DeployMode::GlobalJob) {
                return Err(VolumeMoveError::EveryHost {
                    service: service.name.clone(),
                    volume: key.to_owned(),
                });
            }
            services.push(service);
            for other in mounted {
                if !keys.contains(&other) {
                    keys.push(other);
                }
            }
        }
        next += 1;
    }
    Ok((keys, services))
}

/// Returns an unreachable host that may have the data: the source of a copy, or the host that a
/// service is pinned to.
fn silent_holder(
    observed: &Observation,
    services: &[&Service],
    volume: &str,
    holders: &[&ObservedVolume],
    to: &str,
) -> Option<String> {
    let running = observed.services.iter().filter(|found| {
        let name = found.labels.get(labels::SERVICE);
        services.iter().any(|service| Some(&service.name) == name)
    });
    let pins = running.filter_map(|found| found.labels.get(labels::PINNED_TO));
    let copied = holders
        .iter()
        .filter_map(|holder| holder.labels.get(labels::COPIED_FROM));
    let silent = |host: &&String| observed.unreachable.iter().any(|(name, _)| name == *host);
    let mut hosts = pins.chain(copied).filter(silent).filter(|host| *host != to);
    // An earlier move is complete if the new host has the volume and a service is pinned to that
    // host.
    let settled =
        holders.iter().any(|holder| holder.name == volume && holder.host == to) && pinned(observed, services, to);
    hosts.find(|_| !settled).cloned()
}

/// Returns whether one of the services is pinned to the host.
fn pinned(observed: &Observation, services: &[&Service], host: &str) -> bool {
    observed.services.iter().any(|found| {
        let name = found.labels.get(labels::SERVICE);
        let own = services.iter().any(|service| Some(&service.name) == name);
        own && found.labels.get(labels::PINNED_TO).is_some_and(|to| to == host)
    })
}

/// Returns whether a mark is valid: both volumes still exist, and one is a copy of the other.
fn is_valid(mark: &ObservedObject, holders: &[&ObservedVolume]) -> bool {
    let (from, to) = (mark.labels.get(labels::MOVED_FROM), mark.labels.get(labels::MOVED_TO));
    let at = |host: Option<&String>| holders.iter().find(|holder| Some(&holder.host) == host);
    at(from)
        .zip(at(to))
        .is_some_and(|(original, copy)| volumes::is_copy(copy, original))
}

fn stage(
    key: &str,
    holders: &[&ObservedVolume],
    marks: &[&ObservedObject],
    to: &str,
) -> Result<Stage, VolumeMoveError> {
    let marked = |from: &str, to: &str| {
        marks.iter().any(|mark| {
            let is = |label: &str, host: &str| mark.labels.get(label).map(String::as_str) == Some(host);
            is(labels::MOVED_FROM, from) && is(labels::MOVED_TO, to)
        })
    };
    let (on_target, elsewhere): (Vec<&ObservedVolume>, Vec<&ObservedVolume>) =
        holders.iter().copied().partition(|holder| holder.host == to);
    match (on_target.as_slice(), elsewhere.as_slice()) {
        ([], []) => Err(VolumeMoveError::Nowhere { volume: key.to_owned() }),
        ([_], []) => Ok(Stage::OnTarget),
        ([], [from]) => Ok(Stage::Copy {
            from: from.host.clone(),
            discard: false,
        }),
        ([on_target], [from]) if volumes::is_copy(on_target, from) => Ok(match marked(&from.host, to) {
            true => Stage::Copied {
                from: from.host.clone(),
            },
            false => Stage::Copy {
                from: from.host.clone(),
                discard: true,
            },
        }),
        // An earlier move in the opposite direction.
        ([on_target], [other]) if volumes::is_copy(other, on_target) => Ok(match marked(to, &other.host) {
            true => Stage::Copy {
                from: other.host.clone(),
                discard: true,
            },
            false => Stage::Return {
                unfinished: other.host.clone(),
            },
        }),
        ([_], [_]) => Err(VolumeMoveError::Taken {
            volume: key.to_owned(),
            host: to.to_owned(),
        }),
        _ => Err(VolumeMoveError::Several {
            volume: key.to_owned(),
            hosts: holders.iter().map(|holder| holder.host.clone()).collect(),
        }),
    }
}

/// Returns the specification that stops a service while its volume moves. `None` if it has already
/// stopped, or is not a replicated service.
pub fn stopped(service: &ObservedService) -> Option<models::ServiceSpec> {
    let mut spec = service.spec.clone();
    let replicated = spec.mode.as_mut()?.replicated.as_mut()?;
    if replicated.replicas == Some(0) {
        return None;
    }
    let before = service.labels.get(labels::REPLICAS_BEFORE).cloned();
    let replicas = before.unwrap_or_else(|| replicated.replicas.unwrap_or(1).to_string());
    replicated.replicas = Some(0);
    let own = spec.labels.get_or_insert_default();
    own.remove(labels::REPLICAS_BEFORE);
    own.insert(labels::REPLICAS_MOVING.to_owned(), replicas);
    Some(spec)
}

/// Returns the specification that starts a service on the host, with its previous number of
/// replicas. `constraints`: those of the file. The running service may have older ones that exclude
/// the host.
pub fn started(service: &ObservedService, constraints: Option<&[String]>, host: &str) -> models::ServiceSpec {
    let mut spec = service.spec.clone();
    if let Some(constraints) = constraints {
        let placement = spec
            .task_template
            .get_or_insert_default()
            .placement
            .get_or_insert_default();
        placement.constraints = Some(constraints.to_vec());
    }
    let own = spec.labels.get_or_insert_default();
    let before: Option<u64> = own
        .remove(labels::REPLICAS_MOVING)
        .and_then(|before| before.parse().ok());
    own.insert(labels::PINNED_TO.to_owned(), host.to_owned());
    let replicas = before.or(service.replicas).unwrap_or(1);
    if let Some(replicated) = spec.mode.as_mut().and_then(|mode| mode.replicated.as_mut()) {
        replicated.replicas = i64::try_from(replicas).ok();
    }
    service_spec::pin(&mut spec, host);
    spec
}
