//! Renders `hoist status`.

use serde_json::{Value, json};

use super::plural::count;
use super::tables::{Table, host_state, terminal_width};
use super::{style, text};
use hoist_deploy::commands::status::{BackupSummary, JobSummary, ServiceState, ServiceSummary, Summary};
use hoist_plan::problem::{Problem, Severity};

/// Of more hosts, only those that are not ready have a row, so that the summary fits a screen.
const MOST_HOSTS: usize = 6;
const MOST_ADDRESSES: usize = 2;

/// Renders the verdict, the problems, the services, the hosts, the revision and the notes.
pub fn render(summary: &Summary) -> String {
    let (notes, problems): (Vec<&Problem>, Vec<&Problem>) =
        summary.problems.iter().partition(|one| one.severity == Severity::Note);
    let listed = |all: &[&Problem]| {
        String::from_iter(
            all.iter()
                .map(|one| problem(one.severity, &one.subject, &one.cause, &one.command)),
        )
    };
    let place = summary
        .pool
        .as_ref()
        .map(|pool| format!(" on pool `{pool}`"))
        .unwrap_or_default();
    let at = summary
        .address
        .as_ref()
        .map(|own| format!(" at {own}"))
        .unwrap_or_default();
    let verdict = match problems.len() {
        0 => style::paint(style::GOOD, "is healthy"),
        number => style::paint(style::BAD, &format!("has {}", count(number, "problem"))),
    };
    let parts = [
        sentence(&format!("project `{}`{place}{at} {verdict}", summary.project)) + &listed(&problems),
        services(&summary.services),
        String::from_iter((!summary.jobs.is_empty()).then(|| super::jobs::table(&summary.jobs))),
        String::from_iter((!summary.backups.is_empty()).then(|| super::jobs::backups(&summary.backups))),
        hosts(summary),
        certificates(summary),
        changes(summary),
        listed(&notes),
    ];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("\n")
}

/// Renders a cause, and below it a command that is never wrapped.
pub(crate) fn problem(severity: Severity, subject: &str, cause: &str, command: &str) -> String {
    let tone = match severity {
        Severity::Error => style::ERROR_WORD,
        Severity::Warning | Severity::Unknown => style::WARNING_WORD,
        Severity::Note => style::BOLD,
    };
    let word = style::paint(tone, &format!("{}:", severity.as_str()));
    let cause = sentence(&format!("{word} {subject}: {}", text::one_line(cause)));
    format!("{cause}  $ {}\n", style::paint(style::ACTIVE, &text::one_line(command)))
}

fn sentence(line: &str) -> String {
    text::hanging(
        &crate::visible::without_breaks(line),
        terminal_width().unwrap_or(usize::MAX),
    ) + "\n"
}

fn services(services: &[ServiceSummary]) -> String {
    let mut table = Table::new(["SERVICE", "READY", "STATE", "ADDRESSES"]);
    for service in services {
        let tone = match service.state {
            ServiceState::Running | ServiceState::Updating => style::GOOD,
            ServiceState::Completed | ServiceState::NotDeployed => style::DIM,
            ServiceState::Down => style::BAD,
            ServiceState::Degraded | ServiceState::Paused | ServiceState::Stopped => style::WARN,
        };
        let (shown, more) = service.addresses.split_at(service.addresses.len().min(MOST_ADDRESSES));
        let more = if more.is_empty() {
            String::new()
        } else {
            format!(" (+{})", more.len())
        };
        let ready = format!("{}/{}", service.ready, service.wanted);
        table.row([
            service.name.clone(),
            ready,
            style::paint(tone, service.state.as_str()),
            shown.join(" ") + &more,
        ]);
    }
    if services.is_empty() {
        String::new()
    } else {
        table.render()
    }
}

fn hosts(summary: &Summary) -> String {
    let all = &summary.hosts;
    let (shown, ready): (Vec<_>, Vec<_>) = all
        .iter()
        .partition(|host| all.len() <= MOST_HOSTS || host.state != "ready");
    let mut table = Table::new(["HOST", "STATE", "ROLE", "ADDRESS", "REPLICAS"]).dropping(&["ROLE"]);
    for host in &shown {
        table.row([
            host.name.clone(),
            host_state(&host.state),
            host.role.clone(),
            host.address.clone(),
            host.replicas.to_string(),
        ]);
    }
    let rest = (!ready.is_empty()).then(|| format!("{} of {} hosts are ready\n", ready.len(), all.len()));
    (!shown.is_empty())
        .then(|| table.render())
        .into_iter()
        .chain(rest)
        .collect()
}

fn certificates(summary: &Summary) -> String {
    let mut table = Table::new(["CERTIFICATE", "STATE", "EXPIRES"]);
    for one in &summary.certificates {
        let expires = one.expires.map(|time| time.to_string()).unwrap_or_default();
        table.row([one.name.clone(), one.state.as_str().to_owned(), expires]);
    }
    String::from_iter((!summary.certificates.is_empty()).then(|| table.render()))
}

fn changes(summary: &Summary) -> String {
    let change = summary.change.as_ref().map(|holder| format!("in progress: {holder}"));
    let revision = summary.revision.as_ref().map(|last| {
        let commit = last
            .commit
            .as_ref()
            .map(|commit| format!(", {commit}"))
            .unwrap_or_default();
        format!(
            "revision {}: `hoist {}` by {}@{}, {}{commit}",
            last.number, last.command, last.user, last.machine, last.at
        )
    });
    let file = summary.differences.as_deref().map(|parts| match parts {
        [] if !summary.unrecorded.is_empty() => format!(
            "what runs differs from this revision in {}",
            summary.unrecorded.join(", ")
        ),
        [] => "the file equals this revision".to_owned(),
        parts => format!("the file differs in {}; see `hoist diff`", parts.join(", ")),
    });
    [change, revision, file]
        .iter()
        .flatten()
        .map(|line| sentence(line))
        .collect()
}

/// Renders one object, as `docs/reference/schemas/status.json` describes it.
pub fn json(summary: &Summary) -> String {
    let problems = summary.problems.iter().map(|one| {
        json!({"severity": one.severity.as_str(), "subject": one.subject, "cause": one.cause, "command": one.command})
    });
    let services = summary.services.iter().map(|one| {
        json!({
            "name": one.name, "state": one.state.as_str(), "ready": one.ready, "wanted": one.wanted,
            "addresses": one.addresses, "upgrade": one.upgrade.map(|state| state.as_str()),
        })
    });
    let hosts = summary.hosts.iter().map(|one| {
        json!({
            "name": one.name, "state": one.state, "role": one.role, "address": one.address, "replicas": one.replicas,
        })
    });
    let certificates = summary.certificates.iter().map(|one| {
        json!({
            "name": one.name, "state": one.state.as_str(), "expires": one.expires.map(|time| time.to_string()),
            "error": one.error, "next_attempt": one.next_attempt.map(|time| time.to_string()),
        })
    });
    let change = summary
        .change
        .as_ref()
        .map(|one| json!({"command": one.command, "user": one.user, "machine": one.machine, "at": one.since}));
    let revision = summary.revision.as_ref().map(|one| {
        json!({
            "number": one.number, "command": one.command, "user": one.user, "machine": one.machine, "at": one.at,
            "commit": one.commit,
        })
    });
    let object = json!({
        "project": summary.project,
        "pool": summary.pool,
        "problems": Value::from_iter(problems),
        "services": Value::from_iter(services),
        "hosts": Value::from_iter(hosts),
        "certificates": Value::from_iter(certificates),
        "jobs": Value::from_iter(summary.jobs.iter().map(JobSummary::json)),
        "backups": Value::from_iter(summary.backups.iter().map(BackupSummary::json)),
        "address": summary.address,
        "change": change,
        "revision": revision,
        "differences": summary.differences,
    });
    format!("{object:#}\n")
}
