//! Renders the result of `hoist drill`.

use serde_json::{Value, json};

use crate::ui::tables::Table;
use crate::ui::{measure, style};
use crate::visible;
use hoist_deploy::commands::drill::schedule::{Fault, HostFault};
use hoist_deploy::commands::drill::twin::Twin;
use hoist_deploy::commands::drill::verdict::{Availability, Data, Verdict};
use hoist_deploy::commands::drill::{DrillReport, FaultRecovery};

/// Renders how the twin differs from the project.
pub fn twin(twin: &Twin) -> String {
    let changes = twin
        .changes
        .iter()
        .map(|change| format!("\n  - {}", visible::line(change)));
    format!(
        "The twin `{}` has empty volumes, and differs from the project:{}",
        twin.project.name,
        changes.collect::<String>()
    )
}

/// Renders a table of the faults and one of the services.
pub fn render(report: &DrillReport) -> String {
    let mut faults = Table::new(["FAULT", "RECOVERY"]);
    for one in &report.faults {
        let recovery = match one.recovery {
            FaultRecovery::After(took) => format!("by itself after {}", measure::duration(took)),
            FaultRecovery::WithUp => "only with `up`".to_owned(),
            FaultRecovery::Never => "not even with `up`".to_owned(),
            FaultRecovery::Skipped => "(fault skipped)".to_owned(),
        };
        faults.row([one.fault.to_string(), recovery]);
    }
    let mut services = Table::new(["SERVICE", "VERDICT", "DATA", "LOST REQUESTS", "NO ANSWER", "LONGEST"]);
    for verdict in &report.verdicts {
        let tone = match verdict.availability {
            Availability::Available => style::GOOD,
            Availability::Interrupted => style::WARN,
            Availability::NeedsUp | Availability::Broken => style::BAD,
        };
        services.row([
            verdict.service.clone(),
            style::paint(tone, availability(verdict)),
            match verdict.data {
                Data::Lost => style::paint(style::BAD, &format!("lost: {}", verdict.lost_paths.join(", "))),
                _ => data(verdict).to_owned(),
            },
            match verdict.requests {
                0 => "no requests".to_owned(),
                requests => format!("{} of {requests}", verdict.lost_requests),
            },
            format!("{:.1} s", verdict.unanswered.as_secs_f64()),
            format!("{:.1} s", verdict.longest_outage.as_secs_f64()),
        ]);
    }
    format!(
        "{}\n{}\n`hoist drill --seed {}` repeats these faults.\n",
        faults.render(),
        services.render(),
        report.seed
    )
}

/// Renders the result as one JSON object.
pub fn render_json(twin: &Twin, report: &DrillReport) -> String {
    let seconds = |time: std::time::Duration| (time.as_secs_f64() * 10.0).round() / 10.0;
    let faults = report.faults.iter().map(|one| {
        let (kind, target) = match &one.fault {
            Fault::KillReplica { service, .. } => ("kill-replica", service),
            Fault::Host { host, kind } => match kind {
                HostFault::Kill => ("kill-host", host),
                HostFault::RestartEngine => ("restart-engine", host),
                HostFault::CutOff => ("cut-off-host", host),
            },
        };
        let (recovery, took) = match one.recovery {
            FaultRecovery::After(took) => ("by-itself", Some(seconds(took))),
            FaultRecovery::WithUp => ("with-up", None),
            FaultRecovery::Never => ("never", None),
            FaultRecovery::Skipped => ("skipped", None),
        };
        json!({"kind": kind, "target": target, "recovery": recovery, "recovery_seconds": took})
    });
    let services = report.verdicts.iter().map(|verdict| {
        json!({
            "service": verdict.service,
            "verdict": availability(verdict),
            "data": data(verdict),
            "lost_paths": verdict.lost_paths,
            "requests": verdict.requests,
            "lost_requests": verdict.lost_requests,
            "seconds_without_answer": seconds(verdict.unanswered),
            "longest_outage_seconds": seconds(verdict.longest_outage),
        })
    });
    let object = json!({
        "seed": report.seed,
        "twin": twin.project.name,
        "passed": report.failures().is_empty(),
        "changes": twin.changes,
        "faults": faults.collect::<Value>(),
        "services": services.collect::<Value>(),
    });
    format!("{object:#}\n")
}

fn availability(verdict: &Verdict) -> &'static str {
    match verdict.availability {
        Availability::Available => "available",
        Availability::Interrupted => "interrupted",
        Availability::NeedsUp => "needs-up",
        Availability::Broken => "broken",
    }
}

fn data(verdict: &Verdict) -> &'static str {
    match verdict.data {
        Data::None => "none",
        Data::Kept => "kept",
        Data::Lost => "lost",
    }
}
