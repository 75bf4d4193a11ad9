//! Defines the options that `up` and `create` have in common.

use std::io::IsTerminal;

use clap::Args;

use crate::cli::discovery;
use crate::cli::error::CliError;
use crate::cli::options::builder::BuilderOption;
use crate::cli::options::global;
use crate::cli::options::images::ImageArguments;
use crate::cli::settings::{Settings, is_true};
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_plan::{Consequence, UpOptions};

/// Options that select which existing objects are replaced or removed.
#[derive(Debug, Args)]
pub struct ChangeOptions {
    #[command(flatten)]
    images: ImageArguments,
    #[command(flatten)]
    pub builder: BuilderOption,
    /// Override the number of replicas of a service
    #[arg(long, value_name = "SERVICE=N", value_parser = crate::commands::scale::parse_scale)]
    scale: Vec<(String, u64)>,
    /// Replace all replicas of the named services, even without changes
    #[arg(long)]
    force_recreate: bool,
    /// Keep existing replicas, even if their definition or image changed
    #[arg(long, conflicts_with_all = ["force_recreate", "recreate_volumes"])]
    no_recreate: bool,
    /// Delete volumes whose definition in the file changed, with their data, and create them again
    #[arg(long)]
    recreate_volumes: bool,
    /// Let this volume or path start without its former data
    #[arg(long, value_name = "VOLUME")]
    start_empty: Vec<String>,
    /// Deploy the commit of the folder although a later one runs
    #[arg(long)]
    older_commit: bool,
    #[command(flatten)]
    orphans: OrphanOptions,
}

/// The subset of these options that `run` shares.
#[derive(Debug, Default, Args)]
pub struct OrphanOptions {
    /// Remove services of this project that are not in the Compose files [env:
    /// COMPOSE_REMOVE_ORPHANS]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    remove_orphans: Option<bool>,
}

impl OrphanOptions {
    /// Returns these options, together with those from global arguments and variables.
    pub fn resolve(&self, settings: &Settings) -> Result<UpOptions, CliError> {
        let variables = discovery::own_variables(settings);
        let is_on = |name: &str| global::flag(&variables, name);
        let remove_orphans = self.remove_orphans.unwrap_or(is_on("COMPOSE_REMOVE_ORPHANS")?);
        let ignore_orphans = is_on("COMPOSE_IGNORE_ORPHANS")?;
        if remove_orphans && ignore_orphans {
            return Err(CliError::Usage {
                message: "orphans cannot be both removed and ignored".to_owned(),
                hint: Some("unset `COMPOSE_IGNORE_ORPHANS`, or use `--remove-orphans=false`".to_owned()),
            });
        }
        Ok(UpOptions {
            remove_orphans,
            ignore_orphans,
            keep_orphans: self.remove_orphans == Some(false),
            is_second_project: settings.project_name.is_some(),
            all_resources: settings.all_resources,
            strict: settings.strict,
            ..UpOptions::default()
        })
    }
}

impl ChangeOptions {
    /// Returns these options, together with those of [`OrphanOptions::resolve`].
    pub fn resolve(&self, settings: &Settings) -> Result<UpOptions, CliError> {
        Ok(UpOptions {
            images: self.images.options(),
            scale: self.scale.iter().cloned().collect(),
            force_recreate: self.force_recreate,
            no_recreate: self.no_recreate,
            recreate_volumes: self.recreate_volumes,
            start_empty: self.start_empty.clone(),
            older_commit: self.older_commit,
            ..self.orphans.resolve(settings)?
        })
    }
}

/// Asks on a terminal whether to recreate the changed volumes of a project on one engine, where `--yes` answers as it
/// does for Docker Compose. A pool never asks.
pub async fn ask_about_volumes(project: &Project, options: &mut UpOptions, settings: &Settings, output: &Output) {
    if !project.hosts.is_empty() {
        return;
    }
    options.recreate_volumes |= settings.yes;
    let may_ask = !settings.dry_run && !project.volumes.is_empty() && std::io::stdin().is_terminal();
    if options.recreate_volumes || !may_ask {
        return;
    }
    let operator = settings.read_only_operator(output);
    // The deployment reports why there is no plan.
    let Ok(plan) = hoist_deploy::commands::plan_up::plan(project, &operator, &(&*options).into(), |_| {}).await else {
        return;
    };
    let mut changed = false;
    for note in &plan.notes {
        let differences = note.differences.iter();
        for difference in differences.filter(|difference| difference.consequence == Consequence::NeedsConsent) {
            output.message(&format!("{}.{difference}", note.path.as_deref().unwrap_or_default()));
            changed = true;
        }
    }
    if changed {
        output.message(&output.question("Delete these volumes with their data, and create them again?"));
        let mut answer = String::new();
        options.recreate_volumes = std::io::stdin().read_line(&mut answer).is_ok() && is_true(&answer);
    }
}
