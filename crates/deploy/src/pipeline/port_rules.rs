//! Keeps the cloud's rules for published ports in step with the services: a port opens before a
//! version that publishes it starts, and closes after the last one has gone.

use std::collections::BTreeMap;

use crate::error::DeployError;
use crate::hosts::resources;
use crate::pool::ports::{Ports, of_container, of_host_config, of_project, of_spec, usage};
use crate::session::Session;
use hoist_engine::{Observation, labels};
use hoist_hosts::{PortUse, ResourceAction, ResourceChange};
use hoist_plan::{Action, Plan, Step};

/// The changes of rules that belong to a plan.
#[derive(Debug, Default)]
pub(super) struct PortRules {
    changes: Vec<ResourceChange>,
    /// The use of ports after the plan.
    planned: PortUse,
    /// Ports that the preparation of the hosts has opened.
    of_file: Ports,
}

impl PortRules {
    /// `changed` has the ports of services that change outside the plan. A command that
    /// `applies_file` keeps the ports of the whole file open.
    pub(super) async fn plan(
        session: &Session,
        observed: &Observation,
        plan: &Plan,
        changed: &BTreeMap<String, Ports>,
        applies_file: bool,
    ) -> Result<PortRules, DeployError> {
        let mut rules = PortRules::default();
        let Some(providers) = session.providers.as_ref().filter(|all| all.filter_ports()) else {
            return Ok(rules);
        };
        let mut own = after(observed, plan);
        own.extend(changed.clone());
        if applies_file {
            rules.of_file = of_project(&session.project);
        }
        rules.planned = rules.with_file(usage(observed, own.into_values().flatten().collect()));
        if session.pool.unobserved_hosts(observed).next().is_some() {
            // The containers of these hosts may publish any port.
            rules.planned.kept = None;
        }
        for provider in providers.all() {
            let changes = provider.port_changes(&rules.planned).await;
            rules.changes.extend(changes.map_err(DeployError::Provider)?);
        }
        Ok(rules)
    }

    fn with_file(&self, mut ports: PortUse) -> PortUse {
        ports.needed.retain(|port| !self.of_file.contains(port));
        ports.kept.get_or_insert_default().extend(self.of_file.clone());
        ports
    }

    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    fn with(&self, action: ResourceAction) -> impl Iterator<Item = &ResourceChange> {
        self.changes.iter().filter(move |change| change.change == action)
    }

    /// Adds the changes to a plan that is only shown.
    pub(super) fn show(&self, plan: &mut Plan) {
        let step = |change: &ResourceChange, after| Step {
            after,
            ..change.clone().into()
        };
        plan.put_first(
            self.with(ResourceAction::Create)
                .map(|one| step(one, Vec::new()))
                .collect(),
        );
        let all: Vec<usize> = (0..plan.steps.len()).collect();
        (plan.steps).extend(self.with(ResourceAction::Remove).map(|one| step(one, all.clone())));
    }

    /// Opens the planned ports and closes none. Returns the number of changes.
    pub(super) async fn open(&self, session: &Session) -> Result<usize, DeployError> {
        let ports = PortUse {
            kept: None,
            ..self.planned.clone()
        };
        self.update(ResourceAction::Create, session, &ports).await
    }

    /// Closes the planned ports, unless something still has them. Returns the number of changes.
    pub(super) async fn close(&self, session: &Session, observed: &Observation) -> Result<usize, DeployError> {
        let mut ports = self.with_file(usage(observed, existing(observed).into_values().flatten().collect()));
        ports.shared.clone_from(&self.planned.shared);

        self.update(ResourceAction::Remove, session, &ports).await
    }

    async fn update(&self, action: ResourceAction, session: &Session, ports: &PortUse) -> Result<usize, DeployError> {
        match (&session.providers, self.with(action).next()) {
            (Some(providers), Some(_)) => resources::update_ports(&session.operator, providers, ports).await,
            _ => Ok(0),
        }
    }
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
