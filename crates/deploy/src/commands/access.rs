//! Finds the containers of one service for commands such as `exec` and `cp`, and records the
//! access.
//!
//! These commands take no lock, so they work during a deployment.

use crate::commands::selection::{Replica, SelectedContainers, Selection, unless_failed};
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::Pool;
use crate::state::{audit, command_text};

/// The connections to the hosts of a selection.
pub struct HostAccess {
    pub selection: Selection,
    pub operator: Operator,
    pub pool: Pool,
}

impl HostAccess {
    /// Connects to the hosts.
    pub async fn connect(selection: Selection, operator: Operator) -> Result<HostAccess, DeployError> {
        let pool = selection.connect(&operator).await?;
        Ok(HostAccess {
            selection,
            operator,
            pool,
        })
    }

    /// Returns the first running container.
    pub async fn running(&self) -> Result<Replica, DeployError> {
        self.selection.first_running(&self.pool).await
    }

    /// Returns the first running container, or else the first stopped one.
    pub async fn existing(&self) -> Result<Replica, DeployError> {
        let SelectedContainers { replicas, silent } = self.selection.find_any_running(&self.pool).await?;
        if let Some(running) = replicas.iter().find(|replica| replica.container.is_running()) {
            return Ok(running.clone());
        }
        unless_failed(silent)?;
        // Each restart of a Swarm replica leaves a stopped container behind, so choose the newest
        // one.
        let latest = replicas
            .into_iter()
            .min_by_key(|Replica { container, .. }| (container.is_one_off(), container.number(), -container.created));
        latest.ok_or_else(|| self.selection.not_running())
    }

    /// Returns the containers that run or can start again. Excludes those of ended Swarm tasks.
    pub async fn all(&self) -> Result<SelectedContainers, DeployError> {
        let mut found = self.selection.find_on_all_hosts(&self.pool).await?;
        found
            .replicas
            .retain(|replica| replica.container.is_running() || !replica.container.is_task());
        match found.replicas.is_empty() && found.silent.is_empty() {
            true => Err(self.selection.not_running()),
            false => Ok(found),
        }
    }

    /// Runs `work`, and meanwhile writes an audit record with `command` and the selection.
    pub async fn recorded<T>(&self, command: &str, work: impl Future<Output = T>) -> T {
        let Selection {
            project,
            services,
            hosts,
            index,
            ..
        } = &self.selection;
        let words: Vec<String> = (index.iter().map(|index| format!("--index {index}")))
            .chain(hosts.iter().map(|host| format!("--host {host}")))
            .chain(services.iter().cloned())
            .collect();
        let text = command_text::of(command, &[], &words);
        let record = audit::record_access(project, &self.operator, &self.pool.engines, text);
        tokio::join!(Box::pin(work), Box::pin(record)).0
    }
}
