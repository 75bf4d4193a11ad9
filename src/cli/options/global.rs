//! Defines the arguments of every command. They have the same names as in `docker compose`, if it
//! has an equivalent.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, ValueEnum};

use crate::cli::error::CliError;
use crate::ui::output::ColourChoice;
use crate::ui::progress::ProgressMode;

/// Options of every command.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct GlobalArguments {
    /// Compose file; repeat the option to merge several files; `-` reads standard input
    #[arg(short, long = "file", value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Project name [default: `name:` in the file, or the folder's name]
    #[arg(short, long, value_name = "NAME")]
    pub project_name: Option<String>,
    /// Environment, such as `staging` [env: HOIST_ENV]
    #[arg(long, value_name = "NAME")]
    pub env: Option<String>,
    /// Base folder for relative paths [default: folder of the first Compose file]
    #[arg(long, value_name = "PATH", alias = "workdir")]
    pub project_directory: Option<PathBuf>,
    /// File with variables for the Compose file [default: `.env` in the project folder]
    #[arg(long = "env-file", value_name = "FILE")]
    pub env_files: Vec<PathBuf>,
    /// Enable a profile
    #[arg(long = "profile", global = true, value_name = "NAME")]
    pub profiles: Vec<String>,
    /// Treat warnings about Compose files as errors
    #[arg(long, global = true)]
    pub strict: bool,
    /// Include unused networks, volumes, configs and secrets
    #[arg(long, global = true)]
    pub all_resources: bool,
    /// Show the changes without making them
    #[arg(long, global = true)]
    pub dry_run: bool,
    /// Answer yes to all questions, also about deleting data: `up` and `create` recreate changed
    /// volumes
    #[arg(short, long, global = true)]
    pub yes: bool,
    /// Number of steps that work at the same time; -1 means no limit [default: 24] [env:
    /// COMPOSE_PARALLEL_LIMIT]
    #[arg(long, global = true, value_name = "N", allow_negative_numbers = true)]
    pub parallel: Option<i64>,
    /// Name containers and built images with underscores, such as `shop_web_1` [env:
    /// COMPOSE_COMPATIBILITY]
    #[arg(long, global = true)]
    pub compatibility: bool,
    /// Progress output: live, plain, json (one object per line), quiet, or auto (live on a
    /// terminal, else plain) [env: COMPOSE_PROGRESS]
    #[arg(long, global = true, value_enum, value_name = "KIND", hide_possible_values = true)]
    pub progress: Option<ProgressMode>,
    /// Colours: always, never, or auto (on a terminal, unless `NO_COLOR` is set) [env:
    /// COMPOSE_ANSI]
    #[arg(long, global = true, value_enum, value_name = "WHEN", hide_possible_values = true)]
    pub ansi: Option<ColourChoice>,
    /// The former spelling of `--ansi never`
    #[arg(long, hide = true, conflicts_with = "ansi")]
    pub no_ansi: bool,
    /// Log steps on hosts and failed calls; `-vv` logs all calls [env: HOIST_LOG=debug|trace]
    #[arg(short, long, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Write the log to a file instead of stderr
    #[arg(long, global = true, value_name = "FILE")]
    pub log_file: Option<PathBuf>,
    /// Accept unknown SSH host keys and remember them
    #[arg(long, global = true)]
    pub accept_new_host_keys: bool,
    /// Take over hosts, a CA or a cluster that this machine has not recorded for the pool
    #[arg(long, global = true)]
    pub adopt: bool,
    /// Send images from this machine to each host, instead of letting hosts pass them on
    #[arg(long, global = true)]
    pub no_relay: bool,
    /// Time to wait until a host answers SSH
    #[arg(long, global = true, default_value = "2m", value_name = "TIME", value_parser = super::time::seconds)]
    pub ssh_timeout: u64,
    /// Print plain and JSON progress on stdout. Only `COMPOSE_STATUS_STDOUT` sets it.
    #[arg(skip)]
    pub progress_on_stdout: bool,
}

impl GlobalArguments {
    /// Takes the options that the command line lacks from the variables of Docker Compose.
    ///
    /// # Errors
    ///
    /// A variable has an invalid value.
    pub fn complete(&mut self, variables: &BTreeMap<String, String>) -> Result<(), CliError> {
        if self.no_ansi {
            self.ansi = Some(ColourChoice::Never);
        }
        fill(
            &mut self.ansi,
            variables,
            "COMPOSE_ANSI",
            "`always`, `never` or `auto`",
            choice,
        )?;
        let modes = "`auto`, `tty`, `plain`, `json` or `quiet`";
        fill(&mut self.progress, variables, "COMPOSE_PROGRESS", modes, choice)?;
        fill(
            &mut self.parallel,
            variables,
            "COMPOSE_PARALLEL_LIMIT",
            "a number",
            |given| given.parse().ok(),
        )?;
        self.progress_on_stdout = flag(variables, "COMPOSE_STATUS_STDOUT")?;
        Ok(())
    }
}

/// Returns whether a variable is true. An unset or empty one is not.
///
/// # Errors
///
/// The value is neither true nor false.
pub fn flag(variables: &BTreeMap<String, String>, name: &str) -> Result<bool, CliError> {
    let mut value = None;
    fill(&mut value, variables, name, "`true` or `false`", |given| {
        match given.to_lowercase().as_str() {
            "1" | "t" | "true" | "y" => Some(true),
            "0" | "f" | "false" | "n" => Some(false),
            _ => None,
        }
    })?;
    Ok(value.unwrap_or_default())
}

fn choice<T: ValueEnum>(given: &str) -> Option<T> {
    T::from_str(given, false).ok()
}

fn fill<T>(
    option: &mut Option<T>,
    variables: &BTreeMap<String, String>,
    name: &str,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<(), CliError> {
    if let Some(given) = variables
        .get(name)
        .filter(|given| option.is_none() && !given.is_empty())
    {
        *option = Some(parse(given).ok_or_else(|| CliError::Usage {
            message: format!("invalid value `{given}` of `{name}`"),
            hint: Some(format!("set it to {expected}")),
        })?);
    }
    Ok(())
}
