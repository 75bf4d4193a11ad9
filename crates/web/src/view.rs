//! Converts the results of commands to the values of templates.
//!
//! Each field is named here. Definitions and revisions have values that may be secret, so no
//! template gets one whole.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{Commands, drawings};
use hoist_compose::Project;
use hoist_deploy::commands::history::History;
use hoist_deploy::commands::lists::HostStatus;
use hoist_deploy::commands::status::{BackupSummary, Details, JobSummary, ServiceSummary};
use hoist_deploy::commands::ui::{HostLoad, LiveReplica, Overview};
use hoist_engine::error::cause_chain;
use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;
use hoist_plan::ingress::ClaimedRoute;
use hoist_plan::problem::Severity;

/// `start`: of the commands for the first project.
pub(crate) fn pool(overview: &Overview, start: &str) -> Value {
    let replicas = Vec::from_iter(overview.projects.iter().map(|one| (one, one.replicas())));
    let mut by_host: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for (details, all) in &replicas {
        for one in all {
            by_host
                .entry(&one.row.container.host)
                .or_default()
                .push(replica(details, one));
        }
    }
    let problems = |are_notes: bool| {
        let selected = overview
            .problems
            .iter()
            .filter(|(_, one)| (one.severity == Severity::Note) == are_notes);
        Value::from_iter(selected.map(|(project, one)| {
            let is_own = *project == overview.projects[0].summary.project;
            let command = one.command.replacen("hoist", start, usize::from(is_own));
            let cause = one
                .cause
                .replace("`hoist ", &format!("`{} ", if is_own { start } else { "hoist" }));
            let mut services = overview
                .projects
                .iter()
                .filter(|own| own.summary.project == *project)
                .flat_map(|own| &own.summary.services);
            json!({
                "project": project, "severity": one.severity.as_str(), "subject": one.subject, "cause": cause,
                "command": command, "is_of_service": services.any(|own| own.name == one.subject),
                "is_of_host": overview.hosts.iter().any(|own| own.name == one.subject),
            })
        }))
    };
    let hosts = overview
        .hosts
        .iter()
        .map(|one| host(one, overview, by_host.remove(one.name.as_str()).unwrap_or_default()));
    let projects = replicas
        .iter()
        .enumerate()
        .map(|(index, (details, all))| project(details, all, index == 0));
    let unattended = &overview.projects[0].observed.unattended;
    let previews = unattended.previews.iter().map(|one| {
        let [age, expiry] = one.ages(unattended.now);
        let is_deployed = overview.projects.iter().any(|own| own.summary.project == one.project);
        json!({"project": one.project, "urls": one.addresses, "age": age, "expiry": expiry, "is_deployed": is_deployed})
    });
    json!({
        "previews": Value::from_iter(previews),
        "name": overview.projects[0].summary.pool,
        "address": overview.projects[0].summary.address,
        "problems": problems(false),
        "notes": problems(true),
        "hosts": Value::from_iter(hosts),
        "unplaced": by_host.into_values().flatten().collect::<Value>(),
        "projects": Value::from_iter(projects),
    })
}

fn replica(details: &Details, one: &LiveReplica<'_>) -> Value {
    let (project, row) = (&details.summary.project, one.row);
    json!({
        "project": project, "service": row.service, "host": row.container.host, "status": row.container.status,
        "name": row.name.strip_prefix(&format!("{project}-")).filter(|rest| rest.starts_with(&row.service)).unwrap_or(&row.name),
        "link": crate::pages::link("service", project, Some(&row.service)),
        "state": one.condition.as_str(), "reason": one.reason, "is_outdated": one.is_outdated,
    })
}

fn host(host: &HostStatus, overview: &Overview, replicas: Vec<Value>) -> Value {
    let observed = &overview.projects[0].observed;
    let node = ObservedNode::of_host(observed.nodes(), &host.name);
    let volumes = observed
        .volumes
        .iter()
        .filter(|one| one.host == host.name && !one.is_anonymous());
    let mut data = BTreeMap::from_iter(volumes.map(|one| (&one.name, one.labels.get(labels::PROJECT))));
    // Records also have paths, and the data of a host that is down.
    let records = overview.projects.iter().flat_map(|one| &one.observed.data_records);
    data.extend(
        records
            .filter(|one| one.holders.contains_key(&host.name))
            .map(|one| (&one.name, Some(&one.project))),
    );
    json!({
        "name": host.name, "state": host.state, "role": host.role, "address": host.address, "group": host.group,
        "provider": host.provider, "engine": host.engine_version, "labels": host.labels, "replicas": replicas,
        "processors": node.map(|own| own.nano_cpus / 1_000_000_000), "memory": node.map(|own| own.memory_bytes),
        "architecture": node.map(|own| &own.architecture), "is_active": node.map(|own| own.active),
        "data": Vec::from_iter(data),
    })
}

fn project(details: &Details, replicas: &[LiveReplica<'_>], is_own: bool) -> Value {
    let summary = &details.summary;
    let certificates = summary.certificates.iter().map(|one| {
        json!({
            "name": one.name, "state": one.state.as_str(), "error": one.error,
            "expires": one.expires.map(|time| time.to_string()),
        })
    });
    let change = summary
        .change
        .as_ref()
        .map(|one| json!({"command": one.command, "user": one.user, "machine": one.machine, "at": one.since}));
    json!({
        "name": summary.project,
        "is_own": is_own,
        "services": Value::from_iter(summary.services.iter().map(|one| service(one, details, replicas))),
        "certificates": Value::from_iter(certificates),
        "jobs": Value::from_iter(summary.jobs.iter().map(JobSummary::json)),
        "backups": Value::from_iter(summary.backups.iter().map(BackupSummary::json)),
        "change": change,
        "revision": summary.revision.as_ref().map(|last| json!({
            "number": last.number, "at": last.at, "commit": last.commit.as_ref().map(ToString::to_string),
        })),
        "differences": summary.differences,
        "graph": drawings::dependencies(&details.defined),
    })
}

fn service(service: &ServiceSummary, details: &Details, replicas: &[LiveReplica<'_>]) -> Value {
    let own = || replicas.iter().filter(|one| one.row.service == service.name);
    let in_swarm = details
        .observed
        .services
        .iter()
        .find(|found| found.labels.get(labels::SERVICE) == Some(&service.name));
    let routes = in_swarm
        .map(|found| ClaimedRoute::of_spec(&found.spec))
        .unwrap_or_default();
    let image = in_swarm.and_then(|found| found.labels.get(labels::STACK_IMAGE));
    let mut problems = details.summary.problems.iter();
    let is_troubled = problems.any(|one| one.subject == service.name && one.severity > Severity::Note);
    let state = Some(service.state.as_str()).filter(|state| !(is_troubled && *state == "running"));
    json!({
        "name": service.name, "state": state.unwrap_or("unstable"), "ready": service.ready, "wanted": service.wanted,
        "addresses": service.addresses, "upgrade": service.upgrade.map(|own| own.as_str()),
        "image": image.or(own().next().map(|one| &one.row.container.image)),
        "routes": Value::from_iter(routes.iter().map(route)),
        "replicas": Value::from_iter(own().map(|one| replica(details, one))),
    })
}

fn route(route: &ClaimedRoute) -> Value {
    let (options, any) = (&route.options, route.hosts.is_empty().then_some("*"));
    let marks = [
        (options.automatic_tls, "automatic certificate"),
        (route.certificate.is_some(), "own certificate"),
        (options.users.is_some(), "password"),
        (!options.allow.is_empty(), "limited networks"),
        (options.grpc, "gRPC"),
        (route.sticky, "sticky"),
    ];
    json!({
        "urls": Vec::from_iter(route.names().map(String::as_str).chain(any).map(|name| route.url(name))),
        "port": route.port,
        "marks": Vec::from_iter(marks.into_iter().filter_map(|(holds, mark)| holds.then_some(mark))),
    })
}

pub(crate) fn loads(loads: &BTreeMap<String, HostLoad>) -> Value {
    let value = |one: &HostLoad| json!({"load": one.load, "processors": one.processors, "disk": one.disk, "used": one.disk_used});
    loads.iter().map(|(host, one)| (host.clone(), value(one))).collect()
}

/// Returns the revisions and the failed changes, the newest first.
pub(crate) fn history(project: &Project, mut history: History, commands: &dyn Commands) -> Value {
    history.redact(project);
    let steps = std::iter::once(None).chain(history.redacted_steps(project).into_iter().map(Some));
    let revisions = steps.zip(&history.revisions).map(|(step, new)| {
        let difference =
            step.map(|step| step.map_or_else(|error| cause_chain(&error), |own| commands.difference(&own)));
        json!({
            "number": new.number, "at": new.at, "user": new.user, "machine": new.machine, "command": new.command,
            "commit": new.commit.as_ref().map(ToString::to_string),
            "text": difference, "errors": history.traffic.get(&new.number).map(|own| own.errors_text()),
        })
    });
    let failed = history.failed.iter().map(|one| json!({"at": one.at, "user": one.user, "machine": one.machine, "command": one.command, "text": one.reason}));
    let mut all = Vec::from_iter(revisions.chain(failed));
    all.sort_by(|one, other| one["at"].as_str().cmp(&other["at"].as_str()));
    all.into_iter().rev().collect()
}
