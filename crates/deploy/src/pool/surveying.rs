//! Asks providers and engines for a [`PoolSurvey`], and decides which hosts need a bootstrap.

use futures_util::future::BoxFuture;

use super::engines::{self, Contact};
use super::{PoolSurvey, machines, viewing};
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::host_data::DataQuery;
use crate::pool::settings::settings;
use crate::pool::{ports, protection, trust};
use crate::state::signing;

use hoist_bootstrap::pki::{NodeTrust, TrustError};
use hoist_bootstrap::{self as bootstrap, applied_settings};
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::{Quorum, labels};
use hoist_hosts::Host;
use hoist_hosts::openstack::SpecInputs;
use hoist_hosts::providers::{OperatorMachine, Providers};
use hoist_plan::Reason;
use hoist_plan::resources::host_data::keep_hosts_with_data;

/// Creates the providers of the project's hosts without calling them.
///
/// # Errors
///
/// A provider does not support its settings in the Compose file.
pub fn providers(project: &Project, operator: &Operator) -> Result<Providers, DeployError> {
    let asked = SpecInputs {
        groups: &project.hosts,
        pool: &project.pool,
        project: &project.name,
        published: &Vec::from_iter(ports::of_project(project)),
    };
    let caller = operator.cloud_caller();
    let machine = OperatorMachine {
        caller: &caller,
        state: &operator.state,
        unknown_host_keys: &operator.unknown_host_keys,
        clouds: &operator.clouds,
        adopt: operator.adopt,
        install_script: &|| bootstrap::image_install_script(&settings(project, operator)),
    };
    Providers::new(asked, machine, || operator.local_engine()).map_err(DeployError::Provider)
}

/// Surveys the pool without changing anything. Uses no SSH if the Docker API is reached over TLS.
///
/// # Errors
///
/// A provider cannot list its hosts, or this machine may not use the pool.
pub fn survey<'a>(project: &'a Project, operator: &'a Operator) -> BoxFuture<'a, Result<PoolSurvey, DeployError>> {
    Box::pin(async move {
        let survey = survey_unchecked(project, operator).await?;
        survey.check_access(operator)?;
        Ok(survey)
    })
}

/// Surveys the pool, also if this machine may not use it: see [`PoolSurvey::access`].
pub async fn survey_unchecked(project: &Project, operator: &Operator) -> Result<PoolSurvey, DeployError> {
    match viewing::access(project, operator) {
        Some(access) => Box::pin(viewing::survey(project, operator, access)).await,
        None => survey_with(project, operator, &providers(project, operator)?).await,
    }
}

pub(super) async fn survey_with(
    project: &Project,
    operator: &Operator,
    providers: &Providers,
) -> Result<PoolSurvey, DeployError> {
    bootstrap::SharedLogins::current().report_to(operator.events.warnings_while_read());
    let Contact {
        providers,
        existing,
        mut difference,
        certificate_store,
        access,
        engines,
        quorum,
        tunnels,
    } = machines::contact(project, operator, providers).await?;
    let settings = settings(project, operator);
    let nodes = quorum.leading().map_or_else(Vec::new, |(_, nodes)| nodes.to_vec());
    let leaving = difference.remove.iter();
    let leaving: Vec<&Host> = leaving
        .chain(difference.replace.iter().map(|replaced| &replaced.host))
        .collect();
    if !leaving.is_empty() && access.is_ok() {
        signing::verify(
            &project.pool.name,
            operator,
            engines.hosts.values().chain(&engines.manager),
        )?;
    }
    let query = DataQuery {
        project,
        operator,
        engines: &engines,
        nodes: &nodes,
    };
    let data = query.of(&leaving).await;
    let (held, not_replaced) = keep_hosts_with_data(&mut difference, &data);
    let own = |host: &Host| project.hosts.contains_key(&host.group);
    let known = certificate_store.trust().map_err(trust::of_pool(&settings.pool))?;
    let signer = known.as_ref().filter(|known| known.ca_key.is_some());
    let tls_failures = quorum.tls_failures();
    let why = |host: &Host| {
        let due = || NodeTrust::of(ObservedNode::of_host(&nodes, &host.name)?)?.why_renew(signer?);
        let certificate = tls_failures.get(host.name.as_str()).cloned().or_else(due);
        why_unready(host, own(host), &settings, &quorum, &nodes).or(certificate.map(Reason::from))
    };
    let mut unready: Vec<(Host, Reason)> = difference
        .keep
        .iter()
        .filter_map(|host| Some((host.clone(), why(host)?)))
        .collect();
    engines::check_names(
        unready.iter().map(|(host, _)| host).chain(&difference.remove),
        &engines,
        &quorum,
        &nodes,
    )
    .await?;
    // Audit records must not go to another pool, and objects have no MAC before a migration.
    let is_foreign = matches!(access, Err(TrustError::ForeignHost { .. } | TrustError::OtherCa { .. }));
    if access.is_ok() || (known.is_some() && !is_foreign) {
        signing::attach(&project.pool.name, operator, &engines, &tunnels).await?;
    }
    protection::add_unready(project, operator, &providers, &difference.keep, &nodes, &mut unready);
    let total = difference.keep.len() + difference.create.len();
    let requested = project.pool.managers.and_then(|count| usize::try_from(count).ok());
    Ok(PoolSurvey {
        managers: requested.unwrap_or_else(|| bootstrap::usual_managers(total)),
        held,
        not_replaced,
        existing,
        difference,
        engines,
        quorum,
        nodes,
        unready,
        without_rules: Vec::new(),
        tunnels,
        providers,
        certificate_store,
        access,
    })
}

/// Returns the reason why a host needs a bootstrap, or `None` if its node is up to date. `own`
/// means that this Compose file defines the host's group, and so its labels.
fn why_unready(
    host: &Host,
    own: bool,
    settings: &bootstrap::BootstrapSettings,
    quorum: &Quorum,
    nodes: &[ObservedNode],
) -> Option<Reason> {
    let Some(answer) = quorum.answers.get(&host.name) else {
        return Some("not reached from this machine before".into());
    };
    let Some(node) = ObservedNode::of_host(nodes, &host.name) else {
        return Some(match answer {
            QuorumAnswer::Nodes(_) | QuorumAnswer::Outside => "not in the cluster".into(),
            other => other.to_string().into(),
        });
    };
    let mut differences = if own {
        bootstrap::label_differences(host, node)
    } else {
        Vec::new()
    };
    match applied_settings::compare(host, settings, node) {
        Some(reason) if reason.differences.is_empty() && differences.is_empty() => return Some(reason),
        Some(reason) => differences.extend(reason.differences),
        None if !node.ready => return Some("does not answer the cluster".into()),
        None if node.labels.contains_key(labels::UPDATING) => return Some("its update was interrupted".into()),
        // It needs the pool key again.
        None if node.labels.contains_key(labels::LEAVING) => return Some("its removal was interrupted".into()),
        None if may_lack_address(host, answer) => return Some("its API refuses connections from this machine".into()),
        None => {}
    }
    (!differences.is_empty()).then(|| differences.into())
}

/// Returns whether this machine may reach a host's name at another address than its API listens on.
fn may_lack_address(host: &Host, answer: &QuorumAnswer) -> bool {
    *answer == QuorumAnswer::NoEngine && host.login.address.parse::<std::net::IpAddr>().is_err()
}
