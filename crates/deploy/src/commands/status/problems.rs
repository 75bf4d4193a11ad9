//! Finds the problems of a summary, and the command for each.

use super::services::{ServiceState, ServiceSummary};
use crate::commands::lists::HostStatus;
use crate::error::LeaderLoss;
use crate::lock::Holder;
use crate::pool::PoolSurvey;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::observation::ObservedNode;
use hoist_plan::operations::in_service::UpgradeState;
use hoist_plan::problem::Severity::{Error, Note, Warning};
use hoist_plan::problem::{Problem, Severity};
use hoist_plan::shell::word;
use hoist_plan::standing_notes;

pub(super) fn of_pool(project: &Project, survey: &PoolSurvey, hosts: &[HostStatus]) -> Vec<Problem> {
    let mut problems = Vec::new();
    if survey.engines.manager.is_none() {
        let (cause, command) = if !survey.may_have_a_cluster() {
            return vec![Problem::new(
                Error,
                "pool",
                "no host answers as a member of it",
                "hoist up",
            )];
        } else if survey.quorum.is_leaderless() && survey.leader_loss() == LeaderLoss::ManagersGone {
            ("the cluster has lost the majority of its managers", "hoist recover")
        } else {
            (
                "no leader of the cluster answers, so the state of the services is unknown",
                "hoist doctor",
            )
        };
        problems.push(Problem::new(Error, "pool", cause, command));
    }
    problems.extend(hosts.iter().filter_map(of_host));
    for new in &survey.difference.create {
        if ObservedNode::of_host(&survey.nodes, &new.name).is_some() && hosts.iter().all(|host| host.name != new.name) {
            problems.push(Problem::new(
                Error,
                &new.name,
                "the machine of the host is gone",
                "hoist up",
            ));
        }
    }
    problems.extend(standing_notes::no_encryption(project, &survey.nodes));
    problems
}

fn of_host(host: &HostStatus) -> Option<Problem> {
    let state = host.state.as_str();
    let (severity, command) = match state {
        "ready" | "no leader" => return None,
        "draining" | "drained" => (Note, format!("hoist hosts activate {}", word(&host.name))),
        "not joined" => (Warning, "hoist hosts up".to_owned()),
        "stopped" => (Error, "hoist hosts up".to_owned()),
        "reconnecting" => (Warning, "hoist doctor".to_owned()),
        _ => (Error, "hoist doctor".to_owned()),
    };
    Some(Problem::new(
        severity,
        &host.name,
        format!("the state of the host is `{state}`"),
        command,
    ))
}

pub(super) fn of_interrupted(holder: &Holder, unlock: &str) -> Problem {
    let cause = format!("the change of {holder} has ended without removing its lock; repeat it, or remove the lock");
    Problem::new(Warning, "project", cause, unlock)
}

pub(super) fn of_services(services: &[ServiceSummary], observed: &Observation) -> Vec<Problem> {
    if services
        .iter()
        .all(|service| service.state == ServiceState::NotDeployed)
    {
        return vec![Problem::new(Error, "project", "no service is deployed", "hoist up")];
    }
    let of_service = |service: &ServiceSummary| {
        let replicas = of_replicas(service, observed.service(&service.name).is_some());
        replicas.into_iter().chain(of_update(service))
    };
    services.iter().flat_map(of_service).collect()
}

fn of_replicas(service: &ServiceSummary, is_in_swarm: bool) -> Option<Problem> {
    let ServiceSummary {
        name, ready, wanted, ..
    } = service;
    let reason = service
        .reason
        .as_ref()
        .map(|reason| format!(": {reason}"))
        .unwrap_or_default();
    let lacking = format!("{ready} of {wanted} replicas are ready{reason}");
    let (cause, command) = match service.state {
        ServiceState::Stopped if service.fault.is_some() => (service.fault.clone()?, "up --wait"),
        _ if service.fault.is_some() => (service.fault.clone()?, "logs --tail 20"),
        ServiceState::Stopped if *wanted > 0 => ("the service is stopped".to_owned(), "start"),
        ServiceState::Paused => ("replicas are paused".to_owned(), "unpause"),
        ServiceState::Down | ServiceState::Degraded if service.has_failed => (lacking, "logs --tail 20"),
        ServiceState::Down | ServiceState::Degraded if is_in_swarm => (lacking, "ps --all"),
        ServiceState::Down | ServiceState::Degraded => (lacking, "up --wait"),
        _ => return None,
    };
    let severity = if *ready == 0 || service.state == ServiceState::Down {
        Error
    } else {
        Warning
    };
    Some(with_command(severity, name, cause, command))
}

fn of_update(service: &ServiceSummary) -> Option<Problem> {
    let Some(upgrade) = service.upgrade else {
        return service.is_half_updated.then(|| {
            Problem::new(
                Warning,
                &service.name,
                "its last update has failed halfway",
                "hoist rollback",
            )
        });
    };
    let (severity, command) = match upgrade {
        UpgradeState::Upgrading | UpgradeState::RollingBack => (Note, "ps"),
        UpgradeState::Upgraded => (Note, "confirm"),
        UpgradeState::Paused | UpgradeState::Cancelled | UpgradeState::RollbackPaused => (Warning, "rollback"),
    };
    Some(with_command(severity, &service.name, upgrade.as_str(), command))
}

/// Returns a problem of a service or job, for which this command of Hoist is the way on.
pub(super) fn with_command(severity: Severity, service: &str, cause: impl Into<String>, command: &str) -> Problem {
    Problem::new(severity, service, cause, format!("hoist {command} {}", word(service)))
}
