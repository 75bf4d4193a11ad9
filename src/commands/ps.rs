//! Implements `hoist ps`.

use clap::{ArgAction, Args};

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::scope::ScopeOptions;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::{ps as shown, tables};
use hoist_deploy::commands::read_state;

const STATES: [&str; 8] = [
    "created",
    "running",
    "paused",
    "restarting",
    "removing",
    "exited",
    "dead",
    "unknown",
];

/// List the replicas of the project and their hosts.
#[derive(Debug, Args)]
pub struct PsArguments {
    #[command(flatten)]
    scope: ScopeOptions,
    /// Include stopped replicas and one-off containers created by `run`
    #[arg(short, long)]
    all: bool,
    /// Print only container ids
    #[arg(short, long)]
    quiet: bool,
    /// Print only service names
    #[arg(long = "services")]
    only_services: bool,
    /// Limit to this state; can be repeated
    #[arg(long, value_name = "STATE", value_parser = STATES)]
    status: Vec<String>,
    /// Limit to a state, like `--status`
    #[arg(long, value_name = "status=STATE", value_parser = parse_filter)]
    filter: Vec<String>,
    /// Include services that are not in the Compose files
    #[arg(long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, value_name = "BOOL")]
    #[arg(default_value_t = true, default_missing_value = "true")]
    orphans: bool,
    /// Do not truncate commands, ids and mounts
    #[arg(long)]
    no_trunc: bool,
    #[command(flatten)]
    format: FormatOption,
}

fn parse_filter(text: &str) -> Result<String, String> {
    let state = text.strip_prefix("status=").filter(|state| STATES.contains(state));
    state
        .map(str::to_owned)
        .ok_or_else(|| format!("expected `status=` and one of: {}", STATES.join(", ")))
}

/// Loads the project and prints its replicas.
pub async fn ps(arguments: PsArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = match arguments.orphans {
        true => arguments.scope.with_orphans(settings, output)?,
        false => arguments.scope.declared(settings, output)?,
    };
    let (mut rows, trouble) = read_state::replicas(&selection, &settings.read_only_operator(output)).await?;
    let states = [arguments.status, arguments.filter].concat();
    rows.retain(|row| match states.is_empty() {
        true => arguments.all || row.is_current,
        false => states.contains(&row.container.state),
    });
    let (project, whole) = (&selection.project, arguments.no_trunc);
    output.data(&if arguments.quiet {
        tables::distinct(rows.iter().map(|row| row.container.id.as_str()))
    } else if arguments.only_services {
        let services: std::collections::BTreeSet<&str> = rows.iter().map(|row| row.service.as_str()).collect();
        tables::distinct(services.into_iter())
    } else {
        let table = shown::table(&rows, !project.hosts.is_empty(), whole);
        arguments
            .format
            .choose(table, shown::json(&rows, &project.name, whole))?
    });
    trouble.map_or(Ok(()), |trouble| Err(trouble.into()))
}
