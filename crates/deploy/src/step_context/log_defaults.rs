//! Asks each host once for a command what its engine does with logs.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::OnceCell;

use crate::event::Events;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError, Engines};
use hoist_plan::swarm::release::log_limit::LogDefault;

const ANSWER_LIMIT: Duration = Duration::from_secs(10);

pub(crate) struct LogDefaults {
    project: String,
    events: Events,
    nodes: OnceCell<Vec<ObservedNode>>,
    hosts: BTreeMap<String, (Engine, OnceCell<Option<LogDefault>>)>,
}

impl LogDefaults {
    pub(super) fn new(project: &str, engines: &Engines, events: Events) -> Self {
        let hosts = engines.hosts.iter();
        let hosts = hosts.map(|(host, engine)| (host.clone(), (engine.with_timeout(ANSWER_LIMIT), OnceCell::new())));
        LogDefaults {
            project: project.to_owned(),
            events,
            nodes: OnceCell::new(),
            hosts: hosts.collect(),
        }
    }

    pub(crate) async fn nodes(&self, manager: &Engine) -> Result<&[ObservedNode], EngineError> {
        Ok(self.nodes.get_or_try_init(|| manager.nodes()).await?)
    }

    /// Returns `None` if the host does not answer.
    pub(crate) async fn of(&self, host: &str) -> Option<LogDefault> {
        let (engine, known) = self.hosts.get(host)?;
        *known.get_or_init(|| self.ask(engine)).await
    }

    async fn ask(&self, engine: &Engine) -> Option<LogDefault> {
        match engine.default_log_config(&self.project).await {
            Ok(config) => Some(LogDefault::of(&config)),
            Err(error) => {
                self.events.warn_with(
                    format!(
                        "cannot tell whether {} limits logs: {}",
                        engine.name,
                        cause_chain(&error)
                    ),
                    "Hoist asks again with the next change that replaces the replicas",
                );
                None
            }
        }
    }
}
