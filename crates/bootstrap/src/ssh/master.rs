//! Starts the OpenSSH master process of one connection.
//!
//! The `openssh` crate cannot set `HostKeyAlias`, and it leaves its `ssh` process running if the
//! caller cancels. So it only handles the sessions over the master.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::Instant;

use super::failure::{ConnectFailure, FailureKind, classify};
use super::options::{jump_options, login_options, write_known_hosts};
use hoist_hosts::{Host, HostKey, Warn};

/// Time limit for a login once the host has answered. A password manager or a hardware key may wait
/// for the user.
pub(crate) const APPROVAL_LIMIT: Duration = Duration::from_secs(60);
/// How long such a login waits before Hoist says so.
const NOTICE_AFTER: Duration = Duration::from_secs(4);
/// Seconds until the master process exits after Hoist was killed.
const PERSIST_SECONDS: u32 = 30;
/// Maximum length of the runtime directory's path. Unix socket paths are limited to 104 to 108
/// bytes, and OpenSSH adds 17 bytes while it creates one.
const LONGEST_CONTROL_DIRECTORY: usize = 60;

/// The master process of a connection. Dropping it closes the connection.
#[derive(Debug)]
pub(crate) struct Master {
    pub session: Arc<openssh::Session>,
    /// The directory for sockets of this connection. It is removed with the connection.
    pub directory: PathBuf,
    /// The task behind the socket of a viewer.
    pub view: tokio::sync::OnceCell<tokio_util::task::AbortOnDropHandle<()>>,
    /// OpenSSH closes an idle connection, unless a client is connected to its master.
    _client: UnixStream,
}

impl Master {
    /// Tries once to log in. The host must answer within `limit`.
    pub async fn launch(
        host: &Host,
        control_directory: &Path,
        limit: Duration,
        warn: &Warn,
    ) -> Result<Master, ConnectFailure> {
        let hopeless = |reason| ConnectFailure {
            kind: FailureKind::Hopeless,
            reason,
        };
        let directory = session_directory(control_directory).map_err(|error| {
            hopeless(format!(
                "cannot create a folder in {}: {error}",
                control_directory.display()
            ))
        })?;
        let known_hosts = write_known_hosts(directory.path(), host)
            .map_err(|error| hopeless(format!("cannot write the `known_hosts` file: {error}")))?;
        let jump = jump_options(host, directory.path()).map_err(|error| hopeless(error.to_string()))?;
        let (log, socket) = (directory.path().join("log"), directory.path().join("master"));
        let mut ssh = Command::new("ssh");
        ssh.stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // Hoist parses the messages of `ssh` below, so they must be in English.
            .env("LC_ALL", "C")
            .kill_on_drop(true)
            .arg("-E")
            .arg(&log)
            .arg("-S")
            .arg(&socket)
            // Only this log level has the fingerprint and the steps of the login.
            .args(["-M", "-f", "-N", "-T", "-o", "BatchMode=yes", "-o", "LogLevel=DEBUG1"])
            .args(["-o", &format!("ControlPersist={PERSIST_SECONDS}")])
            .args(["-o", &format!("ConnectTimeout={}", limit.as_secs())])
            .args(["-o", "ServerAliveInterval=15", "-o", "ServerAliveCountMax=4"])
            .args(["-o", "StreamLocalBindUnlink=yes", "-o", "ClearAllForwardings=yes"])
            .args(["-o", "RemoteCommand=none"])
            .args(login_options(host, known_hosts.as_deref()))
            .args(jump)
            .arg("--")
            .arg(&host.login.address);
        let ended = wait_for_login(&mut ssh, host, &log, limit, warn).await;
        let log = read(&log);
        report_accepted_key(host, &log);
        let status = ended?.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => hopeless("the program `ssh` is not installed on this machine".to_owned()),
            _ => hopeless(error.to_string()),
        })?;
        if !status.success() {
            return Err(classify(&log, known_hosts.is_some()));
        }
        let client = UnixStream::connect(socket).map_err(|error| ConnectFailure {
            kind: FailureKind::NoAnswer,
            reason: format!("the connection has ended at once: {error}"),
        })?;
        Ok(Master {
            directory: directory.path().to_path_buf(),
            session: Arc::new(openssh::Session::new_native_mux(directory)),
            view: Default::default(),
            _client: client,
        })
    }
}

/// Runs `ssh` until it has logged in or failed, and extends the time limit once the host has answered.
async fn wait_for_login(
    ssh: &mut Command,
    host: &Host,
    log: &Path,
    limit: Duration,
    warn: &Warn,
) -> Result<io::Result<ExitStatus>, ConnectFailure> {
    let (started, mut status) = (Instant::now(), std::pin::pin!(ssh.status()));
    // `ssh` asks the agent for keys and signatures only after this line.
    while !read(log).contains("SSH2_MSG_NEWKEYS received") {
        if let Ok(ended) = tokio::time::timeout(Duration::from_millis(250), &mut status).await {
            return Ok(ended);
        }
        if started.elapsed() > limit + Duration::from_secs(2) {
            return Err(ConnectFailure {
                kind: FailureKind::NoAnswer,
                reason: format!("no answer to SSH within {} s", limit.as_secs()),
            });
        }
    }
    if let Ok(ended) = tokio::time::timeout(NOTICE_AFTER, &mut status).await {
        return Ok(ended);
    }
    let seconds = APPROVAL_LIMIT.as_secs();
    warn.show(format!(
        "host `{}` has answered, and the login waits for up to {seconds} s: if your SSH agent or key asks for \
         approval, give it",
        host.name
    ));
    let ended = tokio::time::timeout(APPROVAL_LIMIT, status).await;
    ended.map_err(|_| ConnectFailure::unapproved(seconds))
}

fn read(log: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(log).unwrap_or_default()).into_owned()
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
