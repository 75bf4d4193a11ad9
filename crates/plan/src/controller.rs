//! Defines the Swarm service of the controller, which exists while it has a duty: a route with a CA,
//! a scheduled job, a preview, DNS zones, or receivers of alerts or metrics.

mod change;
mod problems;
#[doc(hidden)]
pub mod processors;

use std::collections::{BTreeMap, BTreeSet};

pub use self::change::ControllerPlan;
pub(crate) use self::change::{after_removals, settle};
#[doc(hidden)]
pub use self::problems::{of_missed, of_records, problems, stall};
use crate::ingress::{Claim, automatic, secret_reference};
use crate::problem::{Problem, Severity};
use crate::resources::kept_images;
use crate::swarm::spec_parts;
use crate::{Readiness, ServicePlan, digest};
use hoist_engine::acme::{self, Wanted};
use hoist_engine::backups::{WITH_GENERATIONS, WITH_MOMENTS};
use hoist_engine::jobs::{Definition, WITH_CONCURRENCY};
use hoist_engine::observation::{
    Observation, ObservedIngress, ObservedNode, ObservedObject, ObservedService, TaskState,
};
use hoist_engine::{ImageName, labels, models};

/// The name of the service, of its program and of its image.
pub const NAME: &str = "hoist-controller";

/// The key of a project's receivers among the contents of its secrets. No file can have it.
pub const RECEIVERS: &str = "x-pool: notify";

/// The network on which it serves the metrics.
pub const METRICS_NETWORK: &str = "hoist-metrics";

/// Rises when running controllers must be replaced within one version of Hoist.
const EDITION: u32 = 4;

/// What the controller does apart from certificates.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Duties {
    /// The scheduled jobs by their names in the cluster, each with its `x-pool.controller.image`.
    pub jobs: BTreeMap<String, Option<String>>,
    /// The same for the secrets with receivers of alerts.
    pub receivers: BTreeMap<String, Option<String>>,
    /// Those of `jobs` that have `concurrency`, which a controller of storage format 3 ignores.
    pub with_concurrency: BTreeSet<String>,
    /// Those of `jobs` that are backups, each with the storage format that it needs.
    pub backups: BTreeMap<String, u32>,
    /// The secrets with a token for the metrics. Only those among `receivers` count.
    pub tokens: BTreeSet<String>,
    /// The same for those with DNS zones or an external account.
    pub zones: BTreeSet<String>,
    /// The services of previews, each with its `x-pool.controller.image`.
    pub previews: BTreeMap<String, Option<String>>,
}

impl Duties {
    pub fn of<'a>(services: impl IntoIterator<Item = &'a ObservedService>, secrets: &[ObservedObject]) -> Duties {
        let mut duties = Duties::default();
        for found in secrets.iter().filter(|found| found.labels.contains_key(labels::NOTIFY)) {
            duties.add_receivers(&found.name, &found.labels);
        }
        for found in services {
            duties.set_service(&found.name, |key| found.labels.get(key));
        }
        duties
    }

    fn add_receivers(&mut self, name: &str, own: &BTreeMap<String, String>) {
        self.tokens.extend(own.get(labels::METRICS).map(|_| name.to_owned()));
        self.zones.extend(own.get(labels::ZONES).map(|_| name.to_owned()));
        self.receivers
            .insert(name.to_owned(), own.get(labels::CONTROLLER_IMAGE).cloned());
    }

    /// Replaces what a Swarm service asks of the controller.
    fn set_service<'a>(&mut self, name: &str, label: impl Fn(&str) -> Option<&'a String>) {
        self.previews.remove(name);
        self.previews
            .extend(label(labels::PREVIEW).map(|_| (name.to_owned(), label(labels::CONTROLLER_IMAGE).cloned())));
        self.jobs.remove(name);
        self.with_concurrency.remove(name);
        self.backups.remove(name);
        if let Some(own) = Definition::scheduled(label(labels::JOB)) {
            if let Some(backup) = own.backup {
                let format = if backup.pause { WITH_MOMENTS } else { WITH_GENERATIONS };
                self.backups.insert(name.to_owned(), format);
            }
            self.jobs.insert(name.to_owned(), own.controller_image);
            self.with_concurrency.extend(own.concurrency.map(|_| name.to_owned()));
        }
    }

    pub fn observed(observed: &Observation) -> Duties {
        Duties::of(
            observed.services.iter().chain(&observed.other_services),
            &observed.unattended.receivers,
        )
    }

    /// Returns the storage format that the controller must know, if 3 is not enough.
    pub fn format(&self) -> Option<u32> {
        let of_others = if !self.previews.is_empty() {
            Some(hoist_engine::previews::FORMAT)
        } else if self.has_zones() {
            Some(hoist_engine::dns::FORMAT)
        } else if self.has_metrics() {
            Some(hoist_engine::alerts::WITH_METRICS)
        } else {
            (!self.with_concurrency.is_empty()).then_some(WITH_CONCURRENCY)
        };
        self.backups.values().copied().chain(of_others).max()
    }

    fn has_zones(&self) -> bool {
        self.zones.iter().any(|name| self.receivers.contains_key(name))
    }

    fn has_metrics(&self) -> bool {
        self.tokens.iter().any(|name| self.receivers.contains_key(name))
    }

    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty() && self.receivers.is_empty() && self.previews.is_empty()
    }
}

/// Returns the service, if the pool needs it. It has an exact image only if a file names one.
pub fn service(claims: &[Claim], duties: &Duties, nodes: &[ObservedNode]) -> Option<ServicePlan> {
    let wanted = automatic::wanted(claims);
    if wanted.is_empty() && duties.is_empty() {
        return None;
    }
    let mut routes = claims.iter().flat_map(|claim| &claim.routes);
    let image = routes.find_map(|route| route.options.controller_image.as_deref());
    let image = image.or(duties
        .jobs
        .values()
        .chain(duties.receivers.values())
        .chain(duties.previews.values())
        .find_map(Option::as_deref));
    let mut spec = spec(&wanted, duties);
    if let Some(format) = duties.format() {
        // This changes the hash, so a controller that knows only an earlier format is replaced.
        let own = spec.labels.get_or_insert_default();
        own.insert(labels::FORMAT.to_owned(), format.to_string());
    }
    // A new host needs the image, and a new version of Hoist brings a new program.
    let ids = BTreeSet::from_iter(nodes.iter().map(|node| &node.id));
    let stored = crate::swarm::stored_spec::json(&spec);
    let hash = digest::of(&(
        stored,
        image,
        ids,
        duties.is_empty(),
        env!("CARGO_PKG_VERSION"),
        EDITION,
    ));
    spec.labels
        .get_or_insert_default()
        .insert(labels::CONFIG_HASH.to_owned(), hash);
    crate::swarm::release::log_limit::set(&mut spec);
    Some(ServicePlan {
        exact_image: image.map(ImageName::parse),
        // A drained manager must not keep services from being deployed.
        must_be: if has_host(nodes) {
            Readiness::Running
        } else {
            Readiness::Created
        },
        ..ServicePlan::new(NAME, image.unwrap_or(NAME), spec, Some(1))
    })
}

/// Returns the storage format in the labels of a controller. Its program also knows the earlier ones.
pub fn format_in<'a>(own: impl IntoIterator<Item = (&'a String, &'a String)>) -> Option<u32> {
    own.into_iter().find(|(key, _)| *key == labels::FORMAT)?.1.parse().ok()
}

/// Returns whether a node can run the controller.
pub fn has_host(nodes: &[ObservedNode]) -> bool {
    nodes.iter().any(|node| node.manager && node.ready && node.active)
}

/// Returns whether a replica of the controller runs.
pub fn runs(ingress: &ObservedIngress) -> bool {
    let mut running = ingress
        .tasks
        .iter()
        .filter(|task| task.state == TaskState::Running && task.desired_state == TaskState::Running);
    ingress
        .controller
        .as_ref()
        .is_some_and(|own| running.any(|task| task.service_id == own.id))
}

/// Returns the problem of a controller that does not run.
pub fn missing(nodes: &[ObservedNode], effect: &str) -> Problem {
    let drained = nodes.iter().find(|node| node.manager && node.ready && !has_host(nodes));
    let command = drained.map_or_else(
        || "hoist up".to_owned(),
        |node| format!("hoist hosts activate {}", crate::shell::word(node.host_name())),
    );
    Problem::of_pool(
        Severity::Warning,
        format!("the controller does not run, so {effect}"),
        command,
    )
}

/// Returns why the controller must change.
pub(crate) fn difference(wanted: Option<&ServicePlan>, observed: &Observation) -> Option<&'static str> {
    let ingress = &observed.ingress;
    match (wanted, &ingress.controller) {
        (None, None) => None,
        (None, Some(_)) => Some("nothing needs the controller"),
        (Some(_), None) => Some("the controller is missing"),
        (Some(wanted), Some(running)) if !wanted.is_met_by(running) => Some("the controller changes"),
        (Some(_), Some(running)) if kept_images::missing(observed, running).is_some() => {
            Some("a host lacks the image of the controller")
        }
        (Some(wanted), Some(running))
            if wanted.exact_image.is_none()
                && (observed.controller_builds.iter()).any(|machine| processors::excludes(running, machine)) =>
        {
            Some("the controller gets its build for another processor")
        }
        (Some(wanted), Some(_)) => {
            (wanted.must_be == Readiness::Running && !runs(ingress)).then_some("the controller does not run")
        }
    }
}

fn spec(wanted: &[Wanted], duties: &Duties) -> models::ServiceSpec {
    let own = || Some([(labels::SYSTEM.to_owned(), labels::SYSTEM_CONTROLLER.to_owned())].into());
    let mount = |path: &str| models::Mount {
        typ: Some(models::MountType::BIND),
        source: Some(path.to_owned()),
        target: Some(path.to_owned()),
        read_only: Some(true),
        ..Default::default()
    };
    let secrets = BTreeSet::from_iter(
        wanted
            .iter()
            .filter_map(|one| one.issuer.ca.as_deref())
            .chain((!wanted.is_empty()).then_some(acme::ACCOUNT))
            .chain(duties.receivers.keys().map(String::as_str)),
    );
    let container = models::TaskSpecContainerSpec {
        labels: own(),
        command: Some(vec![NAME.to_owned()]),
        env: Some(vec![
            format!("{}={}", acme::WANTED, serde_json::json!(wanted)),
            "HOIST_HOST={{.Node.Hostname}}".to_owned(),
        ]),
        // Root owns both files.
        user: Some("0:0".to_owned()),
        mounts: Some(["/var/run/docker.sock", "/etc/hoist/pool-key"].map(mount).into()),
        secrets: Some(
            secrets
                .into_iter()
                .map(|name| secret_reference(name, name, "0"))
                .collect(),
        ),
        capability_drop: Some(vec!["ALL".to_owned()]),
        read_only: Some(true),
        // Its successor continues at any point.
        stop_signal: Some("SIGKILL".to_owned()),
        ..Default::default()
    };
    models::ServiceSpec {
        name: Some(NAME.to_owned()),
        labels: own(),
        task_template: Some(models::TaskSpec {
            container_spec: Some(container),
            networks: duties
                .has_metrics()
                .then(|| vec![spec_parts::attachment(METRICS_NETWORK)]),
            placement: Some(models::TaskSpecPlacement {
                constraints: Some(vec!["node.role==manager".to_owned()]),
                ..Default::default()
            }),
            ..Default::default()
        }),
        // A virtual IP needs IPVS.
        endpoint_spec: duties.has_metrics().then_some(spec_parts::ROUND_ROBIN),
        mode: Some(spec_parts::replicated(1)),
        ..Default::default()
    }
}
