//! Plans a rolling upgrade from one service to another: the number of replicas of both at every
//! step, and whether the upgrade can begin.
//!
//! Labels of the new service keep the state, so that an interrupted upgrade can be resumed.
//! `deploy` carries out the steps.

mod names;
mod ports;
mod scales;

use std::collections::BTreeMap;
use std::num::NonZeroU64;

pub(crate) use ports::{SharedPort, shared_port};
pub use scales::Scales;

use crate::replacement::{self, Replacement};
use crate::resources::anonymous_volumes;
use crate::running_service::{RunningService, is_orphan};
use crate::{Intent, data};
use hoist_compose::model::{DeployMode, Project, Service};
use hoist_engine::{Observation, labels};

/// Options of a rolling upgrade.
#[derive(Debug, Clone)]
pub struct UpgradeRequest {
    /// The running service.
    pub old: String,
    /// The service of the Compose file that replaces it.
    pub new: String,
    /// Replicas of the new service that start at the same time.
    pub batch: NonZeroU64,
    /// Final number of replicas of the new service, if the operator sets it.
    pub scale: Option<NonZeroU64>,
    /// The new service takes over the DNS names of the old one.
    pub update_links: bool,
}

/// An upgrade that can begin or continue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rolling {
    /// Current numbers of replicas.
    pub now: Scales,
    /// Final number of replicas of the new service.
    pub last: u64,
    pub replacement: Replacement,
    /// Notes for the operator before the upgrade begins.
    pub notes: Vec<String>,
    /// The old service exists, even if it has no replicas.
    pub old_exists: bool,
    pub new_exists: bool,
    /// The key of a volume or path that both write to, so that the old service must stop first.
    pub exclusive: Option<String>,
}

impl Rolling {
    /// Returns all steps, starting with the current numbers.
    #[doc(hidden)]
    pub fn steps(&self, batch: NonZeroU64) -> Vec<Scales> {
        let old = if self.exclusive.is_some() { 0 } else { self.now.old };
        let mut all = vec![self.now];
        all.extend(Scales { old, ..self.now }.steps(self.last, batch));
        all.dedup();
        all
    }
}

/// Returns data without `x-shared` to which both services write.
fn exclusive(project: &Project, new: &Service, old: &RunningService<'_>) -> Option<String> {
    let in_swarm = old.service.into_iter().flat_map(|found| data::mounted_by(&found.spec));
    let of_containers = old
        .containers
        .iter()
        .flat_map(|found| &found.details.mounts)
        .map(String::as_str);
    let written = Vec::from_iter(
        in_swarm
            .filter_map(|(name, writes)| writes.then_some(name))
            .chain(of_containers),
    );
    let shared = data::shared_paths(project);
    let writable = new.mounts.iter().filter(|mount| !mount.read_only);
    let mut sources = writable.filter_map(|mount| crate::backups::source_of(project, mount));
    let found = sources.find(|source| {
        let is_shared = shared.contains(source) || data::has_several_writers(project, source);
        !is_shared && written.iter().any(|name| source.overlaps(name))
    });
    found.map(|source| source.key)
}

/// Returns the service that replaced this one in an upgrade. `up` then leaves this one without
/// replicas.
///
/// This applies only if the file has both services, the replacement has replicas and keeps them,
/// and the operator does not name this service. It does not apply if requests to this service are
/// served only by an orphan that this run removes. Otherwise this service runs as the file defines
/// it.
pub fn replaced_by(project: &Project, observed: &Observation, intent: &Intent, service: &str) -> Option<String> {
    let named = intent.named().contains(&service) || intent.replicas(service).is_some();
    if named || RunningService::of(observed, service).replicas() > 0 {
        return None;
    }
    let stays = |labels: &BTreeMap<String, String>| {
        let name = labels.get(labels::SERVICE)?;
        let service = project.services.get(name)?;
        let asked = intent.replicas(name).or(service.deploy.replicas);
        // Scaling down removes the containers with the highest numbers, so check that this
        // container and its labels stay.
        let number = labels
            .get(labels::CONTAINER_NUMBER)
            .and_then(|number| number.parse().ok());
        let kept = asked.is_none_or(|asked| asked >= number.unwrap_or(1).max(1));
        (kept && RunningService::of(observed, name).replicas() > 0).then(|| name.clone())
    };
    let serves =
        |labels: &BTreeMap<String, String>| replacement::answers_for(labels).iter().any(|name| name == service);
    let orphan_serves = intent.removes_orphans()
        && replacement::replacements(observed, service).any(|labels| is_orphan(project, labels) && serves(labels));
    replacement::replacements(observed, service)
        .filter(|labels| !orphan_serves || serves(labels))
        .find_map(stays)
}

/// Why an upgrade cannot begin. Nothing has been changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeError {
    #[error("`{service}` cannot replace itself")]
    Same { service: String },
    #[error("`{service}` is not running: there is nothing to upgrade")]
    NotRunning { service: String, running: Vec<String> },
    #[error("`{service}` runs once on every host: a rolling upgrade requires `deploy.mode: replicated`")]
    Global { service: String },
    #[error("`{service}` is a job: it has no replicas that can be replaced one by one")]
    Job { service: String },
    #[error("`{old}` and `{new}` both publish host port {port}: together they need {needed} hosts (eligible: {hosts})")]
    HostPort {
        old: String,
        new: String,
        port: u16,
        needed: u64,
        hosts: usize,
    },
    #[error(
        "`{old}` and `{new}` both publish port {port} of the cluster, but only one service can publish it at a time"
    )]
    ClusterPort { old: String, new: String, port: u16 },
    #[error(
        "the containers of `{old}` must go before others write to `{volume}`, and could not return after a failure"
    )]
    NoWayBack { old: String, volume: String },
}

impl UpgradeError {
    /// Returns a hint: what to do about the error.
    pub fn hint(&self) -> String {
        match self {
            UpgradeError::Same { service } => format!("run `hoist up --upgrade {service}` to upgrade it in place"),
            UpgradeError::NotRunning { running, .. } if running.is_empty() => {
                "run `hoist up` to start the project".into()
            }
            UpgradeError::NotRunning { running, .. } => {
                let names: Vec<String> = running.iter().map(|name| format!("`{name}`")).collect();
                format!("use a running service: {}", names.join(", "))
            }
            UpgradeError::Global { service } | UpgradeError::Job { service } => {
                format!("run `hoist up --upgrade {service}` to upgrade it in place")
            }
            UpgradeError::NoWayBack { old, .. } => format!("keep `{old}` in the file until the upgrade is done"),
            UpgradeError::HostPort { old, new, .. } => format!(
                "publish another port in `{new}`, add hosts, use `x-ingress` instead of `ports`, or upgrade `{old}` in place with `hoist up --upgrade {old}`"
            ),
            UpgradeError::ClusterPort { old, new, .. } => format!(
                "publish another port in `{new}`, use `x-ingress` instead of `ports`, or upgrade `{old}` in place with `hoist up --upgrade {old}`"
            ),
        }
    }
}

/// Checks whether the upgrade can begin or continue, and determines its current state.
///
/// # Errors
///
/// [`UpgradeError`]. Nothing has been changed.
pub fn begin(
    project: &Project,
    service: &Service,
    observed: &Observation,
    upgrade: &UpgradeRequest,
) -> Result<Rolling, UpgradeError> {
    if upgrade.old == upgrade.new {
        return Err(UpgradeError::Same {
            service: upgrade.new.clone(),
        });
    }
    refuse_modes(service.deploy.mode, &upgrade.new)?;
    let old = RunningService::of(observed, &upgrade.old);
    let new = RunningService::of(observed, &upgrade.new);
    let replaces = |found: &RunningService<'_>, other: &str| found.label(labels::REPLACES) == Some(other);
    let resumed = replaces(&new, &upgrade.old);
    let undone = replaces(&old, &upgrade.new);
    if !old.exists() && !resumed {
        return Err(UpgradeError::NotRunning {
            service: upgrade.old.clone(),
            running: running_services(observed),
        });
    }
    if let Some(service) = old.service
        && service.replicas.is_none()
    {
        return Err(UpgradeError::Global {
            service: upgrade.old.clone(),
        });
    }
    let number = |found: &RunningService<'_>, label| found.label(label).and_then(|number| number.parse::<u64>().ok());
    let (first, last) = match (resumed, undone) {
        (true, _) => (number(&new, labels::REPLACES_FROM), number(&new, labels::REPLACES_TO)),
        (false, true) => (number(&old, labels::REPLACES_TO), number(&old, labels::REPLACES_FROM)),
        (false, false) => (None, None),
    };
    let now = Scales {
        old: old.replicas(),
        new: new.replicas(),
    };
    let first = first.unwrap_or(now.old);
    let given = upgrade.scale.map(NonZeroU64::get);
    let last = given.or(last).or(service.deploy.replicas).unwrap_or(first).max(1);
    let mut notes = Vec::new();
    let earlier = match resumed {
        true => new.replaced_earlier(),
        false => (old.label(labels::REPLACES).map(str::to_owned).into_iter())
            .chain(old.replaced_earlier())
            .filter(|name| *name != upgrade.new && *name != upgrade.old)
            .collect(),
    };
    let names = match () {
        () if resumed => new.answers_for(),
        () if !upgrade.update_links => Vec::new(),
        // Additional aliases would replace the replicas that already run.
        () if now.new > 0 => new.answers_for(),
        () => names::of(project, &old, &upgrade.old, &upgrade.new),
    };
    notes.extend(names::out_of_reach(project, service, &upgrade.old, &names));
    notes.extend(anonymous_volumes::not_taken_over(observed, &upgrade.old, &upgrade.new));
    let rolling = Rolling {
        now,
        last,
        replacement: Replacement {
            new: upgrade.new.clone(),
            old: upgrade.old.clone(),
            first,
            last,
            earlier,
            names,
        },
        notes,
        exclusive: exclusive(project, service, &old),
        old_exists: old.exists(),
        new_exists: new.exists(),
    };
    let is_lost_if_stopped = old.service.is_none() && now.old > 0 && !project.services.contains_key(&upgrade.old);
    if let Some(volume) = rolling.exclusive.clone().filter(|_| is_lost_if_stopped) {
        let old = upgrade.old.clone();
        return Err(UpgradeError::NoWayBack { old, volume });
    }
    ports::check(project, service, observed, upgrade, &old, &rolling)?;
    Ok(rolling)
}

fn refuse_modes(mode: DeployMode, service: &str) -> Result<(), UpgradeError> {
    let service = service.to_owned();
    match mode {
        DeployMode::Replicated => Ok(()),
        DeployMode::Global => Err(UpgradeError::Global { service }),
        DeployMode::ReplicatedJob | DeployMode::GlobalJob => Err(UpgradeError::Job { service }),
    }
}

fn running_services(observed: &Observation) -> Vec<String> {
    let services = observed.services.iter().map(|found| &found.labels);
    let containers = observed.replica_containers().map(|found| &found.labels);
    let mut names: Vec<String> = services
        .chain(containers)
        .filter_map(|labels| labels.get(labels::SERVICE).cloned())
        .collect();
    names.sort();
    names.dedup();
    names
}

#[cfg(test)]
mod tests;
