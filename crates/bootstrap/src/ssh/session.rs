//! Connects to a host and runs scripts over the connection.
//!
//! Host keys are always checked. Scripts are sent through stdin, so the secrets in them never
//! appear in a process's arguments.

pub mod in_memory;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt;
use tokio::io::AsyncWriteExt;
use tokio::time::Instant;
use tracing::Instrument;

use super::connection::{Connection, Transport};
use super::failure::{ConnectFailure, FailureKind};
use super::logins::{Reuse, SharedLogins};
use super::master::Master;
use crate::BootstrapError;
use crate::templates::with_variables;
use hoist_engine::error::cause_chain;
use hoist_engine::{RetryPolicy, retry};
use hoist_hosts::{Host, Jump, ProviderKind};

/// Retries of the connection. Only the caller's timeout limits their number.
const ATTEMPTS: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(300),
    longest: Duration::from_secs(3),
    attempts: u32::MAX,
    limit: Duration::MAX,
};
/// Time limit of one attempt. The caller's timeout covers all attempts.
const TRY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to retry refused logins and unresolved names. A new machine may answer before its keys
/// are installed.
const GRACE: Duration = Duration::from_secs(20);
/// Starts a shell of root that reads its commands from stdin.
pub(super) const BECOME_ROOT: &str = "if [ \"$(id -u)\" = 0 ]; then exec sh -s; else exec sudo -n sh -s; fi";

/// The line that separates what a login shell prints from the output of a script.
pub(super) const BEGIN: &str = "hoist-output-begins";

/// A connection to one host. It closes when it is dropped, unless the command shares it.
#[derive(Debug)]
pub struct SshSession {
    connection: Arc<Connection>,
    host: String,
}

/// The result of a script on the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScriptOutput {
    /// The exit status; `None` if a signal ended the script or the connection broke.
    pub status: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl ScriptOutput {
    pub fn success(&self) -> bool {
        self.status == Some(0)
    }

    /// Returns the last lines of stdout and stderr together, stderr last.
    pub fn last_lines(&self, count: usize) -> Vec<String> {
        let lines: Vec<&str> = self
            .stdout
            .lines()
            .chain(self.stderr.lines())
            .map(str::trim_end)
            .filter(|line| !line.is_empty())
            .collect();
        lines[lines.len().saturating_sub(count)..]
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    /// Returns the error of the step that ran the script, with the end of its output.
    pub(crate) fn failure(&self, host: &str, step: &'static str, reason: impl Into<String>) -> BootstrapError {
        BootstrapError::Step {
            host: host.to_owned(),
            step,
            reason: reason.into(),
            output: self.last_lines(20),
        }
    }
}

impl SshSession {
    /// Connects to the host, or takes the connection that the command has. Retries until `timeout`
    /// expires, as long as a retry can help. Calls `on_try` with the reason of each failed attempt
    /// that it retries. A login that waits for the user gets another minute, so callers must not add
    /// a time limit of their own.
    ///
    /// # Errors
    ///
    /// [`BootstrapError::NoSsh`], [`BootstrapError::LoginRefused`],
    /// [`BootstrapError::UnknownHostKey`] or [`BootstrapError::ChangedHostKey`], each with
    /// OpenSSH's last message.
    pub async fn connect(
        host: &Host,
        control_directory: &Path,
        timeout: Duration,
        on_try: &(dyn Fn(&str) + Send + Sync),
    ) -> Result<SshSession, BootstrapError> {
        Box::pin(SshSession::open(
            host,
            control_directory,
            timeout,
            on_try,
            Reuse::IfOpen,
        ))
        .await
    }

    /// Does the same as [`Self::connect`] with a new login, which later steps then share.
    pub(crate) async fn connect_anew(
        host: &Host,
        control_directory: &Path,
        timeout: Duration,
        on_try: &(dyn Fn(&str) + Send + Sync),
    ) -> Result<SshSession, BootstrapError> {
        Box::pin(SshSession::open(host, control_directory, timeout, on_try, Reuse::Never)).await
    }

    async fn open(
        host: &Host,
        control_directory: &Path,
        timeout: Duration,
        on_try: &(dyn Fn(&str) + Send + Sync),
        reuse: Reuse,
    ) -> Result<SshSession, BootstrapError> {
        let (logins, started) = (SharedLogins::current(), Instant::now());
        let deadline = started + timeout;
        let limit = || (deadline.saturating_duration_since(Instant::now())).clamp(Duration::from_secs(1), TRY_TIMEOUT);
        // Hosts of the `ssh` provider already exist with their keys installed. If they refuse a
        // login, a retry cannot help.
        let newly_created = host.provider != ProviderKind::Ssh;
        let mut grace_ends = None;
        let is_temporary = |failure: &ConnectFailure| {
            let now = Instant::now();
            let may_recover = match failure.kind {
                FailureKind::NoAnswer | FailureKind::Refused => true,
                FailureKind::Unapproved => newly_created,
                FailureKind::Hopeless => false,
                FailureKind::NameUnknown => now < *grace_ends.get_or_insert(now + GRACE),
                FailureKind::LoginRefused | FailureKind::UnknownHostKey | FailureKind::ChangedHostKey => {
                    newly_created && now < *grace_ends.get_or_insert(now + GRACE)
                }
            };
            if may_recover && now < deadline {
                on_try(&failure.reason);
            }
            may_recover
        };
        let connect = || {
            let took = move || format!("{:.0?}", started.elapsed());
            (logins.attempt(host, control_directory, limit(), reuse))
                .inspect_ok(move |_| tracing::debug!(took = %took(), "connected"))
                .inspect_err(|failure| tracing::debug!(reason = failure.reason, "no connection"))
        };
        let span = tracing::debug_span!("ssh", host = %host.name, address = %host.login.address);
        let mut first = None;
        if let Some(jump) = host.login.jump.as_ref().and_then(Jump::host)
            && jump.provider == ProviderKind::Ssh
        {
            first = connect().await.ok();
            if first.is_none() {
                // Only a login there tells whether the jump host is the obstacle.
                let reached = logins.attempt(&jump, control_directory, limit(), Reuse::IfOpen).await;
                let is_final =
                    |failure: &ConnectFailure| !matches!(failure.kind, FailureKind::NoAnswer | FailureKind::Refused);
                if let Some(failure) = reached.err().filter(is_final) {
                    return Err(failure.into_error(&jump, started.elapsed()));
                }
            }
        }
        let connection = match first {
            Some(connection) => Ok(connection),
            None => {
                retry(ATTEMPTS.within(timeout), is_temporary, connect)
                    .instrument(span)
                    .await
            }
        };
        Ok(SshSession {
            connection: connection.map_err(|failure| failure.into_error(host, started.elapsed()))?,
            host: host.name.clone(),
        })
    }

    /// Runs a POSIX shell script as the login user.
    pub async fn run(&self, step: &'static str, script: &str) -> Result<ScriptOutput, BootstrapError> {
        self.run_with_command("exec sh -s", step, script).await
    }

    /// Runs a POSIX shell script as root.
    pub async fn run_as_root(&self, step: &'static str, script: &str) -> Result<ScriptOutput, BootstrapError> {
        self.run_with_command(BECOME_ROOT, step, script).await
    }

    /// Runs a POSIX shell script as root and expects it to succeed.
    ///
    /// # Errors
    ///
    /// [`BootstrapError::Step`] with the script's output if it fails.
    pub async fn run_as_root_to_success(
        &self,
        step: &'static str,
        script: &str,
    ) -> Result<ScriptOutput, BootstrapError> {
        let output = self.run_as_root(step, script).await?;
        match output.success() {
            true => Ok(output),
            false => Err(output.failure(&self.host, step, output.stderr.trim())),
        }
    }

    /// Does the same as [`Self::run_as_root_to_success`], with these shell variables.
    pub(crate) async fn run_with_variables(
        &self,
        step: &'static str,
        script: &str,
        variables: &[(&str, &str)],
    ) -> Result<ScriptOutput, BootstrapError> {
        let script = with_variables(script, variables).map_err(|error| self.failed(step, error))?;
        self.run_as_root_to_success(step, &script).await
    }

    /// Runs a short script as root, which reads these bytes.
    pub(crate) async fn send_as_root(
        &self,
        step: &'static str,
        script: &str,
        input: &[u8],
    ) -> Result<(), BootstrapError> {
        let quoted = shlex::try_quote(script).map_err(|error| self.failed(step, error))?;
        let command = BECOME_ROOT.replace("-s", &format!("-c {quoted}"));
        let output = self.run_command(&command, step, input).await?;
        match output.success() {
            true => Ok(()),
            false => Err(output.failure(&self.host, step, output.stderr.trim())),
        }
    }

    /// Returns the host's name.
    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    pub(crate) fn failed(&self, step: &'static str, reason: impl std::fmt::Display) -> BootstrapError {
        BootstrapError::step(&self.host, step, reason)
    }

    /// Returns the master process, which a simulated host does not have.
    pub(crate) fn master(&self) -> Result<&Master, openssh::Error> {
        match &self.connection.transport {
            Transport::OpenSsh(master) => Ok(master),
            Transport::InMemory(_) => Err(openssh::Error::Disconnected),
        }
    }

    async fn run_with_command(
        &self,
        command: &str,
        step: &'static str,
        script: &str,
    ) -> Result<ScriptOutput, BootstrapError> {
        // The script and its output can contain secrets.
        let span = tracing::debug_span!("ssh", host = %self.host, program = "sh", step);
        self.run_script(command, step, script).instrument(span).await
    }

    /// Runs a command on the host with a script as its input.
    async fn run_script(
        &self,
        command: &str,
        step: &'static str,
        script: &str,
    ) -> Result<ScriptOutput, BootstrapError> {
        if let Transport::InMemory(connection) = &self.connection.transport {
            let _permit = self.connection.permits.acquire().await;
            return connection.run(script).await.map_err(|error| self.lost(step, &error));
        }
        // The braces make the shell read the whole script before it runs any of it, so a broken
        // connection runs no partial script. The redirection keeps commands from reading the script
        // as their input.
        let whole = format!("{{\n{script}\n}} </dev/null\n");
        self.run_command(command, step, whole.as_bytes()).await
    }

    fn lost(&self, step: &'static str, error: &dyn std::error::Error) -> BootstrapError {
        self.failed(step, format!("the SSH connection was lost: {}", cause_chain(error)))
    }

    async fn run_command(
        &self,
        command: &str,
        step: &'static str,
        input: &[u8],
    ) -> Result<ScriptOutput, BootstrapError> {
        let lost = |error: &dyn std::error::Error| self.lost(step, error);
        let _permit = self.connection.permits.acquire().await.map_err(|error| lost(&error))?;
        let master = self.master().map_err(|error| lost(&error))?;
        let started = Instant::now();
        let mut child = master
            .session
            .shell(format!("echo {BEGIN}; echo {BEGIN} >&2; {command}"))
            .stdin(openssh::Stdio::piped())
            .stdout(openssh::Stdio::piped())
            .stderr(openssh::Stdio::piped())
            .spawn()
            .await
            .map_err(|error| lost(&error))?;
        let mut stdin = child
            .stdin()
            .take()
            .ok_or_else(|| lost(&std::io::Error::other("no stdin")))?;
        let feed = async move {
            let fed = stdin.write_all(input).await;
            drop(stdin);
            fed
        };
        let (_, output) = tokio::join!(feed, child.wait_with_output());
        let exit_code = output.as_ref().ok().and_then(|output| output.status.code());
        tracing::debug!(exit_code, took = %format_args!("{:.0?}", started.elapsed()), "ended");
        let output = output.map_err(|error| lost(&error))?;
        let whole = ScriptOutput {
            status: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        };
        let own = |text: &str| Some(text.split_once(&format!("{BEGIN}\n"))?.1.to_owned());
        match own(&whole.stdout) {
            Some(stdout) => Ok(ScriptOutput {
                status: whole.status,
                stdout,
                stderr: own(&whole.stderr).unwrap_or_default(),
            }),
            None => Err(self.runs_no_commands(&whole.last_lines(3).join(" "))),
        }
    }

    fn runs_no_commands(&self, answer: &str) -> BootstrapError {
        let host = self.host.clone();
        let hint = if answer.contains("Password change required") {
            format!("log in once with `hoist hosts ssh {host}`, and set a new password")
        } else {
            "set `user` in `x-hosts` to a user who has a shell and no forced command".to_owned()
        };
        let reason = match answer {
            "" => "its login runs no commands".to_owned(),
            answer => format!("its login runs no commands, and answers: {answer}"),
        };
        BootstrapError::Obstacle { host, reason, hint }
    }
}
