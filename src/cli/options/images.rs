//! Defines the options of commands that may build or pull images before they create containers.

use std::ffi::OsString;

use clap::{Args, ValueEnum};

use hoist_compose::model::PullPolicy;
use hoist_plan::resources::images::ImageOptions;

/// When images are built and pulled.
#[derive(Debug, Clone, Default, Args)]
pub struct ImageArguments {
    /// Build images even if they exist
    #[arg(long)]
    build: bool,
    /// Do not build images, even if they are missing
    #[arg(long, conflicts_with = "build")]
    no_build: bool,
    /// Override `pull_policy` (`policy` uses the file's setting); without a value, pull registry
    /// images again for new replicas
    #[arg(long, value_enum, value_name = "POLICY", num_args = 0..=1, require_equals = true)]
    pull: Option<Option<Pull>>,
    /// Hide the progress of pulls
    #[arg(long)]
    quiet_pull: bool,
    /// Hide the output of builds
    #[arg(long)]
    quiet_build: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Pull {
    Always,
    #[value(alias = "if_not_present")]
    Missing,
    Never,
    Build,
    Policy,
}

/// Returns whether the word after `--pull` is its value. Any other word is a service.
pub fn is_pull_policy(word: &OsString) -> bool {
    Pull::from_str(&word.to_string_lossy(), false).is_ok()
}

impl ImageArguments {
    /// Returns the options for the planner.
    pub fn options(&self) -> ImageOptions {
        ImageOptions {
            build: self.build,
            no_build: self.no_build,
            pull: matches!(self.pull, Some(None | Some(Pull::Always))),
            policy: match self.pull.flatten() {
                Some(Pull::Always) => Some(PullPolicy::Always),
                Some(Pull::Missing) => Some(PullPolicy::Missing),
                Some(Pull::Never) => Some(PullPolicy::Never),
                Some(Pull::Build) => Some(PullPolicy::Build),
                Some(Pull::Policy) | None => None,
            },
            quiet_pull: self.quiet_pull,
            quiet_build: self.quiet_build,
        }
    }
}
