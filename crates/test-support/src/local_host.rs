//! Queries local hosts and their engines with `docker`, not with Hoist.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::docker::{docker, docker_command, inside, inspected, json, printed, run_docker};

/// A local host, whose engine is reached with mutual TLS.
#[derive(Debug, Clone)]
pub struct LocalHost {
    /// Id of the container that acts as the host.
    pub id: String,
    /// The host's name in the pool, such as `lab-1`.
    pub name: String,
    /// The IP address.
    pub address: String,
    /// Folder with the client certificate of a user.
    keys: PathBuf,
    project: String,
}

/// Returns the last start time of a host's engine, as the host's container.
pub fn engine_start(container: &str) -> String {
    inside(
        container,
        "systemctl show --property ExecMainStartTimestampMonotonic docker.service",
    )
}

/// Replaces the package mirror of a host by an address where nothing answers.
pub fn remove_package_mirror(container: &str) {
    inside(
        container,
        "set -e; cp -a /etc/apt /etc/apt.kept; rm -f /etc/apt/apt.conf.d/*prox*; \
         find /etc/apt -path '/etc/apt/sources.list*' -type f -exec sed -i 's|https*://[^/]*/|http://127.0.0.1:9/|' {} +",
    );
}

/// Reverts [`remove_package_mirror`].
pub fn restore_package_mirror(container: &str) {
    inside(container, "rm -rf /etc/apt && mv /etc/apt.kept /etc/apt");
}

impl LocalHost {
    /// Lists the existing local hosts of a pool by name, found by their labels.
    pub fn of_pool(pool: &str, project: &str, keys: &Path) -> Vec<LocalHost> {
        let label = format!("label=dev.hoist.pool={pool}");
        let format = "{{.ID}} {{.Label \"dev.hoist.host\"}} {{.Label \"dev.hoist.address\"}}";
        let filters = ["--filter", &label, "--filter", "label=dev.hoist.host"];
        let listed = docker(&[&["ps", "--all", "--no-trunc", "--format", format][..], &filters].concat());
        let mut hosts: Vec<LocalHost> = listed
            .lines()
            .map(|line| {
                let [id, name, address] = line.split(' ').collect::<Vec<_>>()[..] else {
                    panic!("{line}")
                };
                LocalHost {
                    id: id.to_owned(),
                    name: name.to_owned(),
                    address: address.to_owned(),
                    keys: keys.to_owned(),
                    project: project.to_owned(),
                }
            })
            .collect();
        hosts.sort_by(|one, other| one.name.cmp(&other.name));
        hosts
    }

    /// Returns a `docker` command for the host's engine, with the client certificate of this user.
    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = docker_command(words);
        command
            .env("DOCKER_HOST", format!("tcp://{}:2376", self.address))
            .env("DOCKER_TLS_VERIFY", "1")
            .env("DOCKER_CERT_PATH", &self.keys);
        command
    }

    /// Runs `docker` on the host's engine and returns its stdout without the last line breaks. The
    /// test fails if the command fails.
    #[track_caller]
    pub fn docker(&self, words: &[&str]) -> String {
        printed(&run_docker(&mut self.command(words)))
    }

    /// Returns the output of `docker KIND inspect NAME`.
    #[track_caller]
    pub fn inspect(&self, kind: &str, name: &str) -> Value {
        json(&self.docker(&[kind, "inspect", name]))[0].clone()
    }

    /// Inspects the running containers of a service on this host.
    #[track_caller]
    pub fn containers(&self, service: &str) -> Vec<Value> {
        inspected(&self.running(service).join("\n"), self.command(&[]))
    }

    /// Returns the ids of the running containers of a service on this host.
    #[track_caller]
    pub fn running(&self, service: &str) -> Vec<String> {
        let project = format!("label=com.docker.compose.project={}", self.project);
        let service = format!("label=com.docker.compose.service={service}");
        let filters = ["--filter", &project, "--filter", &service];
        let listed = self.docker(&[&["ps", "--quiet", "--no-trunc"], &filters[..]].concat());
        listed.lines().map(str::to_owned).collect()
    }
}
