//! Lists, creates, updates and removes Swarm services, and lists their tasks. The engine must be a
//! manager.

use std::cmp::Reverse;
use std::sync::{Mutex, PoisonError};

use bollard::query_parameters::UpdateServiceOptions;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::image_name::ImageName;
use crate::client_config::credentials::Credentials;
use crate::error::EngineError;
use crate::models;
use crate::state::labels::RUN;
use crate::state::observation::{ObservedService, ObservedTask, PublishedPort, TaskState};
use crate::transport::connection::Engine;
use crate::transport::request::{RequestTarget, filters};
use crate::transport::retry::{CHANGED_MEANWHILE, retry};

/// The outcome of [`Engine::modify_service`].
#[derive(Debug)]
pub enum ServiceChange {
    /// The service has the new definition. Contains the service as it was before.
    Changed(Box<ObservedService>),
    /// The service already has the desired definition.
    Unchanged,
    /// The service does not exist.
    Missing,
}

impl Engine {
    /// Lists services that have all these labels, each `key` or `key=value`. The runs of jobs end by
    /// design and must never be healed or moved, so only the label [`RUN`] lists them.
    pub async fn services(&self, labels: &[&str]) -> Result<Vec<ObservedService>, EngineError> {
        let listed: Vec<models::Service> = self
            .get_json("list services", listing("/services", &[("label", labels)]))
            .await?;
        let mut all = self.verified_services(listed.into_iter().map(observed_service), labels);
        all.retain(|found| labels.contains(&RUN) || !found.labels.contains_key(RUN));
        Ok(all)
    }

    /// Returns the service with this id or name; `None` if it does not exist.
    pub async fn service(&self, service: &str) -> Result<Option<ObservedService>, EngineError> {
        let action = format!("inspect service `{service}`");
        match self
            .get_json(&action, RequestTarget::new(format!("/services/{service}")))
            .await
        {
            Ok(found) => Ok(Some(self.verified_service(observed_service(found)))),
            Err(error) if error.is_not_found() => {
                let listed: Vec<models::Service> = self.named("/services", service, &action).await?;
                let mut listed = listed.into_iter().map(observed_service);
                let found = listed.find(|found| found.name == service);
                Ok(found.map(|found| self.verified_service(found)))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns a service as it was before its last change, if it has had one.
    pub async fn previous_service(&self, id: &str) -> Result<Option<ObservedService>, EngineError> {
        let target = RequestTarget::new(format!("/services/{id}"));
        let mut found: serde_json::Value = self.get_json(&format!("inspect service `{id}`"), target).await?;
        // The API's description omits this field.
        found["Spec"] = found["PreviousSpec"].take();
        let found = serde_json::from_value::<models::Service>(found)
            .ok()
            .filter(|own| own.spec.is_some());
        Ok(found.map(|own| self.verified_service(observed_service(own))))
    }

    /// Creates a service and returns its id. The hosts use the credentials to pull its image.
    pub async fn create_service(
        &self,
        spec: models::ServiceSpec,
        credentials: &Credentials,
    ) -> Result<String, EngineError> {
        let action = format!("create service `{}`", spec.name.as_deref().unwrap_or_default());
        let shown = image_of(&spec).and_then(|image| credentials.for_image(&ImageName::parse(image)));
        let created = self
            .docker
            .create_service(self.signed_service(spec)?, shown)
            .await
            .map_err(self.failed(action.clone()))?;
        created
            .id
            .ok_or_else(|| self.refused(&action, None, "the engine returned no id"))
    }

    /// Changes the definition of a running service. `change` returns the new definition, or `None`
    /// if the service may stay as it is.
    ///
    /// The hosts keep the credentials that the service was created with.
    ///
    /// # Errors
    ///
    /// The manager refuses the change, or concurrent changes of the service exhaust the retries.
    pub async fn modify_service(
        &self,
        service: &str,
        change: impl Fn(&ObservedService) -> Option<models::ServiceSpec>,
    ) -> Result<ServiceChange, EngineError> {
        let credentials = Credentials::default();
        let change = |found| std::future::ready(Ok(change(&found)));
        self.try_modify_service(service, &credentials, change).await
    }

    /// Does the same as [`Engine::modify_service`], for changes that may fail or need other calls.
    /// `change` runs again if someone else changed the service in the meantime. The hosts use the
    /// credentials to pull a new image.
    ///
    /// # Errors
    ///
    /// The same as [`Engine::modify_service`], and the errors of `change`.
    pub async fn try_modify_service<E, Change>(
        &self,
        service: &str,
        credentials: &Credentials,
        change: impl Fn(ObservedService) -> Change,
    ) -> Result<ServiceChange, E>
    where
        E: From<EngineError>,
        Change: Future<Output = Result<Option<models::ServiceSpec>, E>>,
    {
        let last_sent = Mutex::new(None);
        let last_sent = || last_sent.lock().unwrap_or_else(PoisonError::into_inner);
        let modify = || async {
            let Some(found) = self.service(service).await? else {
                return Ok(Ok(ServiceChange::Missing));
            };
            // If the answer to an update is lost, its repetition is out of sequence. Another update
            // would make the new definition the previous one too, to which Swarm rolls back.
            let sent = last_sent().take();
            if let Some((before, _)) = sent.filter(|(before, spec)| has_taken_effect(&found, before, spec)) {
                return Ok(Ok(ServiceChange::Changed(Box::new(before))));
            }
            let spec = match change(found.clone()).await {
                Ok(Some(spec)) => spec,
                Ok(None) => return Ok(Ok(ServiceChange::Unchanged)),
                Err(error) => return Ok(Err(error)),
            };
            *last_sent() = Some((found.clone(), spec.clone()));
            self.update_service(&found.id, found.version, spec, credentials).await?;
            Ok(Ok(ServiceChange::Changed(Box::new(found))))
        };
        retry(CHANGED_MEANWHILE, EngineError::is_out_of_sequence, modify).await?
    }

    /// Updates a service. `version` is the service's version when it was read.
    ///
    /// # Errors
    ///
    /// [`EngineError::is_out_of_sequence`] if someone changed the service since.
    async fn update_service(
        &self,
        service: &str,
        version: u64,
        spec: models::ServiceSpec,
        credentials: &Credentials,
    ) -> Result<(), EngineError> {
        let action = format!("update service `{}`", spec.name.as_deref().unwrap_or(service));
        let options = UpdateServiceOptions {
            version: i32::try_from(version)
                .map_err(|_| self.refused(&action, None, "the service's version number is too large"))?,
            // `spec` keeps the credentials that the service was created with.
            registry_auth_from: "spec".into(),
            rollback: None,
        };
        let shown = image_of(&spec).and_then(|image| credentials.for_image(&ImageName::parse(image)));
        let spec = self.signed_service(spec)?;
        let updated = self.docker.update_service(service, spec, options, shown).await;
        updated.map(drop).map_err(self.failed(action))
    }

    /// Removes a service, by id or name. Its tasks end afterwards.
    pub async fn remove_service(&self, service: &str) -> Result<(), EngineError> {
        self.docker
            .delete_service(service)
            .await
            .map_err(self.failed(format!("remove service `{service}`")))
    }

    /// Lists the tasks of these services (ids or names), newest first, including ended ones.
    pub async fn tasks_of(&self, services: &[&str]) -> Result<Vec<ObservedTask>, EngineError> {
        if services.is_empty() {
            return Ok(Vec::new());
        }
        self.list_tasks(&[("service", services)]).await
    }

    /// Lists the tasks of services that have all these labels, newest first, including ended ones.
    pub async fn tasks(&self, labels: &[&str]) -> Result<Vec<ObservedTask>, EngineError> {
        self.list_tasks(&[("label", labels)]).await
    }

    /// Lists the tasks of any service on a node that have not ended, including those that are
    /// stopping. They must end before the node can be removed.
    pub async fn tasks_on(&self, node: &str) -> Result<Vec<ObservedTask>, EngineError> {
        let mut tasks = self.list_tasks(&[("node", &[node])]).await?;
        tasks.retain(ObservedTask::may_run);
        Ok(tasks)
    }

    async fn list_tasks(&self, pairs: &[(&str, &[&str])]) -> Result<Vec<ObservedTask>, EngineError> {
        // The model is large, so it moves in a box.
        let mut listed: Vec<Box<models::Task>> = self.get_json("list tasks", listing("/tasks", pairs)).await?;
        listed.sort_by_cached_key(|task| Reverse(time(task.created_at.as_deref())));
        Ok(listed.into_iter().map(|task| observed_task(*task)).collect())
    }

    /// Lists the objects whose name starts with `name`.
    ///
    /// Confirms that an object is missing. A manager looks up an object by id, by name, and by the
    /// beginning of an id. If the search by name fails because the leader changes, the manager
    /// reports that the object does not exist (*moby, `daemon/cluster/helpers.go`*).
    pub(super) async fn named<T: DeserializeOwned>(
        &self,
        path: &str,
        name: &str,
        action: &str,
    ) -> Result<Vec<T>, EngineError> {
        self.get_json(action, listing(path, &[("name", &[name])])).await
    }
}

pub(crate) fn listing(path: &str, pairs: &[(&str, &[&str])]) -> RequestTarget {
    RequestTarget::new(path).with("filters", &serde_json::json!(filters(pairs)).to_string())
}

/// Returns the image of a service.
pub(crate) fn image_of(spec: &models::ServiceSpec) -> Option<&str> {
    let template = spec.task_template.as_ref()?;
    template.container_spec.as_ref()?.image.as_deref()
}

/// Undoes [`crate::labels::PACE_OF_RELEASE`].
fn with_usual_pace(mut spec: models::ServiceSpec) -> models::ServiceSpec {
    let mark = spec
        .labels
        .as_mut()
        .and_then(|own| own.remove(crate::labels::PACE_OF_RELEASE));
    if let Some(update) = mark.and(spec.update_config.as_mut()) {
        (update.parallelism, update.delay) = (Some(1), None);
    }
    spec
}

fn observed_service(service: models::Service) -> ObservedService {
    let spec = with_usual_pace(service.spec.unwrap_or_default());
    let update = service.update_status.unwrap_or_default();
    let mode = spec.mode.as_ref();
    let replicas = mode.and_then(|mode| match (&mode.replicated, &mode.replicated_job) {
        (Some(replicated), _) => replicated.replicas,
        (None, Some(job)) => job.total_completions.or(job.max_concurrent),
        (None, None) => None,
    });
    ObservedService {
        id: service.id.unwrap_or_default(),
        name: spec.name.clone().unwrap_or_default(),
        labels: spec.labels.clone().unwrap_or_default().into_iter().collect(),
        version: service.version.and_then(|version| version.index).unwrap_or_default(),
        replicas: replicas.and_then(|replicas| u64::try_from(replicas).ok()),
        update_state: update
            .state
            .map(|state| state.to_string())
            .filter(|state| !state.is_empty()),
        update_message: update.message.filter(|message| !message.is_empty()),
        spec,
    }
}

fn observed_task(task: models::Task) -> ObservedTask {
    let status = task.status.unwrap_or_default();
    let state = task_state(status.state);
    let container = status.container_status.unwrap_or_default();
    let whole = task.spec.map(Box::new);
    let spec = whole.as_ref().and_then(|spec| spec.container_spec.as_ref());
    let of_container = spec.and_then(|spec| spec.labels.clone()).unwrap_or_default();
    let mut labels: std::collections::BTreeMap<_, _> = of_container.into_iter().collect();
    labels.extend(task.labels.unwrap_or_default());
    let error = status
        .err
        .filter(|error| !error.is_empty())
        .map(crate::error::without_environment);
    ObservedTask {
        id: task.id.unwrap_or_default(),
        service_id: task.service_id.unwrap_or_default(),
        node_id: task.node_id.filter(|node| !node.is_empty()),
        slot: task
            .slot
            .and_then(|slot| u64::try_from(slot).ok())
            .filter(|slot| *slot > 0),
        state,
        desired_state: desired(task_state(task.desired_state), state),
        message: error
            .clone()
            .or_else(|| status.message.filter(|message| adds_to_state(message, state))),
        error,
        container_id: container.container_id.filter(|id| !id.is_empty()),
        // The engine reports 0 while the task is running.
        exit_code: container.exit_code.filter(|_| state > TaskState::Running),
        since: seconds(status.timestamp.as_deref()),
        image: spec.and_then(|spec| spec.image.clone()).unwrap_or_default(),
        health_checked: spec
            .and_then(|spec| spec.healthcheck.as_ref()?.test.as_ref())
            .is_some_and(|test| test.first().is_some_and(|word| word != "NONE")),
        spec: whole,
        labels,
        ports: status
            .port_status
            .and_then(|ports| ports.ports)
            .unwrap_or_default()
            .into_iter()
            .filter_map(host_port)
            .collect(),
    }
}

/// Returns whether a service has the definition that was sent to replace that of `before`.
fn has_taken_effect(now: &ObservedService, before: &ObservedService, sent: &models::ServiceSpec) -> bool {
    let sent = with_usual_pace(sent.clone());
    // An engine fills in other values, but no labels.
    let sent_labels = sent.labels.clone().unwrap_or_default().into_iter().collect();
    if now.spec == before.spec || now.labels != sent_labels {
        return false;
    }
    match (serde_json::to_value(&now.spec), serde_json::to_value(sent)) {
        (Ok(now), Ok(sent)) => covers(&now, &sent),
        _ => false,
    }
}

/// Returns whether `now` contains all values of `wanted`. Ignores networks, because one side refers
/// to them by name and the other by id.
pub fn covers(now: &Value, wanted: &Value) -> bool {
    match (now, wanted) {
        (Value::Object(now), Value::Object(wanted)) => wanted.iter().all(|(key, value)| {
            key == "Networks" || value.is_null() || now.get(key).map_or(is_empty(value), |now| covers(now, value))
        }),
        (Value::Array(now), Value::Array(wanted)) => {
            now.len() == wanted.len() && now.iter().zip(wanted).all(|(now, wanted)| covers(now, wanted))
        }
        _ => now == wanted,
    }
}

/// Returns whether a value is empty. Engines may omit empty values when they return a
/// specification.
pub fn is_empty(value: &Value) -> bool {
    match value {
        Value::Object(map) => map.values().all(is_empty),
        Value::Array(items) => items.is_empty(),
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Bool(flag) => !flag,
        Value::Null => true,
    }
}

/// Returns whether a message contains more than the state. Swarm has a fixed message for each
/// regular state.
fn adds_to_state(message: &str, state: TaskState) -> bool {
    let usual = [
        "started",
        "finished",
        "shutdown",
        "accepted",
        "preparing",
        "ready to start",
        "starting",
        "prepared",
    ];
    !(message.is_empty() || usual.contains(&message) || message == format!("{state:?}").to_lowercase())
}

fn host_port(port: models::EndpointPortConfig) -> Option<PublishedPort> {
    let host = port.publish_mode == Some(models::EndpointPortConfigPublishModeEnum::HOST);
    Some(PublishedPort {
        target: u16::try_from(port.target_port?).ok()?,
        published: u16::try_from(port.published_port.filter(|_| host)?).ok()?,
        protocol: port
            .protocol
            .map_or_else(|| "tcp".to_owned(), |protocol| protocol.to_string()),
        host_ip: None,
    })
}

/// Converts the desired state of a job's task to that of other tasks. Swarm sets `complete` for
/// jobs from the start. For other tasks, it sets `running`, and `shutdown` when they have ended
/// permanently.
fn desired(desired: TaskState, state: TaskState) -> TaskState {
    match (desired, state) {
        (TaskState::Complete, TaskState::Complete) => TaskState::Shutdown,
        (TaskState::Complete, _) => TaskState::Running,
        (other, _) => other,
    }
}

fn task_state(state: Option<models::TaskState>) -> TaskState {
    use models::TaskState as ApiState;
    match state {
        None | Some(ApiState::NEW) => TaskState::New,
        Some(ApiState::ALLOCATED) => TaskState::Allocated,
        Some(ApiState::PENDING) => TaskState::Pending,
        Some(ApiState::ASSIGNED) => TaskState::Assigned,
        Some(ApiState::ACCEPTED) => TaskState::Accepted,
        Some(ApiState::PREPARING) => TaskState::Preparing,
        Some(ApiState::READY) => TaskState::Ready,
        Some(ApiState::STARTING) => TaskState::Starting,
        Some(ApiState::RUNNING) => TaskState::Running,
        Some(ApiState::COMPLETE) => TaskState::Complete,
        Some(ApiState::SHUTDOWN) => TaskState::Shutdown,
        Some(ApiState::FAILED) => TaskState::Failed,
        Some(ApiState::REJECTED) => TaskState::Rejected,
        Some(ApiState::REMOVE) => TaskState::Remove,
        Some(ApiState::ORPHANED) => TaskState::Orphaned,
    }
}

fn time(text: Option<&str>) -> Option<Timestamp> {
    text?.parse().ok()
}

/// Converts a time to seconds since the epoch; 0 if it is missing or invalid.
fn seconds(timestamp: Option<&str>) -> f64 {
    time(timestamp).map_or(0.0, |timestamp| timestamp.as_nanosecond() as f64 / 1e9)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn healthchecks_of_services_and_tasks_are_read() {
        let answer = serde_json::json!([
            {"ID": "a", "Spec": {"TaskTemplate": {"ContainerSpec": {"Image": "x", "Healthcheck": {"Test": ["CMD", "true"]}}}}},
            {"ID": "b", "Spec": {"ContainerSpec": {"Image": "x", "Healthcheck": {"Test": ["CMD", "true"]}}}},
        ]);
        let service: models::Service = serde_json::from_value(answer[0].clone()).unwrap();
        let task: models::Task = serde_json::from_value(answer[1].clone()).unwrap();
        let container = service.spec.unwrap().task_template.unwrap().container_spec.unwrap();
        assert!(container.healthcheck.is_some());
        assert!(observed_task(task).health_checked);
    }

    #[test]
    fn desired_state_of_job_tasks_matches_other_services() {
        let desired_state = |state: &str, desired: &str| {
            let answer = serde_json::json!({"ID": "a", "DesiredState": desired, "Status": {"State": state}});
            let task = observed_task(serde_json::from_value(answer).unwrap());
            task.desired_state
        };
        assert_eq!(desired_state("running", "complete"), TaskState::Running);
        // Swarm creates its successor shortly after.
        assert_eq!(desired_state("failed", "complete"), TaskState::Running);
        assert_eq!(desired_state("complete", "complete"), TaskState::Shutdown);
        assert_eq!(desired_state("failed", "shutdown"), TaskState::Shutdown);
    }

    #[test]
    fn job_replicas_are_numbered_from_one() {
        let number = |mode: Value, slot: Value| {
            let service = serde_json::json!({"ID": "s", "Spec": {"Mode": mode}});
            let task = serde_json::json!({"ID": "t", "Slot": slot});
            let service = observed_service(serde_json::from_value(service).unwrap());
            service.number_of(&observed_task(serde_json::from_value(task).unwrap()))
        };
        let job = || serde_json::json!({"ReplicatedJob": {"TotalCompletions": 2}});
        assert_eq!(number(job(), Value::Null), Some(1));
        assert_eq!(number(job(), 1.into()), Some(2));
        assert_eq!(
            number(serde_json::json!({"Replicated": {"Replicas": 2}}), 1.into()),
            Some(1)
        );
        assert_eq!(number(serde_json::json!({"GlobalJob": {}}), Value::Null), None);
    }
}
