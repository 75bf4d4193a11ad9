//! Renders the findings of `hoist doctor`.

use serde_json::json;

use crate::ui::plural::count;
use crate::ui::status::problem;
use crate::ui::tables::{Table, array, terminal_width};
use hoist_deploy::commands::doctor::Diagnosis;
use hoist_deploy::commands::doctor::diagnosis::{Cure, Finding, Severity};

/// Renders two lines for each finding: its cause, and the command. Nothing without findings.
pub fn table(findings: &[Finding]) -> String {
    if findings.is_empty() {
        return String::new();
    }
    if terminal_width().is_some() {
        // Columns would leave no space for the commands.
        let shown = |one: &Finding| {
            problem(
                one.severity,
                &format!("{} ({})", one.subject, one.check.as_str()),
                &one.cause,
                &one.command,
            )
        };
        return findings.iter().map(shown).collect();
    }
    let mut table = Table::new(["SEVERITY", "CHECK", "SUBJECT", "CAUSE AND COMMAND"]);
    for finding in findings {
        let (severity, check) = (finding.severity.as_str(), finding.check.as_str());
        table.row([severity, check, &finding.subject, &finding.cause].map(str::to_owned));
        table.row(["", "", "", &format!("$ {}", finding.command)].map(str::to_owned));
    }
    table.render()
}

pub fn json(findings: &[Finding]) -> String {
    array(findings.iter().map(|finding| {
        json!({
            "severity": finding.severity.as_str(), "check": finding.check.as_str(), "subject": finding.subject,
            "cause": finding.cause, "command": finding.command, "heals": finding.cure.is_some(),
        })
    }))
}

/// Returns the verdict, and what was examined.
pub fn summary(pool: &str, diagnosis: &Diagnosis) -> String {
    let kinds = [
        (Severity::Error, "error"),
        (Severity::Warning, "warning"),
        (Severity::Unknown, "incomplete check"),
    ];
    let counted = kinds.into_iter().filter_map(|(severity, noun)| {
        let number = (diagnosis.findings.iter().filter(|one| one.severity == severity)).count();
        (number > 0).then(|| count(number, noun))
    });
    let verdict = match counted.collect::<Vec<_>>().join(", ") {
        problems if problems.is_empty() => "is healthy".to_owned(),
        problems => format!("has {problems}"),
    };
    let examined = [
        (diagnosis.hosts, "host"),
        (diagnosis.replicas, "replica"),
        (diagnosis.probes, "probe"),
    ];
    let examined = examined.map(|(number, noun)| count(number, noun));
    format!("pool `{pool}` {verdict} ({})", examined.join(", "))
}

/// Returns the object of "restarts".
pub fn restarted(cure: &Cure) -> String {
    match cure {
        Cure::RestartService(service) => format!("service `{service}`"),
        Cure::RestartEngine(host) => format!("the engine of `{host}`"),
    }
}
