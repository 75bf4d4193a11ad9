//! Provides a user of the OpenStack lab, with a home folder, an SSH key and a project folder.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use hoist_test_support::{CommandResult, Running, SshLogin, isolate, run, user_folder, wait_for, write_ssh_key};
use tempfile::TempDir;

use crate::shared::cloud::{Cloud, OUTSIDER, inside};

/// The pool of all tests that write their own Compose file.
pub const POOL: &str = "trial";

/// With `install: never`, bootstrap rejects a bare server. Most of these tests stop there, because
/// all resources in the cloud exist by then.
pub const STOPS_AT_DOCKER: &str = "x-pool: {name: trial, docker: {install: never}}";

pub struct Lab {
    pub cloud: Cloud,
    folder: TempDir,
    variables: Vec<(String, String)>,
}

impl Lab {
    /// Creates a user with an empty cloud and an empty project folder.
    pub fn new() -> Lab {
        let folder = user_folder();
        for part in ["project", "home/.ssh"] {
            fs::create_dir_all(folder.path().join(part)).unwrap();
        }
        write_ssh_key(&folder.path().join("home/.ssh/id_ed25519"));
        let cloud = Cloud::empty();
        let clouds = cloud.state.join("clouds.yaml");
        Lab {
            cloud,
            folder,
            variables: vec![("OS_CLIENT_CONFIG_FILE".into(), clouds.to_str().unwrap().into())],
        }
    }

    /// Creates a user with this Compose file. See [`Lab::write`].
    pub fn with(compose: &str) -> Lab {
        let lab = Lab::new();
        lab.write(compose);
        lab
    }

    /// Writes the Compose file and adds the cloud settings that all tests share.
    pub fn write(&self, compose: &str) {
        let text = format!(
            "name: trial\nx-openstack:\n  cloud: lab\n  image: debian-12\n  flavor: m1.small\n  \
             network: {{name: app, cidr: 10.20.0.0/24, dns: [{}], router: {{external: public}}}}\n  \
             floating_ip: public\n  allow: [10.20.0.1/32]\n{compose}",
            name_server()
        );
        self.write_file("project/compose.yaml", &text);
    }

    pub fn read(&self) -> String {
        fs::read_to_string(self.folder.path().join("project/compose.yaml")).unwrap()
    }

    /// Replaces a text that the Compose file must contain.
    #[track_caller]
    pub fn edit(&self, old: &str, new: &str) {
        assert!(self.read().contains(old), "no `{old}` in {}", self.read());
        self.write_file("project/compose.yaml", &self.read().replace(old, new));
    }

    /// Runs `hoist`, which must succeed and print these texts.
    #[track_caller]
    pub fn says(&self, arguments: &[&str], parts: &[&str]) {
        let output = self.succeed(arguments);
        assert!(parts.iter().all(|part| output.contains(part)), "{parts:?}: {output}");
    }

    /// Returns a command for another program of the same user, in the project's folder.
    pub fn program(&self, program: &str) -> Command {
        let mut command = inside(program);
        isolate(&mut command, self.folder.path())
            .current_dir(self.folder.path().join("project"))
            .envs(self.variables.iter().cloned());
        command
    }

    pub fn write_file(&self, name: &str, text: &str) {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub fn home(&self) -> PathBuf {
        self.folder.path().join("home")
    }

    /// Sets an environment variable for all further commands.
    pub fn set(&mut self, name: &str, value: &str) {
        self.unset(name);
        self.variables.push((name.into(), value.into()));
    }

    pub fn unset(&mut self, name: &str) {
        self.variables.retain(|(known, _)| known != name);
    }

    /// Returns a `hoist` command that runs in a folder next to the home folder, such as `project`.
    pub fn command_in(&self, folder: &str, arguments: &[&str]) -> Command {
        let mut command = self.program(env!("CARGO_BIN_EXE_hoist"));
        command
            .args(["--progress", "plain"])
            .args(arguments)
            .current_dir(self.folder.path().join(folder));
        command
    }

    pub fn hoist(&self, arguments: &[&str]) -> CommandResult {
        run(&mut self.command_in("project", arguments))
    }

    /// Runs `hoist` and returns its output. The test fails if the command fails.
    #[track_caller]
    pub fn succeed(&self, arguments: &[&str]) -> String {
        self.hoist(arguments).succeeds().output()
    }

    /// Runs `hoist` and returns its output. The test fails if the command succeeds.
    #[track_caller]
    pub fn fail(&self, arguments: &[&str]) -> String {
        let result = self.hoist(arguments);
        assert_ne!(result.code, Some(0), "{result}");
        result.output()
    }

    /// Starts `hoist` without waiting for its end.
    pub fn begin(&self, arguments: &[&str]) -> Running {
        Running::start(&mut self.command_in("project", arguments))
    }

    /// Runs `up` with [`STOPS_AT_DOCKER`]. Asserts that only the missing Docker is an error, and
    /// returns the output.
    #[track_caller]
    pub fn up_to_docker(&self) -> String {
        let messages = self.fail(&["up"]);
        let errors = messages.matches("error: ").count();
        let refused = messages
            .matches("Docker is not installed, and `install: never` is set")
            .count();
        // Each error appears twice: in the progress of the host and in the final message.
        assert!(errors > 0 && refused == 2 * errors, "{messages}");
        messages
    }

    /// Removes the pool with its hosts, and asserts that the cloud is empty.
    #[track_caller]
    pub fn remove_all(&self) {
        self.succeed(&["down", "-v", "--hosts"]);
        assert!(self.cloud.is_empty(), "{:#}", self.cloud.inventory());
    }

    /// Runs a shell script on a server with `ssh`, without Hoist, and returns its stdout.
    #[track_caller]
    pub fn on(&self, address: &str, script: &str) -> String {
        let login = SshLogin {
            address,
            user: "debian",
            key: &self.home().join(".ssh/id_ed25519"),
            known_hosts: None,
        };
        let mut command = inside("ssh");
        run(command.args(login.arguments(script))).succeeds().stdout.clone()
    }
}

/// Returns the name server of this machine, which the servers need to install packages.
pub fn name_server() -> String {
    let known = fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let mut servers = known.lines().filter_map(|line| line.strip_prefix("nameserver "));
    servers.next().unwrap_or("127.0.0.1").trim().to_owned()
}

/// Returns the absolute path of a folder in the repository.
pub fn repository(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)
}

/// Requests the page for up to 30 seconds until it is available.
pub fn page(address: &str) -> String {
    let request = || {
        let mut curl = inside("curl");
        curl.args(["--silent", "--fail", "--max-time", "10", "--interface", OUTSIDER]);
        let result = run(curl.arg(format!("http://{address}/")));
        if result.code == Some(0) {
            Ok(result.stdout)
        } else {
            Err(result.to_string())
        }
    };
    wait_for("the page", Duration::from_secs(30), request).0
}
