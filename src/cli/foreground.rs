//! Keeps a process of a container in the foreground: its streams, its signals and its exit code.
//!
//! Shared by `exec`, `run`, `attach` and `debug`.

use std::io::{self, ErrorKind};

use futures_util::stream::{self, LocalBoxStream, StreamExt};
use tokio::signal::unix::{SignalKind, signal};

use super::error::CliError;
use super::interrupt;
use crate::ui::terminal::{self, RelayError};
use hoist_deploy::commands::attach::{AttachedProcess, Exit};
use hoist_deploy::commands::one_off::OneOffContainer;
use hoist_engine::attach::Attachment;

/// Signals that would end Hoist. Hosts get their names, because numbers differ between systems.
const SIGNALS: [(SignalKind, &str); 7] = [
    (SignalKind::hangup(), "HUP"),
    (SignalKind::interrupt(), "INT"),
    (SignalKind::quit(), "QUIT"),
    (SignalKind::terminate(), "TERM"),
    (SignalKind::alarm(), "ALRM"),
    (SignalKind::user_defined1(), "USR1"),
    (SignalKind::user_defined2(), "USR2"),
];

type Signals = LocalBoxStream<'static, (SignalKind, &'static str)>;

fn take_signals() -> Signals {
    let streams = SIGNALS.into_iter().filter_map(|(kind, name)| {
        let mut received = signal(kind).ok()?;
        Some(stream::poll_fn(move |context| received.poll_recv(context)).map(move |()| (kind, name)))
    });
    let signals = stream::select_all(streams).boxed_local();
    interrupt::leave_to_command();
    signals
}

/// Runs `work` until it ends or a signal arrives. Unlike the signal's default action, this runs
/// destructors.
pub async fn until_signal(work: impl Future<Output = Result<(), CliError>>) -> Result<(), CliError> {
    let mut signals = take_signals();
    tokio::select! {
        outcome = work => outcome,
        Some((kind, _)) = signals.next() => Err(ended_by(kind)),
    }
}

/// Connects the standard streams to a process until its output ends.
pub async fn relay(attachment: Attachment, stdin: bool) -> Result<(), CliError> {
    terminal::relay(attachment, stdin).await.map_err(|error| match error {
        RelayError::Engine(error) => error.into(),
        RelayError::Input(source) => CliError::FileUnreadable {
            path: "standard input".into(),
            source,
        },
        RelayError::Output(source) => unwritten(source),
    })
}

/// Follows the main process of a container, and ends with its exit code. With `forward`, signals go
/// to the container. Otherwise they end only Hoist.
pub async fn follow(attached: AttachedProcess, forward: bool) -> Result<(), CliError> {
    let AttachedProcess { streams, stdin, exit } = attached;
    let (engine, id) = (exit.engine.clone(), exit.container.clone());
    let work = relay_until_exit(streams, stdin, exit);
    if !forward {
        return until_signal(work).await;
    }
    let mut signals = take_signals();
    let forwarding = async {
        let mut interrupts = 0;
        while let Some((kind, name)) = signals.next().await {
            interrupts += u32::from(matches!(name, "INT" | "TERM"));
            // The first process of a container ignores signals for which it has no handler.
            let name = if interrupts >= 3 { "KILL" } else { name };
            if engine
                .kill_container(&id, name)
                .await
                .is_err_and(|error| error.is_unreachable())
            {
                return Some(ended_by(kind));
            }
        }
        None
    };
    tokio::select! {
        outcome = work => outcome,
        Some(error) = forwarding => Err(error),
    }
}

async fn relay_until_exit(streams: Attachment, stdin: bool, exit: Exit) -> Result<(), CliError> {
    relay(streams, stdin).await?;
    exit_with(exit.code().await?)
}

/// Starts a one-off container and follows it.
pub async fn start_and_follow(container: &OneOffContainer) -> Result<(), CliError> {
    let outcome = follow(container.start_attached().await?, true).await;
    container.release_secrets().await;
    outcome
}

/// Ends the command with the exit code of a process.
pub fn exit_with(code: i64) -> Result<(), CliError> {
    match code {
        0 => Ok(()),
        code => Err(CliError::Exit(u8::try_from(code).unwrap_or(u8::MAX))),
    }
}

/// Returns the error of a failed write to the standard output.
pub fn unwritten(source: io::Error) -> CliError {
    match source.kind() {
        ErrorKind::BrokenPipe => ended_by(SignalKind::pipe()),
        _ => CliError::FileUnwritable {
            path: "standard output".into(),
            source,
        },
    }
}

/// Returns the exit code that shells report for a signal.
fn ended_by(kind: SignalKind) -> CliError {
    CliError::Exit(u8::try_from(128 + kind.as_raw_value()).unwrap_or(u8::MAX))
}
