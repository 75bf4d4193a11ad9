//! Builds the command that deploys the file. Reads the SSH configuration, and connects to no host.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cli::settings::Settings;
use hoist_compose::model::SshHost;

/// Returns `hoist up` with the options that select this project and reach these machines.
pub fn up(hosts: &[SshHost], settings: &Settings) -> String {
    let mut command = settings.command_start() + " up";
    let home = Path::new(settings.environment.get("HOME").unwrap_or("/"));
    if !hosts.iter().all(|host| has_known_key(host, home)) {
        command.push_str(" --accept-new-host-keys");
    }
    command
}

fn has_known_key(host: &SshHost, home: &Path) -> bool {
    let mut ssh = Command::new("ssh");
    ssh.arg("-G")
        .args(host.user.iter().map(|user| format!("-l{user}")))
        .args(host.port.map(|port| format!("-p{port}")));
    let Ok(printed) = ssh.arg("--").arg(&host.host).output() else {
        return false;
    };
    let (name, files) = key_location(&String::from_utf8_lossy(&printed.stdout), home);
    files.iter().any(|file| {
        let search = Command::new("ssh-keygen")
            .arg("-F")
            .arg(&name)
            .arg("-f")
            .arg(file)
            .output();
        search.is_ok_and(|search| search.status.success())
    })
}

/// Returns the name of a host in `known_hosts`, and these files, from the output of `ssh -G`.
fn key_location(configuration: &str, home: &Path) -> (String, Vec<PathBuf>) {
    let setting = |key: &str| configuration.lines().find_map(|line| line.strip_prefix(key));
    let address = setting("hostname ").unwrap_or_default();
    let name = match (setting("hostkeyalias "), setting("port ")) {
        (Some(alias), _) => alias.to_owned(),
        (None, None | Some("22")) => address.to_owned(),
        (None, Some(port)) => format!("[{address}]:{port}"),
    };
    let lists = [setting("userknownhostsfile "), setting("globalknownhostsfile ")];
    let files = lists.into_iter().flatten().flat_map(str::split_whitespace);
    let expand = |file: &str| {
        file.strip_prefix("~/")
            .map_or_else(|| PathBuf::from(file), |rest| home.join(rest))
    };
    (name, files.map(expand).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_key_is_searched_where_ssh_searches() {
        for (settings, name) in [
            ("port 22", "web"),
            ("port 2222", "[web]:2222"),
            ("port 2222\nhostkeyalias shop", "shop"),
        ] {
            let configuration = format!("hostname web\n{settings}\nuserknownhostsfile ~/a /b\nglobalknownhostsfile /c");
            let files = ["/home/ann/a", "/b", "/c"].map(PathBuf::from).to_vec();
            assert_eq!(
                key_location(&configuration, Path::new("/home/ann")),
                (name.to_owned(), files)
            );
        }
    }
}
