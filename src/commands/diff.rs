//! Implements `hoist diff`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::history as shown;
use crate::ui::output::Output;

/// Compare two revisions, or a revision with the Compose files.
///
/// `-` marks old values, and `+` marks new values. Names in brackets are not attributes of the
/// file: `(exact image)`, `(replicas)`, and `(content)`, the name of a config or secret in the
/// cluster.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hoist diff        compare the last revision with the file
  hoist diff 3      compare revision 3 with the file
  hoist diff 3 5    compare two revisions")]
pub struct DiffArguments {
    /// Older revision [default: the latest]
    #[arg(value_name = "A")]
    old: Option<u64>,
    /// Newer revision [default: the Compose files]
    #[arg(value_name = "B")]
    new: Option<u64>,
    /// Show values that may be secret, or come from variables or environment files
    #[arg(long)]
    show_values: bool,
}

/// Loads the project and prints the differences.
pub async fn diff(arguments: DiffArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = match arguments.new {
        None => project::load(settings, output)?,
        // The Compose files are not part of the comparison.
        Some(_) => project::load_or_recall(settings, output)?,
    };
    let operator = settings.read_only_operator(output);
    let mut comparison =
        hoist_deploy::commands::history::compare(&project, &operator, arguments.old, arguments.new).await?;
    if !arguments.show_values {
        comparison.redact(&project);
    }
    output.data(&shown::difference(&comparison));
    Ok(())
}
