//! Checks what the managers report: their quorum, the versions of engines, and stuck tasks. Also
//! finds containers that should run.

use std::collections::{BTreeMap, BTreeSet};

use super::examination::{ClusterState, Examination, is_serving};
use super::{Check, Finding, Severity, for_service, hoist_for, some_of};
use hoist_engine::labels;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_plan::engine_releases;
use hoist_plan::swarm::replicas;
use hoist_plan::swarm::stopped;

/// Seconds after which a task that no node has accepted is stuck.
const UNASSIGNED_LIMIT: f64 = 60.0;
/// The same for a task that pulls its image or waits for its healthcheck. `up` waits as long.
const START_LIMIT: f64 = 600.0;
/// A replica that has failed twice within this number of seconds keeps failing.
const FAILURE_PERIOD: f64 = 300.0;
/// A replica that has run for this number of seconds has recovered.
const RECOVERED_AFTER: f64 = 60.0;

pub(super) fn check(examined: &Examination) -> Vec<Finding> {
    let unknown = |reason: &str| {
        let cause = format!("quorum, tasks, MTU, DNS, overlay networks and ingress are not checked: {reason}");
        Finding::new(
            Severity::Unknown,
            Check::Quorum,
            "pool",
            cause,
            "hoist doctor".to_owned(),
        )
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
    let mut tasks: BTreeMap<&String, Vec<&ObservedTask>> = BTreeMap::new();
    (state.tasks.iter()).for_each(|task| tasks.entry(&task.service_id).or_default().push(task));
    for service in state.services.iter().filter(|service| !stopped::is_stopped(service)) {
        findings.extend(of_service(
            examined,
            service,
            tasks.get(&service.id).map_or(&[], Vec::as_slice),
        ));
    }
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
    let finding = Finding::new(Severity::Error, Check::Quorum, "pool", cause, command.to_owned());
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
        let finding = Finding::new(
            Severity::Note,
            Check::Quorum,
            "pool",
            cause,
            "hoist hosts up".to_owned(),
        );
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
    Some(
        Finding::new(
            Severity::Warning,
            Check::Quorum,
            "pool",
            cause,
            "hoist hosts up".to_owned(),
        )
        .with_evidence(lost),
    )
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

fn of_service(examined: &Examination, service: &ObservedService, tasks: &[&ObservedTask]) -> Option<Finding> {
    #[expect(clippy::cast_precision_loss, reason = "Unix times are far below 2^52")]
    let age = |task: &ObservedTask| examined.now as f64 - task.since;
    let reason = |task: &ObservedTask| task.message.clone().unwrap_or_else(|| "no reason given".to_owned());
    let severity = match tasks.iter().any(|task| is_serving(task)) {
        true => Severity::Warning,
        false => Severity::Error,
    };
    let finding = |cause, command| Finding::new(severity, Check::Task, &service.name, cause, command);
    let logs = || for_service(examined, service, "logs --tail 50", "logs --tail 50");
    let up = || match service.labels.get(labels::PROJECT) {
        Some(project) => format!("{} up", hoist_for(project, examined)),
        None => for_service(examined, service, "ps", "ps --no-trunc"),
    };
    let is_updating = matches!(service.update_state.as_deref(), Some("updating" | "rollback_started"));
    let is_stuck = |task: &&&ObservedTask| match task.state {
        _ if task.desired_state != TaskState::Running => false,
        // Swarm renews the time whenever it tries again. During an update, the task may only wait
        // for the port of its predecessor.
        TaskState::Pending if task.error.is_some() && !is_updating => true,
        TaskState::New | TaskState::Allocated | TaskState::Pending | TaskState::Assigned => {
            age(task) > UNASSIGNED_LIMIT
        }
        state => state < TaskState::Running && age(task) > START_LIMIT,
    };
    let stuck: Vec<&&ObservedTask> = tasks.iter().filter(is_stuck).collect();
    if let Some(task) = stuck.first() {
        let why = match task.state {
            TaskState::New => "a network of the service may have no free address".to_owned(),
            _ => reason(task),
        };
        let state = format!("{:?}", task.state).to_lowercase();
        let cause = format!("{} of its tasks cannot leave the state `{state}`: {why}", stuck.len());
        return Some(finding(cause, up()).with_evidence(stuck.iter().map(|task| &task.id)));
    }
    if replicas::is_job(&service.spec) {
        return None;
    }
    let has_failed = |task: &ObservedTask| matches!(task.state, TaskState::Failed | TaskState::Rejected);
    let mut by_replica: BTreeMap<_, Vec<&ObservedTask>> = BTreeMap::new();
    for task in tasks.iter().filter(|task| task.desired_state != TaskState::Remove) {
        by_replica
            .entry(replicas::replica_of(&service.spec, task))
            .or_default()
            .push(task);
    }
    for own in by_replica.values() {
        // Failures of an earlier definition do not count against the current one.
        let recent =
            (own.iter()).filter(|task| has_failed(task) && age(task) < FAILURE_PERIOD && task.spec == own[0].spec);
        let recent: Vec<_> = recent.collect();
        if recent.len() > 1 && !own.iter().any(|task| is_serving(task) && age(task) > RECOVERED_AFTER) {
            let cause = format!("a replica keeps failing: {}", reason(recent[0]));
            return Some(finding(cause, logs()));
        }
    }
    if let Some(task) = replicas::missing(service, tasks.iter().copied(), examined.nodes()).first() {
        let cause = format!(
            "a replica has failed, and its restart policy does not replace it: {}",
            reason(task)
        );
        let command = for_service(examined, service, "start", "update --force");
        return Some(finding(cause, command).with_evidence([&task.id]));
    }
    let is_paused = replicas::is_stopped(service, tasks.iter().copied());
    let message = service.update_message.as_deref().unwrap_or_default();
    is_paused.then(|| finding(format!("its update is paused: {message}"), up()))
}
