//! Implements `hoist logs`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::scope::{Period, ScopeOptions};
use crate::cli::settings::Settings;
use crate::ui::logs::{self as shown, LogPrinter, ReplicaLine};
use crate::ui::output::{Output, Stream};
use hoist_deploy::commands::logs::{Logs, SYSTEM_SERVICES};
use hoist_deploy::commands::selection::Selection;
use hoist_engine::logs::LogOptions;

/// Show the logs of services from all hosts in chronological order.
#[derive(Debug, Args)]
pub struct LogsArguments {
    #[command(flatten)]
    scope: ScopeOptions,
    #[command(flatten)]
    period: Period,
    /// Limit to the replica with this number
    #[arg(long, value_name = "NUMBER", requires = "services")]
    index: Option<u64>,
    /// Show the requests of routes with `access_log` instead
    #[arg(long, conflicts_with = "index")]
    requests: bool,
    /// Follow log output until all replicas have stopped
    #[arg(short, long)]
    follow: bool,
    /// Number of lines to show from the end of the logs of each replica, or `all`
    #[arg(short = 'n', long, default_value = "all", value_name = "LINES", value_parser = parse_tail)]
    tail: Tail,
    /// Show timestamps
    #[arg(short, long)]
    timestamps: bool,
    /// Do not print replica names
    #[arg(long)]
    no_log_prefix: bool,
    /// Do not colour replica names
    #[arg(long)]
    no_color: bool,
    /// Pass colours and other control characters of the logs to the terminal
    #[arg(long)]
    raw: bool,
}

/// Number of lines from the end; `None` means all.
#[derive(Debug, Clone, Copy)]
struct Tail(Option<u64>);

fn parse_tail(text: &str) -> Result<Tail, String> {
    if text == "all" || text == "-1" {
        return Ok(Tail(None));
    }
    text.parse()
        .map(|lines| Tail(Some(lines)))
        .map_err(|_| "expected a number of lines or `all`".to_owned())
}

/// Loads the project and prints the log lines of its replicas.
pub async fn logs(arguments: LogsArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let mut selection = arguments.scope.declared_or(&SYSTEM_SERVICES, settings, output)?;
    selection.index = arguments.index.filter(|index| *index > 0);
    let options = LogOptions {
        follow: arguments.follow,
        tail: arguments.tail.0,
        timestamps: arguments.timestamps,
        since: arguments.period.since,
        until: arguments.period.until,
    };
    let log_style = shown::LogStyle {
        prefix: !arguments.no_log_prefix,
        colour: !arguments.no_color,
        raw: arguments.raw,
    };
    print(selection, options, arguments.requests, log_style, settings, output).await
}

/// Prints logs until they end or the operator interrupts.
pub(crate) async fn print(
    selection: Selection,
    options: LogOptions,
    of_requests: bool,
    log_style: shown::LogStyle,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    // Ctrl-C ends a followed log without an error.
    let operator = settings.following_operator(output);
    let mut logs = match of_requests {
        true => Logs::of_requests(&selection, &operator, &options).await?,
        false => Logs::open(&selection, &operator, &options).await?,
    };
    let names = logs.names();
    let mut printer = LogPrinter::new(output, log_style, names.iter().map(String::as_str));
    loop {
        let next = tokio::select! {
            biased;
            () = operator.interrupt.cancelled() => logs.next_received().map(Ok),
            next = logs.next() => next,
        };
        let Some(line) = next else { return Ok(()) };
        let line = line?;
        printer.print(&ReplicaLine {
            name: line.source,
            text: line.text,
            // `docker compose logs` prints both streams to stdout.
            stderr: false,
            timestamp: line.timestamp.map(|at| format!("{at:.9}")),
        });
        if output.is_closed(Stream::Stdout) {
            return Ok(());
        }
    }
}
