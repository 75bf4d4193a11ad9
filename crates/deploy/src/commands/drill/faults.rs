//! Causes and ends the faults of a drill, through the engine that runs the twin's hosts.

use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::commands::drill::schedule::HostFault;
use crate::error::DeployError;
use hoist_engine::{Engine, Progress, WaitError, models, wait_until};
use hoist_hosts::Host;

const SCRIPT: &str = include_str!("../../../../../provision/drill/fault.sh");

/// One action on a host of the twin.
#[derive(Debug, Clone, Copy)]
pub enum FaultAction<'a> {
    Begin(HostFault),
    End(HostFault),
    /// Kills the main process of a container.
    Kill {
        container: &'a str,
        process: i64,
    },
}

/// Causes faults on hosts. The simulation has an implementation for its own hosts.
pub trait FaultInjector: Sync {
    /// Carries out an action, without waiting for the cluster to notice it.
    fn apply<'a>(&'a self, host: &'a Host, action: FaultAction<'a>) -> BoxFuture<'a, Result<(), DeployError>>;
}

/// The engine that runs the containers of local hosts.
pub(super) struct LocalHosts<'a>(pub &'a Engine);

impl FaultInjector for LocalHosts<'_> {
    fn apply<'a>(&'a self, host: &'a Host, action: FaultAction<'a>) -> BoxFuture<'a, Result<(), DeployError>> {
        Box::pin(async move {
            match action {
                FaultAction::Begin(HostFault::Kill) => Ok(self.0.kill_container(&host.id, "KILL").await?),
                FaultAction::Begin(HostFault::RestartEngine) => self.run(host, &["stop-engine"]).await,
                FaultAction::Begin(HostFault::CutOff) => self.run(host, &["cut-off"]).await,
                FaultAction::End(HostFault::Kill) => Ok(self.0.start_container(&host.id).await?),
                FaultAction::End(HostFault::RestartEngine) => self.run(host, &["start-engine"]).await,
                FaultAction::End(HostFault::CutOff) => self.run(host, &["reconnect"]).await,
                FaultAction::Kill { process, .. } => self.run(host, &["kill-process", &process.to_string()]).await,
            }
        })
    }
}

impl LocalHosts<'_> {
    async fn run(&self, host: &Host, arguments: &[&str]) -> Result<(), DeployError> {
        let words = ["sh", "-c", SCRIPT, "fault"]
            .into_iter()
            .chain(arguments.iter().copied());
        let command = models::ExecConfig {
            cmd: Some(words.map(str::to_owned).collect()),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            ..Default::default()
        };
        let mut output = Vec::new();
        let collect = |part: hoist_engine::attach::OutputChunk| output.extend_from_slice(&part.bytes);
        let code = self.0.exec(&host.id, command, collect).await?;
        if code == 0 {
            return Ok(());
        }
        let (command, output) = (arguments.join(" "), String::from_utf8_lossy(&output));
        let reason = format!("`{command}` exited with code {code}: {}", output.trim());
        Err(failed(host, &reason))
    }
}

/// Kills the main process of a container, and waits until `engine`, the host's own, has noticed it.
pub(super) async fn kill_replica(
    injector: &dyn FaultInjector,
    host: &Host,
    engine: &Engine,
    container: &str,
) -> Result<(), DeployError> {
    let main_process = || async {
        match engine.inspect_container(container).await {
            Err(error) if error.is_not_found() => Ok(None),
            found => found.map(|found| found.state.and_then(|state| state.pid)),
        }
    };
    let Some(process) = main_process().await?.filter(|process| *process > 1) else {
        return Err(failed(host, "the replica has ended before the fault"));
    };
    injector.apply(host, FaultAction::Kill { container, process }).await?;
    // Until the engine has noticed it, the service would seem to have recovered.
    let has_ended = || async {
        main_process().await.map(|now| match now == Some(process) {
            true => Progress::Pending("the killed replica still runs".to_owned()),
            false => Progress::Ready(()),
        })
    };
    match wait_until(Duration::from_secs(60), Duration::from_millis(200), has_ended).await {
        Ok(()) => Ok(()),
        Err(WaitError::Failed(error)) => Err(error.into()),
        Err(timeout) => Err(failed(host, &timeout.to_string())),
    }
}

fn failed(host: &Host, reason: &str) -> DeployError {
    DeployError::Drill {
        reason: format!("host `{}`: {reason}", host.name),
    }
}
