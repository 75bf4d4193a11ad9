//! Checks each host by itself: its engine, certificates, clock, disks, memory and automatic reboots.

use std::path::Path;

use super::examination::{Examination, ExaminedHost, FileSystem, HostHealth};
use super::{Check, Finding, Severity, on_host, some_of, word};
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::traffic::verdicts::LEAST_FREE;

const DAY: i64 = 24 * 60 * 60;
const MEBIBYTE: u64 = 1 << 20;
/// Warn this long before a certificate of the pool expires.
const WARN_BEFORE: i64 = 30 * DAY;
/// Seconds by which a clock may differ. Raft's members complain from one second on.
const CLOCK_TOLERANCE: f64 = 2.0;
/// From this difference on, new certificates of the cluster or tokens of services are refused.
const CLOCK_LIMIT: f64 = 300.0;

fn damaged_ca_key(file: &Path) -> Finding {
    let cause = format!(
        "the CA key {} is damaged, so this machine cannot renew certificates; restore that file from a backup or from \
         another holder, or else replace the CA",
        file.display()
    );
    let command = "hoist pki rotate --ca --adopt";
    // An error would keep `--fix` from restarting anything.
    Finding::new(Severity::Warning, Check::Certificate, "this machine", cause, command)
}

pub(super) fn check(examined: &Examination) -> Vec<Finding> {
    let mut findings = clocks(examined);
    let wrong_clocks = findings.iter().filter(|clock| clock.severity == Severity::Error);
    let wrong_clocks: Vec<String> = wrong_clocks.map(|clock| clock.subject.clone()).collect();
    findings.extend(automatic_reboots(examined));
    findings.extend(examined.hosts.iter().filter_map(unlimited_logs));
    if let Some((reason, hint)) = &examined.refusal {
        let cause = format!("{reason}; {hint}");
        let (subject, command) = ("this machine", "hoist pki status");
        let finding = Finding::new(Severity::Error, Check::Certificate, subject, cause, command);
        findings.push(finding);
    }
    findings.extend(examined.damaged_ca_key.as_deref().map(damaged_ca_key));
    let rotate = "hoist pki rotate --ca";
    let ca = |expires| expiry("pool", "the CA", expires, examined.now, WARN_BEFORE, rotate);
    findings.extend(examined.ca_expires.and_then(ca));
    for host in &examined.hosts {
        // A host with a wrong date refuses valid certificates, and new ones would not help.
        let is_effect = |finding: &Finding| finding.check == Check::Certificate && wrong_clocks.contains(&host.name);
        findings.extend(engine(examined, host).filter(|finding| !is_effect(finding)));
        match &host.health {
            Ok(health) => {
                findings.extend(certificates(&host.name, health, examined.now));
                findings.extend(health.file_systems.iter().flat_map(|one| capacity(&host.name, one)));
                findings.extend(memory(&host.name, health));
                findings.extend(unknown(&host.name, health));
            }
            Err(reason) if host.running => {
                let cause = format!("its clock, disks, memory, certificates and networks are not checked: {reason}");
                let command = on_host(&host.name, "true");
                findings.push(Finding::new(Severity::Unknown, Check::Host, &host.name, cause, command));
            }
            Err(_) => {}
        }
    }
    findings
}

/// Returns why a host does not work as a member of its cluster.
fn engine(examined: &Examination, host: &ExaminedHost) -> Option<Finding> {
    let (name, health) = (host.name.as_str(), host.health.as_ref().ok());
    let error = |cause: String, command: &str| {
        Some(Finding::new(Severity::Error, Check::Host, name, cause, command).with_evidence(["engine"]))
    };
    if !host.running {
        return error("the machine is stopped".to_owned(), "hoist hosts up");
    }
    if let Some(health) = health.filter(|health| health.engine_unit != "active") {
        let cause = format!("the engine does not run: `docker.service` is `{}`", health.engine_unit);
        return error(cause, "hoist hosts up");
    }
    let has_expired = health.and_then(|health| health.engine_certificate);
    let has_expired = has_expired.is_some_and(|expires| expires <= examined.now);
    let rejoin = "hoist hosts up --rejoin";
    match (&host.answer, &host.containers) {
        // The check of certificates names the cause.
        (_, Err(_)) if has_expired || examined.refusal.is_some() => None,
        (Some(answer), Err(reason)) if answer.is_tls_failure() => {
            let command = format!("hoist pki rotate --host {}", word(name));
            let cause = format!("TLS to the engine fails: {reason}");
            Some(Finding::new(Severity::Error, Check::Certificate, name, cause, command).with_evidence(["tls"]))
        }
        (_, Err(reason)) if health.is_some() => error(
            format!("the engine runs, but its API does not answer this machine: {reason}"),
            &on_host(name, "journalctl --unit docker --lines 50"),
        ),
        (_, Err(reason)) => error(format!("the machine does not answer: {reason}"), "hoist hosts up"),
        (Some(QuorumAnswer::Locked), _) => error(
            "the engine waits for the unlock key of its cluster".to_owned(),
            &on_host(name, "docker swarm unlock"),
        ),
        (Some(QuorumAnswer::Outside), _) => error("the engine is not in the cluster".to_owned(), "hoist hosts up"),
        (Some(answer @ (QuorumAnswer::CertificateExpired | QuorumAnswer::Degraded(_))), _) => {
            error(answer.to_string(), rejoin)
        }
        _ if examined.state().is_some() && !examined.node(name).is_some_and(|node| node.ready) => error(
            "the engine runs, but the managers report its node as down".to_owned(),
            rejoin,
        ),
        _ => None,
    }
}

fn certificates(host: &str, health: &HostHealth, now: i64) -> impl Iterator<Item = Finding> {
    let rotate = format!("hoist pki rotate --host {}", word(host));
    let expiring = |owner: &str, expires: Option<i64>, margin: i64, command: &str| {
        let name = format!("the certificate of the {owner}");
        expiry(host, &name, expires?, now, margin, command)
    };
    let engine = expiring("engine", health.engine_certificate, WARN_BEFORE, &rotate);
    // The engine renews this one by itself, and operators may choose a lifetime of one hour.
    let node = expiring("node", health.node_certificate, 0, "hoist hosts up --rejoin");
    engine.into_iter().chain(node)
}

/// Reports a certificate that has expired, or expires within `margin` seconds.
pub(super) fn expiry(subject: &str, name: &str, expires: i64, now: i64, margin: i64, command: &str) -> Option<Finding> {
    let time = jiff::Timestamp::from_second(expires).unwrap_or_default();
    let time = time.strftime("%Y-%m-%d %H:%M UTC");
    let (severity, cause) = match expires - now {
        ..=0 => (Severity::Error, format!("{name} expired on {time}")),
        left if left < margin => (Severity::Warning, format!("{name} expires on {time}")),
        _ => return None,
    };
    Some(Finding::new(severity, Check::Certificate, subject, cause, command).with_evidence([name]))
}

/// Compares each clock with that of this machine. If most hosts agree with each other but not with
/// this machine, compares with them instead. A slow answer widens the bounds of a measurement, so it
/// cannot cause a finding.
fn clocks(examined: &Examination) -> Vec<Finding> {
    let measured = |host: &ExaminedHost| host.health.as_ref().ok()?.clock;
    let hosts = (examined.hosts.iter()).filter_map(|host| Some((host.name.as_str(), measured(host)?)));
    let all: Vec<(&str, (f64, f64))> = std::iter::once(("", (0.0, 0.0))).chain(hosts).collect();
    let distance = |one: (f64, f64), other: (f64, f64)| (one.0 - other.1).max(other.0 - one.1);
    let agreeing = |clock| {
        (all.iter()
            .filter(|(_, other)| distance(clock, *other) <= CLOCK_TOLERANCE))
        .count()
    };
    // A vague measurement agrees with all others, so it cannot be the standard.
    let exact = all.iter().filter(|(_, (least, most))| most - least <= CLOCK_TOLERANCE);
    let Some(&(standard, right)) = exact.rev().max_by_key(|(_, clock)| agreeing(*clock)) else {
        return Vec::new();
    };
    let wrong = all
        .iter()
        .filter(|(_, clock)| distance(*clock, right) > CLOCK_TOLERANCE);
    let finding = |&(host, clock): &(&str, (f64, f64))| {
        let ahead = (clock.0 + clock.1 - right.0 - right.1) / 2.0;
        let direction = if ahead > 0.0 { "ahead of" } else { "behind" };
        let other = if standard.is_empty() { "this machine" } else { standard };
        let cause = format!("its clock is {:.0} s {direction} that of {other}", ahead.abs());
        let severity = match ahead.abs() < CLOCK_LIMIT {
            true => Severity::Warning,
            false => Severity::Error,
        };
        let synchronize = "timedatectl set-ntp true";
        let (subject, command) = match host {
            "" => ("this machine", format!("sudo {synchronize}")),
            host => (host, on_host(host, synchronize)),
        };
        Finding::new(severity, Check::Clock, subject, cause, command)
    };
    wrong.map(finding).collect()
}

/// Rates what is left. Each limit is a percentage and an amount, and both must be reached: a small
/// share of a large disk is still much space.
fn scarcity(free: u64, total: u64, error: (u64, u64), warning: (u64, u64)) -> Option<Severity> {
    let reaches =
        |(percent, amount): (u64, u64)| free < amount && free.saturating_mul(100) < total.saturating_mul(percent);
    (reaches(error).then_some(Severity::Error)).or(reaches(warning).then_some(Severity::Warning))
}

fn capacity(host: &str, found: &FileSystem) -> impl Iterator<Item = Finding> {
    let path = &found.path;
    let command = |measure: &str| match path.as_str() {
        "/var/log" => on_host(host, "journalctl --vacuum-size=100M"),
        // Only the owner of the data knows what may be deleted.
        path if path == "/run" || path.contains("/volumes/") => {
            on_host(host, &format!("du {measure} -x --max-depth=2 {}", word(path)))
        }
        _ => format!("hoist image prune --host {}", word(host)),
    };
    let (error, warning) = ((2, 1024 * MEBIBYTE), LEAST_FREE);
    let disk = scarcity(found.free_bytes, found.bytes, error, warning).map(|severity| {
        let (free, total) = (found.free_bytes / MEBIBYTE, found.bytes / MEBIBYTE);
        let state = if severity == Severity::Error {
            "full"
        } else {
            "almost full"
        };
        let cause = format!("the file system of {path} is {state}: {free} of {total} MiB are free");
        Finding::new(severity, Check::Disk, host, cause, command("-h"))
    });
    let inodes = scarcity(found.free_inodes, found.inodes, (1, 10_000), (5, 200_000)).map(|severity| {
        let (free, total) = (found.free_inodes, found.inodes);
        let cause = format!("the file system of {path} runs out of inodes: {free} of {total} are free");
        Finding::new(severity, Check::Inodes, host, cause, command("--inodes"))
    });
    (disk.into_iter().chain(inodes)).map(move |finding| finding.with_evidence([path]))
}

fn memory(host: &str, health: &HostHealth) -> Option<Finding> {
    let (total, free) = health.memory?;
    let severity = scarcity(free, total, (2, 256 * MEBIBYTE), (5, 1024 * MEBIBYTE))?;
    let cause = format!(
        "{} of {} MiB of memory are available",
        free / MEBIBYTE,
        total / MEBIBYTE
    );
    let command = on_host(host, "docker stats --no-stream");
    Some(Finding::new(severity, Check::Memory, host, cause, command))
}

fn unlimited_logs(host: &ExaminedHost) -> Option<Finding> {
    let cause = "its engine does not rotate logs, so only replicas that Hoist has given a limit have one; for all \
                 containers, set `x-pool.docker.daemon` to `{log-opts: {max-size: 20m, max-file: \"5\"}}`, which \
                 restarts the engines in turns";
    let finding = || Finding::new(Severity::Note, Check::Logs, &host.name, cause.to_owned(), "hoist up");
    host.health.as_ref().ok()?.keeps_all_logs.then(finding)
}

/// Reports hosts that reboot without a drain. All hosts get a new kernel on the same day, so several
/// such hosts can be down at the same time.
fn automatic_reboots(examined: &Examination) -> Vec<Finding> {
    let reboots = |host: &&ExaminedHost| host.health.as_ref().is_ok_and(|health| health.reboots_by_itself);
    let names: Vec<&String> = examined.hosts.iter().filter(reboots).map(|host| &host.name).collect();
    let finding = |host: &&String| {
        let (severity, when) = match some_of(names.iter().filter(|other| *other != host)) {
            others if others.is_empty() => (Severity::Note, String::new()),
            others => (Severity::Warning, format!(", possibly at the same time as {others}")),
        };
        let cause = format!(
            "unattended-upgrades reboots it without a drain{when}; `hoist hosts patch --reboot` takes one host at a time"
        );
        let write = on_host(host, "tee /etc/apt/apt.conf.d/99no-automatic-reboot");
        let command = format!("echo 'Unattended-Upgrade::Automatic-Reboot \"false\";' | {write}");
        Finding::new(severity, Check::Updates, host, cause, command)
    };
    names.iter().map(finding).collect()
}

/// Reports what a host that answers SSH could not tell.
fn unknown(host: &str, health: &HostHealth) -> Vec<Finding> {
    let mut findings = Vec::new();
    let values = [
        ("clock", health.clock.is_none()),
        ("disks", health.file_systems.is_empty()),
        ("memory", health.memory.is_none()),
    ];
    let missing: Vec<&str> = (values.iter().filter(|(_, missing)| *missing).map(|(name, _)| *name)).collect();
    if !missing.is_empty() {
        let cause = format!(
            "not checked, because the host does not report them: {}",
            some_of(&missing)
        );
        let command = on_host(host, "stat -f /");
        findings.push(Finding::new(Severity::Unknown, Check::Host, host, cause, command).with_evidence(missing));
    }
    if let Some(reason) = &health.cannot_probe {
        let cause = format!("ports, MTU, DNS and ingress are not checked from this host, which needs Perl: {reason}");
        let command = on_host(host, "dnf install perl-interpreter");
        findings.push(Finding::new(Severity::Unknown, Check::Port, host, cause, command));
    }
    findings
}
