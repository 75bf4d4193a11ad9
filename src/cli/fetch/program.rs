//! Runs a program that prints a secret. It keeps the terminal and stderr, so that it can ask.

use std::io::{self, IsTerminal, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::termios::{OptionalActions, tcgetattr, tcsetattr};

use crate::cli::settings::Environment;

/// Leaves time to type a passphrase.
pub(super) const LIMIT: Duration = Duration::from_secs(120);

/// Each text follows the name of the program.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("cannot start: {0}")]
    Start(io::Error),
    #[error("has an output that cannot be read: {0}")]
    Output(#[from] io::Error),
    #[error("has failed ({0})")]
    Status(ExitStatus),
    #[error("has not ended within {} s", .0.as_secs())]
    Late(Duration),
    #[error("has printed nothing")]
    Empty,
}

pub(super) fn output(
    words: &[String],
    input: Option<Vec<u8>>,
    environment: &Environment,
    limit: Duration,
) -> Result<Vec<u8>, Failure> {
    // A pipe belongs to the command, as in `hoist run db psql < dump`.
    let stdin = match input {
        Some(_) => Stdio::piped(),
        None if io::stdin().is_terminal() => Stdio::inherit(),
        None => Stdio::null(),
    };
    let (terminal, mut command) = (tcgetattr(io::stdin()), Command::new(&words[0]));
    command
        .args(&words[1..])
        .env_clear()
        .envs(&environment.variables)
        .current_dir(&environment.directory);
    let mut child = command
        .stdin(stdin)
        .stdout(Stdio::piped())
        .spawn()
        .map_err(Failure::Start)?;
    if let Some((mut pipe, input)) = child.stdin.take().zip(input) {
        std::thread::spawn(move || pipe.write_all(&input));
    }
    let printed = until_its_end(&mut child, limit);
    if printed.is_err() {
        let _has_ended = child.kill().and_then(|()| child.wait());
        // It may have turned off the echo for a password.
        let _no_terminal = terminal.and_then(|before| tcsetattr(io::stdin(), OptionalActions::Now, &before));
    }
    printed
}

fn until_its_end(child: &mut Child, limit: Duration) -> Result<Vec<u8>, Failure> {
    let (started, stdout, (sender, printed)) = (Instant::now(), child.stdout.take(), std::sync::mpsc::channel());
    std::thread::spawn(move || stdout.map(|pipe| sender.send(hoist_compose::limits::read(pipe))));
    let printed = printed.recv_timeout(limit).map_err(|_| Failure::Late(limit))??;
    while started.elapsed() < limit {
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(printed),
            Some(status) => return Err(Failure::Status(status)),
            None => std::thread::sleep(Duration::from_millis(5)),
        }
    }
    Err(Failure::Late(limit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_that_does_not_end_gives_no_value() {
        for script in ["echo half; exec sleep 600", "echo half; exec sleep 600 >&-"] {
            let words = ["sh", "-c", script].map(str::to_owned);
            let outcome = output(
                &words,
                None,
                &Environment::of_this_process(),
                Duration::from_millis(200),
            );
            assert!(matches!(outcome, Err(Failure::Late(_))), "{outcome:?}");
        }
    }
}
