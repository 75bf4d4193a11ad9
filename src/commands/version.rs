//! Implements `hoist version`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::TextFormat;
use crate::ui::output::Output;

/// Print the version, and the commit if it is known.
#[derive(Debug, Args)]
pub struct VersionArguments {
    /// Print only the number
    #[arg(long)]
    short: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value = "text", value_name = "FORMAT")]
    format: TextFormat,
}

/// Prints the version.
pub fn version(arguments: VersionArguments, output: &Output) -> Result<(), CliError> {
    let (version, commit) = (env!("CARGO_PKG_VERSION"), hoist_base::commit::get());
    output.data(&match (arguments.short, arguments.format, commit) {
        (true, ..) => version.to_owned(),
        (false, TextFormat::Json, _) => serde_json::json!({ "version": version, "commit": commit }).to_string(),
        (false, TextFormat::Text, Some(commit)) => format!("Hoist version {version}\ncommit {commit}"),
        (false, TextFormat::Text, None) => format!("Hoist version {version}"),
    });
    Ok(())
}
