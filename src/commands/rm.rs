//! Implements `hoist rm`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::lifecycle::ReplicaArguments;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::Operator;
use hoist_deploy::commands::lifecycle;

/// Remove stopped containers and stopped Swarm services.
///
/// Networks and named volumes are kept.
#[derive(Debug, Args)]
pub struct RmArguments {
    #[command(flatten)]
    replicas: ReplicaArguments,
    /// Remove without asking, like `--yes`
    #[arg(short, long)]
    force: bool,
    /// Stop running replicas first
    #[arg(short, long)]
    stop: bool,
    /// Also remove the anonymous volumes of the containers, with their data
    #[arg(short, long)]
    volumes: bool,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads the project and removes its stopped replicas, after a confirmation.
pub async fn rm(arguments: RmArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.replicas.select(settings, output)?;
    let dry_run = settings.dry_run;
    let options = lifecycle::RemoveOptions {
        volumes: arguments.volumes,
        assume_stopped: dry_run && arguments.stop,
        dry_run,
    };
    let progress = settings.progress(output);
    let operator = arguments.waiting.operator(settings, progress.events());
    if arguments.stop {
        lifecycle::stop(
            &selection,
            &operator,
            &lifecycle::StopOptions { timeout: None, dry_run },
        )
        .await?;
    }
    let names = lifecycle::removable(&selection, &operator, &options).await?;
    progress.finish();
    if names.is_empty() {
        output.remark("No stopped containers");
        return Ok(());
    }
    output.data(&format!("Going to remove {}", names.join(", ")));
    if !(arguments.force || settings.yes || dry_run || is_confirmed(&operator, output).await?) {
        return Ok(());
    }
    let command = async |operator: &_| lifecycle::remove(&selection, operator, &names, &options).await;
    Ok(arguments.waiting.with_progress(settings, output, command).await?)
}

/// Asks for a confirmation. The end of the input means no.
async fn is_confirmed(operator: &Operator, output: &Output) -> Result<bool, CliError> {
    output.message(&output.question("Continue?"));
    let (sender, answer) = tokio::sync::oneshot::channel();
    // After Ctrl-C, the runtime would wait for a blocked thread of its own pool.
    std::thread::spawn(move || sender.send(std::io::stdin().lines().next()).is_ok());
    let answer = operator
        .interrupt
        .run_until_cancelled(answer)
        .await
        .ok_or(CliError::Exit(crate::cli::interrupt::EXIT_CODE))?;
    Ok(matches!(answer, Ok(Some(Ok(line))) if ["y", "yes"].contains(&line.trim().to_lowercase().as_str())))
}
