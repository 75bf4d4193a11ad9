//! Implements `hoist commit`.

use clap::{ArgAction, Args};

use crate::cli::error::CliError;
use crate::cli::options::replica::{ReplicaOptions, show_dry_run};
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_engine::file_system::Commit;

/// Save the files of a replica as an image on its host.
#[derive(Debug, Args)]
pub struct CommitArguments {
    /// Service
    #[arg(value_name = "SERVICE")]
    service: String,
    /// Name of the image
    #[arg(value_name = "REPOSITORY[:TAG]")]
    name: Option<String>,
    /// Set the author of the image
    #[arg(short, long, value_name = "TEXT")]
    author: Option<String>,
    /// Apply a Dockerfile instruction to the image, such as `ENV MODE=test`
    #[arg(short, long, value_name = "INSTRUCTION")]
    change: Vec<String>,
    /// Add a comment to the history of the image
    #[arg(short, long, value_name = "TEXT")]
    message: Option<String>,
    /// Pause the replica while its files are read
    #[arg(short, long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = true, action = ArgAction::Set)]
    pause: bool,
    #[command(flatten)]
    replica: ReplicaOptions,
}

/// Creates the image, and reports its id and its host.
pub async fn commit(arguments: CommitArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let access = arguments
        .replica
        .connect(&arguments.service, true, settings, output)
        .await?;
    let replica = access.existing().await?;
    if settings.dry_run {
        show_dry_run("commit", &replica, output);
        return Ok(());
    }
    let commit = Commit {
        name: arguments.name,
        author: arguments.author,
        message: arguments.message,
        changes: arguments.change,
        pause: arguments.pause,
    };
    let container = &replica.container;
    let image = access
        .recorded("commit", replica.engine.commit_container(&container.id, &commit))
        .await?;
    output.remark(&format!(
        "committed {} as {image} on {}",
        container.name, container.host
    ));
    Ok(())
}
