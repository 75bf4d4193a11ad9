//! Defines the arguments that limit what a command shows: services, hosts and times.

use clap::Args;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::selection::Selection;

/// The services and hosts to show.
#[derive(Debug, Args)]
pub struct ScopeOptions {
    /// Limit to these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Limit to this host; can be repeated
    #[arg(long = "host", value_name = "HOST")]
    hosts: Vec<String>,
}

impl ScopeOptions {
    /// Selects the named services, or those of the Compose files.
    pub fn declared(&self, settings: &Settings, output: &Output) -> Result<Selection, CliError> {
        project::select(&self.services, &self.hosts, settings, output)
    }

    /// Does the same as [`Self::declared`], and also accepts these names that no file has.
    pub fn declared_or(&self, others: &[&str], settings: &Settings, output: &Output) -> Result<Selection, CliError> {
        let mut own = self.services.clone();
        own.retain(|name| !others.contains(&name.as_str()));
        Ok(Selection {
            services: self.services.clone(),
            ..project::select(&own, &self.hosts, settings, output)?
        })
    }

    /// Selects the named services, or all with the project's name. Includes containers of `run`.
    pub fn with_orphans(&self, settings: &Settings, output: &Output) -> Result<Selection, CliError> {
        Ok(Selection {
            by_labels: true,
            one_offs: true,
            ..self.declared(settings, output)?
        })
    }
}

/// The time span to show.
#[derive(Debug, Args)]
pub struct Period {
    /// Start at a timestamp, such as 2026-03-01T08:00:00Z, or a relative time, such as 10m
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub since: Option<Timestamp>,
    /// End at a timestamp or a relative time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub until: Option<Timestamp>,
}

pub(crate) fn parse_time(text: &str) -> Result<Timestamp, String> {
    let after_epoch = || {
        let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
        Timestamp::new(seconds.parse().ok()?, format!("{fraction:0<9}").parse().ok()?).ok()
    };
    let ago = || {
        Timestamp::now()
            .checked_sub(hoist_compose::units::parse_duration(text)?)
            .ok()
    };
    let local = || TimeZone::system().to_timestamp(text.parse::<DateTime>().ok()?).ok();
    let time = text
        .parse::<Timestamp>()
        .ok()
        .or_else(after_epoch)
        .or_else(ago)
        .or_else(local);
    time.ok_or_else(|| "expected a date, a date with a time, seconds since 1970, or a duration such as 10m".to_owned())
}
