//! Diagnoses a pool for `hoist doctor`: turns an [`Examination`] into findings, each with its
//! severity, its cause and the command that fixes it.
//!
//! [`probes`] decides which packets the hosts send. [`Confirmation`] decides which findings are
//! reported, and [`cure`] what `--heal` may do.

mod cluster;
mod confirmation;
mod dns;
pub mod examination;
mod hosts;
mod ingress;
mod leftovers;
mod offload;
mod overlay;
mod paths;
pub mod probes;

use std::collections::{BTreeMap, BTreeSet};

use crate::pool::firewall::health::RESTART_ENGINE;
pub use confirmation::Confirmation;
use examination::{Examination, Replica};
use hoist_engine::labels;
use hoist_engine::observation::ObservedService;
use hoist_plan::data::Absence;
use hoist_plan::problem::Problem;
pub use hoist_plan::problem::Severity;
use hoist_plan::shell::word;

/// The checks. Causes come before their effects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Check {
    Host,
    Data,
    Certificate,
    Clock,
    Disk,
    Inodes,
    Memory,
    Firewall,
    Port,
    Mtu,
    Quorum,
    Overlay,
    Dns,
    VirtualIp,
    Ingress,
    Task,
    Engine,
    Updates,
    Orphan,
    Logs,
}

impl Check {
    pub fn as_str(self) -> &'static str {
        match self {
            Check::Host => "host",
            Check::Data => "data",
            Check::Certificate => "certificate",
            Check::Clock => "clock",
            Check::Disk => "disk",
            Check::Inodes => "inodes",
            Check::Memory => "memory",
            Check::Firewall => "firewall",
            Check::Port => "port",
            Check::Mtu => "mtu",
            Check::Quorum => "quorum",
            Check::Overlay => "overlay",
            Check::Dns => "dns",
            Check::VirtualIp => "virtual-ip",
            Check::Ingress => "ingress",
            Check::Task => "task",
            Check::Engine => "engine",
            Check::Updates => "updates",
            Check::Orphan => "orphan",
            Check::Logs => "logs",
        }
    }
}

/// A restart that `--heal` can do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cure {
    /// A service of the project, by its name in the Compose file.
    RestartService(String),
    /// The engine of a host.
    RestartEngine(String),
}

/// One problem of a pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub severity: Severity,
    pub check: Check,
    /// A host, a service, a path such as `lab-1 -> lab-2`, or `pool`.
    pub subject: String,
    pub cause: String,
    /// The command that fixes the problem. If only a person can decide, the one that shows more.
    pub command: String,
    pub cure: Option<Cure>,
    /// What was observed, such as the wrong addresses. The finding is confirmed only if one of
    /// these stays the same, because a deployment causes a series of different short faults.
    evidence: BTreeSet<String>,
}

impl Finding {
    fn new(severity: Severity, check: Check, subject: &str, cause: String, command: impl Into<String>) -> Finding {
        Finding {
            severity,
            check,
            subject: subject.to_owned(),
            cause,
            command: command.into(),
            cure: None,
            evidence: BTreeSet::from([String::new()]),
        }
    }

    fn of_problem(check: Check, problem: Problem) -> Finding {
        Finding::new(
            problem.severity,
            check,
            &problem.subject,
            problem.cause,
            problem.command,
        )
    }

    /// Reports a check that could not run, and may run the next time.
    fn unchecked(check: Check, subject: &str, cause: String) -> Finding {
        Finding::new(Severity::Unknown, check, subject, cause, "hoist doctor")
    }

    fn with_evidence(self, evidence: impl IntoIterator<Item = impl ToString>) -> Finding {
        let evidence = evidence.into_iter().map(|one| one.to_string()).collect();
        Finding { evidence, ..self }
    }

    /// Makes a restart of the host's engine the fix.
    fn by_engine_restart(self, host: &str) -> Finding {
        let (name, restart) = (word(host), on_host(host, "systemctl restart docker"));
        Finding {
            command: format!("hoist hosts drain {name} && {restart} && hoist hosts activate {name}"),
            cure: Some(Cure::RestartEngine(host.to_owned())),
            ..self
        }
    }

    /// Makes a restart of the replica's service the fix. `--heal` restarts only services of the
    /// project, and none that would lose data.
    fn by_service_restart(self, replica: &Replica, examined: &Examination) -> Finding {
        let own = |label| replica.labels.get(label);
        let (Some(project), Some(service)) = (own(labels::PROJECT), own(labels::SERVICE)) else {
            let command = match &replica.swarm_service {
                Some(name) => on_manager(examined, &format!("docker service update --force {}", word(name))),
                None => on_host(&replica.host, &format!("docker restart {}", word(&replica.name))),
            };
            return Finding { command, ..self };
        };
        let loses_data = |other: &Replica| other.swarm_service == replica.swarm_service && other.has_anonymous_volume;
        let loses_data = replica.swarm_service.is_some() && examined.replicas.iter().any(loses_data);
        let warning = if loses_data {
            "; a restart deletes the data in the anonymous volumes of the service"
        } else {
            ""
        };
        Finding {
            cause: self.cause.clone() + warning,
            command: format!("{} restart --no-deps {}", hoist_for(project, examined), word(service)),
            cure: (*project == examined.project && !loses_data).then(|| Cure::RestartService(service.clone())),
            ..self
        }
    }
}

/// Returns the findings of one examination, the most urgent first.
pub fn diagnose(examined: &Examination) -> Vec<Finding> {
    let mut findings = hosts::check(examined);
    findings.extend(paths::check(examined));
    findings.extend(cluster::check(examined));
    let mut of_networks = overlay::check(examined);
    of_networks.extend(dns::check(examined));
    if paths::is_isolated(examined) {
        for finding in of_networks.iter_mut().filter(|one| one.check != Check::Mtu) {
            finding.cause += "; the blocked port 7946 is the likely cause, so open it first";
            (finding.command, finding.cure) = ("hoist doctor".to_owned(), None);
        }
    }
    findings.extend(of_networks);
    findings.extend(offload::check(examined));
    findings.extend(ingress::check(examined));
    findings.extend(leftovers::check(examined));
    findings.extend(probes::not_run(examined));
    for (check, all) in [
        (Check::Host, &examined.kernel_notes),
        (Check::Data, &examined.hazards),
        (Check::Ingress, &examined.address_problems),
        (Check::Ingress, &examined.record_problems),
    ] {
        findings.extend(all.iter().map(|one| Finding::of_problem(check, one.clone())));
    }
    for problem in &examined.firewall_problems {
        let finding = Finding::of_problem(Check::Firewall, problem.clone());
        findings.push(if problem.command == RESTART_ENGINE {
            finding
                .with_evidence(["encryption"])
                .by_engine_restart(&problem.subject)
        } else {
            finding
        });
    }
    findings.extend(examined.data_unchecked.iter().map(|reason| {
        let cause = format!("cannot check whether data is lost: {reason}");
        Finding::unchecked(Check::Data, "pool", cause)
    }));
    let unchecked = |cause| Finding::unchecked(Check::Task, "pool", cause);
    findings.extend(examined.routes_unchecked.clone().map(unchecked));
    for lost in &examined.lost_data {
        let name = hoist_plan::swarm::service_spec::name(&examined.project, &lost.service);
        // That finding would advise `hoist up`, which refuses.
        findings.retain(|finding| finding.check != Check::Task || finding.subject != name);
        let (cause, command) = if lost.absence == Absence::Hung {
            (lost.to_string(), lost.engine_restart_command())
        } else {
            let cause = format!("{lost}; without a backup, run `{}`", lost.start_empty_command());
            (cause, lost.restore_command())
        };
        findings.push(Finding::new(Severity::Error, Check::Data, &name, cause, command));
    }
    sort(&mut findings);
    findings
}

fn sort(findings: &mut [Finding]) {
    findings.sort_by_key(|finding| (std::cmp::Reverse(finding.severity), finding.check));
}

/// Selects the one restart that `--heal` does. `None` if no finding has one.
///
/// # Errors
///
/// The finding that makes a restart unsafe or useless: restarted replicas may not start again while
/// hosts, or the network between them, are broken.
pub fn cure(findings: &[Finding]) -> Result<Option<&Cure>, &Finding> {
    let cures = findings.iter().filter_map(|finding| finding.cure.as_ref());
    // Lost rules make the networks fail, and no restart of a service brings them back.
    let mut of_rules = findings.iter().filter(|finding| finding.check == Check::Firewall);
    let of_rules = of_rules.find_map(|finding| finding.cure.as_ref());
    let Some(cure) = of_rules.or_else(|| cures.min_by_key(|cure| matches!(cure, Cure::RestartEngine(_)))) else {
        return Ok(None);
    };
    let blocks = |finding: &&Finding| match finding.check {
        Check::Host | Check::Port | Check::Quorum => finding.severity > Severity::Note,
        Check::Certificate | Check::Clock | Check::Disk | Check::Inodes | Check::Memory | Check::Mtu => {
            finding.severity == Severity::Error
        }
        Check::Firewall | Check::Overlay | Check::Dns | Check::VirtualIp | Check::Ingress => false,
        Check::Data | Check::Task | Check::Engine | Check::Updates | Check::Logs | Check::Orphan => false,
    };
    findings.iter().find(blocks).map_or(Ok(Some(cure)), Err)
}

/// Returns the command line that runs `command` as root on a host.
fn on_host(host: &str, command: &str) -> String {
    format!("hoist hosts ssh {} sudo {command}", word(host))
}

fn on_manager(examined: &Examination, command: &str) -> String {
    let leader = examined.nodes().iter().find(|node| node.leader);
    on_host(leader.map_or("MANAGER", |node| node.host_name()), command)
}

/// Returns the start of a command for a project.
fn hoist_for(project: &str, examined: &Examination) -> String {
    match project == examined.project {
        true => "hoist".to_owned(),
        false => format!("hoist -p {}", word(project)),
    }
}

/// Returns `up` for the project that these labels name, or else for that of the file.
fn up(examined: &Examination, own: &BTreeMap<String, String>) -> String {
    let project = own.get(labels::PROJECT).unwrap_or(&examined.project);
    format!("{} up", hoist_for(project, examined))
}

/// Returns a command of Hoist for a service, or else one of Docker.
fn for_service(examined: &Examination, service: &ObservedService, hoist: &str, docker: &str) -> String {
    match (service.labels.get(labels::PROJECT), service.labels.get(labels::SERVICE)) {
        (Some(project), Some(name)) => format!("{} {hoist} {}", hoist_for(project, examined), word(name)),
        _ => on_manager(examined, &format!("docker service {docker} {}", word(&service.name))),
    }
}

/// Joins the first few different items.
fn some_of(items: impl IntoIterator<Item = impl ToString>) -> String {
    const SHOWN: usize = 4;
    let all: BTreeSet<String> = items.into_iter().map(|item| item.to_string()).collect();
    let shown: Vec<&str> = all.iter().take(SHOWN).map(String::as_str).collect();
    match all.len().saturating_sub(SHOWN) {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_that_was_not_checked_is_a_finding() {
        let findings = diagnose(&Examination {
            data_unchecked: Some("no answer within 8 s".to_owned()),
            ..Examination::default()
        });
        let finding = findings.iter().find(|finding| finding.check == Check::Data).unwrap();
        assert_eq!(finding.severity, Severity::Unknown);
        assert!(finding.cause.ends_with("no answer within 8 s"));
    }
}
