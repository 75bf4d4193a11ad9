//! Reports the times of Swarm replicas for `--timings`, and the long waits that a line of the file removes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use crate::event::{Timing, TimingLevel};
use crate::step_context::StepContext;
use crate::step_context::task_history::{Stage, TaskHistory};
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedTask;
use hoist_engine::{labels, models};
use hoist_plan::swarm::release::quick_checks;
use hoist_plan::{Action, Plan};

const LONG: Duration = Duration::from_secs(8);
const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// The exit code after `SIGKILL`.
const KILLED: i64 = 137;

/// Reports on the steps of a plan that have run.
pub(super) async fn report(plan: &Plan, context: &StepContext, has_succeeded: bool) {
    let histories = context.tasks.take_histories();
    let mut advice = BTreeMap::<String, BTreeSet<String>>::new();
    for step in &plan.steps {
        let (service, id) = match &step.action {
            Action::CreateService { service } => (service, None),
            Action::UpdateService { service, id, .. } => (service, Some(id)),
            _ => continue,
        };
        let has = |own: &TaskHistory, label, value: &str| own.task.labels.get(label).is_some_and(|own| own == value);
        let mut all = Vec::from_iter(&histories);
        all.retain(|own| has(own, labels::SERVICE, &service.service) && !has(own, labels::ONE_OFF, "True"));
        for own in &all {
            let replica = match own.task.slot {
                _ if id.is_some_and(|id| *id != own.task.service_id) => "trial replica".to_owned(),
                Some(slot) => format!("replica {slot}"),
                None => format!(
                    "replica on `{}`",
                    context.tasks.host_of(&own.task).await.unwrap_or_default()
                ),
            };
            report_stages(context, own, &format!("service `{}`: {replica}", service.service));
        }
        all.retain(|own| has_succeeded && id == Some(&own.task.service_id));
        let slow = |stage| {
            let took = |own: &TaskHistory| own.span(stage).and_then(|(from, to)| Some(to? - from));
            all.iter()
                .find_map(|own| Some((&own.task, took(own).filter(|took| *took >= LONG)?)))
        };
        let of_start = match slow(Stage::Starting) {
            Some((task, took)) => about_check(context, task, took).await,
            None => None,
        };
        // The new version may have followed the advice.
        let of_stop = slow(Stage::Stopping)
            .filter(|(task, _)| {
                stop_settings(task.spec.as_deref()) == stop_settings(service.spec.task_template.as_ref())
            })
            .and_then(|(task, _)| about_signal(task));
        for text in of_start.into_iter().chain(of_stop) {
            advice.entry(text).or_default().insert(format!("`{}`", service.service));
        }
    }
    for (text, services) in advice {
        context.events.note(format!(
            "the release of {} waited for {text}",
            Vec::from_iter(services).join(", ")
        ));
    }
}

fn report_stages(context: &StepContext, own: &TaskHistory, replica: &str) {
    let is_checked = own.task.health_checked || own.task.labels.contains_key(labels::CHECK_DEFAULTS);
    let start = if is_checked { "start until healthy" } else { "start" };
    for (stage, word) in [
        (Stage::Preparing, "create"),
        (Stage::Starting, start),
        (Stage::Stopping, "stop"),
    ] {
        if let Some((from, to)) = own.span(stage) {
            context.events.report_timing(Timing {
                level: TimingLevel::Step,
                name: format!("{replica}: {word}{}", if to.is_none() { " (continues)" } else { "" }),
                started: from.into_std(),
                took: to.unwrap_or_else(Instant::now) - from,
            });
        }
    }
}

/// Explains a start that has ended with a check at the long `interval`.
async fn about_check(context: &StepContext, task: &ObservedTask, took: Duration) -> Option<String> {
    let engine = context.engine_of_task(task).await?.with_timeout(ANSWER_LIMIT);
    let check = engine
        .inspect_container(task.container_id.as_ref()?)
        .await
        .logged()?
        .config?
        .healthcheck?;
    let interval = quick_checks::interval_of(&check).filter(|own| (LONG..took + ANSWER_LIMIT).contains(own))?;
    let period = Duration::from_nanos(check.start_period.unwrap_or(0).unsigned_abs());
    if check.start_interval.unwrap_or(0) > 0 && took < period {
        return None;
    }
    // The advice must not shorten the time that a start may take.
    let allowed = period.as_secs() + interval.as_secs() * check.retries.unwrap_or(0).max(3).unsigned_abs();
    let nodes = context.manager().ok()?.nodes().await.logged()?;
    let mut involved = nodes
        .iter()
        .filter(|node| node.manager || task.node_id.as_ref() == Some(&node.id));
    let way = match involved.find(|node| quick_checks::is_too_old(&node.engine_version)) {
        Some(node) => format!(
            "Docker {} cannot check sooner, so upgrade it to 25, or set `interval: 3s`",
            node.engine_version
        ),
        None => "set `start_interval: 1s`".to_owned(),
    };
    Some(format!(
        "a check that runs every {} s; {way} and `start_period: {allowed}s` in `healthcheck`",
        interval.as_secs()
    ))
}

fn stop_settings(template: Option<&models::TaskSpec>) -> Option<(bool, &str)> {
    let container = template?.container_spec.as_ref()?;
    Some((
        container.init == Some(true),
        container.stop_signal.as_deref().unwrap_or_default(),
    ))
}

fn about_signal(task: &ObservedTask) -> Option<String> {
    let container = task
        .spec
        .as_ref()?
        .container_spec
        .as_ref()
        .filter(|_| task.exit_code == Some(KILLED))?;
    let way = match container.init {
        Some(true) => "set the `stop_signal` that the program handles, or `stop_grace_period: 2s`",
        _ => "add `init: true`",
    };
    Some(format!("replicas that ignore their stop signal; {way}"))
}
