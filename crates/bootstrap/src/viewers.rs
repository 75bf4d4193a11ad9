//! Tells a host who its viewers are, and logs in as one of them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::ssh::reach::new_engine;
use crate::{BootstrapError, SshSession, Tunnel, pki};
use hoist_engine::error::cause_chain;
use hoist_engine::viewers::{Access, HOME, ROSTER, Roster, USER};
use hoist_engine::{Endpoint, Engine};
use hoist_hosts::{Host, ProviderKind};

const READ: &str = include_str!("../../../provision/viewers/read.sh");
const WRITE: &str = include_str!("../../../provision/viewers/write.sh");
pub(crate) const REMOVE: &str = include_str!("../../../provision/viewers/remove.sh");
/// Has a folder for each build of the filter, without the first `/`.
pub const PROGRAMS: &str = "usr/local/lib/hoist-viewer";
const LOGIN_LIMIT: Duration = Duration::from_secs(10);

/// What a host has now.
pub struct Present {
    pub roster: Roster,
    /// As `uname -m` names it.
    pub machine: String,
    pub host_keys: Vec<String>,
    /// The folders in [`PROGRAMS`].
    builds: Vec<String>,
}

/// The controller's program for one processor.
pub struct Build {
    /// The name of its folder.
    pub digest: String,
    /// The files of that folder, in the tar format.
    pub archive: Vec<u8>,
    /// The words that start it.
    pub words: Vec<String>,
}

/// Reads it, and changes nothing.
pub async fn read(session: &SshSession) -> Result<Present, BootstrapError> {
    let file = format!("{HOME}/{ROSTER}");
    let (variables, step) = ([("file", &*file), ("programs", PROGRAMS)], "reading its viewers");
    let (output, host_keys) = tokio::try_join!(
        session.run_with_variables(step, READ, &variables),
        pki::host_keys(session)
    )?;
    let mut lines = output.stdout.lines();
    let mut next = || lines.next().unwrap_or_default();
    Ok(Present {
        machine: next().to_owned(),
        builds: next().split(' ').map(str::to_owned).collect(),
        roster: serde_json::from_str(next()).unwrap_or_default(),
        host_keys,
    })
}

/// Admits exactly the viewers of the roster.
pub async fn write(
    session: &SshSession,
    present: &Present,
    roster: &Roster,
    build: &Build,
) -> Result<(), BootstrapError> {
    let folder = format!("/{PROGRAMS}/{}", build.digest);
    if !present.builds.contains(&build.digest) {
        let script = format!(
            "set -e; umask 022; rm -rf {folder}.new; mkdir -p {folder}.new; tar -xof - -C {folder}.new; sync -f {folder}.new; \
             mv {folder}.new {folder}"
        );
        session
            .send_as_root("sending the filter for viewers", &script, &build.archive)
            .await?;
    }
    let program = build.words.join(" ");
    let lines = BTreeMap::from_iter(roster.viewers.iter().map(|own| (own.key_id(), &own.key))).into_iter();
    let keys =
        String::from_iter(lines.map(|(id, key)| format!("restrict,command=\"exec {program} viewer {id}\" {key}\n")));
    let text = serde_json::json!(roster).to_string();
    let variables = [
        ("user", USER),
        ("home", HOME),
        ("file", ROSTER),
        ("roster", &text),
        ("keys", &keys),
        ("build", &folder),
    ];
    let written = session.run_with_variables("admitting its viewers", WRITE, &variables);
    written.await.map(drop)
}

/// Removes the account of the viewers, and all its files.
pub async fn remove(session: &SshSession) -> Result<(), BootstrapError> {
    let removed = session.run_as_root_to_success("removing its viewers", REMOVE);
    removed.await.map(drop)
}

/// Logs in as a viewer. The engine is reachable until the tunnel is dropped.
pub async fn enter(host: &Host, viewer: &str, runtime: &Path) -> Result<(Engine, Arc<Tunnel>, Access), BootstrapError> {
    // Other hosts get time to install their keys.
    let existing = Host {
        provider: ProviderKind::Ssh,
        ..host.clone()
    };
    let session = SshSession::connect(&existing, runtime, LOGIN_LIMIT, &|_| ()).await?;
    let tunnel = Arc::new(session.forward_filter(viewer).await?);
    let socket = tunnel.socket().to_path_buf();
    let engine = new_engine(host, &Endpoint::Unix { socket })?;
    match engine.with_timeout(LOGIN_LIMIT).viewer_access().await {
        Ok(access) => Ok((engine, tunnel, access)),
        Err(error) => {
            let reason = tunnel.session().refusal_of(&format!("view {viewer}")).await;
            Err(BootstrapError::step(
                &host.name,
                "logging in as a viewer",
                reason.unwrap_or_else(|| cause_chain(&error)),
            ))
        }
    }
}

impl SshSession {
    /// Returns what a forced command says if it gets no input.
    async fn refusal_of(&self, words: &str) -> Option<String> {
        let mut command = self.master().ok()?.session.raw_command(words);
        let output = tokio::time::timeout(LOGIN_LIMIT, command.stdin(openssh::Stdio::null()).output());
        let text = String::from_utf8(output.await.ok()?.ok()?.stderr).ok()?;
        text.lines().next().map(str::to_owned)
    }
}
