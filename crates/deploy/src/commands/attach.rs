//! Attaches to the main process of a container, and finds out how it ended.

use std::time::Duration;

use futures_util::future::BoxFuture;

use hoist_engine::attach::Attachment;
use hoist_engine::containers::ExitCondition;
use hoist_engine::{Engine, EngineError, models};

/// How long to wait for the exit event of a container that has already restarted.
const RESTARTED: Duration = Duration::from_millis(200);

/// The main process of a container.
pub struct AttachedProcess {
    pub streams: Attachment,
    /// Whether the process takes input.
    pub stdin: bool,
    pub exit: Exit,
}

/// The next exit of a container.
pub struct Exit {
    pub engine: Engine,
    pub container: String,
    /// Whether the engine may end the output although the process continues.
    may_detach: bool,
    code: BoxFuture<'static, Result<i64, EngineError>>,
}

impl AttachedProcess {
    /// Attaches to a container that runs or is about to start.
    pub async fn open(
        engine: &Engine,
        details: &models::ContainerInspectResponse,
        stdin: bool,
        detach_keys: Option<&str>,
    ) -> Result<AttachedProcess, EngineError> {
        let container = details.id.clone().unwrap_or_default();
        let config = details.config.clone().unwrap_or_default();
        let (tty, stdin) = (config.tty == Some(true), stdin && config.open_stdin == Some(true));
        let condition = match is_removed_at_exit(details) {
            true => ExitCondition::Removed,
            false => ExitCondition::NextExit,
        };
        let (code, streams) = tokio::try_join!(
            engine.begin_wait(&container, condition),
            engine.attach(&container, tty, stdin, detach_keys)
        )?;
        let exit = Exit {
            engine: engine.clone(),
            container,
            may_detach: stdin && (tty || config.stdin_once != Some(true)),
            code,
        };
        Ok(AttachedProcess { streams, stdin, exit })
    }
}

impl Exit {
    /// Returns the exit code after the output has ended; 0 if the user has detached.
    pub async fn code(self) -> Result<i64, EngineError> {
        if self.may_detach
            && let Ok(found) = self.engine.inspect_container(&self.container).await
            && found
                .state
                .is_some_and(|state| state.running == Some(true) && state.restarting != Some(true))
        {
            return tokio::time::timeout(RESTARTED, self.code).await.unwrap_or(Ok(0));
        }
        self.code.await
    }
}

pub(super) fn is_removed_at_exit(details: &models::ContainerInspectResponse) -> bool {
    details
        .host_config
        .as_ref()
        .is_some_and(|host| host.auto_remove == Some(true))
}
