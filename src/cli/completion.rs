//! Implements `hoist completion`, and completes command lines for the shell.
//!
//! The printed script calls `hoist` again for each completion, with `COMPLETE` in its environment.
//! [`answer`] handles these calls.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use clap::{Args, CommandFactory, FromArgMatches, ValueEnum};
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};
use clap_complete::env::{Bash, CompleteEnv, EnvCompleter, Fish, Shells, Zsh};

use super::Arguments;
use super::error::CliError;
use super::options::global::GlobalArguments;
use super::project;
use super::settings::{Environment, Settings};
use crate::hosts::groups::host_name;
use crate::ui::output::{Capabilities, Output};
use hoist_compose::Project;
use hoist_compose::model::GroupProvider;

/// Environment variable that tells the program to complete a command line.
const VARIABLE: &str = "COMPLETE";
/// Time limit for reading revisions from the pool. The user waits at the prompt.
const REVISIONS_TIMEOUT: Duration = Duration::from_secs(2);
/// End of the script for zsh. If the script is a file `_hoist` in a folder of `fpath`, zsh runs it
/// as a function for the first completion, and expects candidates from it.
const ZSH_FIRST_COMPLETION: &str = r#"
if [[ "${funcstack[1]}" == _hoist ]]; then _clap_dynamic_completer_hoist "$@"; fi
"#;

/// Print a script that enables completion in the shell.
///
/// It completes commands, options, and the services, hosts, volumes and revisions of the project in
/// the current folder.
#[derive(Debug, Args)]
#[command(after_help = "\
Add one of these lines to the startup file of your shell:
  source <(hoist completion bash)      ~/.bashrc
  source <(hoist completion zsh)       ~/.zshrc, after `compinit`
  hoist completion fish | source       ~/.config/fish/config.fish")]
pub struct CompletionArguments {
    /// Shell
    #[arg(value_enum, value_name = "SHELL")]
    shell: Shell,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

/// Prints the script.
pub fn completion(arguments: CompletionArguments, output: &Output) -> Result<(), CliError> {
    let completer: &dyn EnvCompleter = match arguments.shell {
        Shell::Bash => &Bash,
        Shell::Zsh => &Zsh,
        Shell::Fish => &Fish,
    };
    let mut script = Vec::new();
    completer
        .write_registration(VARIABLE, "hoist", "hoist", "hoist", &mut script)
        .expect("a vector accepts all bytes");
    if matches!(arguments.shell, Shell::Zsh) {
        script.extend_from_slice(ZSH_FIRST_COMPLETION.as_bytes());
    }
    output.data(&String::from_utf8_lossy(&script));
    Ok(())
}

/// Completes a command line if the shell asks for it, and returns whether it did.
///
/// Must be called before the process has other threads, because it changes the environment.
///
/// # Errors
///
/// The shell is unknown, or the result cannot be written.
pub fn answer() -> Result<bool, clap::Error> {
    CompleteEnv::with_factory(command)
        .var(VARIABLE)
        .shells(Shells(&[&SplitWords, &Fish, &Zsh]))
        .try_complete(std::env::args_os(), std::env::current_dir().ok().as_deref())
}

/// Completes for bash, which splits words at `=`: it passes `--file=a.yaml` as `--file`, `=` and
/// `a.yaml`, and replaces only the last of them.
struct SplitWords;

impl EnvCompleter for SplitWords {
    fn name(&self) -> &'static str {
        Bash.name()
    }

    fn is(&self, name: &str) -> bool {
        Bash.is(name)
    }

    fn write_registration(
        &self,
        variable: &str,
        name: &str,
        program: &str,
        completer: &str,
        script: &mut dyn Write,
    ) -> io::Result<()> {
        Bash.write_registration(variable, name, program, completer, script)
    }

    fn write_complete(
        &self,
        command: &mut clap::Command,
        mut words: Vec<OsString>,
        folder: Option<&Path>,
        candidates: &mut dyn Write,
    ) -> io::Result<()> {
        // The script of `write_registration` sets both variables.
        let position = std::env::var("_CLAP_COMPLETE_INDEX")
            .ok()
            .and_then(|index| index.parse().ok());
        let separator = std::env::var("_CLAP_IFS").unwrap_or_else(|_| "\n".to_owned());
        words.truncate(position.unwrap_or(words.len()).saturating_add(1));
        let typed = words.last().map_or(0, |word| word.len());
        let words = joined(words);
        let kept = words.last().map_or(0, |word| word.len()) - typed;
        let last = words.len().saturating_sub(1);
        let found = clap_complete::engine::complete(command, words, last, folder)?;
        let values = found.iter().map(|candidate| candidate.get_value().to_string_lossy());
        let values: Vec<String> = values.filter_map(|value| Some(value.get(kept..)?.to_owned())).collect();
        candidates.write_all(values.join(&separator).as_bytes())
    }
}

/// Joins words that bash has split at `=`.
fn joined(split: Vec<OsString>) -> Vec<OsString> {
    let mut words: Vec<OsString> = Vec::new();
    let mut after_sign = false;
    for word in split {
        let sign = word == "=";
        match words.last_mut() {
            Some(last) if sign || after_sign => last.push(word),
            _ => words.push(word),
        }
        after_sign = sign;
    }
    words
}

fn command() -> clap::Command {
    with_names(Arguments::command())
}

/// Adds the names of the project's objects to all arguments that take one.
fn with_names(command: clap::Command) -> clap::Command {
    let revisions = command.get_name() == "diff";
    command
        .mut_args(|argument| {
            let value = argument.get_value_names().and_then(|names| names.first()).cloned();
            let names: fn() -> Vec<CompletionCandidate> = match value.as_deref() {
                Some("OLD" | "NEW") if revisions => revision_numbers,
                Some("REVISION") => revision_numbers,
                Some("SERVICE" | "OLD" | "NEW") => services,
                Some("SERVICE=N") => services_to_scale,
                Some("VOLUME") => volumes,
                Some("HOST") => hosts,
                _ => return argument,
            };
            argument.add(ArgValueCandidates::new(names))
        })
        .mut_subcommands(with_names)
}

fn services() -> Vec<CompletionCandidate> {
    named(|project| project.services.keys().cloned().collect())
}

fn services_to_scale() -> Vec<CompletionCandidate> {
    named(|project| project.services.keys().map(|name| format!("{name}=")).collect())
}

fn volumes() -> Vec<CompletionCandidate> {
    named(|project| project.volumes.keys().cloned().collect())
}

/// Returns the hosts that the file defines. Hosts that were created earlier are not queried.
fn hosts() -> Vec<CompletionCandidate> {
    named(|project| {
        let groups = project.hosts.values();
        let names = groups.flat_map(|group| {
            let numbers: Vec<u32> = match &group.provider {
                GroupProvider::Ssh(machines) => machines.iter().map(|machine| machine.number).collect(),
                GroupProvider::Local(_) | GroupProvider::Openstack(_) => (1..=group.count).collect(),
            };
            numbers.into_iter().map(|number| host_name(&group.name, number))
        });
        names.collect()
    })
}

fn named(names: impl FnOnce(&Project) -> Vec<String>) -> Vec<CompletionCandidate> {
    let project = project::load_or_recall(&settings(), &silent());
    let names = project.map(|project| names(&project)).unwrap_or_default();
    names.into_iter().map(CompletionCandidate::new).collect()
}

fn revision_numbers() -> Vec<CompletionCandidate> {
    let (settings, output) = (settings(), silent());
    let Ok(project) = project::load_or_recall(&settings, &output) else {
        return Vec::new();
    };
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
        return Vec::new();
    };
    let found = runtime.block_on(async {
        let operator = settings.read_only_operator(&output);
        tokio::time::timeout(
            REVISIONS_TIMEOUT,
            hoist_deploy::commands::history::history(&project, &operator),
        )
        .await
    });
    runtime.shutdown_background();
    let revisions = found.ok().and_then(Result::ok).map(|found| found.revisions);
    revisions
        .unwrap_or_default()
        .iter()
        .map(|revision| {
            let about = format!("{} {}@{}", revision.command, revision.user, revision.machine);
            CompletionCandidate::new(revision.number.to_string()).help(Some(about.into()))
        })
        .collect()
}

/// Returns the settings of the unfinished command line: `-f`, `-p` and others select the project.
fn settings() -> Settings {
    let words = std::env::args_os().skip_while(|word| word != "--").skip(1).collect();
    let matches =
        Arguments::command()
            .ignore_errors(true)
            .try_get_matches_from(super::command_line::with_globals_first(
                &Arguments::command(),
                joined(words),
            ));
    let global = matches.and_then(|matches| GlobalArguments::from_arg_matches(&matches));
    // As a dry run, it starts no `sops`.
    let global = GlobalArguments {
        dry_run: true,
        ..global.unwrap_or_default()
    };
    Settings::resolve(&global, Environment::of_this_process())
}

/// Returns an output that drops everything. Messages would end up in the user's command line.
fn silent() -> Output {
    let nothing = Capabilities {
        terminal: false,
        colour: false,
        size: None,
    };
    Output::new(io::sink(), nothing, io::sink(), nothing, true)
}
