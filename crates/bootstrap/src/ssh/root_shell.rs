//! Keeps a shell of root open on a host, and exchanges requests and answers with it.
//!
//! Unlike a script, this lets several hosts take steps together, and it measures a round trip
//! without the time of a login. The shell ends with its input, so a killed Hoist leaves no process.

use std::sync::Arc;

use openssh::{ChildStdin, ChildStdout, Stdio};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::session::{BECOME_ROOT, BEGIN, SshSession};
use crate::BootstrapError;
use hoist_engine::error::cause_chain;

/// The line that ends an answer.
const END: &str = ".";
/// The most bytes of one answer. A compromised host must not exhaust the memory of this machine.
const LONGEST_ANSWER: u64 = 64 << 20;

/// A shell that runs as root. Dropping it ends the shell.
pub struct RootShell {
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    step: &'static str,
    _process: openssh::Child<Arc<openssh::Session>>,
    session: SshSession,
}

impl SshSession {
    /// Starts a shell as root. `step` names its purpose in errors.
    pub async fn root_shell(self, step: &'static str) -> Result<RootShell, BootstrapError> {
        let master = (self.master()).map_err(|error| self.failed(step, cause_chain(&error)))?;
        let mut command = Arc::clone(&master.session).arc_command("sh");
        command.args(["-c", BECOME_ROOT]);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut process = (command.spawn().await).map_err(|error| self.failed(step, cause_chain(&error)))?;
        let (Some(input), Some(output)) = (process.stdin().take(), process.stdout().take()) else {
            return Err(self.failed(step, "the shell has no input"));
        };
        let mut shell = RootShell {
            input,
            output: BufReader::new(output),
            step,
            _process: process,
            session: self,
        };
        // Skips what the login shell prints, which may end without a line break.
        let mut lines = shell.run(&format!("echo {BEGIN}")).await?;
        while !lines.last().is_some_and(|line| line.ends_with(BEGIN)) {
            lines = shell.ask("").await?;
        }
        Ok(shell)
    }
}

impl RootShell {
    /// Runs a script and returns the lines that it prints.
    pub async fn run(&mut self, script: &str) -> Result<Vec<String>, BootstrapError> {
        self.ask(&format!("{{\n{script}\n}} </dev/null; echo {END}\n")).await
    }

    /// Sends text to the shell, or to the program that has replaced it. Returns the lines before the
    /// next one that has only a full stop.
    pub async fn ask(&mut self, request: &str) -> Result<Vec<String>, BootstrapError> {
        let lost = |error: std::io::Error| self.session.failed(self.step, cause_chain(&error));
        self.input.write_all(request.as_bytes()).await.map_err(lost)?;
        let mut output = (&mut self.output).take(LONGEST_ANSWER);
        let (mut lines, mut line) = (Vec::new(), Vec::new());
        while output.read_until(b'\n', &mut line).await.map_err(lost)? > 0 {
            match String::from_utf8_lossy(&line).trim_end() {
                END => return Ok(lines),
                text => lines.push(text.to_owned()),
            }
            line.clear();
        }
        let reason = "the shell of root has ended; `sudo` may ask for a password";
        Err(self.session.failed(self.step, reason))
    }
}
