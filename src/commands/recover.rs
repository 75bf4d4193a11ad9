//! Implements `hoist recover`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::recovery;
use hoist_deploy::Operator;

/// Restore a cluster that has permanently lost its manager quorum.
///
/// Shows the recovery steps; `--yes` runs them. One remaining manager becomes the only manager and
/// keeps its services, configs, secrets and history. Then the other hosts rejoin, and missing
/// services start. If you can start the lost managers, do that instead: the cluster then recovers
/// by itself. If all hosts are lost, use `hoist restore`.
#[derive(Debug, Args)]
#[command(after_help = "Example: hoist recover --yes")]
pub struct RecoverArguments {
    /// Host with the state to keep [default: the host with the newest state]
    #[arg(value_name = "HOST")]
    host: Option<String>,
}

/// Loads the project and restores the cluster of its pool, or shows the steps.
pub async fn recover(arguments: RecoverArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_to_release(&[], settings, output)?;
    let from = arguments.host.as_deref();
    let pool = project.pool.name.clone();
    let recovered = if settings.yes && !settings.dry_run {
        let command = async |operator: &_| hoist_deploy::commands::recover::recover(project, operator, from).await;
        settings.with_progress(output, None, command).await?
    } else {
        // Managers may be electing a leader: wait for the result.
        let operator = Operator {
            read_only: false,
            ..settings.read_only_operator(output)
        };
        let leaderless = hoist_deploy::commands::recover::leaderless(&project, &operator, from).await?;
        if let Some(leaderless) = &leaderless {
            output.data(&recovery::steps(leaderless));
        }
        leaderless.is_some()
    };
    if !recovered {
        output.remark(&format!(
            "the cluster of pool `{pool}` has a leader: there is nothing to recover; run `hoist up` to start missing hosts and services"
        ));
    }
    Ok(())
}
