//! Defines the options of commands that access the containers of one service.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::access::HostAccess;
use hoist_deploy::commands::selection::{Replica, Selection};

/// The choice among the replicas.
#[derive(Debug, Args)]
pub struct ReplicaOptions {
    /// Use the replica with this number
    #[arg(long, value_name = "N")]
    index: Option<u64>,
    /// Use only replicas on this host; can be repeated
    #[arg(long = "host", value_name = "HOST")]
    hosts: Vec<String>,
}

impl ReplicaOptions {
    /// Loads the project and connects to its hosts. `one_offs` includes containers of `hoist run`.
    pub async fn connect(
        &self,
        service: &str,
        one_offs: bool,
        settings: &Settings,
        output: &Output,
    ) -> Result<HostAccess, CliError> {
        let selection = Selection {
            // For Docker Compose, 0 means any replica.
            index: self.index.filter(|index| *index > 0),
            one_offs,
            ..project::select(&[service.to_owned()], &self.hosts, settings, output)?
        };
        Ok(Box::pin(HostAccess::connect(selection, settings.read_only_operator(output))).await?)
    }
}

/// Prints what a command would do without `--dry-run`.
pub fn show_dry_run(action: &str, replica: &Replica, output: &Output) {
    output.data(&format!(
        "would {action} {} on {}",
        replica.container.name, replica.container.host
    ));
}
