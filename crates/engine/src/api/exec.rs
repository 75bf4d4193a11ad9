//! Runs commands in containers.

use bollard::exec::StartExecOptions;

use super::attach::Attachment;
pub use super::attach::OutputChunk;
use crate::error::EngineError;
use crate::models;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;

impl Engine {
    /// Runs a command until it ends, and returns its exit code. Passes its output to `output` as it
    /// arrives. The command gets no input.
    ///
    /// # Errors
    ///
    /// The engine does not respond or refuses a call, for example because the container is not
    /// running.
    pub async fn exec(
        &self,
        container: &str,
        command: models::ExecConfig,
        mut output: impl FnMut(OutputChunk),
    ) -> Result<i64, EngineError> {
        let command = models::ExecConfig {
            attach_stdin: Some(false),
            ..command
        };
        let (id, mut attachment) = self.exec_attached(container, command, None).await?;
        while let Some(part) = attachment.output.read().await? {
            output(part);
        }
        self.exec_exit_code(&id, false).await
    }

    /// Starts a command, and returns its id and its streams. `size` has the rows and columns of its
    /// terminal, which engines before API 1.42 ignore.
    pub async fn exec_attached(
        &self,
        container: &str,
        command: models::ExecConfig,
        size: Option<(u16, u16)>,
    ) -> Result<(String, Attachment), EngineError> {
        let action = action(container);
        let tty = command.tty.unwrap_or_default();
        let command = models::ExecConfig {
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            ..command
        };
        let created = self.docker.create_exec(container, command).await;
        let id = created.map_err(self.failed(action.clone()))?.id;
        let owner = format!("/exec/{id}");
        let target = RequestTarget::new(format!("{owner}/start"));
        let body = serde_json::json!({"Detach": false, "Tty": tty, "ConsoleSize": size.filter(|_| tty)});
        let attachment = self
            .open_streams(&action, target, body.to_string(), tty.then_some(owner))
            .await?;
        Ok((id, attachment))
    }

    /// Starts a command without waiting for it. Its output is lost.
    pub async fn exec_detached(&self, container: &str, command: models::ExecConfig) -> Result<(), EngineError> {
        let options = StartExecOptions {
            detach: true,
            tty: command.tty.unwrap_or_default(),
            output_capacity: None,
        };
        let created = self.docker.create_exec(container, command).await;
        let id = created.map_err(self.failed(action(container)))?.id;
        let started = self.docker.start_exec(&id, Some(options)).await;
        started.map(drop).map_err(self.failed(action(container)))
    }

    /// Returns the exit code of a command whose output has ended. If the command still runs, this is
    /// 0 with `may_detach`, and otherwise an error.
    pub async fn exec_exit_code(&self, exec: &str, may_detach: bool) -> Result<i64, EngineError> {
        let action = "read a command's exit code";
        let state = self.docker.inspect_exec(exec).await.map_err(self.failed(action))?;
        let code = state.exit_code.or(may_detach.then_some(0));
        code.ok_or_else(|| self.refused(action, None, "the command has not ended"))
    }
}

fn action(container: &str) -> String {
    format!("run a command in container `{container}`")
}
