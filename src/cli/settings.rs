//! Resolves the arguments and the environment once, and passes the result to the commands.
//!
//! Commands do not read environment variables themselves.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use etcetera::BaseStrategy;
use hoist_plan::shell;
use tokio_util::sync::CancellationToken;

use super::options::global::GlobalArguments;
use crate::bootstrap::pki::{CaAccess, Enrolment};
use crate::hosts::UnknownHostKeys;
use crate::hosts::openstack::CloudInputs;
use crate::ui::output::{Output, Stream};
use crate::ui::progress::{ProgressDisplay, ProgressMode};
use hoist_deploy::Operator;
use hoist_deploy::event::{Event, Events};
use hoist_engine::context::ContextInputs;
use hoist_engine::logins::{LoginProblem, Logins};

/// The environment of the process: variables and the working directory.
#[derive(Debug, Clone, Default)]
pub struct Environment {
    pub variables: BTreeMap<String, String>,
    pub directory: PathBuf,
}

impl Environment {
    /// Returns the environment of this process. Omits variables that are not UTF-8, because Compose
    /// files cannot name them.
    pub fn of_this_process() -> Self {
        let variables =
            std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let variables: BTreeMap<String, String> = variables.collect();
        let here = std::env::current_dir().unwrap_or_default();
        // If the shell entered the folder through a symbolic link, `PWD` has the link's name. Use
        // it, because the user knows the folder by this name.
        let given = variables
            .get("PWD")
            .map(PathBuf::from)
            .filter(|given| given.is_absolute());
        let same = |given: &PathBuf| {
            given
                .canonicalize()
                .ok()
                .is_some_and(|given| here.canonicalize().ok() == Some(given))
        };
        Environment {
            directory: given.filter(same).unwrap_or(here),
            variables,
        }
    }

    /// Returns a variable that is set and not empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.variables
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    /// Returns `XDG_RUNTIME_DIR` if this user can write there. WSL2 and `su` can leave it at a folder
    /// that is missing or belongs to another user.
    pub(super) fn runtime_directory(&self) -> Option<PathBuf> {
        let path = Path::new(self.get("XDG_RUNTIME_DIR")?);
        let folder = path.metadata().ok().filter(|found| found.is_dir())?;
        let is_own = folder.uid() == rustix::process::geteuid().as_raw();
        (is_own && folder.mode() & 0o700 == 0o700).then(|| path.to_owned())
    }
}

/// The resolved settings of a command.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The value of `-f`.
    pub files: Vec<PathBuf>,
    /// The value of `-p`.
    pub project_name: Option<String>,
    /// The value of `--env`, otherwise of `HOIST_ENV`.
    pub env: Option<String>,
    pub project_directory: Option<PathBuf>,
    /// The value of `--env-file`, otherwise of `COMPOSE_ENV_FILES`.
    pub env_files: Vec<PathBuf>,
    /// The value of `--profile`.
    pub profiles: Vec<String>,
    /// Whether warnings about Compose files are errors.
    pub strict: bool,
    /// Whether unused networks, volumes, configs and secrets are part of the project.
    pub all_resources: bool,
    /// The command must change nothing.
    pub dry_run: bool,
    /// Each question counts as agreed to.
    pub yes: bool,
    /// The value of `HOIST_WAIT`: the default of `--wait`.
    pub wait: bool,
    parallel: usize,
    progress_stream: Stream,
    pub progress: ProgressMode,
    pub environment: Environment,
    /// Hoist's state directory.
    pub state: PathBuf,
    /// Folder for the sockets of connections. Its path must be short, because the length of socket
    /// paths is limited.
    pub runtime: PathBuf,
    /// The only pools that a CI pipeline has keys for.
    pub(crate) pipeline_pools: Vec<String>,
    /// `HOIST_CREDENTIALS` only reads.
    pub(crate) is_viewer: bool,
    /// The pool that it reads.
    pub(crate) viewed: Option<super::viewed::ViewedPool>,
    /// The user's login name, and the machine's host name.
    user: String,
    machine: String,
    ansi: crate::ui::output::ColourChoice,
    context: ContextInputs,
    accept_new_host_keys: bool,
    adopt: bool,
    relay: bool,
    ca_access: CaAccess,
    ssh_timeout: Duration,
}

impl Settings {
    /// Resolves the arguments and the environment. Arguments take precedence.
    pub fn resolve(arguments: &GlobalArguments, mut environment: Environment) -> Self {
        // An environment file cannot set this variable, because the variable selects the
        // environment files.
        let env_files = if arguments.env_files.is_empty() {
            let given = environment.get("COMPOSE_ENV_FILES").unwrap_or_default();
            given
                .split(',')
                .filter(|file| !file.is_empty())
                .map(PathBuf::from)
                .collect()
        } else {
            arguments.env_files.clone()
        };
        if arguments.compatibility {
            environment
                .variables
                .insert(hoist_compose::Separator::VARIABLE.to_owned(), "true".to_owned());
        }
        let home = environment
            .get("HOME")
            .map_or_else(|| PathBuf::from("/"), PathBuf::from);
        let state = state_directory(&environment, &home);
        let runtime = environment.runtime_directory().map(|path| path.join("hoist"));
        Settings {
            files: arguments.files.clone(),
            project_name: arguments.project_name.clone(),
            env: (arguments.env.as_deref().or(environment.get("HOIST_ENV")))
                .filter(|name| !name.is_empty())
                .map(hoist_compose::overlay::preview::safe_name),
            project_directory: arguments
                .project_directory
                .clone()
                .filter(|path| !path.as_os_str().is_empty()),
            env_files,
            profiles: arguments.profiles.clone(),
            strict: arguments.strict,
            all_resources: arguments.all_resources,
            dry_run: arguments.dry_run,
            yes: arguments.yes,
            wait: environment.get("HOIST_WAIT").is_some_and(is_true),
            parallel: parallel(arguments.parallel),
            progress_stream: if arguments.progress_on_stdout {
                Stream::Stdout
            } else {
                Stream::Stderr
            },
            progress: arguments.progress.unwrap_or_default(),
            runtime: runtime.unwrap_or_else(|| state.join("run")),
            state,
            pipeline_pools: Vec::new(),
            is_viewer: false,
            viewed: None,
            user: user(&environment),
            machine: machine(&environment),
            ansi: arguments.ansi.unwrap_or_default(),
            context: docker_context(&environment, &home),
            accept_new_host_keys: arguments.accept_new_host_keys,
            adopt: arguments.adopt,
            relay: !arguments.no_relay,
            // Compose files must not be able to read the passphrase.
            ca_access: CaAccess::new(environment.variables.remove("HOIST_CA_PASSPHRASE")),
            ssh_timeout: Duration::from_secs(arguments.ssh_timeout),
            environment,
        }
    }

    /// Replaces the user and the folders of this machine by those of a CI pipeline.
    pub(super) fn act_as_pipeline(&mut self, name: &str, pools: Vec<String>, state: &Path) {
        (self.user, self.machine) = (name.to_owned(), Enrolment::PIPELINE.to_owned());
        (self.state, self.runtime) = (state.to_owned(), state.join("run"));
        self.pipeline_pools = pools;
    }

    /// Returns the name that a project has in the environment.
    pub(super) fn with_env(&self, project: &str) -> String {
        self.env
            .as_ref()
            .map_or(project.to_owned(), |env| format!("{project}-{env}"))
    }

    /// Returns `hoist` with the options that select this project.
    pub(crate) fn command_start(&self) -> String {
        let shown = |path: &PathBuf| path.display().to_string();
        let options: [(&str, Vec<String>); 6] = [
            ("--env", self.env.iter().cloned().collect()),
            ("-f", self.files.iter().map(shown).collect()),
            ("-p", self.project_name.iter().cloned().collect()),
            (
                "--project-directory",
                self.project_directory.iter().map(shown).collect(),
            ),
            ("--env-file", self.env_files.iter().map(shown).collect()),
            ("--profile", self.profiles.clone()),
        ];
        let mut command = "hoist".to_owned();
        for (option, values) in options {
            command.extend(values.iter().map(|value| format!(" {option} {}", shell::word(value))));
        }
        command
    }

    /// Returns the folder with the settings of the Docker client.
    pub fn docker_config(&self) -> &Path {
        &self.context.docker_config
    }

    /// Returns the output of the command.
    pub fn output(&self) -> Output {
        Output::standard(self.ansi, self.progress == ProgressMode::Quiet)
            .naming(self.env.as_deref())
            .agreeing(self.yes)
    }

    /// Returns the progress display for a command that changes something.
    pub fn progress(&self, output: &Output) -> ProgressDisplay {
        ProgressDisplay::start(self.progress, self.progress_stream, output)
    }

    /// Like [`Self::progress`]. With `timings`, it ends with the times of all phases and steps.
    pub fn timed_progress(&self, timings: bool, output: &Output) -> ProgressDisplay {
        match timings {
            true => (self.progress(output)).with_timings(self.progress, self.progress_stream, output),
            false => self.progress(output),
        }
    }

    /// Like [`Self::progress`], but never redraws: for commands that run until Ctrl-C.
    pub fn progress_in_lines(&self, output: &Output) -> ProgressDisplay {
        match self.progress {
            ProgressMode::Auto | ProgressMode::Live if !output.is_quiet() => {
                ProgressDisplay::start(ProgressMode::Plain, self.progress_stream, output)
            }
            _ => self.progress(output),
        }
    }

    /// Like [`Self::progress`]. With `quiet`, it shows only warnings.
    pub fn progress_unless(&self, quiet: bool, output: &Output) -> ProgressDisplay {
        match quiet {
            true => ProgressDisplay::start(ProgressMode::Quiet, Stream::Stderr, output),
            false => self.progress(output),
        }
    }

    /// Runs a command that changes something, and shows its progress.
    pub async fn with_progress<T>(
        &self,
        output: &Output,
        service_timeout: Option<u64>,
        command: impl AsyncFnOnce(&Operator) -> T,
    ) -> T {
        let progress = self.progress(output);
        let outcome = Box::pin(command(&self.operator(progress.events(), service_timeout))).await;
        progress.finish();
        outcome
    }

    /// Returns the operator for a deployment. The first Ctrl-C or `SIGTERM` asks it to stop at a
    /// point where the next run can continue.
    pub fn operator(&self, events: Events, service_timeout: Option<u64>) -> Operator {
        self.operator_until(events, service_timeout, super::interrupt::on_signals())
    }

    /// Returns the operator for a command that changes nothing. The first Ctrl-C ends it at once.
    pub fn read_only_operator(&self, output: &Output) -> Operator {
        let output = output.clone();
        let warnings = Events::new(move |event| {
            if let Event::Warning { message, hint } = event {
                output.warning(&message, hint.as_deref());
            }
        });
        Operator {
            read_only: true,
            ..self.operator_until(warnings, None, CancellationToken::new())
        }
    }

    /// Returns an operator without progress, which would mix with the output of containers. Ctrl-C
    /// asks it to stop.
    pub(crate) fn following_operator(&self, output: &Output) -> Operator {
        Operator {
            interrupt: super::interrupt::on_signals(),
            ..self.read_only_operator(output)
        }
    }

    /// Returns the operator for a command that handles signals itself.
    pub fn operator_until(
        &self,
        events: Events,
        service_timeout: Option<u64>,
        interrupt: CancellationToken,
    ) -> Operator {
        Operator {
            user: self.user.clone(),
            machine: self.machine.clone(),
            wait_for_lock: false,
            state: self.state.clone(),
            runtime: self.runtime.clone(),
            context: self.context.resolve().map_err(Arc::new),
            docker_config: self.context.docker_config.clone(),
            credentials: Arc::new(self.logins(events.clone())),
            build_environment: hoist_engine::BuildEnvironment {
                classic: self
                    .environment
                    .get("DOCKER_BUILDKIT")
                    .is_some_and(|value| !is_true(value)),
                ssh_agent: self.environment.get("SSH_AUTH_SOCK").map(PathBuf::from),
            },
            unknown_host_keys: match self.accept_new_host_keys {
                true => UnknownHostKeys::Accept(events.warnings()),
                false => UnknownHostKeys::Refuse,
            },
            adopt: self.adopt,
            relay: self.relay,
            ca_access: self.ca_access.clone(),
            clouds: CloudInputs {
                variables: self.environment.variables.clone(),
                directory: self.environment.directory.clone(),
                ask_password: Some(crate::ui::password::ask),
            },
            read_only: false,
            parallel: self.parallel,
            ssh_timeout: self.ssh_timeout,
            service_timeout: Duration::from_secs(service_timeout.unwrap_or(600)),
            events,
            interrupt,
            audit: Default::default(),
            read_ahead: Default::default(),
        }
    }

    /// Returns the logins of the Docker client. Their problems are warnings.
    fn logins(&self, events: Events) -> Logins {
        let search_path = self.environment.get("PATH").map(Into::into);
        let warn = move |problem: LoginProblem| {
            events.warn_with(problem.to_string(), problem.hint());
        };
        Logins::new(self.context.docker_config.join("config.json"), search_path, warn)
            .with_variable(self.environment.get("DOCKER_AUTH_CONFIG"))
    }
}

/// Returns whether the value of a variable turns a setting on.
pub(super) fn is_true(value: &str) -> bool {
    ["1", "t", "true", "y", "yes"].contains(&value.trim().to_ascii_lowercase().as_str())
}

/// Returns how many steps may run at the same time.
fn parallel(given: Option<i64>) -> usize {
    // Engines answer no faster with more requests.
    const DEFAULT: usize = 24;
    given.map_or(DEFAULT, |given| {
        usize::try_from(given)
            .ok()
            .filter(|given| *given > 0)
            .unwrap_or(usize::MAX)
    })
}

/// Returns `$XDG_STATE_HOME/hoist`, by default `~/.local/state/hoist`.
fn state_directory(environment: &Environment, home: &Path) -> PathBuf {
    let from_variable = environment
        .get("XDG_STATE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    let base = from_variable.or_else(|| etcetera::base_strategy::Xdg::new().ok()?.state_dir());
    base.unwrap_or_else(|| home.join(".local/state")).join("hoist")
}

/// Returns the user's login name.
fn user(environment: &Environment) -> String {
    let given = environment.get("USER").or_else(|| environment.get("LOGNAME"));
    given
        .map(str::to_owned)
        .or_else(|| {
            let id = rustix::process::geteuid().as_raw();
            name_of_user(&std::fs::read_to_string("/etc/passwd").ok()?, id)
        })
        // macOS and directory services keep their accounts elsewhere.
        .or_else(|| hoist_base::machine::ask("id", &["-un"]))
        .unwrap_or_else(|| "unknown".to_owned())
}

/// Returns the name of a user id from the text of `/etc/passwd`.
fn name_of_user(accounts: &str, id: u32) -> Option<String> {
    let id = id.to_string();
    let own = |line: &&str| line.split(':').nth(2) == Some(id.as_str());
    let line = accounts.lines().find(own)?;
    line.split(':').next().map(str::to_owned)
}

/// Returns the machine's host name, as `hostname` prints it.
fn machine(environment: &Environment) -> String {
    hoist_base::machine::host_name().unwrap_or_else(|| environment.get("HOSTNAME").unwrap_or("this machine").to_owned())
}

fn docker_context(environment: &Environment, home: &Path) -> ContextInputs {
    ContextInputs {
        docker_host: environment.get("DOCKER_HOST").map(str::to_owned),
        docker_context: environment.get("DOCKER_CONTEXT").map(str::to_owned),
        docker_config: environment
            .get("DOCKER_CONFIG")
            .map_or_else(|| home.join(".docker"), PathBuf::from),
        docker_tls_verify: environment.get("DOCKER_TLS_VERIFY").is_some(),
        docker_cert_path: environment.get("DOCKER_CERT_PATH").map(PathBuf::from),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(arguments: GlobalArguments, variables: &[(&str, &str)]) -> Settings {
        let variables = variables
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        Settings::resolve(
            &arguments,
            Environment {
                variables,
                directory: PathBuf::from("/project"),
            },
        )
    }

    #[test]
    fn unusable_runtime_directory_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let of = |path: &Path| {
            settings(
                GlobalArguments::default(),
                &[("XDG_RUNTIME_DIR", path.to_str().unwrap())],
            )
        };
        assert_eq!(of(folder.path()).runtime, folder.path().join("hoist"));
        let read_only = folder.path().join("read-only");
        std::os::unix::fs::DirBuilderExt::mode(&mut std::fs::DirBuilder::new(), 0o500)
            .create(&read_only)
            .unwrap();
        for unusable in [folder.path().join("missing"), read_only] {
            let settings = of(&unusable);
            assert_eq!(settings.runtime, settings.state.join("run"));
        }
    }

    #[test]
    fn env_file_options_override_compose_env_files() {
        let variables = [("COMPOSE_ENV_FILES", "a.env,,b.env")];
        let from_variable = settings(GlobalArguments::default(), &variables);
        assert_eq!(
            from_variable.env_files,
            [PathBuf::from("a.env"), PathBuf::from("b.env")]
        );
        let options = GlobalArguments {
            env_files: vec!["c.env".into()],
            ..GlobalArguments::default()
        };
        assert_eq!(settings(options, &variables).env_files, [PathBuf::from("c.env")]);
    }

    #[test]
    fn user_name_is_found_in_passwd() {
        let accounts = "root:x:0:0:root:/root:/bin/sh\nann:x:1000:1000:Ann:/home/ann:/bin/sh\n";
        assert_eq!(name_of_user(accounts, 1000).as_deref(), Some("ann"));
        assert_eq!(name_of_user(accounts, 10), None);
    }

    #[test]
    fn state_directory_follows_xdg_state_home() {
        let set = settings(
            GlobalArguments::default(),
            &[("XDG_STATE_HOME", "/var/state"), ("HOME", "/home/me")],
        );
        assert_eq!(set.state, PathBuf::from("/var/state/hoist"));
    }
}
