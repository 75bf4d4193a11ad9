//! Waits until a local host has booted, by connecting to its SSH port without logging in.

use std::convert::Infallible;
use std::io::Read;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use hoist_engine::containers::ExitCondition;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Engine, EngineError, LogOptions, Progress, wait_until};

/// How long to wait. After this time, a login attempt gives better information about the problem.
const LIMIT: Duration = Duration::from_secs(30);
const INTERVAL: Duration = Duration::from_millis(25);
const GREETING_TIMEOUT: Duration = Duration::from_secs(1);
/// How many log lines of a stopped host to keep.
const KEPT_LINES: u64 = 20;

/// The result of a boot.
#[derive(Debug, Clone, PartialEq)]
pub enum BootOutcome {
    /// sshd answers.
    Up,
    /// The host is running, but sshd does not answer yet or is unreachable from this machine.
    Slow,
    /// The container stopped.
    Stopped { output: Vec<String> },
}

pub async fn watch(engine: &Engine, container: &ObservedContainer, address: &str) -> Result<BootOutcome, EngineError> {
    tokio::select! {
        greeted = wait_until(LIMIT, INTERVAL, || greeting(address)) => Ok(greeted.unwrap_or(BootOutcome::Slow)),
        ended = engine.wait_exit(&container.id, ExitCondition::NotRunning) => {
            ended?;
            // Without this, the engine's restart policy would start the container again and again.
            engine.kill_container(&container.id, "KILL").await.or_else(|error| match error {
                EngineError::Call { .. } => Ok(()),
                other => Err(other),
            })?;
            Ok(BootOutcome::Stopped { output: last_lines(engine, container).await })
        }
    }
}

async fn greeting(address: &str) -> Result<Progress<BootOutcome>, Infallible> {
    Ok(
        match tokio::time::timeout(GREETING_TIMEOUT, sends_ssh_banner(address)).await {
            Ok(true) => Progress::Ready(BootOutcome::Up),
            Ok(false) | Err(_) => Progress::Pending("sshd does not answer".to_owned()),
        },
    )
}

async fn sends_ssh_banner(address: &str) -> bool {
    let Ok(mut stream) = TcpStream::connect((address, 22)).await else {
        return false;
    };
    let mut greeting = [0; 4];
    stream.read_exact(&mut greeting).await.is_ok() && &greeting == b"SSH-"
}

/// Returns the last log lines of a stopped host. Best effort: a failure returns fewer lines or
/// none.
async fn last_lines(engine: &Engine, container: &ObservedContainer) -> Vec<String> {
    let options = LogOptions {
        tail: Some(KEPT_LINES),
        ..LogOptions::default()
    };
    let mut lines = Vec::new();
    let mut log = engine.container_logs(container, &options);
    while let Some(Ok(line)) = log.next().await {
        lines.push(line.text.trim_end().to_owned());
    }
    lines
}

/// Reads a text file of a container. `path` is relative to the root directory. A missing file
/// counts as empty.
pub async fn read_file(engine: &Engine, container: &str, path: &str) -> Result<String, EngineError> {
    let archive: Vec<bytes::Bytes> = match engine
        .download_archive(container, &format!("/{path}"))
        .try_collect()
        .await
    {
        Err(error) if error.is_not_found() => return Ok(String::new()),
        other => other?,
    };
    let archive = archive.concat();
    let mut text = String::new();
    let unreadable = |error: std::io::Error| super::call_failed(engine, &format!("read `/{path}`"), &error.to_string());
    let mut archive = tar::Archive::new(archive.as_slice());
    for entry in archive.entries().map_err(unreadable)? {
        entry
            .map_err(unreadable)?
            .read_to_string(&mut text)
            .map_err(unreadable)?;
    }
    Ok(text)
}
