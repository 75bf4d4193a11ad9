//! Implements `hoist logs`.

use clap::Args;

use super::error::CliError;
use super::project;
use super::settings::Settings;
use crate::deploy::Operator;
use crate::deploy::commands::logs::Logs;
use crate::ui::logs::{self as shown, LogLine, LogPrinter};
use crate::ui::output::{Output, Stream};
use hoist_compose::Project;
use hoist_engine::logs::LogOptions;

/// Show the logs of services from all hosts.
#[derive(Debug, Args)]
pub struct LogsArguments {
    /// Limit to these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Follow log output until no replica runs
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
    if text == "all" {
        return Ok(Tail(None));
    }
    text.parse()
        .map(|lines| Tail(Some(lines)))
        .map_err(|_| "expected a number of lines or `all`".to_owned())
}

/// Loads the project and prints the log lines of its replicas.
pub async fn logs(arguments: LogsArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load(settings, output)?;
    let options = LogOptions {
        follow: arguments.follow,
        tail: arguments.tail.0,
        timestamps: arguments.timestamps,
        ..LogOptions::default()
    };
    let look = shown::LogOptions {
        prefix: !arguments.no_log_prefix,
        colour: !arguments.no_color,
        raw: arguments.raw,
    };
    print(&project, &arguments.services, settings, &options, look, output).await
}

/// Follows the logs of all services until no replica runs or the operator interrupts.
pub(super) async fn follow(project: &Project, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let options = LogOptions {
        follow: true,
        ..LogOptions::default()
    };
    print(project, &[], settings, &options, shown::LogOptions::default(), output).await
}

async fn print(
    project: &Project,
    services: &[String],
    settings: &Settings,
    options: &LogOptions,
    look: shown::LogOptions,
    output: &Output,
) -> Result<(), CliError> {
    let operator = Operator {
        // Ctrl-C ends a followed log without an error.
        interrupt: super::interrupt::on_signals(),
        ..settings.read_only_operator(output)
    };
    let mut logs = Logs::open(project, services, &operator, options).await?;
    let names = logs.names();
    let mut printer = LogPrinter::new(output, look, names.iter().map(String::as_str));
    loop {
        let next = tokio::select! {
            () = operator.interrupt.cancelled() => return Ok(()),
            next = logs.next() => next,
        };
        let Some(line) = next else { return Ok(()) };
        let line = line?;
        printer.print(&LogLine {
            name: line.source,
            text: line.text,
            stderr: line.stderr,
            timestamp: line.timestamp.map(|at| at.to_string()),
        });
        if output.is_closed(Stream::Stdout) {
            return Ok(());
        }
    }
}
