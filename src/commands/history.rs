//! Implements `hoist history`.

use std::num::NonZeroUsize;

use clap::{Args, Subcommand};

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::lock::LockArguments;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::history as shown;
use crate::ui::output::Output;

/// List the changes to a project with time, user, command and result.
///
/// Each `up`, `scale`, `upgrade` or `rollback` that changes something creates a revision. Failed
/// and interrupted commands have no number, and `rollback --to` cannot restore them. The last 10
/// revisions and the last 10 failed or interrupted commands are kept until `down`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct HistoryArguments {
    #[command(flatten)]
    format: FormatOption,
    /// Show values that may be secret
    #[arg(long)]
    show_values: bool,
    #[command(subcommand)]
    command: Option<HistoryCommand>,
}

impl HistoryArguments {
    pub(super) fn is_for_viewers(&self) -> bool {
        self.command.is_none()
    }
}

#[derive(Debug, Subcommand)]
enum HistoryCommand {
    Prune(PruneArguments),
}

/// Remove old revisions, failed changes, and old versions of configs and secrets.
///
/// Run it after you have replaced a secret. `rollback --to` cannot restore a removed revision.
/// Revisions, configs and secrets are kept if running services need them.
#[derive(Debug, Args)]
struct PruneArguments {
    /// Number of recent revisions to keep
    #[arg(long, default_value = "1", value_name = "NUMBER")]
    keep: NonZeroUsize,
    /// Show what would be removed without removing it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    lock: LockArguments,
}

/// Loads the project and prints or prunes its revisions.
pub async fn history(arguments: HistoryArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_or_recall(settings, output)?;
    if let Some(HistoryCommand::Prune(PruneArguments { keep, dry_run, lock })) = arguments.command {
        let progress = settings.progress(output);
        let operator = match dry_run {
            true => settings.read_only_operator(output),
            false => lock.apply(settings.operator(progress.events(), None)),
        };
        let outcome = hoist_deploy::commands::history::prune(&project, &operator, keep.get(), dry_run).await;
        progress.finish();
        output.data(&shown::pruned(&outcome?, dry_run));
        return Ok(());
    }
    let mut history = hoist_deploy::commands::history::history(&project, &settings.read_only_operator(output)).await?;
    if !arguments.show_values {
        history.redact(&project);
    }
    arguments
        .format
        .print(shown::table(&history), shown::json(&history), output)
}
