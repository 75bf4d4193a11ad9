//! Asks each host once for a command what its engine does with logs.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::OnceCell;

use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError, Engines};
use hoist_plan::swarm::release::log_limit::LogDefault;

const ANSWER_LIMIT: Duration = Duration::from_secs(10);

pub(crate) struct LogDefaults {
    project: String,
    nodes: OnceCell<Vec<ObservedNode>>,
    hosts: BTreeMap<String, (Engine, OnceCell<LogDefault>)>,
}

impl LogDefaults {
    pub(super) fn new(project: &str, engines: &Engines) -> Self {
        let hosts = engines.hosts.iter();
        let hosts = hosts.map(|(host, engine)| (host.clone(), (engine.with_timeout(ANSWER_LIMIT), OnceCell::new())));
        LogDefaults {
            project: project.to_owned(),
            nodes: OnceCell::new(),
            hosts: hosts.collect(),
        }
    }

    pub(crate) async fn nodes(&self, manager: &Engine) -> Result<&[ObservedNode], EngineError> {
        Ok(self.nodes.get_or_try_init(|| manager.nodes()).await?)
    }

    /// Returns `None` if the command has no connection to the host.
    pub(crate) async fn of(&self, host: &str) -> Result<Option<LogDefault>, EngineError> {
        let Some((engine, known)) = self.hosts.get(host) else {
            return Ok(None);
        };
        let ask = || async {
            let config = engine.default_log_config(&self.project).await?;
            Ok::<_, EngineError>(LogDefault::of(&config))
        };
        Ok(Some(*known.get_or_try_init(ask).await?))
    }
}
