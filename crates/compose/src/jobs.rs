//! Reads the top-level `jobs` (Docker Compose 5.8).
//!
//! All stages treat a job as a service with the key `triggers`, and the result has no replicas. So it
//! is merged, built and placed like a service. Output moves it back.

mod triggers;

use serde_json::{Value as Json, json};

use crate::defaults::implied_dependencies;
use crate::findings::Findings;
use crate::model::{DependencyCondition, Deploy, Service};
use crate::tree::{Entry, Node, Put};
use crate::typed::read::entries;

/// The job that `x-backup` adds to a project with hosts.
pub const BACKUP: &str = "hoist-backup";
const TRIGGERS: &str = "triggers";
/// A job may get these from a service through `extends` or an anchor.
const WITHOUT_EFFECT: &str = "container_name healthcheck ports pre_start restart scale x-backup x-ingress \
    deploy.mode deploy.replicas deploy.restart_policy deploy.rollback_config deploy.update_config";

/// Moves the jobs of a document among its services. Returns whether each of both is a job.
pub(crate) fn fold(document: &mut Node, findings: &mut Findings) -> Vec<(String, bool)> {
    let mut kinds = Vec::new();
    for (name, entry) in entries(document, "services") {
        if let Some(triggers) = entry.value.as_map().and_then(|own| own.get(TRIGGERS)) {
            let hint = format!("move `{name}` to the top-level `jobs`");
            findings.error_hint("a service has no `triggers`", &triggers.key, hint);
        }
        kinds.push((name.clone(), false));
    }
    let Some(root) = document.as_map_mut() else {
        return kinds;
    };
    let Some(mut jobs) = root.shift_remove("jobs") else {
        return kinds;
    };
    if jobs.value.tag.is_some() || jobs.value.as_map().is_none() {
        findings.error(
            "`jobs` must be a mapping; `!reset` and `!override` apply to single jobs",
            &jobs.key,
        );
    }
    root.put_default("services", Node::empty_map(&jobs.key));
    if let Some((services, jobs)) = root["services"].value.as_map_mut().zip(jobs.value.as_map_mut()) {
        for (name, entry) in std::mem::take(jobs) {
            if services.contains_key(&name) {
                report_clash(&name, &entry, findings);
            } else {
                kinds.push((name.clone(), true));
                services.insert(name, entry);
            }
        }
    }
    kinds
}

fn report_clash(name: &str, entry: &Entry, findings: &mut Findings) {
    let hint = "rename one of them";
    findings.error_hint(
        format!("`{name}` is the name of a service and of a job"),
        &entry.key,
        hint,
    );
}

/// Gives `triggers` to exactly the jobs of [`fold`], whatever `extends` and `!reset` have done.
/// `earlier`: the documents that this one is merged over.
pub(crate) fn mark(document: &mut Node, kinds: &[(String, bool)], earlier: Option<&Node>, findings: &mut Findings) {
    let Some(services) = document.get_mut("services").and_then(Node::as_map_mut) else {
        return;
    };
    for (name, is_job) in kinds {
        let Some(entry) = services.get_mut(name) else { continue };
        let former = earlier.and_then(|tree| tree.get("services")?.get(name));
        if former.is_some_and(|own| own.get(TRIGGERS).is_some() != *is_job) {
            report_clash(name, entry, findings);
        }
        match entry.value.as_map_mut() {
            Some(own) if *is_job => own.put_default(TRIGGERS, Node::empty_map(&entry.key)),
            Some(own) => drop(own.shift_remove(TRIGGERS)),
            None => {}
        }
    }
}

/// Makes a typed service a job if it has `triggers`.
pub(crate) fn read(service: &mut Service, node: &Node, tree: &Node, findings: &mut Findings) {
    read_dependencies(service, node, tree, findings);
    let Some(triggers) = node.get(TRIGGERS) else { return };
    for path in WITHOUT_EFFECT.split(' ') {
        let found = path.split('.').try_fold(node, Node::get);
        if let Some(found) = found.filter(|own| own.as_text() != Some("no")) {
            let hint = "remove it, or write `!reset` for a value from `extends`";
            findings.warning_hint(format!("`{path}` has no effect on a job"), &found.place, hint);
        }
    }
    let own = std::mem::take(service);
    *service = Service {
        job: Some(triggers::read(triggers, findings)),
        container_name: None,
        healthcheck: None,
        ports: Vec::new(),
        pre_start: Vec::new(),
        restart: None,
        ingress: Vec::new(),
        deploy: Deploy {
            mode: Default::default(),
            replicas: Some(0),
            restart_policy: None,
            rollback: None,
            update: None,
            ..own.deploy
        },
        ..own
    };
}

/// Checks the dependencies on jobs. `hoist run` runs such a job to its end, whatever the condition
/// is. It has no replicas to wait for or to restart with, so plans take only the order from it.
fn read_dependencies(service: &mut Service, node: &Node, tree: &Node, findings: &mut Findings) {
    let is_job = |name: &str| {
        tree.get("services")
            .and_then(|all| all.get(name)?.get(TRIGGERS))
            .is_some()
    };
    let implied = node.as_map().map(implied_dependencies).unwrap_or_default();
    for (name, entry) in entries(node, "depends_on").filter(|(name, _)| is_job(name)) {
        let mut refuse = |message, hint: &str| findings.error_hint(message, &entry.key, hint);
        if node.get(TRIGGERS).is_none() {
            refuse(
                format!("a service cannot depend on the job `{name}`"),
                "use `pre_start` for work that comes before a service",
            );
        } else if name == BACKUP {
            refuse(
                "a job cannot depend on the backup".to_owned(),
                "run `hoist backup now` before it",
            );
        } else if implied.iter().any(|(other, _)| other.as_text() == Some(name)) {
            refuse(
                format!("the job `{name}` has no lasting container to share or link to"),
                "name a service here; jobs can share a named volume",
            );
        } else if let Some(dependency) = service.depends_on.get_mut(name) {
            if dependency.condition == DependencyCondition::Healthy {
                let message = format!("the job `{name}` has no health: it runs to its end before this one");
                findings.warning_hint(message, &entry.key, "use `service_completed_successfully`");
            }
            if dependency.restart {
                findings.warning("`restart` has no effect on the dependency on a job", &entry.key);
            }
            (dependency.condition, dependency.restart) = (DependencyCondition::Started, false);
        }
    }
}

/// Moves the jobs and the backup of a canonical project among its services, for code that treats
/// all alike.
pub fn as_services(mut project: Json) -> Json {
    let mut take = |key| project.as_object_mut()?.shift_remove(key);
    if let Some(Json::Object(jobs)) = take("jobs") {
        for (name, mut job) in jobs {
            if let (Some(own), Some(Json::Object(all))) = (job.as_object_mut(), project.get_mut("services")) {
                own.entry(TRIGGERS).or_insert(json!({}));
                all.insert(name, job);
            }
        }
    }
    if project["x-backup"]["repository"].is_string()
        && project["x-hosts"].is_object()
        && project["services"].is_object()
    {
        let settings = project
            .as_object_mut()
            .and_then(|own| own.shift_remove("x-backup"))
            .unwrap_or_default();
        let files = settings["files"].as_object().into_iter().flat_map(|own| own.values());
        let keys = [&settings["password"], &settings["environment"]]
            .into_iter()
            .chain(files);
        let secrets = Json::from_iter(keys.map(|key| json!({"source": key})));
        project["services"][BACKUP] = json!({TRIGGERS: {}, "secrets": secrets, "x-backup": settings});
    }
    project
}

/// Reverts [`as_services`].
pub fn as_written(mut project: Json) -> Json {
    let Some(Json::Object(services)) = project.get_mut("services") else {
        return project;
    };
    let mut jobs = Vec::new();
    services.retain(|name, service| {
        let is_job = service.get(TRIGGERS).is_some();
        jobs.extend(is_job.then(|| (name.clone(), service.take())));
        !is_job
    });
    for (name, mut job) in jobs {
        if let Some(own) = job.as_object_mut().filter(|own| own[TRIGGERS] == json!({})) {
            own.shift_remove(TRIGGERS);
        }
        match job.get("x-backup") {
            _ if name != BACKUP => project["jobs"][name] = job,
            Some(settings) => project["x-backup"] = settings.clone(),
            None => {}
        }
    }
    project
}

#[cfg(test)]
mod tests;
