//! Reads the facts of a host and the files that earlier bootstraps left there.
//!
//! One call of `provision/facts.sh` collects everything and changes nothing. This module only
//! parses the output; others decide what it means.

use std::collections::BTreeMap;
use std::net::IpAddr;

use base64::Engine;

use super::ssh::session::{ScriptOutput, SshSession};
use super::{BootstrapError, BootstrapProgress, Facts, Interfaces, Sudo};
use crate::OnBootstrapProgress;

pub(super) const SCRIPT: &str = include_str!("../../../provision/facts.sh");

/// Everything that the script found on a host.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct HostSurvey {
    pub facts: Facts,
    pub state: BootstrapState,
}

/// The files and settings that earlier bootstraps left on the host.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct BootstrapState {
    /// Hoist's files on the host, by path.
    pub files: BTreeMap<String, InstalledFile>,
    /// The content of `daemon.json`; `None` if there is none.
    pub daemon_json: Option<String>,
    /// The record of the settings that bootstrap merged into `daemon.json`.
    pub daemon_settings: Option<String>,
    /// The host's address at which this SSH connection arrived.
    pub ssh_address: Option<IpAddr>,
    /// The addresses of the host's interfaces.
    pub addresses: Vec<IpAddr>,
    /// Whether the command line of the engine sets the MTU of its default bridge.
    pub mtu_option: bool,
    /// Whether it sets the driver or options of logs.
    pub log_option: bool,
    /// Whether it sets the firewall backend `nftables`, and nothing that lets Swarm mode accept that.
    pub nftables_option: bool,
    /// Whether no engine has run on the host yet.
    pub never_ran: bool,
    /// Whether the snap of Docker is installed.
    pub snap: bool,
    /// Whether an earlier run was interrupted.
    pub pending: bool,
    /// Whether the engine is in a cluster.
    pub in_cluster: bool,
    /// Where the engine's TCP socket listens, each a port or `address:port`.
    pub listen: Vec<String>,
    pub units: BTreeMap<String, UnitState>,
    /// Whether the program that loads AppArmor profiles is installed.
    pub apparmor_parser: bool,
    /// Whether the SELinux policy for containers is installed.
    pub container_selinux: bool,
    /// The record of the host's last successful test container.
    pub first_container: Option<String>,
    /// The version of the running engine, if its program was replaced since it started.
    pub replaced_version: Option<String>,
    /// An active firewall without a rule for the cluster's port: `ufw` or `firewalld`.
    pub firewall: Option<String>,
    /// Whether the engine has a TCP socket, and sshd would not forward its Unix socket instead.
    pub forbids_forwarding: bool,
    /// The groups of the login user.
    pub groups: Vec<String>,
    /// The message of sudo if it refused.
    pub sudo_error: Option<String>,
}

impl BootstrapState {
    /// Returns whether `daemon.json` requires client certificates on the TCP socket.
    pub fn has_tls(&self) -> bool {
        let text = self.daemon_json.as_deref().unwrap_or_default();
        let settings: Option<serde_json::Value> = serde_json::from_str(text).ok();
        settings.is_some_and(|settings| settings["tlsverify"] == true)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct InstalledFile {
    /// SHA-256 in hexadecimal.
    pub digest: String,
    /// The octal mode, such as `600`.
    pub mode: String,
    /// The owner's numeric user id.
    pub owner: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct UnitState {
    pub active: bool,
    pub enabled: bool,
}

/// Runs the script on the host and parses its output.
pub(super) async fn survey(
    session: &SshSession,
    host: &str,
    progress: OnBootstrapProgress<'_>,
) -> Result<HostSurvey, BootstrapError> {
    progress(BootstrapProgress::ReadingFacts);
    let output = session.run("reading facts", SCRIPT).await?;
    parse(&output).ok_or_else(|| {
        let last_line = output.last_lines(1).pop();
        let reason = last_line.as_deref().unwrap_or("the host returned no output");
        output.failure(host, "reading facts", reason)
    })
}

/// Parses the script's output; `None` if the script did not finish.
fn parse(output: &ScriptOutput) -> Option<HostSurvey> {
    if !output.success() {
        return None;
    }
    let mut values: BTreeMap<&str, &str> = BTreeMap::new();
    let mut state = BootstrapState::default();
    let mut interfaces = Interfaces::default();
    for (key, value) in output.stdout.lines().filter_map(|line| line.split_once('=')) {
        match key {
            "mode" => {
                let mut words = value.splitn(3, ' ');
                let (mode, owner, path) = (words.next()?, words.next()?, words.next()?);
                let existing = state.files.entry(path.to_string()).or_default();
                (existing.mode, existing.owner) = (mode.to_string(), owner.to_string());
            }
            "digest" => {
                let (digest, path) = value.split_once("  ")?;
                state.files.entry(path.to_string()).or_default().digest = digest.to_string();
            }
            "unit" => {
                let mut words = value.split(' ');
                let name = words.next()?.to_string();
                let unit = UnitState {
                    active: words.next() == Some("active"),
                    enabled: words.next() == Some("enabled"),
                };
                state.units.insert(name, unit);
            }
            "daemon_json" => state.daemon_json = Some(decode(value)?),
            "daemon_settings" => state.daemon_settings = Some(decode(value)?),
            "ssh_address" => state.ssh_address = value.parse().ok(),
            "address" => state.addresses.extend(value.parse::<IpAddr>()),
            "listen" => state.listen.push(value.to_owned()),
            "interface" => interfaces.add_address(value),
            "route" => interfaces.add_route(value),
            _ => {
                values.insert(key, value.trim());
            }
        }
    }
    let text = |key: &str| values.get(key).map(ToString::to_string).unwrap_or_default();
    let present = |key: &str| {
        values
            .get(key)
            .filter(|value| !value.is_empty())
            .map(ToString::to_string)
    };
    let kib = |key: &str| values.get(key).and_then(|value| value.parse::<u64>().ok()).unwrap_or(0) * 1024;
    state.pending = values.contains_key("pending");
    state.mtu_option = values.contains_key("mtu_option");
    state.log_option = values.contains_key("log_option");
    state.nftables_option = values.contains_key("nftables_option");
    state.never_ran = values.contains_key("never_ran");
    state.forbids_forwarding = values.contains_key("forbids_forwarding");
    state.snap = values.contains_key("snap");
    state.in_cluster = values.contains_key("in_cluster");
    state.apparmor_parser = values.contains_key("apparmor_parser");
    state.container_selinux = values.contains_key("container_selinux");
    state.first_container = present("first_container");
    state.replaced_version = present("replaced_version");
    state.firewall = present("firewall");
    state.groups = text("groups").split_whitespace().map(str::to_string).collect();
    state.sudo_error = present("sudo_said");
    let facts = Facts {
        distribution: text("distribution"),
        distribution_version: text("distribution_version"),
        package_manager: present("package_manager"),
        architecture: text("architecture"),
        kernel: text("kernel"),
        user: text("user"),
        sudo: match *values.get("sudo")? {
            "root" => Sudo::Root,
            "passwordless" => Sudo::Passwordless,
            "missing" => Sudo::Missing,
            _ => Sudo::AsksForPassword,
        },
        systemd: values.contains_key("systemd"),
        ipvs: values.contains_key("ipvs"),
        esp: values.contains_key("esp"),
        apparmor: values.contains_key("apparmor"),
        selinux: present("selinux"),
        cgroup_version: if values.get("cgroup_version") == Some(&"2") {
            2
        } else {
            1
        },
        free_disk: kib("free_disk_kib"),
        memory: kib("memory_kib"),
        hostname: text("hostname"),
        private_address: present("private_address").and_then(|address| address.parse().ok()),
        interfaces,
        docker_version: present("docker_version"),
    };
    Some(HostSurvey { facts, state })
}

/// Decodes Base64 (RFC 4648, section 4) to text.
fn decode(text: &str) -> Option<String> {
    let bytes = base64::engine::general_purpose::STANDARD.decode(text).ok()?;
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output_of(stdout: &str) -> ScriptOutput {
        ScriptOutput {
            status: Some(0),
            stdout: stdout.to_string(),
            stderr: String::new(),
        }
    }

    #[test]
    fn facts_of_a_new_host_are_parsed() {
        let survey = parse(&output_of(
            "package_manager=apt\ndistribution=debian\ndistribution_version=12\narchitecture=x86_64\nkernel=6.1\nhostname=web-1\n\
             user=debian\ngroups=debian adm\nsystemd=yes\ncgroup_version=2\nmemory_kib=1024\nprivate_address=10.0.0.5\n\
             free_disk_kib=2048\nsudo=passwordless\nunit=docker.service inactive not-found\n",
        ))
        .unwrap();
        assert_eq!(survey.facts.sudo, Sudo::Passwordless);
        assert_eq!(survey.facts.free_disk, 2048 * 1024);
        assert_eq!(survey.facts.private_address, Some("10.0.0.5".parse().unwrap()));
        assert_eq!(survey.facts.docker_version, None);
        assert!(!survey.facts.ipvs && survey.facts.systemd);
        assert_eq!(survey.state.groups, ["debian", "adm"]);
        assert_eq!(survey.state.units["docker.service"], UnitState::default());
    }

    #[test]
    fn state_of_a_bootstrapped_host_is_parsed() {
        let survey = parse(&output_of(
            "sudo=root\nmode=600 0 /etc/hoist/pki/ca.pem\ndigest=abc  /etc/hoist/pki/ca.pem\ndaemon_json=eyJhIjogMX0K\npending=yes\nin_cluster=yes\n\
             listen=2376\n\
             unit=docker.service active enabled\nunit=docker-tcp.socket active disabled\n",
        ))
        .unwrap();
        assert_eq!(survey.state.daemon_json.as_deref(), Some("{\"a\": 1}\n"));
        assert!(survey.state.pending && survey.state.in_cluster && !survey.state.has_tls());
        assert_eq!(survey.state.listen, ["2376"]);
        let key = &survey.state.files["/etc/hoist/pki/ca.pem"];
        assert_eq!(
            (key.mode.as_str(), key.owner.as_str(), key.digest.as_str()),
            ("600", "0", "abc")
        );
        assert!(survey.state.units["docker.service"].enabled && !survey.state.units["docker-tcp.socket"].enabled);
    }

    #[test]
    fn security_modules_and_their_tools_are_parsed() {
        let parsed = |lines: &str| parse(&output_of(&format!("sudo=root\n{lines}"))).unwrap();
        let debian = parsed("apparmor=yes\n");
        assert!(debian.facts.apparmor && !debian.state.apparmor_parser);
        assert_eq!(debian.facts.selinux, None);
        let fedora = parsed("selinux=enforcing\ncontainer_selinux=yes\nfirewall=firewalld\n");
        assert!(!fedora.facts.apparmor && fedora.state.container_selinux);
        assert_eq!(fedora.facts.selinux.as_deref(), Some("enforcing"));
        assert_eq!(fedora.state.firewall.as_deref(), Some("firewalld"));
        let neither = parsed("apparmor_parser=yes\nfirst_container=abc docker=28.0.1 kernel=6.1\n");
        assert!(!neither.facts.apparmor && neither.state.apparmor_parser);
        assert_eq!(
            neither.state.first_container.as_deref(),
            Some("abc docker=28.0.1 kernel=6.1")
        );
    }

    /// Runs the script on this machine, with `files` in place of the kernel's files.
    fn survey_with_kernel_files(files: &[(&str, &str)]) -> HostSurvey {
        let root = tempfile::tempdir().unwrap();
        for (path, content) in files {
            let path = root.path().join(path.trim_start_matches('/'));
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        let mut script = SCRIPT.to_string();
        for path in ["/sys/module/apparmor", "/sys/kernel/security", "/sys/fs/selinux"] {
            assert!(script.contains(path), "the script no longer reads {path}");
            script = script.replace(path, &format!("{}{path}", root.path().display()));
        }
        let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
        parse(&ScriptOutput {
            status: output.status.code(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        })
        .unwrap()
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "runs a script for Linux hosts")]
    fn script_detects_the_enabled_security_module() {
        let profiles = ("/sys/kernel/security/apparmor/profiles", "");
        let enabled = |answer| ("/sys/module/apparmor/parameters/enabled", answer);
        let enforce = |answer| ("/sys/fs/selinux/enforce", answer);
        for (files, apparmor, selinux) in [
            (vec![profiles, enabled("Y\n")], true, None),
            (vec![profiles, enabled("N\n")], false, None),
            // A container that acts as a host sees the module's parameter, but not its file system.
            (vec![enabled("Y\n")], false, None),
            (vec![], false, None),
            (vec![enforce("1")], false, Some("enforcing")),
            (vec![enforce("0")], false, Some("permissive")),
        ] {
            let facts = survey_with_kernel_files(&files).facts;
            assert_eq!(facts.apparmor, apparmor, "{files:?}");
            assert_eq!(facts.selinux.as_deref(), selinux, "{files:?}");
        }
    }

    #[test]
    fn incomplete_output_is_rejected() {
        assert_eq!(parse(&output_of("distribution=debian\n")), None);
    }

    #[test]
    fn base64_is_decoded() {
        assert_eq!(decode("aGVsbG8=").as_deref(), Some("hello"));
        assert_eq!(decode("aGVsbG8h").as_deref(), Some("hello!"));
        assert_eq!(decode("").as_deref(), Some(""));
        assert_eq!(decode("a b"), None);
    }
}
