//! Implements `hoist hosts patch`.

use clap::{ArgGroup, Args};

use crate::cli::dry_run;
use crate::cli::error::CliError;
use crate::cli::options::format::TableFormat;
use crate::cli::options::lock::LockArguments;
use crate::cli::options::waiting::HostWait;
use crate::cli::settings::Settings;
use crate::ui::host_patches as shown;
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_deploy::commands::patch_hosts::{self, host_patches::PatchRequest};

pub const EXAMPLES: &str = "\
Examples:
  hoist hosts patch --check
  hoist hosts patch --os --reboot
  hoist hosts patch --engine 29 lab-1";

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("work").required(true).multiple(true)))]
pub struct PatchArguments {
    /// Names of the hosts, as in `hoist hosts ls` [default: all]
    #[arg(value_name = "HOST")]
    names: Vec<String>,
    /// List what is due, and install nothing
    #[arg(long, group = "work", conflicts_with_all = ["os", "engine", "reboot"])]
    check: bool,
    /// Install the updates of the operating system, except those of Docker Engine
    #[arg(long, group = "work")]
    os: bool,
    /// Install the newest Docker Engine whose version begins with these numbers
    #[arg(long, group = "work", value_name = "VERSION", value_parser = parse_version)]
    engine: Option<String>,
    /// Allow an older version than the installed one
    #[arg(long, requires = "engine", conflicts_with = "check")]
    allow_downgrade: bool,
    /// Reboot the hosts, after any installation
    #[arg(long, group = "work")]
    reboot: bool,
    /// Output format of `--check`; can also be a Go template
    #[arg(long, default_value = "table", value_name = "FORMAT", conflicts_with_all = ["os", "engine", "reboot"])]
    format: TableFormat,
    #[command(flatten)]
    waiting: HostWait,
    #[command(flatten)]
    lock: LockArguments,
}

/// Patches hosts, or lists what is due.
pub async fn patch(
    arguments: PatchArguments,
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    if arguments.check {
        let operator = settings.read_only_operator(output);
        let due = patch_hosts::check(project, &operator, &arguments.names).await?;
        let (table, json) = (shown::table(&due.hosts), shown::json(&due.hosts));
        output.data(&arguments.format.choose(table, json)?);
        return Ok(due.complete().map(drop)?);
    }
    let request = PatchRequest {
        os: arguments.os,
        engine: arguments.engine,
        allow_downgrade: arguments.allow_downgrade,
        reboot: arguments.reboot,
    };
    if settings.dry_run {
        let reader = settings.read_only_operator(output);
        let due = patch_hosts::planned(project, &reader, &arguments.names, &request).await?;
        return dry_run::show(
            due.iter().map(|host| format!("~ host {host} is patched in its turn")),
            output,
        );
    }
    let timeout = arguments.waiting.wait_timeout;
    let command = async |operator: &_| patch_hosts::patch(project, operator, &arguments.names, &request).await;
    Ok(arguments.lock.with_progress(settings, output, timeout, command).await?)
}

/// Parses one to three numbers with dots between them. Accepts `.*` after them, as the file does.
fn parse_version(text: &str) -> Result<String, String> {
    let version = text.trim_suffix(".*");
    let is_number = |part: &str| part.parse::<u32>().is_ok_and(|number| number.to_string() == part);
    let parts: Vec<&str> = version.split('.').collect();
    if parts.len() > 3 || !parts.iter().all(|part| is_number(part)) {
        return Err("expected a version or its beginning, such as `29` or `29.1.3`".to_owned());
    }
    match parts[0].parse::<u32>() {
        Ok(20..) => Ok(version.to_owned()),
        _ => Err("Hoist needs Docker 20.10 or later".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn engine_version_consists_of_numbers() {
        assert_eq!(parse_version("29.*").as_deref(), Ok("29"));
        assert_eq!(parse_version("20.10.24").as_deref(), Ok("20.10.24"));
        for wrong in ["", "latest", "29.", "+29", "19.3", "29.1.2.3", "29;reboot"] {
            assert!(parse_version(wrong).is_err(), "{wrong}");
        }
    }
}
