//! Runs `hosts rm`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{ended, named, needs_groups};
use crate::error::DeployError;
use crate::hosts::decommission::{ProviderRemoval, decommission, settle_managers};
use crate::hosts::handover::Handover;
use crate::operator::Operator;
use crate::pipeline::{Command, Locking, Planned, Planner};
use crate::pool::Pool;
use crate::pool::address;
use crate::pool::firewall;
use crate::pool::{PoolSurvey, machines};
use crate::session::Session;
use futures_util::future::BoxFuture;
use hoist_bootstrap as bootstrap;
use hoist_compose::Project;
use hoist_compose::model::PoolAddress;
use hoist_engine::Observation;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::groups::difference;
use hoist_hosts::{Host, ProviderKind};
use hoist_plan::Plan;
use hoist_plan::resources::host_data::HostData;

/// Decommissions single hosts, one after another. Without `force`, only if they hold no data.
///
/// # Errors
///
/// [`DeployError::NoSuchHost`], [`DeployError::WholePool`] and [`DeployError::HostsHoldData`],
/// before anything is changed; later, the failures of single hosts.
pub fn remove<'a>(
    project: &'a Project,
    operator: &'a Operator,
    names: &'a [String],
    force: bool,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        needs_groups(project)?;
        let project = &Arc::new(project.clone());
        Command::new(project, operator, Some("hosts rm"), "")
            .change(&Removing { names, force })
            .await
    })
}

/// The planner of [`remove`].
pub struct Removing<'a> {
    pub names: &'a [String],
    pub force: bool,
}

impl Planner for Removing<'_> {
    /// The data on the hosts.
    type Sequence = BTreeMap<String, HostData>;

    fn deploys(&self) -> bool {
        false
    }

    fn locking(&self) -> Locking {
        Locking::Pool
    }

    fn pool(&self, _: &Project, survey: &PoolSurvey) -> Result<Pool, DeployError> {
        let (mut pool, mut staying) = (survey.as_it_is(), survey.engines.hosts.clone());
        staying.retain(|host, _| !self.names.contains(host));
        // Any of them may be the manager that releases the lock.
        pool.engines.manager = pool.engines.manager.map(|own| own.backed_by(staying.values()));
        Ok(pool)
    }

    async fn plan(&self, session: &Session, observed: &Observation) -> Result<Planned<Self::Sequence>, DeployError> {
        let (project, operator, Removing { names, force }) = (&*session.project, &session.operator, self);
        let survey = session.survey.as_ref().expect("the project has hosts");
        let all = survey.existing.clone();
        let named = named(project, &all, names)?;
        if named.len() == all.len() {
            return Err(DeployError::WholePool {
                pool: project.pool.name.clone(),
            });
        }
        if let Some(host) = hoist_hosts::groups::bastion(&project.hosts).filter(|own| names.contains(own)) {
            return Err(DeployError::Cluster(bootstrap::BootstrapError::Obstacle {
                host,
                reason: "it is the bastion, through which the other hosts are reached".to_owned(),
                hint: "set another `bastion` first".to_owned(),
            }));
        }
        firewall::check_mentioned(project, &survey.nodes)?;
        let data = survey.data(project, operator).of(&named).await;
        let objections: Vec<(String, String)> = (named.iter())
            .filter_map(|host| Some((host.name.clone(), data.get(&host.name)?.blocker(host.provider)?)))
            .collect();
        if !objections.is_empty() && !force {
            return Err(DeployError::HostsHoldData { hosts: objections });
        }
        // Without a manager, the data on a host is unknown, and the host cannot leave the cluster.
        if survey.engines.manager.is_none() && !force {
            return Err(survey.not_ready(project));
        }
        for (host, blocker) in objections {
            operator.events.warn(format!("host `{host}`: {blocker}"));
        }
        let mut planned = Planned::new(Plan::default(), data);
        planned.plan.steps = hoist_plan::operations::hosts::removals(named);
        planned.add_drains(session, observed, names, true).await?;
        Ok(planned)
    }

    async fn run_steps(
        &self,
        session: &Session,
        _: &Observation,
        planned: &Planned<Self::Sequence>,
    ) -> Result<usize, DeployError> {
        let (project, operator, names, data) = (&*session.project, &session.operator, self.names, &planned.sequence);
        let survey = session.survey.as_ref().expect("the project has hosts");
        let (all, named) = (&survey.existing, named(project, &survey.existing, names)?);
        let mut engines = survey.engines.clone();
        let failed = decommission(operator, &survey.providers, &named, &mut engines, ProviderRemoval::Host).await?;
        let removed = named.len() - failed.len();
        let gone = |host: &&Host| !names.contains(&host.name) || failed.iter().any(|failure| failure.host == host.name);
        let left: Vec<Host> = all.iter().filter(gone).cloned().collect();
        let requested = project.pool.managers.and_then(|count| usize::try_from(count).ok());
        let managers = requested.unwrap_or_else(|| bootstrap::usual_managers(left.len()));
        settle_managers(&project.pool.name, &mut engines, managers).await?;
        machines::remember(project, operator, &left);
        // Data that nobody could see, or that stays on the machine of an SSH host, counts as lost.
        for host in named.iter().filter(|host| host.provider != ProviderKind::Ssh) {
            if let (Some(manager), Some(HostData::Volumes(names))) = (&engines.manager, data.get(&host.name))
                && let Some(node) = ObservedNode::of_host(&survey.nodes, &host.name)
                && !left.iter().any(|other| other.name == host.name)
            {
                crate::data::record_deletion(manager, node, names).await?;
            }
        }
        Box::pin(firewall::update(project, operator, &left, &survey.nodes, &engines)).await?;
        let mut nodes = survey.nodes.clone();
        if matches!(project.pool.ingress.address, PoolAddress::Virtual(own) if address::of(&nodes) == Some(&own.to_string()))
        {
            Box::pin(address::update(
                project,
                operator,
                &survey.providers,
                &left,
                &mut nodes,
                &engines,
            ))
            .await?;
        }
        Handover {
            operator,
            providers: &survey.providers,
            engines: &engines,
            nodes: &nodes,
        }
        .settle()
        .await?;
        warn_if_still_in_file(project, operator, &left);
        ended(failed, named.len())?;
        Ok(removed)
    }
}

/// Reports which of the removed hosts the next `up` would add again, because the Compose file still
/// defines them.
fn warn_if_still_in_file(project: &Project, operator: &Operator, left: &[Host]) {
    for request in difference(&project.hosts, &project.pool, left).create {
        let group = &project.hosts[&request.group];
        let message = match ProviderKind::of(&request.settings) {
            ProviderKind::Ssh => format!(
                "the file still lists the machine of `{}` in group `{}`: remove it there, or the next `hoist up` adds it again",
                request.name, group.name
            ),
            ProviderKind::Local | ProviderKind::Openstack => format!(
                "the file sets `count: {}` for group `{}`: lower it, or the next `hoist up` creates `{}` again",
                group.count, group.name, request.name
            ),
        };
        operator.events.note(message);
    }
}
