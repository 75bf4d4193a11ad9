//! Handles the notes that stay true until the hosts or the file change. The command that brings one about reports it.
//! After that, only `doctor` shows those about the hosts.

use serde_json::Value;

use crate::engine_releases::{self, RECOMMENDED};
use crate::operations::revision::Revision;
use crate::problem::{Problem, Severity};
use crate::resources::encryption::hosts_without_esp;
use crate::shell::word;
use crate::{Note, Plan};
use hoist_compose::jobs::as_services;
use hoist_compose::{Project, plain_yaml};
use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::groups::wants_encryption;

pub(crate) const NO_IPVS: &str = "the hosts' kernel has no IPVS: services are found by DNS round robin instead of a \
    virtual IP, and ports are published on the hosts that run the replicas";

/// The attributes that an everyday release changes, and that no standing note depends on.
const ROUTINE: [&str; 5] = ["image", "build", "environment", "env_file", "labels"];

/// Removes the standing notes that were already true for the last revision.
pub fn drop_known(plan: &mut Plan, project: &Project, last: &Revision) {
    let text = project.canonical.loadable_yaml();
    let read = |text: &str| {
        let mut document = as_services(plain_yaml("project", text).ok()?);
        let mut services = document.as_object_mut()?.remove("services")?;
        for definition in services.as_object_mut()?.values_mut().filter_map(Value::as_object_mut) {
            definition.retain(|attribute, _| !ROUTINE.contains(&attribute.as_str()));
        }
        Some((services, document))
    };
    let (Some((now, rest)), Some((then, former_rest))) =
        (read(&text), read(&last.as_seen_from(project, &text).project))
    else {
        return;
    };
    let is_known = |note: &Note| {
        let path = format!("{}.", note.path.as_deref().unwrap_or_default());
        let mut services = project.services.keys();
        plan.standing_notes.contains(&note.message)
            && services.any(|name| path.starts_with(&format!("services.{name}.")) && now[name] == then[name])
    };
    if rest == former_rest {
        plan.notes.retain(|note| !is_known(note));
    }
}

/// Returns a hint for a service that connects, but may wait for the former address of another one.
pub fn stale_address(project: &Project, service: &str, nodes: &[ObservedNode]) -> Option<String> {
    if project.services.len() < 2 {
        return None;
    }
    if no_ipvs(nodes).is_some() {
        return Some(format!(
            "see `hoist logs {service}`; without IPVS, a replaced service gets a new address, so a proxy that keeps \
             addresses needs `depends_on` with `restart: true`"
        ));
    }
    Some(format!(
        "see `hoist logs {service}`; if it is a proxy that keeps addresses, the services behind it need \
         `deploy.endpoint_mode: vip`"
    ))
}

/// Returns a note if the pool should encrypt its networks, but cannot.
pub fn no_encryption(project: &Project, nodes: &[ObservedNode]) -> Option<Problem> {
    let mut hosts = hosts_without_esp(nodes);
    hosts.sort();
    let cause = format!(
        "overlay networks are NOT encrypted: the kernel of {} has no ESP; use one with the module `esp4`, or accept \
         this with `x-pool.encrypt: false`",
        hosts.join(", ")
    );
    let first = hosts.first()?;
    wants_encryption(&project.hosts, &project.pool).then(|| missing_module(cause, first, "esp4"))
}

/// Returns a note if the pool has neither virtual IPs nor a routing mesh.
pub fn no_ipvs(nodes: &[ObservedNode]) -> Option<Problem> {
    let lacks = |node: &&ObservedNode| node.labels.get(labels::IPVS).is_some_and(|value| value != "true");
    let first = nodes.iter().filter(lacks).map(ObservedNode::host_name).min()?;
    Some(missing_module(NO_IPVS.to_owned(), first, "ip_vs"))
}

/// Returns a note for each version of Docker that is out of support or has known bugs.
pub fn old_engines(nodes: &[ObservedNode]) -> Vec<Problem> {
    let causes = engine_releases::warnings(nodes.iter().map(|node| node.engine_version.as_str()));
    let note = |cause| {
        Problem::of_pool(
            Severity::Note,
            cause,
            format!("hoist hosts patch --engine {RECOMMENDED}"),
        )
    };
    causes.into_iter().map(note).collect()
}

/// Bootstrap has tried to load the module, so the command shows why that fails.
fn missing_module(cause: String, host: &str, module: &str) -> Problem {
    Problem::of_pool(
        Severity::Note,
        cause,
        format!("hoist hosts ssh {} sudo modprobe {module}", word(host)),
    )
}
