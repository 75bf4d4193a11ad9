//! Connects the standard streams of Hoist to those of a process in a container.
//!
//! All bytes pass unchanged, also control characters: the user has asked to talk to this process.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;

use rustix::termios::{self, OptionalActions, Termios};
use tokio::io::{AsyncWrite, AsyncWriteExt, BufReader};
use tokio::signal::unix::{SignalKind, signal};

use hoist_engine::attach::{Attachment, OutputReader, RemoteTerminal};
use hoist_engine::{EngineError, RetryPolicy, retry};

/// The engine refuses a size until the process has started.
const STARTING: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(10),
    longest: Duration::from_millis(200),
    attempts: 8,
    limit: Duration::from_secs(2),
};

/// Without its size, a terminal shows wrong line breaks until the user changes the size again. The
/// attempts end with the process.
const RUNNING: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(200),
    longest: Duration::from_secs(5),
    attempts: u32::MAX,
    limit: Duration::from_secs(600),
};

/// Why the streams ended early.
#[derive(Debug)]
pub enum RelayError {
    Engine(EngineError),
    Input(io::Error),
    Output(io::Error),
}

/// Copies the output of a process until it ends. Meanwhile, passes on the size of the terminal and,
/// with `stdin`, the input. Dropping the future restores the terminal too.
pub async fn relay(attachment: Attachment, stdin: bool) -> Result<(), RelayError> {
    let Attachment {
        input,
        output,
        terminal,
    } = attachment;
    let is_raw = stdin && terminal.is_some() && io::stdin().is_terminal();
    let _raw = is_raw.then(RawMode::enter).transpose().map_err(RelayError::Input)?;
    let mut resized = signal(SignalKind::window_change()).map_err(RelayError::Input)?;
    let sending = async {
        // Input waits for the first size, but not for long.
        let has_size = resize(terminal.as_ref(), STARTING).await;
        let sizes = async {
            if !has_size {
                resize(terminal.as_ref(), RUNNING).await;
            }
            while resized.recv().await.is_some() {
                resize(terminal.as_ref(), RUNNING).await;
            }
        };
        tokio::join!(sizes, async {
            if stdin {
                send_input(input).await;
            }
        });
        std::future::pending().await
    };
    tokio::select! {
        ended = show_output(output) => ended,
        never = sending => never,
    }
}

/// Returns the rows and columns of the user's terminal.
pub fn size() -> Option<(u16, u16)> {
    let size = termios::tcgetwinsize(io::stdout())
        .or_else(|_| termios::tcgetwinsize(io::stdin()))
        .ok()?;
    (size.ws_row > 0 && size.ws_col > 0).then_some((size.ws_row, size.ws_col))
}

/// Sends the current size, if there is one. Returns `false` if all attempts have failed.
async fn resize(terminal: Option<&RemoteTerminal>, policy: RetryPolicy) -> bool {
    let attempt = || async {
        match (terminal, size()) {
            (Some(terminal), Some((rows, columns))) => terminal.resize(rows, columns).await,
            _ => Ok(()),
        }
    };
    retry(policy, |_: &EngineError| true, attempt).await.is_ok()
}

async fn send_input(mut input: impl AsyncWrite + Unpin) {
    let mut stdin = BufReader::with_capacity(64 * 1024, tokio::io::stdin());
    // A process may end without reading its input. A lost connection ends the output too.
    if let Err(error) = tokio::io::copy(&mut stdin, &mut input).await {
        tracing::debug!(%error, "input was not sent");
    }
    let _closed = input.shutdown().await;
}

async fn show_output(mut output: OutputReader) -> Result<(), RelayError> {
    let (mut stdout, mut stderr) = (tokio::io::stdout(), tokio::io::stderr());
    while let Some(part) = output.read().await.map_err(RelayError::Engine)? {
        let stream: &mut (dyn AsyncWrite + Unpin) = if part.stderr { &mut stderr } else { &mut stdout };
        stream.write_all(&part.bytes).await.map_err(RelayError::Output)?;
        stream.flush().await.map_err(RelayError::Output)?;
    }
    Ok(())
}

/// Holds the former settings of the terminal, and restores them when it is dropped or Hoist panics.
pub(super) struct RawMode(Arc<Termios>);

impl RawMode {
    pub(super) fn enter() -> io::Result<RawMode> {
        let mut settings = termios::tcgetattr(io::stdin())?;
        let mode = RawMode(Arc::new(settings.clone()));
        // A panic ends the process without running destructors.
        let (former, report) = (Arc::downgrade(&mode.0), std::panic::take_hook());
        std::panic::set_hook(Box::new(move |panic| {
            if let Some(former) = former.upgrade() {
                let _hung_up = apply(&former);
            }
            report(panic);
        }));
        settings.make_raw();
        apply(&settings)?;
        Ok(mode)
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        let _hung_up = apply(&self.0);
    }
}

fn apply(settings: &Termios) -> io::Result<()> {
    Ok(termios::tcsetattr(io::stdin(), OptionalActions::Now, settings)?)
}
