//! Defines the container that acts as a host: its settings, and how to read a host from its labels.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::path::Path;

use crate::{Host, HostKey, HostRequest, Login, ProviderKind};
use hoist_engine::labels::{GROUP, HOST, HOST_IMAGE_BASE, HOST_KEY, POOL};
use hoist_engine::models::{
    ContainerCreateBody, EndpointIpamConfig, EndpointSettings, HostConfig, HostConfigCgroupnsModeEnum, Mount,
    MountType, MountVolumeOptions, NetworkingConfig, RestartPolicy, RestartPolicyNameEnum,
};
use hoist_engine::observation::ObservedContainer;

/// Label with a local host's fixed address. It is available even while the host is stopped.
pub const ADDRESS: &str = "dev.hoist.address";
/// Prefix of the container labels that store the group's labels.
const GROUP_LABEL: &str = "dev.hoist.label.";
/// The login user of the host image, as on the distribution's cloud images.
const LOGIN_USER: &str = "debian";
/// The login user's id in the image.
pub const LOGIN_USER_ID: u64 = 1000;
/// Path of the login user's accepted keys, relative to the root directory.
pub const AUTHORIZED_KEYS: &str = "home/debian/.ssh/authorized_keys";
/// Path of the host's private SSH key, relative to the root directory.
pub const HOST_KEY_FILE: &str = "etc/ssh/ssh_host_ed25519_key";
/// Volumes for the data of the host's own engine. The container's own file system is layered, and
/// the inner engine cannot stack its image layers on it.
const VOLUMES: [(&str, &str); 2] = [("docker", "/var/lib/docker"), ("containerd", "/var/lib/containerd")];

/// The privilege of a local host on this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Privilege {
    /// `--privileged`
    Full,
    /// The parts of `--privileged`, without the capability `SYS_RESOURCE`. Machines that are
    /// containers or small virtual machines themselves refuse that capability.
    ByParts,
}

pub fn container_name(pool: &str, host: &str) -> String {
    format!("hoist-{pool}-{host}")
}

/// Returns the names of a host's volumes.
pub fn volume_names(pool: &str, host: &str) -> impl Iterator<Item = String> {
    let container = container_name(pool, host);
    VOLUMES.iter().map(move |(suffix, _)| format!("{container}-{suffix}"))
}

/// The inputs for a host's container.
pub struct ContainerInputs<'a> {
    pub request: &'a HostRequest,
    pub image: &'a str,
    pub network: &'a str,
    pub address: Ipv4Addr,
    /// The host's own public key.
    pub host_key: &'a str,
    /// The name servers of this machine, for the host's `resolv.conf`.
    pub nameservers: &'a [String],
}

impl ContainerInputs<'_> {
    pub fn body(&self, privilege: Privilege) -> ContainerCreateBody {
        let endpoint = EndpointSettings {
            ipam_config: Some(EndpointIpamConfig {
                ipv4_address: Some(self.address.to_string()),
                ..EndpointIpamConfig::default()
            }),
            ..EndpointSettings::default()
        };
        ContainerCreateBody {
            image: Some(self.image.to_owned()),
            hostname: Some(self.request.name.clone()),
            labels: Some(self.labels()),
            // systemd writes to the console only if there is a terminal. Its messages are the log
            // of a failed boot.
            tty: Some(true),
            env: Some(self.environment()),
            host_config: Some(HostConfig {
                network_mode: Some(self.network.to_owned()),
                ..self.host_config(privilege)
            }),
            networking_config: Some(NetworkingConfig {
                endpoints_config: Some([(self.network.to_owned(), endpoint)].into()),
            }),
            ..ContainerCreateBody::default()
        }
    }

    fn host_config(&self, privilege: Privilege) -> HostConfig {
        let tmpfs = [("/run", "exec"), ("/run/lock", "")];
        let shared = HostConfig {
            cgroupns_mode: Some(HostConfigCgroupnsModeEnum::PRIVATE),
            tmpfs: Some(
                tmpfs
                    .map(|(path, options)| (path.to_owned(), options.to_owned()))
                    .into(),
            ),
            mounts: Some(self.mounts()),
            // The host starts again after a reboot, its own or that of this machine. It stays off
            // after it was stopped or killed.
            restart_policy: Some(RestartPolicy {
                name: Some(RestartPolicyNameEnum::UNLESS_STOPPED),
                ..RestartPolicy::default()
            }),
            ..HostConfig::default()
        };
        match privilege {
            Privilege::Full => HostConfig {
                privileged: Some(true),
                ..shared
            },
            Privilege::ByParts => HostConfig {
                cap_add: Some(vec!["ALL".into()]),
                cap_drop: Some(vec!["SYS_RESOURCE".into()]),
                security_opt: Some(vec![
                    "seccomp=unconfined".into(),
                    "apparmor=unconfined".into(),
                    "label=disable".into(),
                ]),
                // Same as `systempaths=unconfined` on the command line.
                masked_paths: Some(Vec::new()),
                readonly_paths: Some(Vec::new()),
                device_cgroup_rules: Some(vec!["a *:* rwm".into()]),
                ..shared
            },
        }
    }

    /// Returns the host's volumes. The engine creates them together with the container, so none
    /// exists without it.
    fn mounts(&self) -> Vec<Mount> {
        let request = self.request;
        volume_names(&request.pool, &request.name)
            .zip(VOLUMES)
            .map(|(volume, (_, target))| Mount {
                typ: Some(MountType::VOLUME),
                source: Some(volume),
                target: Some(target.to_owned()),
                volume_options: Some(MountVolumeOptions {
                    labels: Some(self.identity_labels()),
                    ..MountVolumeOptions::default()
                }),
                ..Mount::default()
            })
            .collect()
    }

    fn environment(&self) -> Vec<String> {
        if self.nameservers.is_empty() {
            return Vec::new();
        }
        vec![format!("NAMESERVERS={}", self.nameservers.join(" "))]
    }

    fn identity_labels(&self) -> HashMap<String, String> {
        let request = self.request;
        [(POOL, &request.pool), (GROUP, &request.group), (HOST, &request.name)]
            .map(|(key, value)| (key.to_owned(), value.clone()))
            .into()
    }

    fn labels(&self) -> HashMap<String, String> {
        let mut labels = self.identity_labels();
        labels.insert(HOST_KEY.to_owned(), self.host_key.to_owned());
        labels.insert(ADDRESS.to_owned(), self.address.to_string());
        let group = self.request.labels.iter();
        labels.extend(group.map(|(key, value)| (format!("{GROUP_LABEL}{key}"), value.clone())));
        labels
    }
}

/// Returns the host of a container; `None` if it lacks a label that every local host has.
pub fn host_of(container: &ObservedContainer, identity_file: &Path) -> Option<Host> {
    let label = |key: &str| container.labels.get(key).cloned();
    let address = label(ADDRESS)?;
    Some(Host {
        name: label(HOST)?,
        group: label(GROUP)?,
        pool: label(POOL)?,
        provider: ProviderKind::Local,
        id: container.id.clone(),
        login: Login {
            jump: None,
            address: address.clone(),
            port: None,
            user: Some(LOGIN_USER.into()),
            identity_file: Some(identity_file.to_owned()),
            host_key: HostKey::Pinned(label(HOST_KEY)?),
        },
        private_address: Some(address),
        labels: container
            .labels
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(GROUP_LABEL)?.to_owned(), value.clone())))
            .collect(),
        // The container inherits the labels of the host image.
        creation_settings: label(HOST_IMAGE_BASE)
            .map(|base| ("image".to_owned(), base))
            .into_iter()
            .collect(),
        running: container.state == "running",
    })
}

/// Returns the name servers of this machine that a host can reach. Loopback addresses are left out.
pub fn nameservers() -> Vec<String> {
    // With systemd-resolved, the first file names only the local stub; the second names the real
    // servers.
    ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"]
        .iter()
        .filter_map(|file| std::fs::read_to_string(file).ok())
        .map(|text| reachable_nameservers(&text))
        .find(|servers| !servers.is_empty())
        .unwrap_or_default()
}

fn reachable_nameservers(resolv_conf: &str) -> Vec<String> {
    resolv_conf
        .lines()
        .filter_map(|line| {
            let mut words = line.split_whitespace();
            (words.next() == Some("nameserver")).then(|| words.next()).flatten()
        })
        .filter(|word| word.parse::<Ipv4Addr>().is_ok_and(|address| !address.is_loopback()))
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_compose::model::{GroupProvider, LocalHosts};

    fn request() -> HostRequest {
        HostRequest {
            name: "web-1".into(),
            group: "web".into(),
            pool: "dev".into(),
            labels: [("tier".to_owned(), "front".to_owned())].into(),
            settings: GroupProvider::Local(LocalHosts {
                has_default_image: false,
                image: "debian:12".into(),
                bare: false,
            }),
        }
    }

    fn inputs(request: &HostRequest) -> ContainerInputs<'_> {
        ContainerInputs {
            request,
            image: "hoist-host:1",
            network: "hoist-dev",
            address: Ipv4Addr::new(10, 213, 0, 2),
            host_key: "ssh-ed25519 AAAA",
            nameservers: &[],
        }
    }

    #[test]
    fn host_is_restored_from_container_labels() {
        let request = request();
        let container = ObservedContainer {
            id: "0123".into(),
            name: "hoist-dev-web-1".into(),
            host: "local".into(),
            labels: inputs(&request).labels().into_iter().collect(),
            state: "exited".into(),
            status: String::new(),
            health: None,
            image: String::new(),
            image_id: String::new(),
            created: 0,
            details: Default::default(),
            ports: Vec::new(),
            networks: [].into(),
            volumes: Vec::new(),
            definition: None,
        };
        let host = host_of(&container, Path::new("key")).unwrap();
        assert_eq!(
            (host.name.as_str(), host.group.as_str(), host.pool.as_str()),
            ("web-1", "web", "dev")
        );
        assert_eq!(host.labels, request.labels);
        assert_eq!(host.login.address, "10.213.0.2");
        assert_eq!(host.private_address.as_deref(), Some("10.213.0.2"));
        assert_eq!(host.login.host_key, HostKey::Pinned("ssh-ed25519 AAAA".into()));
        assert!(!host.running);
        assert!(host.creation_settings.is_empty());
        let mut container = container;
        container
            .labels
            .insert(HOST_IMAGE_BASE.to_owned(), "debian:12".to_owned());
        let host = host_of(&container, Path::new("key")).unwrap();
        assert_eq!(
            host.creation_settings,
            crate::groups::creation_settings(&request.settings)
        );

        let unrelated = ObservedContainer {
            labels: [(POOL.to_owned(), "dev".to_owned())].into(),
            ..container
        };
        assert_eq!(host_of(&unrelated, Path::new("key")), None);
    }

    #[test]
    fn volumes_are_labelled_with_pool_and_host() {
        let request = request();
        let mounts = inputs(&request).mounts();
        let names: Vec<_> = mounts.iter().filter_map(|mount| mount.source.as_deref()).collect();
        assert_eq!(names, ["hoist-dev-web-1-docker", "hoist-dev-web-1-containerd"]);
        for mount in &mounts {
            let labels = mount.volume_options.as_ref().unwrap().labels.as_ref().unwrap();
            assert_eq!(labels[POOL], "dev");
            assert_eq!(labels[HOST], "web-1");
        }
    }

    #[test]
    fn privileged_host_has_no_individual_capabilities() {
        let request = request();
        let full = inputs(&request).body(Privilege::Full).host_config.unwrap();
        assert_eq!((full.privileged, full.cap_add), (Some(true), None));
        let limited = inputs(&request).body(Privilege::ByParts).host_config.unwrap();
        assert_eq!((limited.privileged, limited.masked_paths), (None, Some(Vec::new())));
    }

    #[test]
    fn loopback_and_link_local_nameservers_are_skipped() {
        let text = "# stub\nnameserver 127.0.0.53\nnameserver 10.0.0.2\nnameserver fe80::1%eth0\noptions edns0\n";
        assert_eq!(reachable_nameservers(text), ["10.0.0.2"]);
    }
}
