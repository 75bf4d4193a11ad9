//! Provides a project folder, and runs `hoist` in it like a user does.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::cleanup::Cleanup;
use crate::command::{CommandResult, run};
use crate::docker::{docker, docker_command, inspected, json};
use crate::environment::{isolate, user_folder};
use crate::local_host::LocalHost;
use crate::running::{Running, send_signal};

/// A project and its user, with separate state and settings.
#[derive(Debug)]
pub struct Project {
    /// The name of the project and of its pool, unique on this machine.
    pub name: String,
    /// What to remove from the engine of this machine at the end of the test.
    pub cleanup: Cleanup,
    hoist: PathBuf,
    pool: Option<String>,
    naming: Naming,
    user: TempDir,
    state: PathBuf,
    variables: Vec<(String, String)>,
}

/// How commands get the project's name.
#[derive(Debug)]
enum Naming {
    Variable,
    Option,
}

impl Project {
    /// Creates an empty project folder. `hoist` is the path of the built program, which only
    /// integration tests know: `env!("CARGO_BIN_EXE_hoist")`.
    pub fn new(hoist: &str, test: &str) -> Project {
        let user = user_folder();
        std::fs::create_dir(user.path().join("project")).unwrap();
        Project {
            name: format!("t-{test}-{}", std::process::id()),
            cleanup: Cleanup::default(),
            hoist: hoist.into(),
            pool: None,
            naming: Naming::Variable,
            state: user.path().join("state"),
            user,
            variables: Vec::new(),
        }
    }

    /// Passes the project's name with `-p`, not with `COMPOSE_PROJECT_NAME`. Commands then need no
    /// Compose file, and `down` removes all resources with the project's name.
    pub fn named_by_option(self) -> Project {
        Project {
            naming: Naming::Option,
            ..self
        }
    }

    /// Removes the resources of the project and of its pool from the engine of this machine at the
    /// end of the test.
    pub fn removed_at_end(self) -> Project {
        let label = format!("com.docker.compose.project={}", self.name);
        self.cleanup.label(&label).pool(&self.name);
        self
    }

    /// Uses an existing pool, and the state folder of its operator.
    pub fn on_pool(self, pool: &str, state: &Path) -> Project {
        Project {
            pool: Some(pool.to_owned()),
            state: state.to_owned(),
            ..self
        }
    }

    /// Returns the name of the project's pool.
    pub fn pool(&self) -> &str {
        self.pool.as_deref().unwrap_or(&self.name)
    }

    /// Returns the project folder.
    pub fn folder(&self) -> PathBuf {
        self.user.path().join("project")
    }

    /// Returns the path of a file in the project folder.
    pub fn path(&self, file: &str) -> PathBuf {
        self.folder().join(file)
    }

    /// Writes a file in the project folder.
    pub fn write(&self, file: &str, text: &str) {
        let path = self.path(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    /// Writes the Compose file.
    pub fn compose(&self, text: &str) {
        self.write("compose.yaml", text);
    }

    /// Copies the content of a folder to the project folder.
    pub fn copy_folder(&self, from: &Path) {
        copy(from, &self.folder());
    }

    /// Returns the folder for the state of this user (`XDG_STATE_HOME`).
    pub fn state(&self) -> &Path {
        &self.state
    }

    /// Returns the folder with the pool's credentials of this user: `ca.pem`, `cert.pem`, `key.pem`
    /// and others.
    pub fn keys(&self) -> PathBuf {
        self.state.join("hoist/pools").join(self.pool())
    }

    /// Switches to the state folder of another operator, which is empty at first. The first operator
    /// has the name `state`.
    pub fn forget_state(&mut self, name: &str) {
        self.state = self.user.path().join(name);
    }

    /// Switches to the state folder of a new operator, whose request the current one approves.
    #[track_caller]
    pub fn enrol(&mut self, name: &str) {
        let holder = self.state.display().to_string();
        self.forget_state(name);
        let printed = self.hoist(&["hosts", "trust", "--name", name]);
        let approve = [
            "hosts",
            "trust",
            "--approve",
            printed.split_whitespace().last().unwrap(),
        ];
        self.run_with(&[("XDG_STATE_HOME", &holder)], &approve).succeeds();
    }

    /// Runs the first new command that each output suggests, apart from `logs`, until `is_done`. Allows
    /// three commands, and returns them.
    #[track_caller]
    pub fn follow_hints(&self, mut last: CommandResult, is_done: impl Fn() -> bool) -> Vec<String> {
        let (mut followed, failed) = (Vec::<String>::new(), last.command.clone());
        while !is_done() {
            assert!(followed.len() < 3, "{followed:?} do not help: {last}");
            let text = if last.code == Some(0) {
                last.output()
            } else {
                format!("{}{}", last.stdout, last.error())
            };
            let commands = text
                .split("hoist ")
                .skip(1)
                .filter_map(|rest| rest.split(['`', '\n']).next());
            let mut new = commands.filter(|words| {
                !words.starts_with("logs") && !failed.ends_with(words) && !followed.iter().any(|own| own == words)
            });
            let words = new
                .next()
                .unwrap_or_else(|| panic!("no hint after {followed:?}: {last}"))
                .to_owned();
            last = self.run(&words.split_whitespace().collect::<Vec<_>>());
            followed.push(words);
        }
        followed
    }

    /// Lets all further commands run another build of `hoist`.
    pub fn use_program(&mut self, hoist: &str) {
        self.hoist = hoist.into();
    }

    /// Sets an environment variable for all further commands.
    pub fn set(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Gives `ssh` these settings and its own `ssh/known_hosts` next to the project folder. OpenSSH
    /// ignores `HOME`, so a script in `PATH` passes them.
    pub fn configure_ssh(&mut self, settings: &str) {
        let folder = self.user.path().join("ssh").display().to_string();
        let configuration = format!("UserKnownHostsFile {folder}/known_hosts\n{settings}\n");
        self.write("../ssh/config", &configuration);
        let script = format!("#!/bin/sh\nPATH=${{PATH#*:}}\nexec ssh -F '{folder}/config' \"$@\"\n");
        self.write("../ssh/ssh", &script);
        std::fs::set_permissions(self.path("../ssh/ssh"), std::fs::Permissions::from_mode(0o755)).unwrap();
        self.set("PATH", &format!("{folder}:{}", std::env::var("PATH").unwrap()));
    }

    /// Returns a `hoist` command that runs in the project folder.
    pub fn command(&self, words: &[&str]) -> Command {
        self.command_of(&self.name, words)
    }

    /// Returns a `hoist` command for another project in the same folder.
    pub fn command_of(&self, project: &str, words: &[&str]) -> Command {
        let mut command = Command::new(&self.hoist);
        isolate(&mut command, self.user.path())
            .current_dir(self.folder())
            .env("XDG_STATE_HOME", &self.state);
        match self.naming {
            Naming::Variable => command.env("COMPOSE_PROJECT_NAME", project),
            Naming::Option => command.args(["-p", project]),
        };
        command.args(words).envs(self.variables.iter().cloned());
        command
    }

    /// Runs `hoist` until it ends, with any exit code, and prints its output.
    #[track_caller]
    pub fn run(&self, words: &[&str]) -> CommandResult {
        self.run_with(&[], words)
    }

    /// Runs `hoist` with these environment variables. See [`Project::run`].
    #[track_caller]
    pub fn run_with(&self, variables: &[(&str, &str)], words: &[&str]) -> CommandResult {
        shown(run(self.command(words).envs(variables.iter().copied())))
    }

    /// Runs `hoist` and returns its stdout. The test fails if the command fails.
    #[track_caller]
    pub fn hoist(&self, words: &[&str]) -> String {
        self.run(words).succeeds().stdout.clone()
    }

    /// Runs `hoist`, asserts the exit code, and returns stderr.
    #[track_caller]
    pub fn stderr_of(&self, code: i32, words: &[&str]) -> String {
        self.run(words).exits(code).stderr.clone()
    }

    /// Runs `hoist` and parses its stdout as JSON.
    #[track_caller]
    pub fn hoist_json(&self, words: &[&str]) -> Value {
        json(&self.hoist(words))
    }

    /// Returns the objects of `hoist ps --format json` with these further arguments.
    #[track_caller]
    pub fn ps(&self, words: &[&str]) -> Vec<Value> {
        self.run(&[&["ps", "--format", "json"], words].concat())
            .succeeds()
            .json_lines()
    }

    /// Runs `hoist`, calls `act` with the process id when stderr contains `words`, and waits until
    /// `hoist` ends.
    #[track_caller]
    pub fn act_when(&self, words: &str, arguments: &[&str], act: impl FnOnce(u32)) -> CommandResult {
        let mut running = Running::start(&mut self.command(arguments));
        if !running.read_until(|line| line.contains(words)) {
            panic!("`{words}` was not printed: {}", running.wait());
        }
        act(running.id());
        shown(running.wait())
    }

    /// Runs `hoist`, sends `signal` when stderr contains `words`, and waits until `hoist` ends. The
    /// test fails if this takes 10 seconds or more after the signal.
    #[track_caller]
    pub fn signal_when(&self, words: &str, signal: &str, arguments: &[&str]) -> CommandResult {
        let mut signalled = Instant::now();
        let result = self.act_when(words, arguments, |id| {
            send_signal(id, signal);
            signalled = Instant::now();
        });
        let took = signalled.elapsed();
        assert!(took < Duration::from_secs(10), "{took:.1?} after the signal: {result}");
        result
    }

    /// Lists the existing local hosts of the pool, found by their labels.
    pub fn hosts(&self) -> Vec<LocalHost> {
        self.hosts_later()()
    }

    /// Returns a function that lists the hosts that exist when it is called, also in another
    /// thread.
    pub fn hosts_later(&self) -> impl Fn() -> Vec<LocalHost> + Send + use<> {
        let (pool, name, keys) = (self.pool().to_owned(), self.name.clone(), self.keys());
        move || LocalHost::of_pool(&pool, &name, &keys)
    }

    /// Lists the containers of a service on the engine of this machine. They are sorted by their
    /// number as text, so 10 comes before 2.
    pub fn local_containers(&self, service: &str) -> Vec<Value> {
        let project = format!("label=com.docker.compose.project={}", self.name);
        let service = format!("label=com.docker.compose.service={service}");
        let filters = ["--filter", &project, "--filter", &service];
        let ids = docker(&[&["ps", "--all", "--quiet"], &filters[..]].concat());
        let mut found = inspected(&ids, docker_command(&[]));
        found.sort_by_key(|container| container["Config"]["Labels"]["com.docker.compose.container-number"].to_string());
        found
    }
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// Prints a result, which the output of a failed test contains.
#[expect(clippy::print_stdout, reason = "the test harness collects this output")]
fn shown(result: CommandResult) -> CommandResult {
    println!("{result}");
    result
}
