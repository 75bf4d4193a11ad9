//! Implements `hoist rollback`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::cli::{in_service, project};
use crate::ui::output::Output;
use crate::ui::plan as shown;
use hoist_deploy::commands::history;
use hoist_plan::operations::in_service::Decision;

/// Undo a failed change or an in-service upgrade, or restore a revision of the project.
///
/// After a failed change, the project returns to its last applied revision. An upgraded service gets
/// its previous image, environment and number of replicas. Replicas are replaced according to
/// `deploy.rollback_config`. If a replica does not start, the rollback stops; run the same command to
/// try again. Data stays as it is: `hoist backup restore` brings that back.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hoist up --upgrade web || hoist rollback web
  hoist rollback --to 4                          restore revision 4 of `hoist history`
  hoist rollback --to 4 --dry-run                show what that would change")]
pub struct RollbackArguments {
    /// Limit to these services [default: all services with an unconfirmed upgrade]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Restore the services of this revision and remove services added later; hosts do not change
    #[arg(long, value_name = "REVISION", conflicts_with = "services")]
    to: Option<u64>,
    /// Also restore the secrets of that revision, and its variables that hold one [default on a pool: keep them]
    #[arg(long, requires = "to")]
    former_secrets: bool,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Finds the project by name or Compose file and rolls back.
pub async fn rollback(arguments: RollbackArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let waiting = &arguments.waiting;
    if let Some(number) = arguments.to {
        let destination = history::Destination {
            former_secrets: arguments.former_secrets,
            ..number.into()
        };
        let project = project::load_to_roll_back(settings, output)?;
        if settings.dry_run {
            let plan = history::planned(&project, &settings.read_only_operator(output), destination).await?;
            output.data(&shown::render(&plan));
            return Ok(());
        }
        let command = async |operator: &_| history::roll_back_to(project, operator, destination).await;
        return Ok(waiting.with_progress(settings, output, command).await?);
    }
    in_service::decide(Decision::RollBack, &arguments.services, waiting, settings, output).await
}
