//! Keeps the cloud's rules for published ports in step with the services: a port opens before a
//! version that publishes it starts, and closes after the last one has gone.

use std::collections::BTreeMap;

use crate::error::DeployError;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pool::ports::{Ports, of_container, of_host_config, of_project, of_spec, usage};
use crate::session::Session;
use crate::steps::resources;
use hoist_engine::{Observation, labels};
use hoist_hosts::{PortUse, Providers, ResourceAction};
use hoist_plan::{Action, Plan, Step};

/// Adds the steps that open and close ports. `changed` has the ports of services that a sequence changes. A command
/// that `applies_file` keeps the ports of the whole file open.
pub(super) async fn plan(
    session: &Session,
    observed: &Observation,
    plan: &mut Plan,
    changed: &BTreeMap<String, Ports>,
    applies_file: bool,
) -> Result<(), DeployError> {
    let Some(providers) = session.providers.as_ref().filter(|all| all.filter_ports()) else {
        return Ok(());
    };
    let mut own = after(observed, plan);
    own.extend(changed.clone());
    // The plan for hosts opens these.
    let of_file = if applies_file {
        of_project(&session.project)
    } else {
        Ports::new()
    };
    let mut ports = keeping(&of_file, usage(observed, own.into_values().flatten().collect()));
    if session.pool.unobserved_hosts(observed).next().is_some() {
        // The containers of these hosts may publish any port.
        ports.kept = None;
    }
    let mut changes = Vec::new();
    for provider in providers.all() {
        changes.extend(provider.port_changes(&ports).await.map_err(DeployError::Provider)?);
    }
    let closed = Vec::from_iter(changes.extract_if(.., |one| one.change == ResourceAction::Remove));
    ports.kept = None;
    if !closed.is_empty() {
        let ports = PortUse {
            kept: Some(of_file),
            ..ports.clone()
        };
        plan.put_last([Action::ClosePorts { ports, changes: closed }]);
    }
    if !changes.is_empty() {
        plan.put_first(vec![Step::new(Action::OpenPorts { ports, changes }, "")]);
    }
    Ok(())
}

fn keeping(kept: &Ports, mut ports: PortUse) -> PortUse {
    ports.needed.retain(|port| !kept.contains(port));
    ports.kept.get_or_insert_default().extend(kept.clone());
    ports
}

/// Closes the ports that neither the step keeps nor anything has now. Returns the number of changes.
pub(super) async fn close(
    held: &Held,
    operator: &Operator,
    providers: &Providers,
    planned: &PortUse,
    observed: &Observation,
) -> Result<usize, DeployError> {
    let now = usage(observed, existing(observed).into_values().flatten().collect());
    let mut ports = keeping(&planned.kept.clone().unwrap_or_default(), now);
    ports.shared.clone_from(&planned.shared);
    resources::update_ports(held, operator, providers, &ports).await
}

/// Returns the ports of the project's existing services and containers, by service name.
fn existing(observed: &Observation) -> BTreeMap<String, Ports> {
    let mut all = BTreeMap::<String, Ports>::new();
    for found in &observed.services {
        let name = found.labels.get(labels::SERVICE).unwrap_or(&found.name);
        all.entry(name.clone()).or_default().extend(of_spec(&found.spec));
    }
    for found in observed.replica_containers() {
        all.entry(found.service().to_owned())
            .or_default()
            .extend(of_container(found));
    }
    all
}

/// Returns the ports of the project's services after the steps of a plan.
fn after(observed: &Observation, plan: &Plan) -> BTreeMap<String, Ports> {
    let mut rest = Observation {
        services: observed.services.clone(),
        containers: observed.containers.clone(),
        ..Observation::default()
    };
    let mut new = Vec::new();
    for action in plan.steps.iter().map(|step| &step.action) {
        let gone: Vec<&String> = match action {
            Action::UpdateService { id, .. }
            | Action::RemoveService { id, .. }
            | Action::RemoveContainer { id, .. }
            | Action::SetAsideContainer { id, .. } => vec![id],
            Action::ReplaceContainers { replacements, .. } => replacements.iter().map(|one| &one.old).collect(),
            _ => Vec::new(),
        };
        rest.services.retain(|found| !gone.contains(&&found.id));
        rest.containers.retain(|found| !gone.contains(&&found.id));
        if let Action::CreateService { service } | Action::UpdateService { service, .. } = action {
            new.push((&service.service, of_spec(&service.spec)));
        }
        let containers = action.containers().into_iter();
        new.extend(containers.map(|one| (&one.service, of_host_config(one.body.host_config.as_ref()))));
    }
    let mut all = existing(&rest);
    for (service, ports) in new {
        all.entry(service.clone()).or_default().extend(ports);
    }
    all
}
