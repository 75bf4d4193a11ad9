//! Implements `hoist events`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::scope::{Period, ScopeOptions};
use crate::cli::settings::Settings;
use crate::ui::lists;
use crate::ui::output::{Output, Stream};
use hoist_deploy::commands::events::read;

/// Follow the events of containers on all hosts.
#[derive(Debug, Args)]
pub struct EventsArguments {
    #[command(flatten)]
    scope: ScopeOptions,
    #[command(flatten)]
    period: Period,
    /// Print one JSON object per line
    #[arg(long)]
    json: bool,
}

/// Loads the project and prints the events of its containers.
pub async fn events(arguments: EventsArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.scope.with_orphans(settings, output)?;
    let operator = settings.read_only_operator(output);
    let ended = crate::cli::interrupt::on_signals();
    let reading = read(
        &selection,
        &operator,
        arguments.period.since,
        arguments.period.until,
        |event| {
            output.data(&lists::event(
                event,
                !selection.project.hosts.is_empty(),
                arguments.json,
            ));
            if output.is_closed(Stream::Stdout) {
                ended.cancel();
            }
        },
    );
    Ok(ended.run_until_cancelled(reading).await.unwrap_or(Ok(()))?)
}
