//! Opens one multiplexed SSH connection per host and runs scripts over it.
//!
//! Host keys are always checked. Scripts are sent through stdin, so the secrets in them never
//! appear in a process's arguments.
//!
//! Hoist starts the SSH master process itself. The `openssh` crate cannot set `HostKeyAlias`, and
//! it leaves its `ssh` process running if the caller cancels. The crate only handles the sessions
//! over the master.

pub mod in_memory;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt;
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::Instrument;

use super::failure::{ConnectFailure, FailureKind, classify};
use super::options::{jump_options, login_options, pinned_key, write_known_hosts};
use crate::BootstrapError;
use crate::templates::with_variables;
use hoist_engine::error::cause_chain;
use hoist_engine::{RetryPolicy, retry};
use hoist_hosts::{Host, HostKey, Jump, ProviderKind};

/// Maximum number of parallel sessions. By default, sshd allows ten per connection (`MaxSessions`);
/// forwarded channels do not count.
const SESSIONS: usize = 8;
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
/// Seconds until the master process exits after Hoist was killed.
const PERSIST_SECONDS: u32 = 30;
/// Maximum length of the runtime directory's path. Unix socket paths are limited to 104 to 108
/// bytes, and OpenSSH adds 17 bytes while it creates one.
const LONGEST_CONTROL_DIRECTORY: usize = 60;
/// Starts a shell of root that reads its commands from stdin.
pub(super) const BECOME_ROOT: &str = "if [ \"$(id -u)\" = 0 ]; then exec sh -s; else exec sudo -n sh -s; fi";

/// The line that separates what a login shell prints from the output of a script.
pub(super) const BEGIN: &str = "hoist-output-begins";

/// A connection to one host. Dropping it closes the connection.
#[derive(Debug)]
pub struct SshSession {
    transport: Transport,
    permits: Semaphore,
    host: String,
}

#[derive(Debug)]
enum Transport {
    OpenSsh(Master),
    InMemory(Box<dyn in_memory::Connection>),
}

/// The master process of a connection.
#[derive(Debug)]
pub(super) struct Master {
    pub session: Arc<openssh::Session>,
    /// The directory for sockets of this connection. It is removed with the connection.
    pub directory: PathBuf,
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
}

impl SshSession {
    /// Connects to the host. Retries until `timeout` expires, as long as a retry can help. Calls
    /// `on_try` with the reason of each failed attempt that it retries.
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
        let started = Instant::now();
        let deadline = started + timeout;
        // Hosts of the `ssh` provider already exist with their keys installed. If they refuse a
        // login, a retry cannot help.
        let newly_created = host.provider != ProviderKind::Ssh;
        let mut grace_ends = None;
        let is_temporary = |failure: &ConnectFailure| {
            let now = Instant::now();
            let may_recover = match failure.kind {
                FailureKind::NoAnswer => true,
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
            log_in(host, control_directory, deadline)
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
                let reached = log_in(&jump, control_directory, deadline).await;
                if let Some(failure) = reached.err().filter(|failure| failure.kind != FailureKind::NoAnswer) {
                    return Err(failure.into_error(&jump, started.elapsed()));
                }
            }
        }
        let transport = match first {
            Some(transport) => Ok(transport),
            None => {
                retry(ATTEMPTS.within(timeout), is_temporary, connect)
                    .instrument(span)
                    .await
            }
        };
        let transport = transport.map_err(|failure| failure.into_error(host, started.elapsed()))?;
        Ok(SshSession {
            transport,
            permits: Semaphore::new(SESSIONS),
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
            false => Err(BootstrapError::Step {
                host: self.host.clone(),
                step,
                reason: output.stderr.trim().to_owned(),
                output: output.last_lines(20),
            }),
        }
    }

    /// Does the same as [`Self::run_as_root_to_success`], with these shell variables.
    pub(crate) async fn run_with_variables(
        &self,
        step: &'static str,
        script: &str,
        variables: &[(&str, &str)],
    ) -> Result<ScriptOutput, BootstrapError> {
        let script = with_variables(script, variables).map_err(|error| BootstrapError::Step {
            host: self.host.clone(),
            step,
            reason: error.to_string(),
            output: Vec::new(),
        })?;
        self.run_as_root_to_success(step, &script).await
    }

    /// Returns the host's name.
    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    /// Returns the master process, which a simulated host does not have.
    pub(super) fn master(&self) -> Result<&Master, openssh::Error> {
        match &self.transport {
            Transport::OpenSsh(master) => Ok(master),
            Transport::InMemory(_) => Err(openssh::Error::Disconnected),
        }
    }

    /// Returns whether the connection has not ended.
    pub(super) async fn is_open(&self) -> bool {
        match &self.transport {
            Transport::OpenSsh(master) => master.session.check().await.is_ok(),
            Transport::InMemory(connection) => connection.is_open(),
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
        let lost = |error: &dyn std::error::Error| BootstrapError::Step {
            host: self.host.clone(),
            step,
            reason: format!("the SSH connection was lost: {}", cause_chain(error)),
            output: Vec::new(),
        };
        let _permit = self.permits.acquire().await.map_err(|error| lost(&error))?;
        let master = match &self.transport {
            Transport::OpenSsh(master) => master,
            Transport::InMemory(connection) => return connection.run(script).await.map_err(|error| lost(&error)),
        };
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
        // The braces make the shell read the whole script before it runs any of it, so a broken
        // connection runs no partial script. The redirection keeps commands from reading the script
        // as their input.
        let whole = format!("{{\n{script}\n}} </dev/null\n");
        let feed = async move {
            let fed = stdin.write_all(whole.as_bytes()).await;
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
            None => Err(BootstrapError::Obstacle {
                host: self.host.clone(),
                reason: match whole.last_lines(3).join(" ") {
                    answer if answer.is_empty() => "its login runs no commands".to_owned(),
                    answer => format!("its login runs no commands, and answers: {answer}"),
                },
                hint: "set `user` in `x-hosts` to a user who has a shell and no forced command".to_owned(),
            }),
        }
    }
}

/// Tries once to log in.
async fn log_in(host: &Host, control_directory: &Path, deadline: Instant) -> Result<Transport, ConnectFailure> {
    if let Some(connect) = in_memory::current() {
        let connected = connect(&host.login.address).await;
        return connected.map(Transport::InMemory).map_err(|log| classify(&log, false));
    }
    let directory = launch_master(host, control_directory, deadline).await?;
    Ok(Transport::OpenSsh(Master {
        directory: directory.path().to_path_buf(),
        session: Arc::new(openssh::Session::new_native_mux(directory)),
    }))
}

async fn launch_master(host: &Host, control_directory: &Path, deadline: Instant) -> Result<TempDir, ConnectFailure> {
    let directory = session_directory(control_directory).map_err(|error| ConnectFailure {
        kind: FailureKind::Hopeless,
        reason: format!("cannot create a folder in {}: {error}", control_directory.display()),
    })?;
    let known_hosts = pinned_key(host)
        .map(|key| write_known_hosts(directory.path(), host, key))
        .transpose()
        .map_err(|error| ConnectFailure {
            kind: FailureKind::Hopeless,
            reason: format!("cannot write the `known_hosts` file: {error}"),
        })?;
    let jump = jump_options(host, directory.path()).map_err(|error| ConnectFailure {
        kind: FailureKind::Hopeless,
        reason: error.to_string(),
    })?;
    let log = directory.path().join("log");
    let left = deadline.saturating_duration_since(Instant::now()).min(TRY_TIMEOUT);
    let left = left.max(Duration::from_secs(1));

    let log_level = match host.login.host_key {
        // Only this log level includes the fingerprint.
        HostKey::AcceptNew(_) => "LogLevel=DEBUG1",
        HostKey::Pinned(_) | HostKey::KnownHosts => "LogLevel=INFO",
    };
    let mut ssh = tokio::process::Command::new("ssh");
    ssh.stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        // Hoist parses the messages of `ssh` below, so they must be in English.
        .env("LC_ALL", "C")
        .kill_on_drop(true)
        .arg("-E")
        .arg(&log)
        .arg("-S")
        .arg(directory.path().join("master"))
        .args(["-M", "-f", "-N", "-T", "-o", "BatchMode=yes", "-o", log_level])
        .args(["-o", &format!("ControlPersist={PERSIST_SECONDS}")])
        .args(["-o", &format!("ConnectTimeout={}", left.as_secs().max(1))])
        .args(["-o", "ServerAliveInterval=15", "-o", "ServerAliveCountMax=4"])
        .args(["-o", "StreamLocalBindUnlink=yes", "-o", "ClearAllForwardings=yes"])
        .args(["-o", "RemoteCommand=none"])
        .args(login_options(host, known_hosts.as_deref()))
        .args(jump)
        .arg("--")
        .arg(&host.login.address);
    let ended = tokio::time::timeout(left + Duration::from_secs(2), ssh.status()).await;
    let ssh_log = String::from_utf8_lossy(&std::fs::read(&log).unwrap_or_default()).into_owned();
    report_accepted_key(host, &ssh_log);
    let status = match ended {
        Ok(Ok(status)) => status,
        Ok(Err(error)) if error.kind() == std::io::ErrorKind::NotFound => {
            return Err(ConnectFailure {
                kind: FailureKind::Hopeless,
                reason: "the program `ssh` is not installed on this machine".to_string(),
            });
        }
        Ok(Err(error)) => {
            return Err(ConnectFailure {
                kind: FailureKind::Hopeless,
                reason: error.to_string(),
            });
        }
        Err(_) => {
            return Err(ConnectFailure {
                kind: FailureKind::NoAnswer,
                reason: format!("no answer to SSH within {} s", left.as_secs()),
            });
        }
    };
    if status.success() {
        return Ok(directory);
    }
    let ssh_log: Vec<&str> = ssh_log.lines().filter(|line| !line.starts_with("debug1: ")).collect();
    Err(classify(&ssh_log.join("\n"), known_hosts.is_some()))
}

/// Shows the fingerprint if `ssh` has accepted an unknown host key. `ssh` accepts the key even if
/// the login then fails.
fn report_accepted_key(host: &Host, log: &str) {
    if let HostKey::AcceptNew(warn) = &host.login.host_key
        && (log.contains("Permanently added") || log.contains("Failed to add the host"))
        && let Some(key) = log
            .lines()
            .find_map(|line| line.strip_prefix("debug1: Server host key: "))
    {
        let (name, address) = (&host.name, &host.login.address);
        warn.show(format!(
            "host `{name}` ({address}): accepted the new SSH host key {key}"
        ));
    }
}

/// Creates a directory for this connection. Uses `/tmp` if the path of the runtime directory is too
/// long.
fn session_directory(control_directory: &Path) -> std::io::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("s").permissions(std::fs::Permissions::from_mode(0o700));
    if control_directory.as_os_str().len() > LONGEST_CONTROL_DIRECTORY {
        return builder.tempdir_in("/tmp");
    }
    hoist_base::private_file::create_folder(control_directory)?;
    builder.tempdir_in(control_directory)
}
