//! Builds the options of `ssh` for Hoist's own connections and for interactive logins.
//!
//! A host key that Hoist knows is written to its own `known_hosts` file, and only that file is
//! consulted.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::OnceLock;

use hoist_engine::error::Logged;
use hoist_hosts::{Host, HostKey};

/// The SSH configuration of a CI pipeline. Like `~/.ssh/config`, it holds for the whole process.
pub(super) static PIPELINE_CONFIGURATION: OnceLock<PathBuf> = OnceLock::new();

/// Returns the `ssh` command line that logs a user in to the host, or runs a command there.
///
/// The host's shell interprets a command of one word. Several words are quoted and arrive
/// unchanged.
///
/// # Errors
///
/// The `known_hosts` file cannot be written, or a word cannot be quoted for a shell.
pub fn interactive(
    host: &Host,
    control_directory: &Path,
    terminal: bool,
    command: &[String],
) -> std::io::Result<Vec<OsString>> {
    let known_hosts = write_known_hosts(control_directory, host)?;
    let mut words = vec![OsString::from("ssh")];
    if terminal {
        words.push("-t".into());
    }
    words.extend(login_options(host, known_hosts.as_deref()));
    words.extend(jump_options(host, control_directory)?);
    if !command.is_empty() {
        // `ssh` refuses a command if its configuration has one too.
        words.extend(["-o".into(), "RemoteCommand=none".into()]);
    }
    words.push("--".into());
    words.push(host.login.address.clone().into());
    match command {
        [] => {}
        [one] => words.push(one.into()),
        several => words.push(
            shlex::try_join(several.iter().map(String::as_str))
                .map_err(std::io::Error::other)?
                .into(),
        ),
    }
    Ok(words)
}

/// Resolves an alias with the SSH configuration (`ssh -G`). Returns the login's own address if that
/// fails.
pub async fn real_address(host: &Host) -> String {
    let login = &host.login;
    if login.address.parse::<std::net::IpAddr>().is_ok() {
        return login.address.clone();
    }
    route(host).await.address
}

/// The way to a host, by the SSH configuration.
pub struct Route {
    /// The name or address that an alias stands for.
    pub address: String,
    /// Whether SSH goes through another host or a program. This machine may then neither resolve
    /// nor reach the address.
    pub is_indirect: bool,
}

/// Asks the SSH configuration (`ssh -G`). Assumes a direct way if that fails.
pub async fn route(host: &Host) -> Route {
    let text = configuration(host).await;
    let setting = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    Route {
        address: setting("hostname ").unwrap_or(&host.login.address).to_owned(),
        is_indirect: setting("proxyjump ").or(setting("proxycommand ")).is_some(),
    }
}

/// Returns the output of `ssh -G`, or nothing if that fails.
pub(super) async fn configuration(host: &Host) -> String {
    let mut ssh = tokio::process::Command::new("ssh");
    ssh.arg("-G")
        .args(login_options(host, None))
        .arg("--")
        .arg(&host.login.address);
    let output = match hoist_engine::in_memory::current() {
        Some(_) => None,
        None => ssh.stdin(Stdio::null()).kill_on_drop(true).output().await.logged(),
    };
    output
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .unwrap_or_default()
}

/// Returns the options that lead through the jump host of a login. `ProxyJump` would use neither its
/// pinned key nor its identity file.
pub(crate) fn jump_options(host: &Host, folder: &Path) -> std::io::Result<Vec<OsString>> {
    let Some(jump) = &host.login.jump else {
        return Ok(Vec::new());
    };
    let jump = jump
        .host()
        .ok_or_else(|| std::io::Error::other("its bastion does not run"))?;
    let known_hosts = write_known_hosts(folder, &jump)?;
    let options = login_options(&jump, known_hosts.as_deref()).into_iter();
    // A viewer has no forwarding. The filter of a host leads it to the sshd of another, and nowhere else.
    let (forward, command) = match jump.login.user.as_deref() == Some(hoist_engine::viewers::USER) {
        true => ("-T", Some(format!("to {}", host.name))),
        false => ("-W '[%h]:%p'", None),
    };
    let words = options
        .map(|word| word.to_string_lossy().into_owned())
        .chain(["--".to_owned(), jump.login.address])
        .chain(command);
    let quoted = shlex::try_join(Vec::from_iter(words).iter().map(String::as_str)).map_err(std::io::Error::other)?;
    // Only a connection of its own accepts a new key, because it can show the fingerprint.
    let fixed = "-o BatchMode=yes -o RemoteCommand=none -o StrictHostKeyChecking=yes -o ConnectTimeout=10";
    let command = format!("ProxyCommand=ssh {forward} {fixed} {}", quoted.replace('%', "%%"));
    Ok(vec!["-o".into(), command.into()])
}

/// Returns the options for the login and the host key check.
pub(crate) fn login_options(host: &Host, known_hosts: Option<&Path>) -> Vec<OsString> {
    let login = &host.login;
    let mut words: Vec<OsString> = Vec::new();
    let mut option = |text: OsString| {
        words.push("-o".into());
        words.push(text);
    };
    match (&login.host_key, known_hosts) {
        (HostKey::Pinned(_), known_hosts) => {
            option("StrictHostKeyChecking=yes".into());
            option("UpdateHostKeys=no".into());
            option("GlobalKnownHostsFile=/dev/null".into());
            // Other machines may later get the same address, so the `known_hosts` entry uses the
            // host's name.
            option(format!("HostKeyAlias={}", alias(host)).into());
            let mut file = OsString::from("UserKnownHostsFile=\"");
            file.push(known_hosts.unwrap_or(Path::new("/dev/null")));
            file.push("\"");
            option(file);
        }
        (HostKey::KnownHosts, _) => option("StrictHostKeyChecking=yes".into()),
        (HostKey::AcceptNew(_), _) => option("StrictHostKeyChecking=accept-new".into()),
    }
    // A bastion outside the pool has no group, and does not know the key of a pipeline.
    if let Some(file) = PIPELINE_CONFIGURATION.get().filter(|_| !host.group.is_empty()) {
        words.extend(["-F".into(), file.into()]);
    } else if let Some(file) = &login.identity_file {
        option("IdentitiesOnly=yes".into());
        words.push("-i".into());
        words.push(file.into());
    }
    if let Some(user) = &login.user {
        words.push("-l".into());
        words.push(user.into());
    }
    if let Some(port) = login.port {
        words.push("-p".into());
        words.push(port.to_string().into());
    }
    words
}

fn alias(host: &Host) -> String {
    let plain = |text: &str| -> String {
        text.chars()
            .map(|c| {
                if c.is_ascii_alphanumeric() || "-._".contains(c) {
                    c
                } else {
                    '_'
                }
            })
            .collect()
    };
    format!("hoist.{}.{}", plain(&host.pool), plain(&host.name))
}

pub(crate) fn write_known_hosts(folder: &Path, host: &Host) -> std::io::Result<Option<PathBuf>> {
    let HostKey::Pinned(key) = &host.login.host_key else {
        return Ok(None);
    };
    let path = folder.join(format!("{}.known_hosts", alias(host)));
    let lines: String = key
        .trim()
        .lines()
        .map(|key| format!("{} {key}\n", alias(host)))
        .collect();
    if !std::fs::read_to_string(&path).is_ok_and(|existing| existing == lines) {
        hoist_base::private_file::write(&path, lines)?;
    }
    Ok(Some(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_host;

    fn words(host: &Host, command: &[&str]) -> Vec<String> {
        let folder = tempfile::tempdir().unwrap();
        let command: Vec<String> = command.iter().map(ToString::to_string).collect();
        let words = interactive(host, folder.path(), false, &command).unwrap();
        let text = |word: OsString| {
            word.into_string()
                .unwrap()
                .replace(folder.path().to_str().unwrap(), "RUN")
        };
        words.into_iter().map(text).collect()
    }

    #[test]
    fn interactive_login_verifies_the_pinned_host_key() {
        let (mut host, _) = test_host();
        host.login.host_key = HostKey::Pinned("ssh-ed25519 AAAA".to_string());
        host.login.port = Some(2222);
        assert_eq!(
            words(&host, &[]).join(" "),
            "ssh -o StrictHostKeyChecking=yes -o UpdateHostKeys=no -o GlobalKnownHostsFile=/dev/null \
             -o HostKeyAlias=hoist.dev.web-1 -o UserKnownHostsFile=\"RUN/hoist.dev.web-1.known_hosts\" \
             -l debian -p 2222 -- 10.0.0.5"
        );
    }

    #[test]
    fn command_arguments_are_preserved() {
        let (host, _) = test_host();
        assert_eq!(words(&host, &["uptime | cat"]).last().unwrap(), "uptime | cat");
        assert_eq!(
            words(&host, &["echo", "a b", "$HOME"]).last().unwrap(),
            "echo 'a b' '$HOME'"
        );
    }

    #[test]
    fn host_key_checking_is_never_disabled() {
        let (mut host, _) = test_host();
        for (key, expected) in [
            (HostKey::KnownHosts, "yes"),
            (HostKey::AcceptNew(Default::default()), "accept-new"),
        ] {
            host.login.host_key = key;
            assert!(words(&host, &[]).contains(&format!("StrictHostKeyChecking={expected}")));
        }
    }
}
