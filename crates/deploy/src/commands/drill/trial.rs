//! Causes the faults of a drill one after another, and measures each service. Each fault meets a
//! twin that has recovered from the one before.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use tokio::time::{Instant, sleep};

use super::faults::{self, FaultAction, FaultInjector};
use super::load::{self, Load};
use super::replicas::{ReadyReplicas, is_cluster_whole};
use super::{DrillOptions, DrillReport, FaultRecovery, FaultReport, markers};
use crate::commands::drill::schedule::{Fault, HostFault, schedule};
use crate::commands::drill::twin::Twin;
use crate::commands::drill::verdict::{Measurements, Sample, Verdict};
use crate::commands::{rebalance, up};
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::{self, Pool};
use hoist_compose::Project;
use hoist_engine::error::cause_chain;
use hoist_hosts::Host;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the twin must be whole before it counts as recovered. A host that comes back reports
/// its old replicas for a moment, until the cluster stops them.
const STEADY: Duration = Duration::from_secs(3);

struct Trial<'a> {
    twin: &'a Twin,
    project: &'a Arc<Project>,
    injector: &'a dyn FaultInjector,
    operator: &'a Operator,
    options: DrillOptions,
    pool: Pool,
    load: Load,
    /// The replicas before the first fault.
    baseline: ReadyReplicas,
    measured: BTreeMap<String, Measurements>,
}

/// Runs all faults on a twin that is up.
///
/// # Errors
///
/// No replica runs, a host does not answer between two faults, or a fault cannot be caused.
pub fn run_faults<'a>(
    twin: &'a Twin,
    project: &'a Arc<Project>,
    injector: &'a dyn FaultInjector,
    operator: &'a Operator,
    options: DrillOptions,
) -> LocalBoxFuture<'a, Result<DrillReport, DeployError>> {
    Box::pin(async move {
        let pool = pool::reached(project, operator).await?;
        let baseline = ReadyReplicas::list(&pool.engines, &project.name, None).await;
        if !baseline.is_complete || baseline.by_service.is_empty() {
            let reason = "no replica runs in the twin, or one of its hosts does not answer".to_owned();
            return Err(DeployError::Drill { reason });
        }
        let note = |message| operator.events.note(message);
        for name in project.services.keys().filter(|name| baseline.of(name).is_empty()) {
            note(format!("service `{name}` has no running replica, and gets no verdict"));
        }
        let addresses = addresses(&pool, None);
        let all = load::targets(project);
        let answering = join_all(all.iter().map(|target| target.clone().answering(&addresses))).await;
        for (target, _) in all.iter().zip(&answering).filter(|(_, found)| found.is_none()) {
            note(format!(
                "port {} of service `{}` gives no usable answer before any fault, and gets no requests",
                target.port, target.service
            ));
        }
        let services: Vec<String> = baseline.by_service.keys().cloned().collect();
        let hosts: Vec<String> = pool.hosts.iter().map(|host| host.name.clone()).collect();
        let faults = schedule(options.seed, &hosts, &services);
        let mut trial = Trial {
            measured: services
                .into_iter()
                .map(|name| (name, Measurements::default()))
                .collect(),
            load: Load::start(answering.into_iter().flatten().collect(), addresses),
            twin,
            project,
            injector,
            operator,
            options,
            pool,
            baseline,
        };
        let (total, mut reports) = (faults.len(), Vec::<FaultReport>::new());
        let mut was_overloaded = false;
        for (number, fault) in (1..).zip(faults) {
            let recovery = match reports.last().map(|last| last.recovery) {
                Some(FaultRecovery::Never | FaultRecovery::Skipped) => FaultRecovery::Skipped,
                _ => {
                    note(format!("fault {number} of {total}: {fault}"));
                    trial.endure(&fault).await?
                }
            };
            reports.push(FaultReport { fault, recovery });
            was_overloaded |= is_overloaded();
        }
        if was_overloaded {
            operator.events.warn_with(
                "this machine was overloaded during the drill, so the verdicts may be too bad",
                "stop other work, or use fewer hosts with `--max-hosts`",
            );
        }
        let Trial { load, mut measured, .. } = trial;
        for (service, samples) in load.end() {
            measured.entry(service).or_default().requests.push(samples);
        }
        Ok(DrillReport {
            seed: options.seed,
            faults: reports,
            verdicts: (measured.iter())
                .map(|(service, measured)| Verdict::of(service, measured))
                .collect(),
        })
    })
}

/// Returns whether processes wait so long for a processor that hosts may miss heartbeats without
/// any fault.
fn is_overloaded() -> bool {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    hoist_base::machine::load_average().is_some_and(|load| load > 8.0 * processors as f64)
}

fn addresses(pool: &Pool, faulty: Option<&str>) -> Vec<String> {
    let hosts = pool.hosts.iter().filter(|host| Some(host.name.as_str()) != faulty);
    hosts.map(|host| host.login.address.clone()).collect()
}

fn failed(reason: String) -> DeployError {
    DeployError::Drill { reason }
}

impl Trial<'_> {
    async fn endure(&mut self, fault: &Fault) -> Result<FaultRecovery, DeployError> {
        let before = self.prepare().await?;
        match fault {
            Fault::KillReplica { service, choice } => self.kill_replica(&before, service, *choice).await?,
            Fault::Host { host, kind } => self.disturb_host(&before, host, *kind).await?,
        }
        let recovery = self.recover().await?;
        self.load.use_addresses(addresses(&self.pool, None));
        let after = self.replicas(None).await;
        for (service, measured) in &mut self.measured {
            for replica in after.of(service) {
                let engine = &self.pool.engines.hosts[&replica.host];
                let missing = markers::missing(engine, replica, &measured.marked).await?;
                measured.lost.extend(missing);
            }
        }
        Ok(recovery)
    }

    /// Spreads services that an earlier fault has left on one host, and marks all volumes.
    async fn prepare(&mut self) -> Result<ReadyReplicas, DeployError> {
        let mut replicas = self.replicas(None).await;
        let is_gathered = |name: &&String| replicas.hosts_of(name) == 1 && self.baseline.hosts_of(name) > 1;
        let gathered: Vec<String> = self.measured.keys().filter(is_gathered).cloned().collect();
        if !gathered.is_empty() {
            rebalance::rebalance(Arc::clone(self.project), &self.quiet(), &gathered).await?;
            replicas = self.replicas(None).await;
        }
        if !replicas.is_complete {
            return Err(failed(
                "a host of the twin does not answer between two faults".to_owned(),
            ));
        }
        for (service, measured) in &mut self.measured {
            let not_kept = self
                .twin
                .project
                .services
                .get(service)
                .map(|defined| &defined.shared_mounts);
            let skipped: Vec<&str> = not_kept.into_iter().flatten().map(String::as_str).collect();
            for replica in replicas.of(service) {
                let engine = &self.pool.engines.hosts[&replica.host];
                measured.marked.extend(markers::write(engine, replica, &skipped).await?);
            }
        }
        Ok(replicas)
    }

    async fn kill_replica(&mut self, before: &ReadyReplicas, service: &str, choice: u8) -> Result<(), DeployError> {
        let replicas = before.of(service);
        let Some(index) = usize::from(choice).checked_rem(replicas.len()) else {
            return Err(failed(format!("service `{service}` has no replica to kill")));
        };
        self.measured.entry(service.to_owned()).or_default().lost_all_replicas |= replicas.len() == 1;
        let replica = &replicas[index];
        let engine = &self.pool.engines.hosts[&replica.host];
        faults::kill_replica(self.injector, self.host(&replica.host)?, engine, &replica.id).await
    }

    async fn disturb_host(&mut self, before: &ReadyReplicas, host: &str, kind: HostFault) -> Result<(), DeployError> {
        for (service, measured) in &mut self.measured {
            measured.lost_all_replicas |= before.of(service).iter().all(|replica| replica.host == host);
        }
        self.load.use_addresses(addresses(&self.pool, Some(host)));
        self.replicas(Some(host)).await;
        self.injector.apply(self.host(host)?, FaultAction::Begin(kind)).await?;
        let began = Instant::now();
        while began.elapsed() < self.options.fault_duration {
            sleep(POLL_INTERVAL).await;
            self.replicas(Some(host)).await;
        }
        self.injector.apply(self.host(host)?, FaultAction::End(kind)).await
    }

    /// Waits until the twin is whole again. Runs `up` if it does not get there by itself.
    async fn recover(&mut self) -> Result<FaultRecovery, DeployError> {
        let missing = match self.wait_until_whole().await {
            Ok(took) => return Ok(FaultRecovery::After(took)),
            Err(missing) => missing,
        };
        for service in &missing {
            self.measured.entry(service.clone()).or_default().needed_up = true;
        }
        self.operator
            .events
            .note("the twin has not recovered by itself, so `up` runs");
        match up::up(Arc::clone(self.project), &self.quiet(), &super::twin::up_options()).await {
            Ok(()) => {}
            Err(error @ DeployError::Interrupted { .. }) => return Err(error),
            Err(error) => self.operator.events.warn_with(
                format!("`up` of the twin failed: {}", cause_chain(&error)),
                "run the drill with `--keep` to inspect the twin",
            ),
        }
        let Err(missing) = self.wait_until_whole().await else {
            return Ok(FaultRecovery::WithUp);
        };
        for service in missing {
            self.measured.entry(service).or_default().stayed_down = true;
        }
        Ok(FaultRecovery::Never)
    }

    /// Returns the time until the cluster, all replicas and all targets were as before the first
    /// fault. `Err`: the services that are not at the time limit.
    async fn wait_until_whole(&mut self) -> Result<Duration, Vec<String>> {
        let (began, mut whole_since) = (Instant::now(), None);
        loop {
            let replicas = self.replicas(None).await;
            let addresses = addresses(&self.pool, None);
            let targets = &self.load.targets;
            let answers = join_all(targets.iter().map(|target| target.answers_everywhere(&addresses))).await;
            let is_missing = |name: &&String| {
                let mut own = targets
                    .iter()
                    .zip(&answers)
                    .filter(|(target, _)| target.service == **name);
                replicas.of(name).len() < self.baseline.of(name).len() || own.any(|(_, answers)| !answers)
            };
            let missing: Vec<String> = self.measured.keys().filter(is_missing).cloned().collect();
            if missing.is_empty() && replicas.is_complete && is_cluster_whole(&self.pool.engines).await {
                let since: Instant = *whole_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= STEADY {
                    return Ok(since - began);
                }
            } else if began.elapsed() >= self.options.recovery_timeout {
                return Err(missing);
            } else {
                whole_since = None;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Lists the ready replicas on all hosts except `faulty`, and records which services have one.
    async fn replicas(&mut self, faulty: Option<&str>) -> ReadyReplicas {
        let at = self.load.began.elapsed();
        let replicas = ReadyReplicas::list(&self.pool.engines, &self.project.name, faulty).await;
        for (service, measured) in &mut self.measured {
            let is_good = !replicas.of(service).is_empty();
            // A host that is slow to answer may have a replica.
            if is_good || replicas.is_complete {
                measured.readiness.push(Sample { at, is_good });
            }
        }
        replicas
    }

    fn host(&self, name: &str) -> Result<&Host, DeployError> {
        let host = self.pool.hosts.iter().find(|host| host.name == name);
        host.ok_or_else(|| failed(format!("the twin has no host `{name}`")))
    }

    /// Returns an operator that reports no progress, and waits no longer than for a recovery.
    fn quiet(&self) -> Operator {
        Operator {
            service_timeout: self.options.recovery_timeout,
            audit: Default::default(),
            ..self.operator.quiet()
        }
    }
}
