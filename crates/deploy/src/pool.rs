//! Surveys the hosts of a project and connects to their engines, without changing anything.
//!
//! The survey also decides which hosts need a bootstrap. `pool/engines.rs` queries the engines,
//! and `hosts/` makes the changes.

#[doc(hidden)]
pub mod address;
mod engines;
#[doc(hidden)]
pub mod firewall;
pub(crate) mod host_data;
pub mod lost_data;
pub(crate) mod machines;
pub(crate) mod ports;
pub(crate) mod protection;
pub mod settings;
mod surveying;
pub mod trust;
pub(crate) mod users;
pub(crate) mod viewing;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::{BoxFuture, join_all};
use indexmap::IndexMap;

use crate::error::{DeployError, HostFailure, LeaderLoss};
use crate::operator::Operator;
use crate::pool::host_data::DataQuery;
use crate::pool::settings::settings;
use hoist_bootstrap::pki::TrustError;
use hoist_bootstrap::{self as bootstrap, CertificateStore, Tunnel, applied_settings};
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::{Engine, Engines, Observation, Quorum, labels};
use hoist_hosts::groups::HostDifference;
use hoist_hosts::providers::Providers;
use hoist_hosts::{Host, HostChanges};
use hoist_plan::operations::hosts::HostsSituation;
use hoist_plan::resources::host_data::RetainedHost;
use hoist_plan::{self as plan, Note, Reason, Step};
pub use surveying::survey;
pub use surveying::{providers, survey_unchecked};

/// The hosts that a project runs on, and the engines that answer.
pub struct Pool {
    /// All current hosts of the pool.
    pub hosts: Vec<Host>,
    pub engines: Engines,
    pub nodes: Vec<ObservedNode>,
    /// Hosts that could not be prepared.
    pub failed: Vec<HostFailure>,
    /// Number of hosts that were created, changed or removed.
    pub changed: usize,
    /// Forwarded sockets. They must live as long as their engines are in use.
    pub tunnels: Vec<Arc<Tunnel>>,
}

impl Pool {
    /// Returns the number of existing and requested hosts. A failed host may exist nevertheless,
    /// but counts once.
    pub fn host_count(&self) -> usize {
        let is_there = |failure: &&HostFailure| self.hosts.iter().any(|host| host.name == failure.host);
        self.hosts.len() + self.failed.iter().filter(|failure| !is_there(failure)).count()
    }

    /// Returns the hosts whose containers and volumes an observation lacks: they are down, or this
    /// machine could not connect to them.
    pub(crate) fn unobserved_hosts(&self, observed: &Observation) -> impl Iterator<Item = &str> {
        let is_down = |name: &str| observed.unreachable.iter().any(|(host, _)| host == name);
        let names = self.hosts.iter().map(|host| host.name.as_str());
        names.filter(move |name| is_down(name) || !self.engines.hosts.contains_key(*name))
    }

    /// Returns the hosts without an engine. Those that are stopped or gone have only their nodes.
    pub(crate) fn unconnected_hosts(&self) -> BTreeSet<&str> {
        let members = self.nodes.iter().filter_map(|node| node.labels.get(labels::HOST));
        let names = self
            .hosts
            .iter()
            .map(|host| &host.name)
            .chain(members)
            .map(String::as_str);
        names.filter(|name| !self.engines.hosts.contains_key(*name)).collect()
    }

    /// Warns that a list lacks `what` of the selected hosts that have no engine.
    pub fn warn_of_left_out(&self, what: &str, is_selected: impl Fn(&str) -> bool, operator: &Operator) {
        for host in self.unconnected_hosts().into_iter().filter(|host| is_selected(host)) {
            operator.events.warn_with(
                format!("the {what} on host `{host}` are left out: it is stopped, gone or out of reach"),
                "run `hoist hosts ls` to see its state",
            );
        }
    }
}

/// The state of a pool before any change.
pub struct PoolSurvey {
    /// All hosts of the pool that the providers list, running or not.
    pub existing: Vec<Host>,
    pub difference: HostDifference,
    /// The engines of existing hosts that this machine can connect to.
    pub engines: Engines,
    /// What each of those engines reports about the cluster.
    pub quorum: Quorum,
    pub nodes: Vec<ObservedNode>,
    /// Existing hosts that need a bootstrap, with the reason.
    pub unready: Vec<(Host, Reason)>,
    /// Hosts whose firewall rules a bootstrap restores. A survey does not log in, so it cannot find them.
    pub(crate) without_rules: Vec<(Host, Reason)>,
    /// Surplus hosts that stay because they hold data.
    pub held: Vec<RetainedHost>,
    /// Hosts that are not replaced because they hold data.
    pub not_replaced: Vec<RetainedHost>,
    /// Number of hosts that should manage the cluster.
    pub managers: usize,
    pub tunnels: Vec<Arc<Tunnel>>,
    pub(crate) providers: Arc<Providers>,
    pub certificate_store: Arc<CertificateStore>,
    /// Whether this machine may use the pool.
    pub access: Result<(), TrustError>,
}

impl PoolSurvey {
    /// Fails if this machine may not use the pool. It may read a pool that is not migrated yet.
    pub fn check_access(&self, operator: &Operator) -> Result<(), DeployError> {
        let pool = self.certificate_store.pool();
        match self.access.clone() {
            Err(error @ TrustError::NotMigrated) if operator.read_only && self.engines.manager.is_some() => {
                trust::warn(operator, &error.of_pool(pool));
                Ok(())
            }
            access => access.map_err(trust::of_pool(pool)),
        }
    }

    /// Returns a query for the data on its hosts.
    pub(crate) fn data<'a>(&'a self, project: &'a Project, operator: &'a Operator) -> DataQuery<'a> {
        DataQuery {
            project,
            operator,
            engines: &self.engines,
            nodes: &self.nodes,
        }
    }

    /// Surveys the pool once more, with the same providers.
    pub(crate) async fn again(&self, project: &Project, operator: &Operator) -> Result<PoolSurvey, DeployError> {
        let mut survey = surveying::survey_with(project, operator, &self.providers).await?;
        survey.add_without_rules(self.without_rules.clone());
        Ok(survey)
    }

    /// Makes those of `hosts` unready that stay in the pool.
    pub(crate) fn add_without_rules(&mut self, hosts: Vec<(Host, Reason)>) {
        for (host, why) in hosts {
            let kept = self.difference.keep.iter().find(|kept| kept.name == host.name);
            if let Some(kept) = kept
                && self.unready.iter().all(|(other, _)| other.name != host.name)
            {
                self.unready.push((kept.clone(), why.clone()));
            }
            self.without_rules.push((host, why));
        }
    }

    /// If no engine answers, queries the hosts over SSH for differences in their settings. This
    /// happens after a change of `docker.api` or `docker.port`: the engines do not listen on the
    /// new endpoint yet. Returns whether any host is in a cluster.
    pub(crate) async fn compare_over_ssh(&mut self, project: &Project, operator: &Operator) -> bool {
        if self.quorum.answers.values().any(QuorumAnswer::is_member) {
            return true;
        }
        let asked = self
            .unready
            .iter()
            .map(|(host, _)| bootstrap::nodes_over_ssh(host, &operator.runtime));
        let (ids, nodes): (Vec<_>, Vec<_>) = join_all(asked).await.into_iter().flatten().unzip();
        let (nodes, settings) = (nodes.concat(), settings(project, operator));
        for (host, why) in &mut self.unready {
            let node = ObservedNode::of_host(&nodes, &host.name);
            if let Some(reason) = node.and_then(|node| applied_settings::compare(host, &settings, node)) {
                *why = reason;
            }
        }
        ids.iter().any(|id| !id.is_empty())
    }

    /// Returns the hosts to create, to remove and, with `replace`, to replace.
    pub(crate) fn host_changes(&self, replace: bool) -> HostChanges {
        let replaced = self.difference.replace.iter().filter(|_| replace);
        HostChanges {
            create: self.difference.create.clone(),
            replace: replaced.map(|replacement| replacement.request.clone()).collect(),
            remove: self.difference.remove.clone(),
        }
    }

    /// Returns the names of the hosts to remove, and of those to replace.
    pub(crate) fn leaving(&self, replace: bool) -> [Vec<String>; 2] {
        let changes = self.host_changes(replace);
        let removed = changes.remove.into_iter().map(|host| host.name).collect();
        [removed, changes.replace.into_iter().map(|host| host.name).collect()]
    }

    /// Returns whether all hosts exist and need no change. With `replace`, hosts with changed
    /// creation settings count as a change.
    pub fn is_settled(&self, replace: bool) -> bool {
        let difference = &self.difference;
        let replaces = replace && !(difference.replace.is_empty() && self.not_replaced.is_empty());
        difference.create.is_empty()
            && difference.remove.is_empty()
            && self.unready.is_empty()
            && self.manager_change().is_none()
            && !replaces
    }

    /// Returns the error for a cluster in which no manager answers or no answering manager has a
    /// leader.
    pub fn not_ready(&self, project: &Project) -> DeployError {
        let pool = project.pool.name.clone();
        let reasons: Vec<String> = self.quorum.tls_failures().into_values().collect();
        if !reasons.is_empty() {
            return trust::of_pool(&pool)(TrustError::Tls { reasons });
        }
        let state = |host: &Host| match self.quorum.answers.get(&host.name) {
            _ if !host.running => "stopped".to_owned(),
            Some(answer) => answer.to_string(),
            None => "not reached from this machine before".to_owned(),
        };
        let hosts = self
            .existing
            .iter()
            .map(|host| (host.name.clone(), state(host)))
            .collect();
        match self.quorum.is_leaderless() {
            true => DeployError::NoLeader {
                pool,
                hosts,
                loss: self.leader_loss(),
            },
            false => DeployError::NotReady { pool, reasons: hosts },
        }
    }

    /// Returns the hosts whose engines have not answered in time. They may only be slow.
    pub(crate) fn silent_hosts(&self) -> impl Iterator<Item = &String> {
        let answers = self.quorum.answers.iter();
        answers.filter_map(|(host, answer)| matches!(answer, QuorumAnswer::Silent(_)).then_some(host))
    }

    /// Returns the likely reason why the cluster has no leader.
    pub(crate) fn leader_loss(&self) -> LeaderLoss {
        let answers = || self.quorum.answers.values();
        let away = |answer: &QuorumAnswer| matches!(answer, QuorumAnswer::Silent(_) | QuorumAnswer::NoEngine);
        let calm = |answer: &QuorumAnswer| answer.manages() || *answer == QuorumAnswer::Worker;
        if answers().any(|answer| *answer == QuorumAnswer::Locked) {
            LeaderLoss::Locked
        } else if answers().any(away) || self.existing.iter().any(|host| !host.running) {
            LeaderLoss::HostsUnreachable
        } else if answers().all(calm) && answers().filter(|answer| answer.manages()).count() > 1 {
            LeaderLoss::Election
        } else {
            LeaderLoss::ManagersGone
        }
    }

    /// Fails if preparing hosts cannot restore the cluster's leader.
    ///
    /// Hosts would have to join a new cluster then. That would discard the state of the old
    /// managers and stop services on workers that this project may not define.
    ///
    /// # Errors
    ///
    /// [`DeployError::NoLeader`].
    pub(crate) fn check_leader(&self, project: &Project) -> Result<(), DeployError> {
        match self.quorum.is_leaderless() && self.leader_loss() != LeaderLoss::HostsUnreachable {
            true => Err(self.not_ready(project)),
            false => Ok(()),
        }
    }

    /// Queries the engines again and waits for a leader election. The survey itself does not wait
    /// if some hosts are stopped.
    pub(crate) async fn quorum_after_election(&self, operator: &Operator) -> Quorum {
        match self.existing.iter().all(|host| host.running) {
            true => self.quorum.clone(),
            false => engines::ask(&self.engines.hosts, true, operator).await,
        }
    }

    /// Returns whether hosts belong to a cluster or may belong to one. A second cluster would
    /// abandon the services of the first one and their data.
    pub fn may_have_a_cluster(&self) -> bool {
        let may = |answer: &QuorumAnswer| answer.is_member() || matches!(answer, QuorumAnswer::Silent(_));
        self.quorum.answers.values().any(may) || self.existing.iter().any(|host| !host.running)
    }

    /// Returns the surveyed pool if a manager of its cluster answers.
    ///
    /// # Errors
    ///
    /// The same as [`reached`].
    pub fn to_pool(&self, project: &Project) -> Result<Pool, DeployError> {
        if self.existing.is_empty() {
            return Err(DeployError::NoHosts {
                pool: project.pool.name.clone(),
            });
        }
        if self.engines.manager.is_none() {
            return Err(self.not_ready(project));
        }
        Ok(self.as_it_is())
    }

    /// Returns the hosts that stay, whether they have a cluster or not.
    pub(crate) fn as_it_is(&self) -> Pool {
        Pool {
            hosts: self.difference.keep.clone(),
            engines: self.engines.clone(),
            nodes: self.nodes.clone(),
            failed: Vec::new(),
            changed: 0,
            tunnels: self.tunnels.clone(),
        }
    }

    /// Returns the hosts whose settings differ from the Compose file. Their engine may have to
    /// restart, which only the bootstrap can find out.
    pub(crate) fn may_restart(&self, settings: &bootstrap::BootstrapSettings) -> Vec<&str> {
        let changed = self.unready.iter().filter(|(host, _)| {
            let node = ObservedNode::of_host(&self.nodes, &host.name).filter(|node| node.ready);
            node.is_some_and(|node| applied_settings::compare(host, settings, node).is_some())
        });
        changed.map(|(host, _)| host.name.as_str()).collect()
    }

    /// Returns the current and the requested number of managers if they differ.
    pub fn manager_change(&self) -> Option<(usize, usize)> {
        let nodes = plan::operations::hosts::nodes_after_start(&self.nodes, &self.difference);
        let manage = nodes.iter().filter(|node| node.manager && node.ready).count();
        let wanted = bootstrap::manager_change(&nodes, self.managers)?;
        (manage > 0).then_some((manage, wanted))
    }

    /// Returns the plan's steps for hosts, and notes about skipped changes.
    ///
    /// # Errors
    ///
    /// A provider cannot list its resources.
    pub async fn plan(&self, pool: &str, replace: bool) -> Result<(Vec<Step>, Vec<Note>), DeployError> {
        let changes = self.host_changes(replace);
        let (mut resources, mut notes) = (Vec::new(), Vec::new());
        for provider in self.providers.all() {
            let found = provider.resources(pool, &changes);
            resources.extend(found.await.map_err(DeployError::Provider)?);
            notes.extend(provider.notes().await.into_iter().map(Note::of));
        }
        let situation = HostsSituation {
            resources: &resources,
            ..self.situation(replace)
        };
        Ok((
            plan::operations::hosts::steps(&situation),
            [notes, plan::operations::hosts::notes(&situation)].concat(),
        ))
    }

    /// Returns notes about skipped changes to hosts, with the reasons.
    pub fn notes(&self, replace: bool) -> Vec<Note> {
        plan::operations::hosts::notes(&self.situation(replace))
    }

    fn situation(&self, replace: bool) -> HostsSituation<'_> {
        HostsSituation {
            difference: &self.difference,
            unready: &self.unready,
            resources: &[],
            managers: self.manager_change(),
            held: &self.held,
            not_replaced: &self.not_replaced,
            replace,
        }
    }
}

/// Connects to the engines of a project without changing anything.
///
/// # Errors
///
/// - [`DeployError::NoHosts`] if the pool has no hosts yet.
/// - [`DeployError::NotReady`] if no manager answers. Repairing that would change hosts.
/// - [`DeployError::NoLeader`] if too few managers answer.
pub fn reached<'a>(project: &'a Project, operator: &'a Operator) -> BoxFuture<'a, Result<Pool, DeployError>> {
    Box::pin(async move {
        if project.hosts.is_empty() {
            return Ok(without_hosts(operator.local_engine()?));
        }
        survey(project, operator).await?.to_pool(project)
    })
}

/// Returns the pool without the hosts that are down.
pub fn usable_hosts(project: &Project, survey: &PoolSurvey) -> Result<Pool, DeployError> {
    let mut pool = survey.to_pool(project)?;
    let may_answer = |node: &ObservedNode| node.ready || node.unknown;
    (pool.engines.hosts).retain(|host, _| ObservedNode::of_host(&pool.nodes, host).is_some_and(may_answer));
    Ok(pool)
}

pub fn without_hosts(engine: Engine) -> Pool {
    let hosts = IndexMap::from([(engine.name.clone(), engine)]);
    Pool {
        hosts: Vec::new(),
        engines: Engines { manager: None, hosts },
        nodes: Vec::new(),
        failed: Vec::new(),
        changed: 0,
        tunnels: Vec::new(),
    }
}
