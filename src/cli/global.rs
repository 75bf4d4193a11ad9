//! Defines the arguments of every command. They have the same names as in `docker compose`, if it
//! has an equivalent.

use std::path::PathBuf;

use clap::Args;

use crate::ui::output::ColourChoice;
use crate::ui::progress::ProgressMode;

/// Options of every command.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct GlobalArguments {
    /// Compose file; repeat it to merge several; `-` reads standard input
    #[arg(short, long = "file", value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Project name [default: `name:` in the file, or the folder's name]
    #[arg(short, long, value_name = "NAME")]
    pub project_name: Option<String>,
    /// Base folder for relative paths [default: folder of the first Compose file]
    #[arg(long, global = true, value_name = "PATH", alias = "workdir")]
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
    /// Number of steps that run at the same time; -1 means no limit [default: 24] [env: COMPOSE_PARALLEL_LIMIT]
    #[arg(long, global = true, value_name = "N", allow_negative_numbers = true)]
    pub parallel: Option<i64>,
    /// Progress output: live, plain, json (one object per line), quiet, or auto (live on a terminal, else plain)
    #[arg(
        long,
        global = true,
        value_enum,
        default_value_t,
        value_name = "KIND",
        hide_possible_values = true
    )]
    pub progress: ProgressMode,
    /// Colours: always, never, or auto (on a terminal, unless `NO_COLOR` is set)
    #[arg(
        long,
        global = true,
        value_enum,
        default_value_t,
        value_name = "WHEN",
        hide_possible_values = true
    )]
    pub ansi: ColourChoice,
    /// Log steps on hosts and failed calls; `-vv` logs all calls [env: HOIST_LOG=debug|trace]
    #[arg(short, long, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Write the log to a file instead of stderr
    #[arg(long, global = true, value_name = "FILE")]
    pub log_file: Option<PathBuf>,
    /// Accept unknown SSH host keys and remember them
    #[arg(long, global = true)]
    pub accept_new_host_keys: bool,
    /// Take over hosts, a CA or a cluster that this machine does not know as the pool's
    #[arg(long, global = true)]
    pub adopt: bool,
    /// Seconds to wait until a host answers SSH
    #[arg(long, global = true, default_value_t = 120, value_name = "SECONDS")]
    pub ssh_timeout: u64,
}
