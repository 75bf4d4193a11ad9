//! Services of the cluster (SwarmKit: `manager/controlapi/service.go`).

use std::collections::BTreeSet;

use bytes::Bytes;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::constraints::NodeConstraint;
use super::objects::check_references;
use super::rollout::Rollout;
use super::specification::{ServiceMode, stored};
use super::tasks::DesiredState;
use super::{Meta, SimulatedCluster};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::{Fields, has_labels};
use crate::schema::form;
use crate::state::State;
use crate::state::identity::find;
use crate::state::networks::SimulatedNetwork;

/// The first port that the cluster publishes if the specification names none.
const FIRST_FREE_PORT: i64 = 30000;

#[derive(Debug, Clone)]
pub(super) struct SimulatedService {
    pub spec: Value,
    pub previous: Option<Value>,
    /// *Endpoint*
    pub endpoint: Value,
    /// *UpdateStatus*
    pub update_status: Option<Value>,
    /// Of a job: the number of its current run, and when it began.
    pub run: Option<(u64, Timestamp)>,
    pub meta: Meta,
    /// The number of changes to its specification.
    pub revision: u64,
    /// Whether the leader has yet to compare its tasks with it.
    pub has_changed: bool,
    pub rollout: Option<Rollout>,
}

impl SimulatedService {
    /// Returns the state of its last update; an empty text without one.
    pub(super) fn update_state(&self) -> &str {
        self.update_status.as_ref().map_or("", |status| status.text("State"))
    }
}

impl State {
    pub(super) fn create_service(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        let spec = self.checked_spec(host, call, None)?;
        let mut services = self.managed(host)?.services.values();
        if services.any(|other| other.spec["Name"] == spec["Name"]) {
            let message = "name conflicts with an existing object";
            return Err(Refusal::of_manager(
                "AlreadyExists",
                format!("{message}: service {} already exists", spec.text("Name")),
            ));
        }
        let id = self.ids.of_cluster();
        let meta = self.new_meta();
        let service = SimulatedService {
            endpoint: self.endpoint(&spec, &Value::Null),
            run: ServiceMode::of(&spec).is_job().then_some((0, meta.created)),
            spec,
            previous: None,
            update_status: None,
            revision: 0,
            has_changed: true,
            rollout: None,
            meta,
        };
        self.cluster_mut()?.services.insert(id.clone(), service.into());
        self.reconcile();
        if self.hosts[host].is_29() {
            return Ok(SimulatedResponse::Json(201, json!({"ID": id, "Warnings": null})));
        }
        SimulatedResponse::created(&id)
    }

    /// Reads and checks the specification in a call. `own` is the id of an existing service.
    fn checked_spec(&self, host: usize, call: &ApiCall, own: Option<&str>) -> Result<Value, Refusal> {
        let mut spec = stored(call.json()?, self.hosts[host].api)?;
        let cluster = self.managed(host)?;
        let networks = spec["TaskTemplate"].get_mut("Networks").and_then(Value::as_array_mut);
        for network in networks.into_iter().flatten() {
            let wanted = network.text("Target");
            let found = self.cluster_network(host, wanted).map(|found| found.id.clone());
            network["Target"] = match found {
                Some(id) => json!(id),
                None => return Err(self.no_cluster_network(host, wanted)),
            };
        }
        check(&spec)?;
        check_ports(cluster, &spec, own)?;
        check_references(cluster, &spec)?;
        Ok(spec)
    }

    fn no_cluster_network(&self, host: usize, wanted: &str) -> Refusal {
        match self.network(host, wanted).map(SimulatedNetwork::name) {
            Ok(name) => Refusal::forbidden(format!(
                "The network {name} cannot be used with services. Only networks scoped to the swarm can be used, such as \
                 those created with the overlay driver."
            )),
            Err(_) => Refusal::failed(format!("network {wanted} not found")),
        }
    }

    /// Returns the virtual addresses and published ports of a service. Keeps those that it has.
    fn endpoint(&mut self, spec: &Value, before: &Value) -> Value {
        let Some(cluster) = self.cluster.as_mut() else {
            return Value::Null;
        };
        let endpoint = spec.get("EndpointSpec").cloned().unwrap_or_else(|| json!({}));
        let taken: BTreeSet<i64> = cluster
            .services
            .values()
            .flat_map(|service| service.endpoint.items("Ports"))
            .map(|port| port.number("PublishedPort"))
            .collect();
        let mut free = (FIRST_FREE_PORT..).filter(|port| !taken.contains(port));
        let ports = endpoint.items("Ports").iter().map(|port| {
            let mut port = port.clone();
            if port.text("PublishMode") == "ingress" && port.number("PublishedPort") == 0 {
                let same = |other: &&Value| other["TargetPort"] == port["TargetPort"];
                let kept = before
                    .items("Ports")
                    .iter()
                    .find(same)
                    .map(|port| port.number("PublishedPort"));
                port["PublishedPort"] = json!(kept.or_else(|| free.next()));
            }
            port
        });
        let ports: Vec<Value> = ports.collect();
        let uses_mesh = ports.iter().any(|port| port.text("PublishMode") == "ingress");
        let networks = spec["TaskTemplate"]
            .items("Networks")
            .iter()
            .map(|network| network.text("Target"));
        let has_addresses = endpoint.text("Mode") != "dnsrr";
        if !has_addresses && ports.is_empty() && before["Spec"].lacks("Mode") {
            // There is nothing to assign.
            return json!({"Spec": {}});
        }
        let attached = cluster.networks.iter().filter(|(id, network)| {
            has_addresses
                && (networks.clone().any(|target| target == *id) || (uses_mesh && network.report.flag("Ingress")))
        });
        let mut addresses = Vec::new();
        for id in attached.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            let mut known = before.items("VirtualIPs").iter();
            let known = known.find(|known| known.text("NetworkID") == id && !known.lacks("Addr"));
            addresses.push((known.cloned()).unwrap_or_else(|| json!({"NetworkID": id, "Addr": self.allocate(&id)})));
        }
        json!({"Spec": endpoint, "Ports": ports, "VirtualIPs": addresses})
    }

    fn service_id(&self, host: usize, wanted: &str) -> Result<String, Refusal> {
        let services = self.managed(host)?.services.iter();
        let found = find(
            wanted,
            services.map(|(id, service)| (id.as_str(), service.spec.text("Name"))),
        );
        found
            .map(str::to_owned)
            .map_err(|_| Refusal::not_found(format!("service {wanted} not found")))
    }

    fn service_report(&self, host: usize, id: &str) -> Result<Bytes, Refusal> {
        let service = &self.managed(host)?.services[id];
        let api = self.hosts[host].api;
        service.report(api, || {
            let mut report = service.meta.report(json!({
                "ID": id, "Endpoint": service.endpoint, "UpdateStatus": service.update_status,
            }));
            report["Spec"] = service.spec.clone();
            report["PreviousSpec"] = service.previous.clone().unwrap_or_default();
            if let Some((run, began)) = service.run {
                report["JobStatus"] = json!({"JobIteration": {"Index": run}, "LastExecution": began.to_string()});
            }
            form("Service", report, api)
        })
    }

    pub(super) fn inspect_service(&self, host: usize, wanted: &str) -> ApiResult {
        let id = self.service_id(host, wanted)?;
        self.service_report(host, &id).map(SimulatedResponse::Report)
    }

    pub(super) fn list_services(&self, host: usize, call: &ApiCall) -> ApiResult {
        let filters = call.filters()?;
        if let Some(other) = filters.keys().find(|name| !["label", "name"].contains(&name.as_str())) {
            return Err(Refusal::not_simulated(format!("the filter `{other}` for services")));
        }
        let services = self.managed(host)?.services.iter();
        let wanted = services.filter(|(_, service)| {
            let name = service.spec.text("Name");
            let begins = |beginning: &String| name.starts_with(beginning.as_str());
            let named = filters.get("name").is_none_or(|names| names.iter().any(begins));
            named && has_labels(service.spec.get("Labels"), filters.get("label"))
        });
        let reports = wanted.map(|(id, _)| self.service_report(host, id));
        SimulatedResponse::list(reports)
    }

    pub(super) fn update_service(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let id = self.service_id(host, wanted)?;
        let spec = self.checked_spec(host, call, Some(&id))?;
        let service = &self.managed(host)?.services[&id];
        let kind = |spec: &Value| spec["Mode"].as_object().and_then(|mode| mode.keys().next().cloned());
        if kind(&spec) != kind(&service.spec) {
            return Err(Refusal::of_manager(
                "Unimplemented",
                "service mode change is not allowed",
            ));
        }
        if spec["Name"] != service.spec["Name"] {
            return Err(Refusal::of_manager(
                "Unimplemented",
                "renaming services is not supported",
            ));
        }
        let (meta, before) = (service.meta, service.endpoint.clone());
        meta.check(call)?;
        if call.parameter("rollback") == "previous" {
            return self.request_rollback(&id);
        }
        let meta = self.changed(meta);
        let endpoint = self.endpoint(&spec, &before);
        let service = &mut self.cluster_mut()?.services[&id];
        if spec != service.spec {
            service.rollout = None;
        }
        service.revision += 1;
        service.has_changed = true;
        service.previous = Some(std::mem::replace(&mut service.spec, spec));
        (service.endpoint, service.meta, service.update_status) = (endpoint, meta, None);
        service.run = service.run.map(|(run, _)| (run + 1, meta.updated));
        if !self.is_timed() {
            self.update(&id);
        }
        self.reconcile();
        SimulatedResponse::ok(json!({ "Warnings": null }))
    }

    fn request_rollback(&mut self, id: &str) -> ApiResult {
        if self.formed().services[id].previous.is_none() {
            let message = format!("service {id} does not have a previous spec");
            return Err(Refusal::of_manager("FailedPrecondition", message));
        }
        let began = self.tick_on_leader().to_string();
        let replaced = self.formed().services[id].spec.clone();
        if self.is_timed() {
            self.restore_previous(id);
            self.formed_mut().services[id].update_status = Some(json!({ "StartedAt": began }));
            self.report_rollout(id, "rollback_started", "manually requested rollback");
        } else {
            self.roll_back(id, &began);
            self.reconcile();
        }
        // Unlike the rollback after a failure, this one can be undone.
        self.formed_mut().services[id].previous = Some(replaced);
        SimulatedResponse::ok(json!({ "Warnings": null }))
    }

    /// Makes the previous specification the current one.
    pub(super) fn restore_previous(&mut self, id: &str) {
        let service = &mut self.formed_mut().services[id];
        let (meta, before) = (service.meta, service.endpoint.clone());
        let Some(spec) = service.previous.take() else {
            return;
        };
        let (endpoint, meta) = (self.endpoint(&spec, &before), self.changed(meta));
        let service = &mut self.formed_mut().services[id];
        (service.spec, service.endpoint, service.meta) = (spec, endpoint, meta);
        (service.rollout, service.has_changed) = (None, true);
        service.revision += 1;
    }

    pub(super) fn remove_service(&mut self, host: usize, wanted: &str) -> ApiResult {
        let id = self.service_id(host, wanted)?;
        let cluster = self.cluster_mut()?;
        cluster.services.shift_remove(&id);
        let own = cluster.tasks.iter().filter(|(_, task)| task.service == id);
        let own: Vec<String> = own.map(|(id, _)| id.clone()).collect();
        match self.is_timed() {
            true => self.desire_all(&own, DesiredState::Remove),
            false => own.iter().for_each(|task| self.forget_task(task)),
        }
        self.reconcile();
        Ok(SimulatedResponse::Empty(200))
    }
}

/// Checks a specification by itself.
fn check(spec: &Value) -> Result<(), Refusal> {
    let invalid = |message: &str| Err(Refusal::of_manager("InvalidArgument", message));
    let name = spec.text("Name");
    let valid = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    let ends_well = |end: Option<char>| end.is_some_and(|end| end.is_ascii_alphanumeric());
    if name.is_empty() {
        return invalid("meta: name must be provided");
    }
    if !name.chars().all(valid) || !ends_well(name.chars().next()) || !ends_well(name.chars().last()) {
        return invalid("name must be valid as a DNS name component");
    }
    if name.len() > 63 {
        return invalid("name must be 63 characters or fewer");
    }
    let template = &spec["TaskTemplate"];
    for limits in ["Limits", "Reservations"] {
        let limits = &template["Resources"][limits];
        let (processors, memory) = (limits.number("NanoCPUs"), limits.number("MemoryBytes"));
        if processors != 0 && processors < 1_000_000 {
            let shown = processors as f64 / 1e9;
            return invalid(&format!("invalid cpu value {shown}: Must be at least 0.001"));
        }
        if memory != 0 && memory < 4 * 1024 * 1024 {
            return invalid(&format!("invalid memory value {memory}: Must be at least 4MiB"));
        }
    }
    for constraint in template["Placement"].texts("Constraints") {
        NodeConstraint::parse(constraint)?;
    }
    let container = &template["ContainerSpec"];
    if container.lacks("Image") {
        return invalid("ContainerSpec: image reference must be provided");
    }
    let mut targets = BTreeSet::new();
    for mount in container.items("Mounts") {
        if !targets.insert(mount.text("Target")) {
            return invalid(&format!(
                "ContainerSpec: duplicate mount point: {}",
                mount.text("Target")
            ));
        }
    }
    let endpoint = &spec["EndpointSpec"];
    let mut published = BTreeSet::new();
    for port in endpoint.items("Ports") {
        if port.text("PublishMode") == "ingress" && endpoint.text("Mode") == "dnsrr" {
            return invalid("EndpointSpec: port published with ingress mode can't be used with dnsrr mode");
        }
        let number = port.number("PublishedPort");
        if number > 0 && !published.insert((number, port.text("Protocol"))) {
            return invalid("EndpointSpec: duplicate published ports provided");
        }
    }
    let has_update = spec.get("UpdateConfig").is_some() || spec.get("RollbackConfig").is_some();
    match ServiceMode::of(spec).is_job() && has_update {
        true => invalid("Jobs may not have an update config"),
        false => Ok(()),
    }
}

/// Checks that no other service publishes the same ports in the routing mesh.
fn check_ports(cluster: &SimulatedCluster, spec: &Value, own: Option<&str>) -> Result<(), Refusal> {
    let others = cluster.services.iter().filter(|(id, _)| Some(id.as_str()) != own);
    for (id, other) in others {
        for port in spec["EndpointSpec"].items("Ports") {
            let conflicts = |taken: &&Value| {
                let in_mesh = port.text("PublishMode") == "ingress" || taken.text("PublishMode") == "ingress";
                let number = port.number("PublishedPort");
                let same = taken["Protocol"] == port["Protocol"] && taken.number("PublishedPort") == number;
                in_mesh && number > 0 && same
            };
            if let Some(taken) = other.endpoint.items("Ports").iter().find(conflicts) {
                let (number, name) = (port.number("PublishedPort"), other.spec.text("Name"));
                let mode = match taken.text("PublishMode") {
                    "ingress" => "an ingress port",
                    _ => "a host-published port",
                };
                return Err(Refusal::of_manager(
                    "InvalidArgument",
                    format!("port '{number}' is already in use by service '{name}' ({id}) as {mode}"),
                ));
            }
        }
    }
    Ok(())
}
