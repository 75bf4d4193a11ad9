//! Judges whether the pool's address leads to a host, for `up`, `status` and `doctor`.

use std::collections::BTreeSet;
use std::time::Duration;

use super::members;
use crate::operator::Operator;
use crate::pool::{Pool, PoolSurvey};
use hoist_engine::error::cause_chain;
use hoist_engine::in_memory;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::openstack::CloudError;
use hoist_hosts::{OpenstackProvider, Providers};
use hoist_plan::problem::{Problem, Severity};
use hoist_plan::shell::word;

const ANSWER_LIMIT: Duration = Duration::from_secs(1);
const CLOUD_LIMIT: Duration = Duration::from_secs(10);

/// Returns the problems of a surveyed pool. `thorough`: also what only costs redundancy.
pub async fn of_survey(operator: &Operator, survey: &PoolSurvey, thorough: bool) -> Vec<Problem> {
    if super::of(&survey.nodes).is_none() {
        return Vec::new();
    }
    let pool = Pool {
        hosts: survey.existing.clone(),
        ..survey.as_it_is()
    };
    Box::pin(problems(operator, &survey.providers, &pool, thorough)).await
}

/// The subject of each problem is the address.
pub(crate) async fn problems(operator: &Operator, providers: &Providers, pool: &Pool, thorough: bool) -> Vec<Problem> {
    let (Some(address), Some(manager)) = (super::of(&pool.nodes), &pool.engines.manager) else {
        return Vec::new();
    };
    let found = match (super::ports(manager).await, providers.cloud()) {
        (Err(error), _) => Err(cause_chain(&error)),
        (Ok(ports), _) if ports.is_empty() => Ok(Vec::new()),
        (Ok(ports), Some(cloud)) => {
            match tokio::time::timeout(
                CLOUD_LIMIT,
                of_balancer(address, ports, cloud, pool, operator, thorough),
            )
            .await
            {
                Ok(found) => found.map(Vec::from_iter).map_err(|error| cause_chain(&error)),
                Err(_) => Err("the cloud does not answer".to_owned()),
            }
        }
        // Silence says nothing: this machine may have no way to that network.
        (Ok(ports), None) if !thorough && answers(address, &ports).await => Ok(Vec::new()),
        (Ok(_), None) => of_members(address, operator, pool).await,
    };
    found.unwrap_or_else(|reason| {
        vec![Problem::new(
            Severity::Unknown,
            address,
            format!("cannot check the pool's address: {reason}"),
            "hoist doctor",
        )]
    })
}

async fn answers(address: &str, ports: &BTreeSet<u16>) -> bool {
    let Some(port) = ports.first() else { return false };
    matches!(
        tokio::time::timeout(ANSWER_LIMIT, in_memory::connect_tcp(address, *port)).await,
        Ok(Ok(_))
    )
}

async fn of_balancer(
    address: &str,
    ports: BTreeSet<u16>,
    cloud: &OpenstackProvider,
    pool: &Pool,
    operator: &Operator,
    thorough: bool,
) -> Result<Option<Problem>, CloudError> {
    let problem = |severity, cause: String| Problem::new(severity, address, cause, "hoist hosts up");
    Ok(match cloud.balancer_state(&ports).await? {
        (_, Some(outage)) => Some(problem(
            Severity::Error,
            format!("visitors may get no answer: {outage}"),
        )),
        (Some(other), _) if other != address => Some(problem(
            Severity::Error,
            format!("the load balancer has the address {other} instead"),
        )),
        _ if thorough => {
            let changes = cloud.point_balancer(&super::targets(ports, &pool.nodes), None).await?;
            if let Some(one) = changes.first() {
                let cause = format!("{} `{}` needs a change: {}", one.kind, one.name, one.why.in_full());
                return Ok(Some(problem(Severity::Warning, cause)));
            }
            // Right after a change, the monitor may not have seen a host yet.
            let failing = if operator.read_only {
                cloud.backends().await?.failing
            } else {
                BTreeSet::new()
            };
            let serves =
                |host: &&String| ObservedNode::of_host(&pool.nodes, host).is_some_and(|node| node.ready && node.active);
            failing.iter().find(serves).map(|host| {
                let cause = format!("the load balancer does not reach host `{host}`");
                Problem::new(
                    Severity::Warning,
                    address,
                    cause,
                    format!("hoist hosts drain {host} && hoist hosts activate {host}"),
                )
            })
        }
        _ => None,
    })
}

async fn of_members(address: &str, operator: &Operator, pool: &Pool) -> Result<Vec<Problem>, String> {
    let (mut holders, mut stopped, mut serves, mut unknown) = (Vec::new(), Vec::new(), None, None);
    for (host, found) in members::states(operator, &pool.hosts, &pool.nodes).await {
        match found {
            Ok((_, state)) => {
                holders.extend(state.holds.then_some(host));
                stopped.extend((!state.runs).then_some(host));
                serves = serves.or(state.serves.then_some(host));
            }
            Err(error) => unknown = Some(cause_chain(&error)),
        }
    }
    let on = |host: &str, command: &str| format!("hoist hosts ssh {} sudo {command} hoist-address", word(host));
    let start = |host: &&str| on(host, "systemctl restart");
    let mut problems = Vec::new();
    let mut add =
        |severity, cause: &str, command: String| problems.push(Problem::new(severity, address, cause, command));
    match (&holders[..], unknown) {
        ([], Some(reason)) => return Err(reason),
        ([], None) => {
            let command = stopped
                .first()
                .map(start)
                .or(serves.map(|host| on(host, "journalctl -u")));
            let command = command.unwrap_or_else(|| "hoist doctor".to_owned());
            let cause = "visitors get no answer: no host holds this address";
            add(Severity::Error, cause, command);
        }
        ([_], _) => {}
        ([first, ..], _) => {
            let cause = format!(
                "{} hold this address at once; let VRRP (IP protocol 112) pass between the hosts",
                holders.join(" and ")
            );
            add(Severity::Error, &cause, on(first, "journalctl -u"));
        }
    }
    for host in &stopped {
        let cause = format!("{host} cannot take this address: keepalived does not run there");
        add(Severity::Warning, &cause, start(host));
    }
    Ok(problems)
}
