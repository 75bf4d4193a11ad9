//! Creates and bootstraps hosts concurrently, and joins them to the cluster. One failed host does
//! not stop the others.

mod server_login;
mod unreached;

use std::time::Duration;

use crate::lock::held::Held;
use futures_util::future::join_all;
use hoist_plan::resources::encryption;
use indexmap::IndexMap;
use tracing::Instrument;

use super::firewall::joining::{self, Joining};
use super::{engine_mix, paths, trust};
use crate::data::guard::DataAdmission;
use crate::error::{DeployError, HostFailure, HostFailureCause};
use crate::event::HostProgress;
use crate::operator::Operator;
use crate::pool::settings::settings;
use crate::pool::{Pool, PoolSurvey};
use crate::state::signing;
use hoist_bootstrap::{
    self as bootstrap, AbsentHosts, Bootstrap, CertificateStore, Deferred, DockerSource, Prepared, ReadyHost,
    known_cluster,
};
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::wait::{Progress as Waiting, WaitError, wait_until};
use hoist_engine::{Engine, EngineError, Engines, SwarmState};
use hoist_hosts::providers::Providers;
use hoist_hosts::{CreateProgress, Host, HostRequest, Provider};
use hoist_plan::operations::host_updates;

/// Time limit for a node to rejoin its cluster. With a running engine, it takes much less.
pub const REJOIN_TIMEOUT: Duration = Duration::from_secs(90);

/// The context for changing the hosts of one project.
pub struct HostChangeContext<'a> {
    pub project: &'a Project,
    pub operator: &'a Operator,
    pub providers: &'a Providers,
    pub certificate_store: &'a CertificateStore,
    /// Number of hosts that should manage the cluster.
    pub managers: usize,
    /// All hosts of the pool before any change. The only manager may be a stopped or surplus host.
    pub existing: &'a [Host],
    /// The cluster's nodes before any change.
    pub nodes: &'a [ObservedNode],
    pub all_at_once: bool,
    pub rejoin: bool,
}

/// Hosts that have joined the cluster.
pub(super) struct Connected {
    pub pool: Pool,
    /// Hosts whose bootstrap is deferred because their engine has to stop for it.
    pub deferred: Vec<Host>,
}

impl<'a> HostChangeContext<'a> {
    /// Creates the context for a surveyed pool. Engines restart in turns, and no host rejoins.
    pub fn new(project: &'a Project, operator: &'a Operator, survey: &'a PoolSurvey) -> Self {
        HostChangeContext {
            project,
            operator,
            providers: &survey.providers,
            certificate_store: &survey.certificate_store,
            managers: survey.managers,
            existing: &survey.existing,
            nodes: &survey.nodes,
            all_at_once: false,
            rejoin: false,
        }
    }

    pub(super) fn handover<'b>(&'b self, held: &'b Held, pool: &'b Pool) -> super::handover::Handover<'b> {
        super::handover::Handover::of(held, self.operator, self.providers, pool)
    }

    /// Creates new hosts, bootstraps new and existing ones, and joins them to the cluster.
    pub(super) async fn connect(
        &self,
        _: &Held,
        existing: Vec<Host>,
        create: Vec<HostRequest>,
    ) -> Result<Connected, DeployError> {
        let HostChangeContext {
            project,
            operator,
            certificate_store,
            ..
        } = *self;
        let settings = settings(project, operator);
        let bastion = hoist_hosts::groups::bastion(&project.hosts);
        if let Some((request, cloud)) = create
            .iter()
            .find(|new| Some(&new.name) == bastion.as_ref())
            .zip(self.providers.cloud())
        {
            // The time limit of SSH to the other hosts must not run while their bastion is built.
            let report = |progress| operator.report_host(&request.name, HostProgress::Create(progress));
            cloud.create(request, &report).await.map_err(DeployError::Provider)?;
        }
        joining::admit_api(project, operator, &existing).await;
        let existing = existing.into_iter().map(DesiredHost::Existing);
        let all: Vec<DesiredHost> = existing.chain(create.into_iter().map(DesiredHost::Missing)).collect();
        let total = all.len();
        // Report all hosts in the pool's order first, because the display keeps the order of the
        // first events.
        for wanted in &all {
            let (name, progress) = match wanted {
                DesiredHost::Existing(host) => {
                    let waiting = bootstrap::BootstrapProgress::WaitingForSsh { reason: None };
                    (&host.name, HostProgress::Bootstrap(waiting))
                }
                DesiredHost::Missing(request) => (
                    &request.name,
                    HostProgress::Create(CreateProgress::Preparing(String::new())),
                ),
            };
            operator.report_host(name, progress);
        }
        let source = DockerSource::default();
        let work = join_all(all.into_iter().map(|wanted| self.prepare(&settings, &source, wanted)));
        // Work that has started on a host may or may not finish. The next run continues from
        // either state.
        let outcomes = operator.unless_interrupted("the hosts", work).await?;
        let (mut ready, mut failed, mut deferred, mut unreached) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for outcome in outcomes {
            match outcome {
                Ok((_, Prepared::Ready(host))) => ready.push(host),
                Ok((
                    _,
                    Prepared::Deferred(Deferred {
                        host: Some(mut host), ..
                    }),
                )) => {
                    deferred.push(host.host.clone());
                    // Keep the old bootstrap digest in the node's label, so that the next run still
                    // sees the pending update.
                    host.bootstrap_labels.clear();
                    ready.push(host);
                }
                Ok((host, Prepared::Deferred(Deferred { host: None, .. }))) => unreached.push(host),
                Err(failure) => failed.push(failure),
            }
        }
        unreached::restart(self, &unreached, &mut ready, total).await?;
        if ready.is_empty() {
            return Err(DeployError::of_hosts(failed, total));
        }
        ready.sort_by_key(|ready| order(project, &ready.host));
        let is_ready = |host: &Host| ready.iter().any(|ready| ready.host.name == host.name);
        let absent: Vec<Host> = (self.existing.iter()).filter(|host| !is_ready(host)).cloned().collect();
        Box::pin(self.prepare_join(&ready, &absent)).await?;
        let on_progress = |host: &str, progress| report_progress(operator, host, progress);
        let absent = AbsentHosts {
            hosts: &absent,
            may_know_cluster: known_cluster::is_cluster_recorded(certificate_store.folder()),
        };
        let options = bootstrap::JoinOptions {
            absent,
            managers: Some(self.managers),
            rejoin: self.rejoin,
            networks: project.pool.networks,
        };
        let admission = self.admission(&ready).await?;
        let joining = bootstrap::join_with(&settings.pool, &ready, options, &on_progress, Some(&admission));
        let joining = operator
            .events
            .step("cluster: joining hosts and promoting managers", joining);
        let cluster = operator
            .unless_interrupted("the cluster", joining)
            .await?
            .map_err(DeployError::Cluster)?;
        if let Err(error) = known_cluster::remember_cluster(certificate_store.folder(), &cluster.id) {
            let folder = certificate_store.folder().display();
            operator.events.warn(format!("{folder} cannot be written: {error}"));
        }
        let labelled = |ready: &&ReadyHost| cluster.labelled.contains(&ready.host.name);
        // A host that this run changed is reported already.
        for ready in ready.iter().filter(labelled).filter(|ready| !ready.changed) {
            operator.report_host(&ready.host.name, HostProgress::Labelled);
        }
        let was_off = |ready: &ReadyHost| {
            self.existing
                .iter()
                .any(|host| host.name == ready.host.name && !host.running)
        };
        // A deferred host counts when it is updated.
        let complete = ready.iter().filter(|ready| !deferred.contains(&ready.host));
        let changed = complete
            .filter(|ready| ready.changed || labelled(ready) || was_off(ready))
            .count();
        let hosts = ready.iter().map(|ready| ready.host.clone()).collect();
        let engines = engines_of(&ready);
        let engines = Engines {
            manager: Some(cluster.manager.backed_by(engines.values())),
            hosts: engines,
        };
        let nodes = cluster.nodes.into_values().collect();
        let tunnels = ready.into_iter().filter_map(|ready| ready.tunnel).collect();
        let pool = Pool {
            hosts,
            engines,
            nodes,
            failed,
            changed,
            tunnels,
        };
        signing::attach(&project.pool.name, operator, &pool.engines, &pool.tunnels).await?;
        Ok(Connected { pool, deferred })
    }

    /// Prepares the firewalls, and fails before a host joins with which the cluster would not work.
    async fn prepare_join(&self, ready: &[ReadyHost], absent: &[Host]) -> Result<(), DeployError> {
        let unknown = ready
            .iter()
            .filter(|ready| ObservedNode::of_host(self.nodes, &ready.host.name).is_none() || ready.changed);
        // Without a leader, the nodes are unknown. A replaced machine has the name of its predecessor.
        let joining = join_all(unknown.map(async |ready| {
            // A manager that waits for its leader may not answer.
            let state = ready.engine.swarm_state().await;
            let is_outside = state.map_or(!ready.was_member, |state| matches!(state, SwarmState::Inactive));
            is_outside.then_some(ready.host.name.as_str())
        }));
        let joining: Vec<&str> = joining.await.into_iter().flatten().collect();
        let firewalls = Joining {
            project: self.project,
            operator: self.operator,
            nodes: self.nodes,
            ready,
            absent,
        };
        firewalls.admit().await?;
        self.check_newcomers(ready, &joining).await?;
        if joining.is_empty() && firewalls.closes_members() {
            // The rules would cut off a member that sends from another address than its own.
            paths::before_join(self.operator, ready, &[], false).await?;
        }
        firewalls.close(&joining).await
    }

    async fn check_newcomers(&self, ready: &[ReadyHost], joining: &[&str]) -> Result<(), DeployError> {
        let leader = self.nodes.iter().find(|node| node.leader);
        let leader = leader.and_then(|node| ready.iter().find(|ready| ready.host.name == node.host_name()));
        let leader = leader.map(|ready| &ready.engine);
        if let Some(leader) = leader {
            engine_mix::before_promotion(leader, self.nodes, self.managers, joining).await?;
        }
        if joining.is_empty() {
            return Ok(());
        }
        crate::pool::protection::check_newcomers(self.project, ready, joining)?;
        let by_file = encryption::is_on(self.project, self.nodes) && ready.iter().all(|ready| ready.facts.esp);
        let encrypts = match leader {
            // With `false`, this command may be about to recreate the networks.
            Some(leader) if !by_file && self.project.pool.encrypt.is_none() => engine_mix::encrypts(leader).await?,
            _ => by_file,
        };
        if encrypts {
            engine_mix::before_join(ready, joining)?;
        }
        paths::before_join(self.operator, ready, joining, encrypts).await
    }

    /// Lists the volumes of the hosts before any of them joins.
    async fn admission(&self, ready: &[ReadyHost]) -> Result<DataAdmission, DeployError> {
        let engines = engines_of(ready);
        signing::verify(&self.project.pool.name, self.operator, engines.values())?;
        Ok(DataAdmission::of(engines.into_values().collect()).await?)
    }

    /// Waits until the engines of these hosts may stop. Any engine that stopped earlier must be
    /// running again first. Without a manager, the nodes before any change decide.
    ///
    /// # Errors
    ///
    /// The reason why the engines may not stop.
    pub(super) async fn wait_until_they_may_stop(
        &self,
        hosts: &[&str],
        manager: Option<&Engine>,
    ) -> Result<(), String> {
        let pace = &self.project.pool.host_updates;
        let waited = wait_until(REJOIN_TIMEOUT, Duration::from_millis(300), || async {
            let found = match manager {
                Some(manager) => manager.nodes().await,
                None => Ok(self.nodes.to_vec()),
            };
            Ok::<_, EngineError>(match found {
                Ok(nodes) => host_updates::blocker(hosts, &nodes, pace).map_or(Waiting::Ready(()), Waiting::Pending),
                Err(error) => Waiting::Pending(error.to_string()),
            })
        });
        self.operator
            .events
            .awaiting("the hosts to return to the cluster", waited)
            .await
            .map_err(|error| match error {
                WaitError::TimedOut { last, .. } => last,
                failed @ WaitError::Failed(_) => failed.to_string(),
            })
    }

    /// Bootstraps a host and allows its engine to stop.
    pub(super) async fn restart(&self, host: &Host) -> Result<ReadyHost, HostFailure> {
        let settings = settings(self.project, self.operator);
        let all_at_once = HostChangeContext {
            all_at_once: true,
            ..*self
        };
        match all_at_once
            .one_host(&settings, &DockerSource::default(), DesiredHost::Existing(host.clone()))
            .await?
        {
            (_, Prepared::Ready(host)) => Ok(host),
            (host, Prepared::Deferred(deferred)) => Err(HostFailure {
                error: HostFailureCause::NotUpdated {
                    host: host.name.clone(),
                    reason: deferred.reason.to_owned(),
                },
                host: host.name,
            }),
        }
    }

    /// Does the same as [`Self::one_host`], and tries once more if a deferred engine does not answer.
    /// Such a host restarts without a drain, which one lost call must not cause.
    async fn prepare(
        &self,
        settings: &bootstrap::BootstrapSettings,
        source: &DockerSource,
        wanted: DesiredHost,
    ) -> Result<(Host, Prepared), HostFailure> {
        match self.one_host(settings, source, wanted).await? {
            (host, Prepared::Deferred(Deferred { host: None, .. })) => {
                self.one_host(settings, source, DesiredHost::Existing(host)).await
            }
            prepared => Ok(prepared),
        }
    }

    /// Creates the host if it is missing, bootstraps it, and reports its progress.
    async fn one_host(
        &self,
        settings: &bootstrap::BootstrapSettings,
        source: &DockerSource,
        wanted: DesiredHost,
    ) -> Result<(Host, Prepared), HostFailure> {
        let HostChangeContext {
            project,
            operator,
            providers,
            certificate_store,
            ..
        } = *self;
        let name = match &wanted {
            DesiredHost::Existing(host) => host.name.clone(),
            DesiredHost::Missing(request) => request.name.clone(),
        };
        let report_progress = |progress| operator.report_host(&name, progress);
        let mut created = None;
        let steps = async {
            let host = match wanted {
                DesiredHost::Existing(host) => host,
                DesiredHost::Missing(request) => {
                    let provider = providers.of_group(&project.hosts[&request.group])?;
                    provider
                        .create(&request, &|progress| report_progress(HostProgress::Create(progress)))
                        .await?
                }
            };
            created = Some(host.clone());
            let host = Box::pin(trust::before_bootstrap(project, operator, providers, host)).await?;
            let report_progress = |progress| self::report_progress(operator, &name, progress);
            let bootstrap = Bootstrap {
                host: &host,
                settings,
                certificate_store,
                runtime_directory: &operator.runtime,
                source,
                progress: &report_progress,
            };
            let prepared = if self.all_at_once {
                Prepared::Ready(bootstrap.run().await?)
            } else {
                bootstrap.prepare().await?
            };
            Ok::<_, HostFailureCause>((host, prepared))
        };
        let span = tracing::debug_span!("host", %name);
        let outcome = match (steps.instrument(span).await, created) {
            (Err(HostFailureCause::Bootstrap(error)), Some(host)) => {
                Err(Box::pin(server_login::explain(providers, &host, error)).await)
            }
            (outcome, _) => outcome,
        };
        outcome.map_err(|error| operator.report_failure(&name, error))
    }
}

fn engines_of(ready: &[ReadyHost]) -> IndexMap<String, Engine> {
    let named = ready
        .iter()
        .map(|ready| (ready.host.name.clone(), ready.engine.clone()));
    named.collect()
}

enum DesiredHost {
    Existing(Host),
    Missing(HostRequest),
}

/// Reports a host's progress. A notice for the operator becomes a warning.
fn report_progress(operator: &Operator, host: &str, progress: bootstrap::BootstrapProgress) {
    match progress {
        bootstrap::BootstrapProgress::Notice(message) => operator.events.warn(format!("host `{host}`: {message}")),
        progress => operator.report_host(host, HostProgress::Bootstrap(progress)),
    }
}

/// Returns the sort key of a host: its group's position in the Compose file, then its number. The
/// first hosts become managers.
fn order(project: &Project, host: &Host) -> (usize, u32) {
    let group = project.hosts.get_index_of(&host.group).unwrap_or(usize::MAX);
    (group, hoist_hosts::groups::host_number(host).unwrap_or(u32::MAX))
}
