//! Checks what the managers report: their quorum, the versions of engines, and stuck tasks. Also
//! finds containers that should run.

use std::collections::BTreeSet;

use super::examination::{ClusterState, Examination};
use super::{Check, Finding, Severity, for_service, hoist_for, some_of};
use hoist_engine::health::{self, Facts, Fault};
use hoist_engine::labels;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_plan::engine_releases;

pub(super) fn check(examined: &Examination) -> Vec<Finding> {
    let unknown = |reason: &str| {
        let cause = format!("quorum, tasks, MTU, DNS, overlay networks and ingress are not checked: {reason}");
        Finding::unchecked(Check::Quorum, "pool", cause)
    };
    let state = match &examined.cluster {
        Some(Ok(state)) => state,
        Some(Err(reason)) => return vec![unknown(reason)],
        None => {
            return (leaderless(examined)
                .into_iter()
                .chain([unknown("no manager with a leader answers")]))
            .collect();
        }
    };
    let mut findings = versions(state);
    findings.extend(quorum(state));
    findings.extend(containers(examined));
    findings.extend(
        state
            .services
            .iter()
            .filter_map(|service| of_service(examined, state, service)),
    );
    let stalled = hoist_plan::controller::stall(
        &state.services,
        &state.jobs,
        &state.nodes,
        state.now.unwrap_or(examined.now),
    );
    findings.extend(stalled.map(|own| Finding::of_problem(Check::Task, own)));
    findings
}

fn leaderless(examined: &Examination) -> Option<Finding> {
    let (mut managers, mut absent) = (Vec::new(), Vec::new());
    for host in &examined.hosts {
        match &host.answer {
            Some(answer) if answer.manages() => managers.push(&host.name),
            _ if host.containers.is_err() => absent.push(&host.name),
            _ => {}
        }
    }
    let cause = format!(
        "the cluster has no leader: the managers {} have no majority",
        some_of(&managers)
    );
    let (cause, command) = match absent.is_empty() {
        true => (cause, "hoist recover"),
        false => (
            format!(
                "{cause} without {}; if these are lost, run `hoist recover`",
                some_of(absent)
            ),
            "hoist hosts up",
        ),
    };
    let finding = Finding::new(Severity::Error, Check::Quorum, "pool", cause, command);
    (!managers.is_empty()).then(|| finding.with_evidence(["leader"]))
}

fn quorum(state: &ClusterState) -> Option<Finding> {
    let managers: Vec<_> = state.nodes.iter().filter(|node| node.reachable.is_some()).collect();
    let lost = managers.iter().filter(|node| node.reachable == Some(false));
    let lost: Vec<&str> = lost.map(|node| node.host_name()).collect();
    let (total, left) = (managers.len(), managers.len() - lost.len());
    if lost.is_empty() {
        let cause = format!(
            "the cluster has {total} managers, which survive no more failures than {}",
            total.max(1) - 1
        );
        let cause = format!("{cause}; set `x-pool.managers` to an odd number");
        let finding = Finding::new(Severity::Note, Check::Quorum, "pool", cause, "hoist hosts up");
        return (total > 0 && total % 2 == 0).then_some(finding);
    }
    let margin = match left.saturating_sub(total / 2 + 1) {
        0 => "the next failure stops the cluster".to_owned(),
        more => format!("the cluster survives {more} more"),
    };
    let cause = format!(
        "{left} of {total} managers are reachable, without {}; {margin}",
        some_of(&lost)
    );
    let finding = Finding::new(Severity::Warning, Check::Quorum, "pool", cause, "hoist hosts up");
    Some(finding.with_evidence(lost))
}

fn versions(state: &ClusterState) -> Vec<Finding> {
    let versions = || (state.nodes.iter().filter(|node| node.ready)).map(|node| node.engine_version.as_str());
    let mut causes = engine_releases::warnings(versions());
    let different: BTreeSet<&str> = versions().collect();
    causes
        .extend((different.len() > 1).then(|| format!("the engines have different versions: {}", some_of(different))));
    let command = format!("hoist hosts patch --engine {}", engine_releases::RECOMMENDED);
    let note = |cause| Finding::new(Severity::Note, Check::Engine, "pool", cause, command.clone());
    causes.into_iter().map(note).collect()
}

fn containers(examined: &Examination) -> impl Iterator<Item = Finding> {
    let all = examined.hosts.iter().flat_map(|host| host.containers.iter().flatten());
    all.filter_map(|found| {
        let cause = format!(
            "the container should run, but {} cannot start it: {}",
            found.host,
            found.failed_start()?
        );
        let command = format!("{} up", hoist_for(found.labels.get(labels::PROJECT)?, examined));
        Some(Finding::new(Severity::Error, Check::Task, &found.name, cause, command))
    })
}

fn of_service(examined: &Examination, state: &ClusterState, service: &ObservedService) -> Option<Finding> {
    // These have results, and no health.
    if [labels::RUN, labels::READS_SECRETS]
        .iter()
        .any(|label| service.labels.contains_key(*label))
    {
        return None;
    }
    let facts = Facts {
        tasks: &state.tasks,
        nodes: &state.nodes,
        now: state.now.unwrap_or(examined.now),
        unserved: Some(&state.unserved),
        ..Facts::default()
    };
    let verdict = health::judge(service, facts);
    let reason = |task: &ObservedTask| {
        verdict
            .reason
            .clone()
            .or(task.message.clone())
            .unwrap_or_else(|| "no reason given".to_owned())
    };
    let fault = *verdict.faults.first()?;
    let severity = if verdict.ready == 0 || matches!(fault, Fault::Unserved(_)) {
        Severity::Error
    } else {
        Severity::Warning
    };
    let finding = |cause, command: String| Finding::new(severity, Check::Task, &service.name, cause, command);
    let logs = || for_service(examined, service, "logs --tail 50", "logs --tail 50");
    let up = || match service.labels.get(labels::PROJECT) {
        Some(project) => format!("{} up", hoist_for(project, examined)),
        None => for_service(examined, service, "ps", "ps --no-trunc"),
    };
    Some(match fault {
        // `leftovers` and `ingress` have more to say about these.
        Fault::Moving => return None,
        Fault::Unserved(_) if super::ingress::has_no_replica(examined, service) => return None,
        // Replicas that start for the first time are on their way.
        Fault::Lacking if verdict.reason.is_none() && !verdict.is_half_updated() => return None,
        Fault::Unserved(_) | Fault::Lacking => finding(format!("it {verdict}"), logs()),
        Fault::StoppedForUpdate => finding(format!("it {verdict}"), up()),
        Fault::Crashing(task) => finding(format!("a replica keeps failing: {}", reason(task)), logs()),
        Fault::Stuck(task) => {
            let why = match task.state {
                TaskState::New => "a network of the service may have no free address".to_owned(),
                _ => reason(task),
            };
            let state = format!("{:?}", task.state).to_lowercase();
            finding(format!("a task cannot leave the state `{state}`: {why}"), up()).with_evidence([&task.id])
        }
        Fault::Ended(task) => {
            let cause = format!(
                "a replica has ended, and its restart policy does not replace it: {}",
                reason(task)
            );
            finding(cause, for_service(examined, service, "start", "update --force")).with_evidence([&task.id])
        }
        Fault::HalfUpdated => {
            let message = service.update_message.as_deref().unwrap_or_default();
            finding(format!("its update is paused: {message}"), up())
        }
    })
}
