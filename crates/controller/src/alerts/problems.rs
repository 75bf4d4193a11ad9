//! Judges the hosts, services, routes, jobs, DNS records and certificates of the pool.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use hoist_engine::acme::{Store, Wanted};
use hoist_engine::data_records::DataRecord;
use hoist_engine::dns::{Published, Zone};
use hoist_engine::health::{self, Facts};
use hoist_engine::jobs::{self, JobState};
use hoist_engine::observation::{ObservedNode, ObservedService, ObservedTask, TaskState};
use hoist_engine::routers::Unserved;
use hoist_engine::traffic::verdicts::{self, Verdict};
use hoist_engine::traffic::{History, Route};
use hoist_engine::{Engine, EngineError, labels};

/// Causes come before their effects.
pub(super) const EVENTS: [&str; 11] = [
    "host",
    "disk",
    "service",
    "route",
    "job-missed",
    "job-failed",
    "backup-missed",
    "backup-failed",
    "backup-small",
    "dns",
    "certificate",
];
/// The seconds between two lists of all tasks, which are long.
const LIST_INTERVAL: i64 = 10;
/// The most services or volumes that a message about a host names.
const MOST_NAMES: usize = 8;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Health {
    Good,
    Bad,
    /// No problem begins or ends.
    Unknown,
}

#[derive(Clone)]
pub(super) struct Finding {
    pub event: &'static str,
    pub subject: String,
    pub health: Health,
    /// The message if this health is new.
    pub text: String,
    /// The seconds that it must last before that.
    pub delay: i64,
    /// A task whose log explains it.
    pub task: Option<String>,
}

impl Finding {
    pub(super) fn new(event: &'static str, subject: &str, health: Health, text: String) -> Finding {
        Finding {
            event,
            subject: subject.to_owned(),
            health,
            text,
            delay: 0,
            task: None,
        }
    }

    fn of_figures(event: &'static str, subject: &str, title: &str, verdict: Option<Verdict>) -> Finding {
        let (health, text, delay) = match verdict {
            Some(Verdict::Bad(text)) => (Health::Bad, text, 90),
            Some(Verdict::Good(text)) => (Health::Good, text, 0),
            Some(Verdict::Unclear) | None => (Health::Unknown, String::new(), 0),
        };
        Finding {
            delay,
            ..Finding::new(event, subject, health, format!("{title} {text}"))
        }
    }

    fn of(event: &'static str, subject: &str, title: &str, problem: Option<String>, otherwise: &str) -> Finding {
        let health = if problem.is_some() { Health::Bad } else { Health::Good };
        Finding::new(
            event,
            subject,
            health,
            format!("{title} {}", problem.as_deref().unwrap_or(otherwise)),
        )
    }
}

#[derive(Default)]
pub(crate) struct View {
    nodes: Vec<ObservedNode>,
    pub states: Vec<JobState>,
    /// When the following fields were read.
    listed: i64,
    pub services: Vec<ObservedService>,
    pub routes: Vec<Route>,
    tasks: Vec<ObservedTask>,
    records: Vec<DataRecord>,
    locks: Vec<(String, String)>,
    pub certificates: Store,
    dns: BTreeMap<String, Published>,
    unserved: Unserved,
    pub reports: crate::reporters::Reports,
}

fn subject_of(service: &ObservedService) -> String {
    match [labels::PROJECT, labels::SERVICE].map(|label| service.labels.get(label)) {
        [Some(project), Some(name)] => format!("{project}/{name}"),
        _ => service.name.clone(),
    }
}

fn listed(title: &str, names: impl Iterator<Item = String>) -> String {
    let mut names = Vec::from_iter(BTreeSet::from_iter(names));
    let more = names.split_off(names.len().min(MOST_NAMES)).len();
    names.extend((more > 0).then(|| format!("and {more} more")));
    if names.is_empty() {
        String::new()
    } else {
        format!("; {title} {}", names.join(", "))
    }
}

impl View {
    pub(crate) async fn update(&mut self, engine: &Engine, now: i64) -> Result<(), EngineError> {
        self.nodes = engine.nodes().await?;
        self.states = engine.job_states().await?.into_iter().map(|(state, _)| state).collect();
        if (now - self.listed).abs() >= LIST_INTERVAL {
            (self.services, self.tasks, self.records, self.locks, self.certificates) = tokio::try_join!(
                engine.services(&[]),
                engine.tasks(&[]),
                engine.data_records(None),
                crate::jobs::locks(engine, now),
                engine.acme_store(),
            )?;
            let has = |service: &ObservedService, label| service.labels.contains_key(label);
            self.services
                .retain(|one| (has(one, labels::SERVICE) || has(one, labels::SYSTEM)) && !has(one, labels::JOB));
            self.routes = Route::all(&self.services);
            self.reports.update(engine, &self.services, &self.tasks).await;
            self.reports
                .by_node
                .retain(|id, _| self.nodes.iter().any(|node| node.id == *id));
            // While a router is replaced, its last report stands.
            if self.services.iter().any(|one| has(one, labels::INGRESS))
                && let Ok(Some(report)) = engine.unserved().await
            {
                self.unserved = report;
            }
            self.dns = engine.dns().await?.names;
            if !self.dns.is_empty() {
                let zones = engine.dns_zones().await?;
                self.dns.retain(|name, _| Zone::of(&zones, name).is_some());
            }
            self.listed = now;
        }
        Ok(())
    }

    pub(crate) fn hosts(&self) -> impl Iterator<Item = &ObservedNode> {
        let hosts = BTreeSet::from_iter(self.nodes.iter().map(ObservedNode::host_name));
        hosts
            .into_iter()
            .filter_map(|host| ObservedNode::of_host(&self.nodes, host))
    }

    pub(crate) fn facts(&self, now: i64) -> Facts<'_> {
        Facts {
            tasks: &self.tasks,
            nodes: &self.nodes,
            now,
            unserved: Some(&self.unserved),
            ..Facts::default()
        }
    }

    pub(super) fn findings(&self, wanted: &[Wanted], history: &History, now: i64) -> Vec<Finding> {
        let mut all = Vec::from_iter(self.hosts().map(|node| self.of_host(node, now)));
        // A branch that does not work is no reason to wake anyone.
        let (previews, services): (Vec<_>, Vec<_>) =
            (self.services.iter()).partition(|own| own.labels.contains_key(labels::PREVIEW));
        let is_watched = |route: &&Route| {
            previews
                .iter()
                .all(|own| own.labels.get(labels::PROJECT) != Some(&route.project))
        };
        all.extend(services.iter().map(|service| self.of_service(service, now)));
        let is_of_preview = |finding: &Finding| {
            let project = finding.subject.split('/').next();
            (previews.iter()).any(|found| found.labels.get(labels::PROJECT).map(String::as_str) == project)
        };
        all.extend(
            self.of_containers()
                .into_iter()
                .filter(|finding| !is_of_preview(finding)),
        );
        all.extend(
            self.routes
                .iter()
                .filter(is_watched)
                .map(|route| self.of_route(route, history, now)),
        );
        all.extend(self.hosts().map(ObservedNode::host_name).map(|host| {
            let verdict = history.hosts.get(host).map(|own| verdicts::of_disk(own, now));
            Finding::of_figures("disk", host, &format!("the disk of host `{host}`"), verdict)
        }));
        // The state of a backup outlives its schedule.
        let states = || self.states.iter().filter(|state| !state.schedule.is_empty());
        all.extend(states().flat_map(of_job));
        all.extend(states().filter(|state| state.job == jobs::BACKUP).map(of_snapshots));
        all.extend(self.dns.iter().map(|(name, own)| Finding {
            delay: 60,
            ..Finding::of(
                "dns",
                name,
                &format!("DNS of {name}:"),
                own.problem(),
                "the records are up to date",
            )
        }));
        for own in wanted {
            all.extend(own.names.iter().map(|name| {
                let problem = self
                    .certificates
                    .attempts_for(name, own)
                    .error
                    .map(|error| format!("cannot be renewed: {error}"));
                let title = format!("the certificate of {name}");
                Finding {
                    delay: 60,
                    ..Finding::of("certificate", name, &title, problem, "is renewed")
                }
            }));
        }
        all
    }

    fn tasks_of(&self, service: &ObservedService) -> impl Iterator<Item = &ObservedTask> {
        self.tasks.iter().filter(|task| task.service_id == service.id)
    }

    /// A host that is down does not report the end of its tasks.
    fn has_run_on(&self, service: &ObservedService, node: &ObservedNode) -> bool {
        let mut pinned = service
            .labels
            .get(labels::PINNED_TO)
            .into_iter()
            .flat_map(|hosts| hosts.split(','));
        let mut tasks = self.tasks_of(service).filter(|task| task.state <= TaskState::Running);
        pinned.any(|host| host == node.host_name()) || tasks.any(|task| task.node_id.as_ref() == Some(&node.id))
    }

    fn of_host(&self, node: &ObservedNode, now: i64) -> Finding {
        let host = node.host_name();
        let problem = (!node.ready).then(|| {
            let services = self
                .services
                .iter()
                .filter(|one| one.labels.contains_key(labels::SERVICE) && self.has_run_on(one, node));
            let containers = self
                .reports
                .by_node
                .get(&node.id)
                .into_iter()
                .flat_map(|report| report.keys().cloned());
            let data = self
                .records
                .iter()
                .filter(|record| record.holders.contains_key(host))
                .map(|DataRecord { project, key, .. }| {
                    format!(
                        "`{key}` of `{project}` ({})",
                        jobs::backup_age(JobState::last_backup(&self.states, project, [key]), now)
                    )
                });
            format!(
                "is down{}{}",
                listed("it ran", services.map(subject_of).chain(containers)),
                listed("it has the data", data)
            )
        });
        let mut finding = Finding {
            delay: 4,
            ..Finding::of("host", host, &format!("host `{host}`"), problem, "is back")
        };
        // A drained host is in maintenance.
        if !node.ready && (node.unknown || !node.active) {
            finding.health = Health::Unknown;
        }
        finding
    }

    fn of_route(&self, route: &Route, history: &History, now: i64) -> Finding {
        let service = format!("{}/{}", route.project, route.service);
        // The message about the service covers a route without replicas.
        let is_unserved = || {
            self.services
                .iter()
                .any(|own| self.unserved.contains_key(&own.name) && subject_of(own) == service)
        };
        let verdict = history
            .routes
            .get(&route.key)
            .map(|own| verdicts::of_route(own, now))
            .filter(|_| !is_unserved());
        let title = format!("route `{}` of service `{service}`", route.name);
        Finding::of_figures("route", &format!("{}/{}", route.project, route.name), &title, verdict)
    }

    /// A machine that joins again with its data gets its new node into the record.
    fn lost_data(&self, service: &ObservedService) -> Option<String> {
        let name = service.labels.get(labels::SERVICE)?;
        let container = service.spec.task_template.as_ref()?.container_spec.as_ref()?;
        let sources = || container.mounts.iter().flatten().flat_map(|own| &own.source);
        let mut mounted = self.records.iter().filter(|record| {
            service.labels.contains_key(labels::PINNED_TO)
                && service.labels.get(labels::PROJECT) == Some(&record.project)
                && sources().any(|source| Path::new(source).starts_with(&record.name))
        });
        mounted.find_map(|DataRecord { key, holders, .. }| {
            let mut own = holders.iter().filter(|(_, holder)| holder.services.contains(name));
            let (host, _) = own.find(|(_, holder)| self.hosts().all(|node| node.id != holder.node))?;
            Some(format!(
                "lacks its data: `{key}` was on host `{host}`, which is gone or replaced"
            ))
        })
    }

    /// Judges the services that run as containers.
    fn of_containers(&self) -> Vec<Finding> {
        let mut problems: BTreeMap<&String, Option<String>> = BTreeMap::new();
        for node in self.hosts() {
            for (subject, problem) in self.reports.by_node.get(&node.id).into_iter().flatten() {
                let entry = problems.entry(subject).or_default();
                if let (None, Some(problem)) = (&entry, problem) {
                    *entry = Some(format!("has a container on host `{}` that {problem}", node.host_name()));
                }
            }
        }
        // A service that has just become a Swarm service has its own finding.
        problems.retain(|subject, _| self.services.iter().all(|found| subject_of(found) != **subject));
        let finding = |(subject, problem): (&String, Option<String>)| {
            let mut finding = Finding::of(
                "service",
                subject,
                &format!("service `{subject}`"),
                problem,
                "has no failing container any more",
            );
            finding.delay = 60;
            let project = subject.split('/').next().unwrap_or_default();
            if finding.health == Health::Bad && self.is_being_changed(project) {
                finding.health = Health::Unknown;
            }
            finding
        };
        problems.into_iter().map(finding).collect()
    }

    fn is_being_changed(&self, project: &str) -> bool {
        self.locks
            .iter()
            .any(|(locked, command)| locked == project && command != jobs::VERIFY)
    }

    fn of_service(&self, service: &ObservedService, now: i64) -> Finding {
        let (verdict, subject) = (health::judge(service, self.facts(now)), subject_of(service));
        let fault = verdict.faults.first().map(|_| verdict.to_string());
        let problem = self.lost_data(service).or(fault);
        let crashed = verdict.crashed();
        let otherwise = if verdict.is_stopped {
            "was stopped"
        } else {
            "has all its replicas again"
        };
        let mut finding = Finding::of("service", &subject, &format!("service `{subject}`"), problem, otherwise);
        (finding.delay, finding.task) = (60, crashed.map(|task| task.id.clone()));
        if service.name == crate::NAME && crashed.is_some() {
            // This process may not live that long.
            finding.delay = 0;
        }
        // The message about the host, or the one about the deployment, covers it.
        let mut lost = self.hosts().filter(|node| !node.ready && node.active);
        let project = service.labels.get(labels::PROJECT);
        if finding.health == Health::Bad
            && (project.is_some_and(|project| self.is_being_changed(project))
                || (crashed.is_none() && lost.any(|node| self.has_run_on(service, node))))
        {
            finding.health = Health::Unknown;
        }
        finding
    }
}

fn of_snapshots(state: &JobState) -> Finding {
    let (subject, last) = (format!("{}/{}", state.project, state.job), state.last.as_ref());
    let title = format!("the backup of project `{}`", state.project);
    let problem = last
        .and_then(jobs::Run::warning)
        .map(|text| format!("may lack data: {text}"));
    let mut finding = Finding::of(
        "backup-small",
        &subject,
        &title,
        problem,
        "is neither empty nor much smaller than the one before",
    );
    if finding.health == Health::Good && last.and_then(jobs::Run::error).is_some() {
        finding.health = Health::Unknown;
    }
    finding
}

fn of_job(state: &JobState) -> [Finding; 2] {
    let (subject, title) = (
        format!("{}/{}", state.project, state.job),
        format!("{} of project `{}`", jobs::title(&state.job), state.project),
    );
    let [missed, failed] = if state.job == jobs::BACKUP {
        ["backup-missed", "backup-failed"]
    } else {
        ["job-missed", "job-failed"]
    };
    let error = state
        .last
        .as_ref()
        .and_then(jobs::Run::error)
        .map(|error| format!("has failed: {error}"));
    let mut steps = state
        .last
        .iter()
        .flat_map(|run| &run.steps)
        .filter(|step| step.error.is_some() && step.exit_code.is_some());
    [
        Finding::of(
            missed,
            &subject,
            &title,
            state.missed.as_ref().map(ToString::to_string),
            "has run again",
        ),
        Finding {
            task: steps.find_map(|step| step.task.clone()),
            ..Finding::of(failed, &subject, &title, error, "has succeeded again")
        },
    ]
}
