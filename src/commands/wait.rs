//! Implements `hoist wait`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::foreground::exit_with;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::commands::down;
use crate::ui::output::Output;
use hoist_deploy::commands::down::DownOptions;
use hoist_deploy::commands::lifecycle;

/// Wait until the running containers of services exit.
///
/// Exits with the code of the container that exits last.
#[derive(Debug, Args)]
pub struct WaitArguments {
    /// Services to wait for
    #[arg(required = true, value_name = "SERVICE")]
    services: Vec<String>,
    /// Limit to the replicas on this host; can be repeated
    #[arg(long = "host", value_name = "NAME")]
    hosts: Vec<String>,
    /// Remove all services and networks of the project afterwards
    #[arg(long)]
    down_project: bool,
}

/// Loads the project and waits for its containers.
pub async fn wait(arguments: WaitArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let mut selection = project::select(&arguments.services, &arguments.hosts, settings, output)?;
    selection.one_offs = true;
    let code = lifecycle::wait(&selection, &settings.read_only_operator(output), |container, code| {
        output.data(&format!(
            "container \"{}\" exited with status code {code}",
            container.id
        ));
    })
    .await?;
    if arguments.down_project {
        let mut options = DownOptions::default();
        options.what.whole = true;
        options.what.remove_orphans = true;
        down::remove(selection.project, options, &WaitFlags::default(), settings, output).await?;
    }
    exit_with(code)
}
