//! Renders the prediction of failures for `hoist hosts survive` and `hoist plan --survive`.

use serde_json::{Value, json};

use crate::ui::tables::Table;
use crate::ui::{measure, plural, style};
use crate::visible;
use hoist_deploy::commands::survive::survival::{Cause, Cure, Finding, Outcome, Prediction, Survival};

/// With more failures than this, the table leaves out those that the pool survives.
const MOST_ROWS: usize = 30;
/// The most failures that a sentence names.
const MOST_NAMES: usize = 5;

/// Renders a table of the failures, followed by notes and cures.
pub fn render(survival: &Survival) -> String {
    let all = &survival.predictions;
    let shown = |prediction: &&Prediction| all.len() <= MOST_ROWS || prediction.outcome() != Outcome::Survives;
    let mut table = Table::new(["FAILURE", "REPLICAS", "RESULT", "EFFECTS"]);
    for prediction in all.iter().filter(shown) {
        let result = match prediction.outcome() {
            Outcome::Survives => style::paint(style::GOOD, "survives"),
            Outcome::MayFail => style::paint(style::WARN, "may fail"),
            Outcome::Fails => style::paint(style::BAD, "fails"),
        };
        let mut effects = prediction.findings.iter().map(effect);
        let first = effects.next().unwrap_or_else(|| "none".to_owned());
        table.row([
            prediction.failure.clone(),
            prediction.replicas.to_string(),
            result,
            first,
        ]);
        effects.for_each(|effect| table.row([String::new(), String::new(), String::new(), effect]));
    }
    let mut lines = vec![format!(
        "The pool survives {} of {}.",
        all.len() - survival.failed(),
        plural::count(all.len(), "failure")
    )];
    lines.extend(survival.notes.iter().map(|note| format!("Note: {note}.")));
    lines.extend(advice(survival));
    let lines: String = lines.iter().map(|line| visible::line(line) + "\n").collect();
    format!("{}\n{lines}", table.render())
}

fn advice(survival: &Survival) -> Vec<String> {
    let (advice, mut lines) = (&survival.advice, Vec::new());
    if !advice.cures.is_empty() {
        lines.push(match advice.remaining.is_empty() {
            true => "With these changes, it survives all:".to_owned(),
            false => "With these changes, it loses less:".to_owned(),
        });
    }
    for one in &advice.cures {
        lines.push(format!("  - {}", cure(one)));
        let instead = advice
            .instead_of_hosts
            .iter()
            .filter(|_| matches!(one, Cure::AddHosts { .. }));
        lines.extend(instead.map(|other| format!("    or {}", cure(other))));
    }
    if !advice.remaining.is_empty() {
        let mut names: Vec<String> = advice.remaining.iter().take(MOST_NAMES).cloned().collect();
        let more = advice.remaining.len() - names.len();
        names.extend((more > 0).then(|| format!("{more} more")));
        lines.push(format!("Hoist found no complete cure for: {}.", names.join(", ")));
    }
    lines
}

pub(crate) fn effect(finding: &Finding) -> String {
    match finding {
        Finding::QuorumLost {
            managers,
            left,
            is_certain: true,
        } => format!(
            "the quorum is lost: {left} of {} left",
            plural::count(*managers, "manager")
        ),
        Finding::QuorumLost { .. } => "the quorum may be lost, depending on which hosts become managers".to_owned(),
        Finding::VolumeLost {
            volume,
            host,
            is_per_host,
        } => match is_per_host {
            true => format!("a global service loses its volume `{volume}` on {host}"),
            false => format!("volume `{volume}` on {host} is lost"),
        },
        Finding::ReplicasMissing {
            service,
            before,
            least,
            most,
            cause,
        } => {
            let (left, order) = match least == most {
                true => (least.to_string(), ""),
                false => (format!("{least} to {most}"), ", depending on the scheduler's order"),
            };
            let why = match cause {
                Cause::NoQuorum => "Swarm replaces nothing without a quorum",
                Cause::Pinned => "its volumes pin it to the host",
                Cause::CloudVolume => "its Cinder volume outlives the host, and moves with the next `hoist up`",
                Cause::NoEligibleHost => "no other host is eligible",
                Cause::NoCapacity if most == before => "the others may not fit",
                Cause::NoCapacity => "the others do not fit",
                Cause::NotRestarted => "its restart policy is `none`",
                Cause::Container => "containers move only with the next `hoist up`",
                Cause::Global => "the global service runs on no other host",
            };
            format!("`{service}` keeps {left} of {before} replicas: {why}{order}")
        }
        Finding::RouteWithoutBackend { route, is_certain, .. } => match is_certain {
            true => format!("route {route} has no backend"),
            false => format!("route {route} may have no backend"),
        },
        Finding::Unchecked { host } => {
            format!("the containers and volumes of {host} are unknown: this machine does not reach its engine")
        }
        Finding::Interrupted { service } => format!("`{service}` is down until Swarm has started it elsewhere"),
    }
}

fn cure(cure: &Cure) -> String {
    match cure {
        Cure::ShareVolume { volume } => format!(
            "replace volume `{volume}` with one on a network file system (`driver_opts: {{type: nfs}}`) or of a volume plugin, and copy its data there; Cinder keeps the data too, but the service waits for `hoist up`"
        ),
        Cure::Restart { service } => format!("give `{service}` the restart policy `on-failure` or `any`"),
        Cure::Replicas { service, replicas } => format!("set `deploy.replicas: {replicas}` for `{service}`"),
        Cure::Activate { host } => format!("run `hoist hosts activate {host}`"),
        // The label may come from another project's constraint, so the text is not a command to paste.
        Cure::Label { host, key, value } => {
            format!("give {host} the label `{key}={value}` with `hoist hosts label`, if that is true of the host")
        }
        Cure::Managers { managers } => format!("set `x-pool.managers: {managers}`"),
        Cure::AddHosts {
            group,
            hosts,
            is_listed: true,
        } => format!(
            "add {} of the same size to `x-hosts.{group}.ssh`",
            plural::count(*hosts, "machine")
        ),
        Cure::AddHosts { group, hosts, .. } => format!("raise `x-hosts.{group}.count` by {hosts}"),
        Cure::Flavor {
            group,
            nano_cpus,
            memory,
        } => format!(
            "give group `{group}` a flavor with at least {} CPUs and {} of usable memory, and run `hoist up --replace-hosts`",
            nano_cpus / 1_000_000_000,
            measure::binary_size(memory.unsigned_abs())
        ),
    }
}

/// Returns the prediction as a JSON object.
pub fn json(survival: &Survival) -> Value {
    let failures = survival.predictions.iter().map(|prediction| {
        json!({
            "failure": prediction.failure,
            "hosts": prediction.hosts,
            "replicas": prediction.replicas,
            "result": outcome(prediction.outcome()),
            "effects": prediction.findings.iter().map(effect_json).collect::<Value>(),
        })
    });
    let advice = &survival.advice;
    json!({
        "survives": survival.failed() == 0,
        "failures": failures.collect::<Value>(),
        "cures": advice.cures.iter().map(cure_json).collect::<Value>(),
        "instead_of_hosts": advice.instead_of_hosts.iter().map(cure_json).collect::<Value>(),
        "not_cured": advice.remaining,
        "notes": survival.notes,
    })
}

fn outcome(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Survives => "survives",
        Outcome::MayFail => "may-fail",
        Outcome::Fails => "fails",
    }
}

fn effect_json(finding: &Finding) -> Value {
    let mut object = match finding {
        Finding::QuorumLost { managers, left, .. } => json!({"kind": "quorum", "managers": managers, "left": left}),
        Finding::VolumeLost { volume, host, .. } => json!({"kind": "volume", "volume": volume, "host": host}),
        Finding::ReplicasMissing {
            service,
            before,
            least,
            most,
            cause,
        } => {
            let cause = match cause {
                Cause::NoQuorum => "quorum",
                Cause::Pinned => "volume",
                Cause::CloudVolume => "cinder-volume",
                Cause::NoEligibleHost => "constraints",
                Cause::NoCapacity => "capacity",
                Cause::NotRestarted => "restart-policy",
                Cause::Container => "container",
                Cause::Global => "global",
            };
            json!({"kind": "replicas", "service": service, "before": before, "least": least, "most": most, "cause": cause})
        }
        Finding::RouteWithoutBackend { route, service, .. } => {
            json!({"kind": "route", "route": route, "service": service})
        }
        Finding::Unchecked { host } => json!({"kind": "unchecked", "host": host}),
        Finding::Interrupted { service } => json!({"kind": "interruption", "service": service}),
    };
    object["result"] = outcome(finding.outcome()).into();
    object["message"] = effect(finding).into();
    object
}

fn cure_json(one: &Cure) -> Value {
    let mut object = match one {
        Cure::ShareVolume { volume } => json!({"kind": "share-volume", "volume": volume}),
        Cure::Restart { service } => json!({"kind": "restart-policy", "service": service}),
        Cure::Replicas { service, replicas } => json!({"kind": "replicas", "service": service, "number": replicas}),
        Cure::Activate { host } => json!({"kind": "activate", "host": host}),
        Cure::Label { host, key, value } => json!({"kind": "label", "host": host, "label": format!("{key}={value}")}),
        Cure::Managers { managers } => json!({"kind": "managers", "number": managers}),
        Cure::AddHosts { group, hosts, .. } => json!({"kind": "add-hosts", "group": group, "number": hosts}),
        Cure::Flavor {
            group,
            nano_cpus,
            memory,
        } => json!({"kind": "flavor", "group": group, "cpus": nano_cpus / 1_000_000_000, "memory": memory}),
    };
    object["message"] = cure(one).into();
    object
}
