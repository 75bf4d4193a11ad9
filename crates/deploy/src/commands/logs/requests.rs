//! Names the replica of each line of the access log. Routers know only its address.

use super::routers::RouterLines;
use crate::commands::selection::Selection;
use crate::operator::Operator;
use hoist_engine::observation::{ObservedService, TaskState};
use hoist_engine::routers::Request;
use hoist_engine::{Engine, EngineError, LogLine, labels};
use hoist_plan::ingress::ClaimedRoute;

/// The seconds that a line may come after the end of its replica.
const LATE: f64 = 2.0;

struct Replica {
    service: String,
    name: String,
    addresses: Vec<String>,
    ended: f64,
}

pub(super) struct AccessLog {
    services: Vec<ObservedService>,
    /// Of each service, the newest first. Swarm gives an address to one after another.
    replicas: Vec<Replica>,
}

fn name_of(service: &ObservedService) -> &str {
    service.labels.get(labels::SERVICE).unwrap_or(&service.name)
}

impl AccessLog {
    /// Finds the selected services, and warns if none logs its requests.
    pub(super) async fn of(
        selection: &Selection,
        manager: &Engine,
        operator: &Operator,
    ) -> Result<AccessLog, EngineError> {
        let mut services = manager.services(&[&selection.label(), labels::INGRESS]).await?;
        services.retain(|own| selection.has_service(name_of(own)));
        if !services
            .iter()
            .flat_map(|own| ClaimedRoute::of_spec(&own.spec))
            .any(|route| route.options.access_log)
        {
            operator.events.warn_with(
                "no route of these services logs its requests",
                "set `access_log: true` in `x-ingress`, and run `hoist up`",
            );
        }
        let mut own = AccessLog {
            services,
            replicas: Vec::new(),
        };
        own.refresh(manager).await?;
        Ok(own)
    }

    pub(super) fn lines(&self) -> RouterLines {
        RouterLines::Requests(self.services.iter().map(|own| own.name.clone()).collect())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        self.replicas.iter().map(|own| own.name.clone())
    }

    pub(super) async fn refresh(&mut self, manager: &Engine) -> Result<(), EngineError> {
        let ids = Vec::from_iter(self.services.iter().map(|own| own.id.as_str()));
        let (tasks, addresses, nodes) =
            tokio::try_join!(manager.tasks_of(&ids), manager.task_attachments(), manager.nodes())?;
        self.replicas = Vec::from_iter(tasks.iter().filter_map(|task| {
            let service = self.services.iter().find(|own| own.id == task.service_id)?;
            let host = || {
                Some(
                    nodes
                        .iter()
                        .find(|node| task.node_id.as_ref() == Some(&node.id))?
                        .host_name()
                        .to_owned(),
                )
            };
            Some(Replica {
                service: service.name.clone(),
                name: format!(
                    "{}.{}",
                    name_of(service),
                    task.slot.map(|own| own.to_string()).or_else(host)?
                ),
                addresses: addresses.get(&task.id)?.values().map(ToString::to_string).collect(),
                ended: if task.state > TaskState::Running {
                    task.since + LATE
                } else {
                    f64::MAX
                },
            })
        }));
        Ok(())
    }

    /// Returns the line as one of its replica, or of its service if no replica is known.
    pub(super) fn attribute(&self, line: &LogLine) -> Option<LogLine> {
        let (request, time) = (Request::of(line)?, line.timestamp?.as_second() as f64);
        let service = name_of(self.services.iter().find(|own| own.name == request.service)?);
        let replica = self.replicas.iter().rfind(|own| {
            own.service == request.service
                && own.ended >= time
                && own.addresses.iter().any(|one| one == request.address)
        });
        Some(LogLine {
            service: Some(service.to_owned()),
            source: replica.map_or(service, |own| &own.name).to_owned(),
            text: request.text.to_owned(),
            ..line.clone()
        })
    }
}
