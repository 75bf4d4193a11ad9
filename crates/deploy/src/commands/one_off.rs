//! Starts the container of `hoist run` or `hoist debug`.

use std::sync::Arc;

use super::attach::{AttachedProcess, is_removed_at_exit};
use crate::error::{DeployError, StepError};
use crate::step_context::StepContext;
pub use crate::steps::one_off::slug;
use crate::steps::{container_files, hooks, networks};
use hoist_bootstrap::Tunnel;
use hoist_engine::containers::ExitCondition;
use hoist_engine::{Engine, models};

/// A created container that is not a replica.
pub struct OneOffContainer {
    pub(super) context: StepContext,
    pub(super) engine: Engine,
    pub(super) details: models::ContainerInspectResponse,
    pub(super) service: String,
    /// Whether it runs the `post_start` hooks of the service.
    pub(super) has_hooks: bool,
    /// Connections to the engines, kept open while the container is followed.
    pub(super) _tunnels: Vec<Arc<Tunnel>>,
}

impl OneOffContainer {
    pub fn id(&self) -> &str {
        self.details.id.as_deref().unwrap_or_default()
    }

    /// Attaches before the start, so that neither output nor the exit code is lost.
    pub async fn start_attached(&self) -> Result<AttachedProcess, DeployError> {
        let started = async {
            let attached = AttachedProcess::open(&self.engine, &self.details, true, None).await?;
            self.start().await.map(|()| attached)
        };
        self.undo_if_failed(started.await).await
    }

    /// Starts the container and leaves it running.
    pub async fn start_detached(&self) -> Result<(), DeployError> {
        self.undo_if_failed(self.start().await).await?;
        self.release_secrets().await;
        Ok(())
    }

    /// Deletes the secrets of a container that is removed automatically at its exit, because no
    /// later command would find them. A running container keeps the files that it has mounted.
    pub async fn release_secrets(&self) {
        if is_removed_at_exit(&self.details) {
            self.delete_secrets().await;
        }
    }

    /// Runs the container without its output, and returns its exit code. Ctrl-C stops it.
    pub(super) async fn run_to_end(&self) -> Result<i64, DeployError> {
        let ran = async {
            self.start().await?;
            let exit = self.engine.wait_exit(self.id(), ExitCondition::NotRunning);
            Ok(self.context.unless_interrupted(exit).await??)
        };
        self.undo_if_failed(ran.await).await
    }

    /// Removes the container with its anonymous volumes and its secrets.
    pub(super) async fn remove(&self) -> Result<(), DeployError> {
        self.engine.remove_container(self.id(), true, true).await?;
        self.delete_secrets().await;
        Ok(())
    }

    async fn delete_secrets(&self) {
        let mounts = self
            .details
            .host_config
            .as_ref()
            .and_then(|host| host.mounts.as_deref());
        if let Some(mounts) = mounts
            && let Err(error) = container_files::delete_unused_secrets(&self.engine, mounts, Some(self.id())).await
        {
            self.context
                .events
                .warn(format!("the secrets of the container stay on its host: {error}"));
        }
    }

    async fn start(&self) -> Result<(), StepError> {
        self.context.check_interrupt()?;
        networks::start_container(&self.context.engines, &self.engine, self.id()).await?;
        if self.has_hooks {
            hooks::post_start_one_off(&self.context, &self.engine, &self.service, self.id()).await?;
        }
        self.context.check_interrupt()
    }

    async fn undo_if_failed<T>(&self, outcome: Result<T, StepError>) -> Result<T, DeployError> {
        if outcome.is_err() {
            // The failure of the start is the one to report.
            let _ended = match is_removed_at_exit(&self.details) {
                true => self.engine.remove_container(self.id(), true, true).await,
                false => self.engine.stop_container(self.id(), None).await,
            };
            self.release_secrets().await;
        }
        outcome.map_err(|error| error.of_service(&self.service))
    }
}
