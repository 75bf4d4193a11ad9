//! Defines the shared options of `start`, `stop`, `restart`, `kill`, `pause`, `unpause` and `rm`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::global;
use crate::cli::settings::Settings;
use crate::cli::{discovery, project};
use crate::ui::output::Output;
use hoist_deploy::commands::selection::Selection;

/// The replicas that a command acts on.
#[derive(Debug, Args)]
pub struct ReplicaArguments {
    /// Limit to these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Limit to the replicas on this host; can be repeated
    #[arg(long = "host", value_name = "NAME")]
    hosts: Vec<String>,
}

impl ReplicaArguments {
    /// Loads the project and returns the selection. Announces a dry run.
    pub fn select(&self, settings: &Settings, output: &Output) -> Result<Selection, CliError> {
        let selection = project::select(&self.services, &self.hosts, settings, output)?;
        if settings.dry_run {
            output.remark("dry run: the following changes are not made");
        }
        Ok(selection)
    }
}

/// Returns the value of `--remove-orphans`, or else of its variable.
pub fn includes_orphans(option: Option<bool>, settings: &Settings) -> Result<bool, CliError> {
    option.map_or_else(
        || global::flag(&discovery::own_variables(settings), "COMPOSE_REMOVE_ORPHANS"),
        Ok,
    )
}
