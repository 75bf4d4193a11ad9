//! Gives a CI pipeline what operators have in `~/.ssh`: aliases, users, host keys and a key.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::options::{PIPELINE_CONFIGURATION, configuration};
use hoist_base::private_file;
use hoist_hosts::Host;

/// The login to one host, as the SSH configuration of an operator has resolved it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolvedLogin {
    /// The address of the file or the provider.
    pub alias: String,
    pub address: String,
    pub port: u16,
    pub user: String,
    pub host_keys: Vec<String>,
}

impl ResolvedLogin {
    pub async fn of(host: &Host, host_keys: Vec<String>) -> ResolvedLogin {
        let text = configuration(host).await;
        let setting = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        ResolvedLogin {
            alias: host.login.address.clone(),
            address: setting("hostname ").unwrap_or(&host.login.address).to_owned(),
            port: setting("port ").and_then(|port| port.parse().ok()).unwrap_or(22),
            user: setting("user ").unwrap_or("root").to_owned(),
            host_keys,
        }
    }
}

/// Makes all later connections of this process use these logins and this key. Writes to `folder`.
///
/// # Errors
///
/// The files cannot be written, or a value cannot stand in them.
pub fn activate(logins: &[ResolvedLogin], key: &Path, folder: &Path) -> io::Result<()> {
    activate_all(logins.iter().map(|login| (login, key.to_owned())), folder)
}

/// Does the same as [`activate`] with a key for each login.
#[doc(hidden)]
pub fn activate_all<'a>(logins: impl Iterator<Item = (&'a ResolvedLogin, PathBuf)>, folder: &Path) -> io::Result<()> {
    let (file, known_hosts) = (folder.join("ssh-config"), folder.join("known-hosts"));
    let (mut blocks, mut known) = (String::new(), String::new());
    for (login, key) in logins {
        let path = |path: &Path| path.display().to_string().replace('%', "%%");
        for (name, value) in [
            ("Host", login.alias.clone()),
            ("HostName", login.address.replace('%', "%%")),
            ("Port", login.port.to_string()),
            ("User", login.user.clone()),
            ("IdentityFile", path(&key)),
            ("IdentitiesOnly", "yes".to_owned()),
            ("UserKnownHostsFile", path(&known_hosts)),
        ] {
            if value.contains(['"', '\n', '\r']) {
                return Err(io::Error::other(format!("{value:?} is no value of `{name}` for SSH")));
            }
            blocks.push_str(&format!("{name} \"{value}\"\n"));
        }
        let ResolvedLogin { address, port, .. } = login;
        let name = if *port == 22 {
            address.clone()
        } else {
            format!("[{address}]:{port}")
        };
        known.extend(login.host_keys.iter().map(|key| format!("{name} {key}\n")));
    }
    private_file::write(&known_hosts, known)?;
    // The runner's own configuration can add a jump host.
    private_file::write(&file, blocks + "Host *\nInclude ~/.ssh/config /etc/ssh/ssh_config\n")?;
    PIPELINE_CONFIGURATION
        .set(file)
        .map_err(|_| io::Error::other("a process can be only one pipeline"))
}
