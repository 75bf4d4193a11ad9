//! Implements `hoist drill`.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use clap::Args;
use tokio::io::AsyncReadExt;

use crate::cli::error::CliError;
use crate::cli::options::format::TextFormat;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::drill as shown;
use crate::ui::output::Output;
use hoist_deploy::DeployError;
use hoist_deploy::commands::drill::twin::{self, TwinOptions};
use hoist_deploy::commands::drill::{self, DrillOptions};

const EXAMPLES: &str = "\
Examples:
  hoist drill --dry-run    show how the twin would differ from the project
  hoist drill --seed 7     repeat the faults of an earlier drill";

/// Test how the project gets through faults, in a twin on local hosts.
///
/// Deploys a copy of the project on this machine, sends requests to it, and kills replicas, hosts
/// and engines. The real pool is not contacted. The services run with their real configuration and
/// secrets, but cannot reach other systems.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct DrillArguments {
    /// Number that chooses the faults and their order [default: a random one]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Leave the twin running at the end
    #[arg(long)]
    keep: bool,
    /// Only remove the twin that an earlier drill has left
    #[arg(long, conflicts_with_all = ["seed", "keep"])]
    remove: bool,
    /// Make groups smaller until the twin has this many hosts
    #[arg(long, value_name = "N", default_value = "5", value_parser = clap::value_parser!(u32).range(1..))]
    max_hosts: u32,
    /// Image of the twin's hosts [default: as for `local` hosts]
    #[arg(long, value_name = "IMAGE")]
    host_image: Option<String>,
    /// Let the twin's services reach other systems, with their real secrets
    #[arg(long)]
    outside_access: bool,
    /// Seconds that the fault of a host lasts
    #[arg(long, value_name = "SECONDS", default_value = "30")]
    fault_duration: u64,
    /// Time to wait until the twin has recovered from a fault by itself
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = crate::cli::options::time::seconds)]
    recovery_timeout: u64,
    /// Output format
    #[arg(long, value_enum, default_value = "text", value_name = "FORMAT")]
    format: TextFormat,
    /// Remove this twin if the standard input ends without data: see `Cleaner`
    #[arg(long, hide = true, value_name = "TWIN", value_parser = twin_name)]
    clean_up_after: Option<String>,
}

fn twin_name(text: &str) -> Result<String, &'static str> {
    let is_plain = text
        .chars()
        .all(|letter| letter.is_ascii_alphanumeric() || letter == '-');
    match is_plain && text.starts_with("drill-") {
        true => Ok(text.to_owned()),
        false => Err("not the name of a twin"),
    }
}

/// Loads the project, runs a drill on its twin, and prints the verdicts.
pub async fn drill(arguments: DrillArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    if let Some(name) = arguments.clean_up_after.as_ref().filter(|_| !settings.dry_run) {
        return Cleaner::wait_and_remove(name, settings).await;
    }
    let project = project::load_to_deploy(settings, output)?;
    if project.hosts.is_empty() {
        let project = project.name.clone();
        return Err(DeployError::NoGroups { project }.into());
    }
    let options = TwinOptions {
        name: twin::name(&project, &settings.state),
        most_hosts: arguments.max_hosts,
        host_image: arguments.host_image,
        outside_access: arguments.outside_access,
    };
    let twin = twin::of(&project, &options).map_err(CliError::Compose)?;
    if !arguments.remove {
        output.message(&shown::twin(&twin));
    }
    if arguments.outside_access {
        output.warning(
            "the twin's services have their real environment, configs and secrets, and can reach other systems with them, such as databases, queues and mail servers",
            Some("give them other values with a further `-f` or `--env-file`; `--dry-run` starts nothing"),
        );
    }
    if settings.dry_run {
        return Ok(());
    }
    let progress = settings.progress_in_lines(output);
    let operator = settings.operator(progress.events(), None);
    if arguments.remove {
        let outcome = drill::remove(&options.name, &operator).await;
        progress.finish();
        return Ok(outcome?);
    }
    let options = DrillOptions {
        seed: arguments.seed.unwrap_or_else(|| fastrand::u64(..1_000_000)),
        keep: arguments.keep,
        fault_duration: Duration::from_secs(arguments.fault_duration),
        recovery_timeout: Duration::from_secs(arguments.recovery_timeout),
    };
    let (name, mut cleaner) = (&twin.project.name, None);
    let creating = || {
        if !options.keep {
            cleaner = Cleaner::start(name, settings, output);
        }
    };
    let outcome = drill::drill(&twin, &operator, options, creating).await;
    cleaner.into_iter().for_each(Cleaner::dismiss);
    progress.finish();
    if options.keep {
        output.message(&format!(
            "The twin is kept: `docker ps --filter name=hoist-{name}` lists its hosts, and `hoist drill --remove` removes it."
        ));
    }
    let report = outcome?;
    output.data(&match arguments.format {
        TextFormat::Json => shown::render_json(&twin, &report),
        TextFormat::Text => shown::render(&report),
    });
    match report.failures() {
        failures if failures.is_empty() => Ok(()),
        failures => Err(CliError::DrillFailed { failures }),
    }
}

/// A second process that removes the twin if this one is killed. It waits on a pipe, which the
/// operating system closes when this process ends.
struct Cleaner(Child);

impl Cleaner {
    fn start(name: &str, settings: &Settings, output: &Output) -> Option<Cleaner> {
        // `docker hoist` turns its options into these variables.
        let mut docker = settings.environment.variables.clone();
        docker.retain(|name, _| name.starts_with("DOCKER_"));
        let started = std::env::current_exe().and_then(|program| {
            let mut command = Command::new(program);
            command.args(["drill", "--clean-up-after", name]).envs(docker);
            // Signals for this process's group must not reach it.
            command.process_group(0);
            command
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .stderr(Stdio::null());
            command.spawn()
        });
        let warn = |error: &std::io::Error| {
            let message = format!("the twin stays if this command is killed: {error}");
            output.warning(&message, Some("run `hoist drill --remove` in that case"));
        };
        started.inspect_err(warn).ok().map(Cleaner)
    }

    fn dismiss(mut self) {
        // If the process has ended already, there is nothing to dismiss.
        drop(self.0.stdin.take().map(|mut pipe| pipe.write_all(b"done")));
        drop(self.0.wait());
    }

    async fn wait_and_remove(name: &str, settings: &Settings) -> Result<(), CliError> {
        if tokio::io::stdin().read_u8().await.is_ok() {
            return Ok(());
        }
        // The engine may still be creating a host for the killed process.
        tokio::time::sleep(Duration::from_secs(2)).await;
        let operator = settings.operator(hoist_deploy::event::Events::new(|_| {}), None);
        Ok(drill::remove(name, &operator).await?)
    }
}
