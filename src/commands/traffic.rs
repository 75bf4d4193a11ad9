//! Implements `hoist traffic`.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::scope::parse_time;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::{Output, Stream};
use crate::ui::traffic as shown;
use hoist_deploy::DeployError;
use hoist_deploy::commands::traffic::report;

const INTERVAL: Duration = Duration::from_secs(3);

/// Show the requests, errors and response times of each route.
///
/// The figures are summed over all routers. P50, P95 and P99 are percentiles of the time from a
/// request's headers to those of the replica's response, rounded up to 5, 10, 25, 50, 100, 250 or
/// 500 ms, or 1, 2.5, 5 or 10 s.
#[derive(Debug, Args)]
pub struct TrafficArguments {
    /// Limit to these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Start at a timestamp or a relative time, at most a day ago
    #[arg(long, default_value = "5m", value_name = "TIME", value_parser = seconds_ago)]
    since: i64,
    /// Keep showing a span of that length
    #[arg(short, long)]
    watch: bool,
    #[command(flatten)]
    format: FormatOption,
}

fn seconds_ago(text: &str) -> Result<i64, String> {
    let seconds = parse_time(text)?.duration_until(Timestamp::now()).as_secs();
    Some(seconds)
        .filter(|own| *own >= 0)
        .ok_or_else(|| "that time is in the future".to_owned())
}

/// Loads the project and prints the figures of its routes.
pub async fn traffic(arguments: TrafficArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = project::select(&arguments.services, &[], settings, output)?;
    if selection.project.hosts.is_empty() {
        return Err(DeployError::NoGroups {
            project: selection.project.name.clone(),
        }
        .into());
    }
    let pool = selection.connect(&settings.read_only_operator(output)).await?;
    loop {
        let report = report(&selection, &pool, arguments.since).await?;
        let text = arguments.format.choose(shown::table(&report), shown::json(&report))?;
        match arguments.watch {
            true => output.replace_screen(&text),
            false => output.data(&text),
        }
        if report.routes.is_empty() {
            output.warning(
                "these services have no deployed route, and only routes are counted",
                Some("add `x-ingress`, and run `hoist up`"),
            );
        }
        for (host, reason) in &report.missing {
            output.warning(&format!("requests through host `{host}` are missing: {reason}"), None);
        }
        report.damaged.iter().for_each(|text| output.warning(text, None));
        if !arguments.watch || output.is_closed(Stream::Stdout) {
            return Ok(());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
