//! Finds replicas that would damage the data that they share, or each have data of their own.

use super::{Acceptance, Hazard, mounts_of};
use crate::data::{self, DataSource, implicit};
use crate::plan_builder::PlanBuilder;
use crate::running_service::RunningService;
use crate::shell::word;
use crate::swarm::runtime::{self, Runtime};
use crate::swarm::service_changes::is_global;
use crate::swarm::{pin, service_spec};
use crate::{Intent, databases, placement};
use hoist_compose::model::{Mount, Project, Service};
use hoist_engine::{Observation, labels};

/// The replicas of a service before and after a command.
struct Replicas<'a> {
    project: &'a Project,
    observed: &'a Observation,
    service: &'a Service,
    running: RunningService<'a>,
    wanted: u64,
    /// The command gives the service the definition of the file.
    is_redefined: bool,
}

impl Replicas<'_> {
    fn grow(&self) -> bool {
        self.wanted > self.running.replicas_wanted().unwrap_or(0)
    }

    /// Returns whether the command would bring a hazard with this data about, or add replicas to it.
    fn worsen(&self, source: &DataSource) -> bool {
        self.grow() || self.is_redefined && !self.running.writes_to(source)
    }

    fn in_swarm(&self) -> bool {
        matches!(runtime::of(self.project, self.service), Ok(Runtime::Service))
    }
}

pub(super) fn find(builder: &PlanBuilder<'_>, service: &Service) -> Vec<Hazard> {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    let is_rollback = matches!(intent, Intent::Restore { .. });
    if is_rollback || !intent.selects(project, service) {
        return Vec::new();
    }
    let running = RunningService::of(observed, &service.name);
    let wanted = if is_global(service) {
        observed.nodes().len() as u64
    } else {
        builder.replicas(service, running.replicas_wanted())
    };
    let replicas = Replicas {
        project,
        observed,
        service,
        running,
        wanted,
        is_redefined: intent.redefines(project, service, observed),
    };
    let mut hazards = with_other_database(builder, &replicas);
    hazards.extend(with_other_project(&replicas));
    if wanted > 1 {
        hazards.extend(of_database(&replicas));
    }
    if wanted > 1 && !is_global(service) {
        hazards.extend(of_unnamed_data(builder, &replicas));
        hazards.extend(of_paths(builder, &replicas));
    }
    hazards
}

/// Returns the mounts of a database on which a second server would be no intent of the file.
pub(super) fn exclusive_files<'a>(
    project: &Project,
    service: &'a Service,
    observed: &Observation,
) -> Vec<(DataSource, &'a Mount)> {
    let Some(database) = databases::of(project, service, observed) else {
        return Vec::new();
    };
    let mut mounts = database.mounts(project, service, observed);
    let shared = data::shared_paths(project);
    mounts.retain(|(source, _)| !data::has_several_writers(project, source) && !shared.contains(source));
    mounts
}

/// Returns whether several replicas of a service get the same files in a volume or path.
pub(super) fn is_one_copy(project: &Project, service: &Service, source: &DataSource) -> bool {
    let is_local = project.volumes.get(&source.key).is_none_or(|volume| volume.is_local());
    let one_per_host = is_global(service) || service.deploy.max_replicas_per_node == Some(1);
    !(source.name.contains(".Task.") || is_local && one_per_host)
}

fn of_database(replicas: &Replicas<'_>) -> Vec<Hazard> {
    let Replicas {
        project,
        service,
        wanted,
        ..
    } = *replicas;
    let mut mounts = exclusive_files(project, service, replicas.observed);
    // An implicit volume has a hazard of its own.
    mounts.retain(|(source, _)| {
        let is_implicit = project.volumes.get(&source.key).is_some_and(implicit::is_implicit);
        !is_implicit && is_one_copy(project, service, source) && replicas.worsen(source)
    });
    let hazard = |(source, _): (DataSource, _)| Hazard {
        path: mounts_of(service),
        harm: format!(
            "{wanted} replicas of the database `{}` would write to the same files in `{}`, which destroys them",
            service.name, source.key
        ),
        remedy: "keep one replica".to_owned(),
        acceptance: Some(Acceptance::shared(&source)),
    };
    mounts.into_iter().map(hazard).collect()
}

/// Finds an earlier service of the file that is a database on the same files.
fn with_other_database(builder: &PlanBuilder<'_>, replicas: &Replicas<'_>) -> Vec<Hazard> {
    let Replicas {
        project,
        service,
        observed,
        ..
    } = *replicas;
    // An upgrade stops the old service first.
    if matches!(builder.intent(), Intent::Replace { .. }) || replicas.wanted == 0 {
        return Vec::new();
    }
    let mut hazards = Vec::new();
    for (source, _) in exclusive_files(project, service, observed) {
        let is_rival = |other: &&Service| {
            let running = RunningService::of(observed, &other.name);
            let starts_too = builder.steps_of(&other.name).is_some()
                && builder.replicas(other, None) > 0
                && project.services.get_index_of(&other.name) < project.services.get_index_of(&service.name);
            let files = exclusive_files(project, other, observed);
            let runs_there = running.replicas() > 0 && running.writes_to(&source);
            other.name != service.name
                && (runs_there || starts_too)
                && files.iter().any(|(used, _)| *used == source)
                && builder
                    .pins()
                    .of_service(other)
                    .is_none_or(|hosts| Some(hosts) == builder.pins().of_service(service))
        };
        let is_new = replicas.running.replicas() == 0 || !replicas.running.writes_to(&source);
        let Some(other) = project.services.values().find(is_rival) else {
            continue;
        };
        if is_new && is_one_copy(project, service, &source) {
            hazards.push(Hazard {
                path: mounts_of(service),
                harm: format!(
                    "the databases `{}` and `{}` would write to the same files in `{}`, which destroys them",
                    other.name, service.name, source.key
                ),
                remedy: "give each its own volume".to_owned(),
                acceptance: Some(Acceptance::shared(&source)),
            });
        }
    }
    hazards
}

/// Finds a service of another project that writes to a volume of this one, as after a new `name` of a project whose
/// volumes have names of their own.
fn with_other_project(replicas: &Replicas<'_>) -> Vec<Hazard> {
    let Replicas {
        project,
        service,
        observed,
        ..
    } = *replicas;
    let mut hazards = Vec::new();
    let mut sources = data::exclusive(project, service);
    sources.retain(|source| {
        let is_exclusive = (project.volumes.get(&source.key)).is_some_and(|volume| !volume.external && !volume.shared);
        is_exclusive && data::can_write(project, service, source) && !replicas.running.writes_to(source)
    });
    for source in sources {
        let rival = observed.other_services.iter().find(|other| {
            let writes = data::mounted_by(&other.spec).any(|(name, writes)| writes && name == source.name);
            writes && other.replicas > Some(0) && other.labels.contains_key(labels::PINNED_TO)
        });
        if let Some(other) = rival.and_then(|rival| rival.labels.get(labels::PROJECT)) {
            hazards.push(Hazard {
                path: format!("volumes.{}", source.key),
                harm: format!(
                    "service `{}` would write to volume `{}` together with project `{other}`",
                    service.name, source.name
                ),
                remedy: format!(
                    "give the volume another `name`, or first run `hoist -p {} down`",
                    word(other)
                ),
                acceptance: Some(Acceptance::shared(&source)),
            });
        }
    }
    hazards
}

fn of_unnamed_data(builder: &PlanBuilder<'_>, replicas: &Replicas<'_>) -> Vec<Hazard> {
    let Replicas {
        project,
        service,
        observed,
        wanted,
        ..
    } = *replicas;
    // Containers hand their anonymous volumes to their successors.
    let is_replaced = builder.is_replaced(&service.name) && replicas.in_swarm();
    if !replicas.grow() && !is_replaced {
        return Vec::new();
    }
    let mut paths = implicit::unnamed_data(project, service, observed);
    if !replicas.is_redefined {
        paths.extend(implicit::deployed(project, &service.name, observed));
    }
    let name = &service.name;
    let hazard = |path: String| {
        let key = implicit::key(name, &path);
        Hazard {
            path: mounts_of(service),
            harm: format!(
                "each of the {wanted} replicas of service `{name}` would have its own data at `{path}`, and lose it \
                 with each update and crash"
            ),
            remedy: format!(
                "keep one replica; if the replicas can share the data, mount `{key}:{path}`, add `{key}: {{x-shared: \
                 true}}` to the top-level `volumes`, and run `hoist up`"
            ),
            acceptance: Some(Acceptance::not_kept(service, &path)),
        }
    };
    paths.into_iter().map(hazard).collect()
}

/// Finds writable paths whose replicas cannot run together.
fn of_paths(builder: &PlanBuilder<'_>, replicas: &Replicas<'_>) -> Vec<Hazard> {
    let Replicas {
        project,
        service,
        observed,
        wanted,
        ..
    } = *replicas;
    let port = if replicas.in_swarm() {
        service_spec::host_port(service, placement::every_kernel_has(observed.nodes(), labels::IPVS))
    } else {
        service.ports.iter().find_map(|port| port.published)
    };
    let limit = service.deploy.max_replicas_per_node;
    let is_spread = builder.pins().stays_spread(service);
    let cause = match port {
        _ if is_spread => "run on several hosts".to_owned(),
        Some(port) => format!("each need a host for port {port}"),
        None if limit.is_some_and(|most| (1..wanted).contains(&most)) => {
            "need several hosts because of `max_replicas_per_node`".to_owned()
        }
        None => return Vec::new(),
    };
    let pinned = replicas.running.service.map(|found| pin::hosts(&found.labels).len());
    let are_apart = is_spread || pinned > Some(1) || replicas.running.containers.len() > 1;
    let mut paths = data::of_service(project, service);
    paths.retain(|source| source.is_path() && (!are_apart || replicas.worsen(source)));
    let hazard = |source: DataSource| Hazard {
        path: mounts_of(service),
        harm: format!(
            "the {wanted} replicas of service `{}` {cause}, so each would see other files in `{}`",
            service.name, source.key
        ),
        remedy: "add `:ro` to the mount if they only read it, or keep one replica".to_owned(),
        acceptance: Some(Acceptance::Line {
            purpose: "if the path is the same on all hosts or need not be kept".to_owned(),
            line: "x-shared: true".to_owned(),
            within: "the mount, in its long syntax".to_owned(),
        }),
    };
    paths.into_iter().map(hazard).collect()
}
