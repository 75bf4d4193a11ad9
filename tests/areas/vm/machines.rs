//! Provides virtual machines with Debian's own kernel. `tests/virtual-machines/up` boots
//! them, and they are removed when dropped.
//!
//! The tests check results on the machines over SSH, not with Hoist.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use hoist_test_support::{CommandResult, SshLogin, isolated, run, wait_for};

/// Prints a value that changes with each boot of the kernel.
pub const BOOT_ID: &str = "cat /proc/sys/kernel/random/boot_id";

/// A virtual machine.
pub struct Machine {
    pub name: String,
    pub address: String,
    /// The SSH host key in the format of `x-hosts`: `ssh-ed25519 AAAA…`.
    pub host_key: String,
    folder: PathBuf,
}

pub struct Machines {
    pub all: Vec<Machine>,
    /// Whether the machines remain from a failed run, in the state that it left.
    pub kept: bool,
}

impl Machines {
    /// Boots the machines, or reuses those that a failed run with `VM_KEEP` left.
    /// `systems` has a word for each machine, such as `12-bare` or `13-docker`.
    pub fn boot(systems: &str, mtu: u16) -> Machines {
        let folder = folder();
        let boot_before = std::fs::read_to_string(folder.join("vm-1.pid")).ok();
        let up = Command::new(script("up"))
            .env("VM_SYSTEMS", systems)
            .env("VM_MTU", mtu.to_string())
            .status()
            .unwrap();
        assert!(up.success(), "the machines do not boot: {up}");
        let known = std::fs::read_to_string(folder.join("known_hosts")).unwrap();
        let machines = known.lines().enumerate().map(|(index, line)| {
            let (address, host_key) = line.split_once(' ').unwrap();
            Machine {
                name: format!("vm-{}", index + 1),
                address: address.to_owned(),
                host_key: host_key.to_owned(),
                folder: folder.clone(),
            }
        });
        let boot_now = std::fs::read_to_string(folder.join("vm-1.pid")).ok();
        Machines {
            all: machines.collect(),
            kept: boot_before.is_some() && boot_before == boot_now,
        }
    }

    /// Returns a folder for the operator's state that lasts as long as the machines.
    pub fn state(&self) -> PathBuf {
        self.all[0].folder.join("state")
    }

    /// Returns the two addresses that this machine has in their network.
    pub fn own_addresses(&self) -> [String; 2] {
        let (network, _) = self.all[0].address.rsplit_once('.').unwrap();
        [1, 2].map(|number| format!("{network}.{number}"))
    }

    /// Returns the `x-hosts` group with all machines.
    pub fn group(&self) -> String {
        let entries = self.all.iter().map(|machine| {
            format!(
                "{{host: {}, user: debian, identity_file: {}, host_key: \"{}\"}}",
                machine.address,
                machine.folder.join("key").display(),
                machine.host_key
            )
        });
        format!("{{ssh: [{}]}}", entries.collect::<Vec<_>>().join(", "))
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        if std::thread::panicking() && std::env::var_os("VM_KEEP").is_some() {
            println!("the machines are kept; {} removes them", script("down").display());
            return;
        }
        let down = Command::new(script("down")).status();
        if !std::thread::panicking() {
            assert!(down.unwrap().success(), "the machines cannot be removed");
        }
    }
}

impl Machine {
    /// Runs a shell command as root and returns its stdout. The test fails if the command fails.
    #[track_caller]
    pub fn root(&self, command: &str) -> String {
        self.try_root(command)
            .unwrap_or_else(|reason| panic!("{}: {command}: {reason}", self.name))
    }

    /// Returns the arguments with which `ssh` runs a command as root.
    fn arguments(&self, command: &str) -> Vec<OsString> {
        let quoted = format!("'{}'", command.replace('\'', r"'\''"));
        let login = SshLogin {
            address: &self.address,
            user: "debian",
            key: &self.folder.join("key"),
            known_hosts: Some(&self.folder.join("known_hosts")),
        };
        login.arguments(&format!("sudo sh -c {quoted}"))
    }

    /// Adds a package source with the engine of `HOSTS_DOCKER`, if that is set.
    pub fn offer_chosen_engine(&self) {
        let pipe = r#"[ -z "${HOSTS_DOCKER-}" ] || "$0" "$HOSTS_DOCKER" | ssh "$@""#;
        let mut bash = Command::new("bash");
        bash.args(["-o", "pipefail", "-c", pipe])
            .arg(script("../../setup/images/docker-package"));
        run(bash.args(self.arguments("tar -xC /"))).succeeds();
    }

    /// Runs a shell command as root, with the output of a program of this machine as its input.
    #[track_caller]
    pub fn pipe(&self, source: &mut Command, command: &str) {
        let mut source = source.stdout(Stdio::piped()).spawn().unwrap();
        let input = source.stdout.take().unwrap();
        let result = run(isolated(Command::new("ssh")).args(self.arguments(command)).stdin(input));
        let status = source.wait().unwrap();
        assert!(status.success(), "the source ended with {status}: {result}");
        result.succeeds();
    }

    /// Runs a shell command as root. The exit code can have any value.
    pub fn run(&self, command: &str) -> CommandResult {
        run(isolated(Command::new("ssh")).args(self.arguments(command)))
    }

    pub fn try_root(&self, command: &str) -> Result<String, String> {
        let result = self.run(command);
        if result.code == Some(0) {
            Ok(result.stdout.trim().to_owned())
        } else {
            Err(result.to_string())
        }
    }

    /// Returns the ids of the running containers of a Swarm service.
    pub fn containers(&self, service: &str) -> Vec<String> {
        let ids = self.root(&format!(
            "docker ps --quiet --filter label=com.docker.swarm.service.name={service}"
        ));
        ids.lines().map(str::to_owned).collect()
    }

    /// Sets the bridge's end of the machine's cable `up` or `down`.
    pub fn set_link(&self, state: &str) {
        let mut link = Command::new(script("link"));
        run(link.args([self.name.trim_start_matches("vm-"), state])).succeeds();
    }

    /// Reboots the machine and waits until it answers SSH again. Returns the elapsed time.
    pub fn reboot(&self) -> Duration {
        let before = self.root(BOOT_ID);
        // The reboot closes the SSH connection, so this command may fail.
        let _ = self.try_root("systemctl reboot");
        let (_, took) = wait_for("the machine is back", Duration::from_secs(600), || {
            match self.try_root(BOOT_ID) {
                Ok(now) if now != before => Ok(()),
                Ok(_) => Err("the machine has not stopped yet".to_owned()),
                Err(reason) => Err(reason),
            }
        });
        took
    }
}

fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/virtual-machines")
        .join(name)
}

/// Returns the folder of the machines, which `tests/virtual-machines/settings` defines.
fn folder() -> PathBuf {
    let mut bash = Command::new("bash");
    bash.args(["-c", ". \"$0\"; printf %s \"$VM_FOLDER\""]);
    let result = run(bash.arg(script("settings")));
    PathBuf::from(&result.succeeds().stdout)
}
