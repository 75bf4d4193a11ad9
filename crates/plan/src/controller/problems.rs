//! Finds out whether the controller does its work.

use crate::controller::{self, NAME};
use crate::problem::{Problem, Severity};
use crate::shell::word;
use hoist_compose::Project;
use hoist_engine::health::{self, Facts};
use hoist_engine::jobs::{self, BACKUP, Definition, JobState, Missed};
use hoist_engine::observation::{Observation, ObservedNode, ObservedService};
use hoist_engine::{dns, labels};

/// A working controller notices a due run within seconds. The rest allows for its move to another host.
const MOST_DELAY: i64 = 120;

fn on_manager(nodes: &[ObservedNode], command: &str) -> String {
    let host = nodes
        .iter()
        .find(|node| node.manager && node.ready)
        .map_or("HOST", ObservedNode::host_name);
    format!("hoist hosts ssh {} sudo docker service {command} {NAME}", word(host))
}

/// Returns the problem of a controller that has not even noticed the time of a run.
pub fn stall(services: &[ObservedService], states: &[JobState], nodes: &[ObservedNode], now: i64) -> Option<Problem> {
    let times = services.iter().filter_map(|found| {
        let (definition, state) = (Definition::of(found)?, states.iter().find(|own| own.is_of(found))?);
        // A new schedule has no past.
        let is_known = state.schedule == definition.description();
        Some((
            definition.times().filter(|_| is_known)?.next_after(state.handled)?,
            &state.job,
        ))
    });
    let (due, job) = times.min().filter(|(due, _)| now - due > MOST_DELAY)?;
    let cause = format!(
        "the controller hangs: {} was due at {}",
        jobs::title(job),
        jobs::time_text(due)
    );
    Some(Problem::of_pool(
        Severity::Warning,
        cause,
        on_manager(nodes, "update --force"),
    ))
}

fn crash(observed: &Observation) -> Option<Problem> {
    let facts = Facts {
        tasks: &observed.ingress.tasks,
        ..Facts::of(observed)
    };
    let verdict = health::judge(observed.ingress.controller.as_ref()?, facts);
    let command = on_manager(observed.nodes(), "logs --tail 20");
    verdict
        .crashed()
        .map(|_| Problem::of_pool(Severity::Warning, format!("the controller {verdict}"), command))
}

/// Returns the problem of a missed run, with a command for its reason.
pub fn of_missed(job: &str, missed: &Missed, is_only_scheduled: bool) -> Problem {
    let command = match missed.reason.as_str() {
        Missed::OVERLAP => format!("hoist logs --tail 20 {}", word(job)),
        Missed::MOVING => "hoist volumes ls".to_owned(),
        reason if reason.starts_with(Missed::NO_HOST) => "hoist hosts ls".to_owned(),
        // Nothing has run, so there is no log. The list has the next time.
        _ if is_only_scheduled => "hoist jobs ls".to_owned(),
        _ => format!("hoist run {}", word(job)),
    };
    Problem::new(
        Severity::Warning,
        job,
        format!("{} {missed}", jobs::title(job)),
        command,
    )
}

/// Returns the problems of the DNS records of a project's routes.
#[doc(hidden)]
pub fn of_records(observed: &Observation) -> Vec<Problem> {
    let (own, mut all) = (&observed.unattended, Vec::new());
    let zones = dns::Zone::all(&own.receivers);
    for name in dns::names(
        observed
            .services
            .iter()
            .filter_map(|found| found.labels.get(labels::INGRESS)),
    ) {
        let published = own.dns.names.get(&name).cloned().unwrap_or_default();
        let is_missing = published.addresses.is_empty() && published.foreign.is_none();
        let (severity, cause) = match (is_missing, published.problem()) {
            _ if dns::Zone::of(&zones, &name).is_none() => continue,
            (false, None) => continue,
            (false, Some(cause)) => (Severity::Warning, format!("its DNS records: {cause}")),
            (true, cause) => (
                Severity::Error,
                format!(
                    "it has no DNS record{}",
                    cause.map_or(" yet".to_owned(), |own| format!(": {own}"))
                ),
            ),
        };
        all.push(Problem::new(severity, &name, cause, "hoist up"));
    }
    all
}

/// Returns the problems of the controller, of its DNS records and alerts, and of the last snapshots.
pub fn problems(project: &Project, observed: &Observation) -> Vec<Problem> {
    let (own, mut all) = (&observed.unattended, Vec::new());
    if let Some(problem) = crash(observed) {
        all.push(problem);
    } else if (observed.services.iter().any(|found| Definition::of(found).is_some()) || !own.receivers.is_empty())
        && !controller::runs(&observed.ingress)
    {
        all.push(controller::missing(
            observed.nodes(),
            "there are no scheduled runs and no alerts",
        ));
    } else {
        all.extend(stall(&observed.services, &own.states, observed.nodes(), own.now));
    }
    if own.receivers.is_empty() && project.notify != Default::default() && observed.target().is_cluster() {
        all.push(Problem::of_pool(
            Severity::Warning,
            "the pool lacks the file's receivers of alerts or metrics, or its DNS zones",
            "hoist up",
        ));
    }
    all.extend(of_records(observed));
    for (name, delivery) in &own.alerts.deliveries {
        let cause = delivery
            .error
            .as_ref()
            .map(|error| format!("{name} gets no alerts: {error}"));
        all.extend(cause.map(|cause| Problem::of_pool(Severity::Warning, cause, "hoist notify test")));
    }
    // Hoist cannot see the version of the program in an image that a file names.
    let is_misread = |found: &ObservedService| {
        let needed = controller::Duties::of([found], &[]).format();
        (own.states.iter()).any(|state| state.is_of(found) && Some(state.format) < needed)
    };
    if observed.services.iter().any(is_misread) {
        let cause = "the controller is too old for these jobs or backups; update any `x-pool.controller.image`";
        all.push(Problem::of_pool(Severity::Warning, cause, "hoist up"));
    }
    let warning = JobState::of_backups(&own.states, &project.name).and_then(|state| state.last.as_ref()?.warning());
    all.extend(warning.map(|cause| Problem::new(Severity::Warning, BACKUP, cause, "hoist backup ls")));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_of_a_missed_run_fits_its_reason() {
        for (reason, command) in [
            (Missed::OVERLAP, "hoist logs --tail 20 tick"),
            ("the host of its data (lab-1) is down or drained", "hoist hosts ls"),
            ("no controller ran", "hoist run tick"),
        ] {
            let missed = Missed {
                count: 1,
                due: 0,
                reason: reason.to_owned(),
            };
            assert_eq!(of_missed("tick", &missed, false).command, command);
        }
    }
}
