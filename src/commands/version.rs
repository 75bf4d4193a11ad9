//! Implements `hoist version`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::format::TextFormat;
use crate::ui::output::Output;

/// Print the version.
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
    let version = env!("CARGO_PKG_VERSION");
    output.data(&match (arguments.short, arguments.format) {
        (true, _) => version.to_owned(),
        (false, TextFormat::Json) => serde_json::json!({ "version": version }).to_string(),
        (false, TextFormat::Text) => format!("Hoist version {version}"),
    });
    Ok(())
}
