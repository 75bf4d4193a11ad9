//! Plans the move of a volume to another host: which volumes move with it, which services stop, and
//! where an interrupted move continues.
//!
//! Until a copy is known to be complete, the original has the valid data. From then on, the copy
//! has it. The record of the data says which one that is. Former versions of Hoist know no records,
//! so a config in the cluster also marks a complete copy.

mod error;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

pub use error::VolumeMoveError;

use super::in_service;
use crate::data::location::Location;
use crate::data::{self, DataSource, LostData, Ties};
use crate::resources::volumes;
use crate::swarm::{pin, replicas, spec_parts};
use crate::{order, placement};
use hoist_compose::model::{Project, Service};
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
    /// Cinder volumes, which are attached instead of copied.
    pub attached: Vec<super::cloud_volumes::VolumeChange>,
}

impl VolumeMove {
    /// Returns whether all volumes are already on the new host. Then only the services may still
    /// have to start there.
    pub fn is_complete(&self) -> bool {
        self.attached.is_empty()
            && self
                .volumes
                .iter()
                .all(|moving_volume| moving_volume.stage == Stage::OnTarget)
    }
}

/// One of the volumes that move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MovingVolume {
    /// Key in the Compose file.
    pub key: String,
    /// Name in the engine, or path on the hosts.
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
    let ties = Ties::current(project, observed);
    let first = find(project, observed, &ties, volume)?;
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
    let (sources, services) = together(project, &ties, first)?;
    for source in &sources {
        check_source(project, observed, source)?;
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
    let is_inner =
        |inner: &DataSource| (sources.iter()).any(|outer| outer != inner && data::contains(&outer.name, &inner.name));
    let outermost = sources.iter().filter(|source| !is_inner(source));
    for (source, name) in outermost.flat_map(|source| names(project, observed, source)) {
        let (key, location) = (source.key.as_str(), Location::of(project, source, observed));
        // Only a record is certain: a move pins the services after it has marked the copy.
        let in_use = location.record.map(|_| location.used_holders()).unwrap_or_default();
        let copies = location.copies();
        let mut holders: Vec<&ObservedVolume> = copies.iter().filter(|volume| volume.name == *name).collect();
        let used = || copies.iter().filter(|copy| in_use.contains_key(&copy.host));
        // A host that has returned after a restore has an old volume of the same name.
        holders.retain(|other| {
            let is_related = |own: &ObservedVolume| {
                own.host == other.host || volumes::is_copy(own, other) || volumes::is_copy(other, own)
            };
            in_use.is_empty() || other.host == to || used().any(is_related)
        });
        let own_marks = marks
            .iter()
            .filter(|mark| mark.labels.get(labels::MOVED_VOLUME) == Some(name));
        let (valid, stale): (Vec<_>, Vec<_>) = own_marks.partition(|mark| is_valid(mark, &holders));
        stale_marks.extend(stale.into_iter().map(|mark| mark.name.clone()));
        if in_use.is_empty()
            && let Some(host) = silent_holder(observed, &services, name, &holders, to)
        {
            return Err(VolumeMoveError::HostUnfit {
                host,
                reason: format!("does not answer, and volume `{key}` may be there"),
            });
        }
        // Another volume of the same services may be deleted, or not created yet.
        if holders.is_empty() && *source != sources[0] && observed.unreachable.is_empty() {
            continue;
        }
        let is_complete = |from: &str, to: &str| {
            let has_mark = valid.iter().any(|mark| {
                let is = |label: &str, host: &str| mark.labels.get(label).map(String::as_str) == Some(host);
                is(labels::MOVED_FROM, from) && is(labels::MOVED_TO, to)
            });
            in_use.contains_key(to) || has_mark && (in_use.is_empty() || pinned(observed, &services, to))
        };
        let stage = stage(key, &holders, is_complete, to)?;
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
        attached: Vec::new(),
    })
}

/// Returns the volume or path that an operator means by a word.
fn find(project: &Project, observed: &Observation, ties: &Ties, word: &str) -> Result<DataSource, VolumeMoveError> {
    let mut paths = data::of_project(project);
    paths.extend(ties.all_sources().into_iter().cloned());
    let volumes = project.volumes.keys().filter_map(|key| {
        let source = data::of_volume(project, key);
        (source.key == *key).then_some(source)
    });
    let all: Vec<DataSource> = volumes.chain(paths.into_iter().filter(DataSource::is_path)).collect();
    let has_name = |source| names(project, observed, source).iter().any(|(_, name)| *name == word);
    let found = all.iter().find(|source| source.is_called(word) || has_name(source));
    found.cloned().ok_or_else(|| VolumeMoveError::NoSuchVolume {
        volume: word.to_owned(),
        project: project.name.clone(),
        known: all.iter().map(|source| source.key.clone()).collect(),
    })
}

/// Fails if a source is not a folder on one host that answers.
fn check_source(project: &Project, observed: &Observation, source: &DataSource) -> Result<(), VolumeMoveError> {
    let (volume, location) = (source.key.clone(), Location::of(project, source, observed));
    let is_plain = match project.volumes.get(&source.key) {
        // The options name a folder or a device of the host, which a copy on another host lacks.
        Some(defined) => defined.is_local() && defined.driver_opts.is_empty(),
        None => !source.name.contains("{{"),
    };
    if !is_plain {
        return Err(VolumeMoveError::NotLocal { volume });
    }
    let is_lost =
        |lost: &LostData| lost.volumes.contains(&volume) && (location.record.is_some() || !lost.absence.may_pass());
    if let Some(lost) = data::lost(project, observed).into_iter().find(is_lost) {
        return Err(VolumeMoveError::Lost(lost));
    }
    let hosts: Vec<String> = location.used_holders().into_keys().collect();
    match location.record {
        None if source.is_path() => Err(VolumeMoveError::Nowhere { volume }),
        Some(_) if hosts.len() > 1 => Err(VolumeMoveError::Several { volume, hosts }),
        _ => Ok(()),
    }
}

/// Returns pairs of a source and its name on the engines. There are several names if each replica
/// has its own volume.
fn names<'a>(
    project: &Project,
    observed: &'a Observation,
    source: &'a DataSource,
) -> BTreeSet<(&'a DataSource, &'a String)> {
    let found = volumes::instances(project, &source.key, observed);
    if found.is_empty() {
        return BTreeSet::from([(source, &source.name)]);
    }
    found.into_iter().map(|volume| (source, &volume.name)).collect()
}

/// Returns the sources that must move together because services mount them together, and these
/// services.
fn together<'a>(
    project: &'a Project,
    ties: &Ties,
    first: DataSource,
) -> Result<(Vec<DataSource>, Vec<&'a Service>), VolumeMoveError> {
    let mut sources = vec![first];
    let mut services: Vec<&Service> = Vec::new();
    let mut next = 0;
    while let Some(source) = sources.get(next).cloned() {
        for service in project.services.values() {
            let own = ties.sources(&service.name);
            if own.is_empty() && data::of_service(project, service).contains(&source) {
                return Err(VolumeMoveError::EveryHost {
                    service: service.name.clone(),
                    volume: source.key,
                });
            }
            if !own.contains(&source) || services.iter().any(|known| known.name == service.name) {
                continue;
            }
            services.push(service);
            for other in own {
                if !sources.contains(other) {
                    sources.push(other.clone());
                }
            }
        }
        next += 1;
    }
    Ok((sources, services))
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
    marked: impl Fn(&str, &str) -> bool,
    to: &str,
) -> Result<Stage, VolumeMoveError> {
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
    let replicas = before.or(service.replicas).unwrap_or(1);
    spec_parts::set_replicas(&mut spec, replicas);
    pin::set(&mut spec, &[host.to_owned()], &[]);
    spec
}
