//! Handles Ctrl-C and `SIGTERM`. The first signal asks the command to stop at a point where the
//! next run can continue. The second one ends the process.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Exit code of an interrupted command: 128 + SIGINT, as in shells.
pub const EXIT_CODE: u8 = 130;

static LEFT_TO_COMMAND: AtomicBool = AtomicBool::new(false);

/// Ignores further signals here, because the command handles them itself.
pub fn leave_to_command() {
    LEFT_TO_COMMAND.store(true, Ordering::Relaxed);
}

/// Returns a token that is cancelled at the first signal.
pub fn on_signals() -> CancellationToken {
    let [token] = on_each_signal();
    token
}

/// Returns one token for each of the next `N` signals. A further signal ends the process.
pub fn on_each_signal<const N: usize>() -> [CancellationToken; N] {
    let tokens = std::array::from_fn(|_| CancellationToken::new());
    let cancelled: [CancellationToken; N] = tokens.clone();
    // Not in the task: on a busy machine, it can start after the command has changed something.
    let (Ok(mut interrupt), Ok(mut terminate)) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
    else {
        return tokens;
    };
    tokio::spawn(async move {
        for seen in 0.. {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            if LEFT_TO_COMMAND.load(Ordering::Relaxed) {
                return;
            }
            let Some(token) = cancelled.get::<usize>(seen) else {
                #[expect(clippy::exit, reason = "a second signal ends the process without waiting")]
                std::process::exit(i32::from(EXIT_CODE));
            };
            token.cancel();
        }
    });
    tokens
}
