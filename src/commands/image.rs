//! Implements `hoist image`.

mod to_glance;

use std::time::Duration;

use clap::{Args, Subcommand};

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::options::lock::LockArguments;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::{host_images as shown, tables};
use hoist_compose::model::ImagePruning;
use hoist_deploy::commands::host_images;
use hoist_deploy::commands::selection::{Selection, unless_failed};

/// List, send and remove the images of hosts.
#[derive(Debug, Args)]
pub struct ImageArguments {
    #[command(subcommand)]
    command: ImageCommand,
}

#[derive(Debug, Subcommand)]
enum ImageCommand {
    Ls(ImageLsArguments),
    Push(ImagePushArguments),
    Rm(ImageRmArguments),
    Prune(ImagePruneArguments),
    ToGlance(to_glance::ToGlanceArguments),
}

#[derive(Debug, Args)]
struct HostFilter {
    /// Limit to this host; can be repeated
    #[arg(long = "host", value_name = "NAME")]
    hosts: Vec<String>,
}

/// List the images of all hosts.
#[derive(Debug, Args)]
struct ImageLsArguments {
    /// Limit to images with these names; without a tag, include all tags
    #[arg(value_name = "IMAGE")]
    images: Vec<String>,
    #[command(flatten)]
    filter: HostFilter,
    /// Print only image ids
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    format: FormatOption,
}

/// Send images of this machine to the hosts, without a registry.
///
/// Skips hosts that have the image already. Running replicas do not change.
#[derive(Debug, Args)]
struct ImagePushArguments {
    /// Name or id of an image on the engine of the current Docker context
    #[arg(value_name = "IMAGE", required = true)]
    images: Vec<String>,
    #[command(flatten)]
    filter: HostFilter,
    /// Send images even to hosts of another platform
    #[arg(long)]
    force: bool,
    /// Print only warnings and errors
    #[arg(short, long)]
    quiet: bool,
}

/// Remove images from the hosts.
///
/// Refuses images that a container, a service or a revision of any project needs.
#[derive(Debug, Args)]
struct ImageRmArguments {
    /// Name or id of an image
    #[arg(value_name = "IMAGE", required = true)]
    images: Vec<String>,
    #[command(flatten)]
    filter: HostFilter,
    /// Remove images even if they are needed; a rollback to them may then fail
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    lock: LockArguments,
}

/// Remove old images of the pool's projects from the hosts.
///
/// Uses the rule of `x-pool.prune`. Keeps images that a container, a service or a revision of any
/// project needs, and images that Hoist did not bring.
#[derive(Debug, Args)]
struct ImagePruneArguments {
    #[command(flatten)]
    filter: HostFilter,
    /// Keep this many of the newest images of each repository; overrides `x-pool.prune.keep`
    #[arg(long, value_name = "N")]
    keep: Option<u32>,
    /// Remove only images that arrived this long ago, such as 7d; overrides
    /// `x-pool.prune.older_than`
    #[arg(long, value_name = "DURATION", value_parser = parse_age)]
    older_than: Option<Duration>,
    #[command(flatten)]
    lock: LockArguments,
}

fn parse_age(text: &str) -> Result<Duration, &'static str> {
    hoist_compose::units::parse_duration(text).ok_or("expected a duration such as `12h` or `7d`")
}

/// Loads the project and runs a command on the images of its hosts.
pub async fn image(arguments: ImageArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    match arguments.command {
        ImageCommand::Ls(arguments) => list(arguments, settings, output).await,
        ImageCommand::Push(arguments) => push(arguments, settings, output).await,
        ImageCommand::Rm(arguments) => remove(arguments, settings, output).await,
        ImageCommand::Prune(arguments) => prune(arguments, settings, output).await,
        ImageCommand::ToGlance(arguments) => to_glance::to_glance(arguments, settings, output).await,
    }
}

impl HostFilter {
    fn select(&self, settings: &Settings, output: &Output) -> Result<Selection, CliError> {
        project::select(&[], &self.hosts, settings, output)
    }

    fn select_in_pool(&self, command: &str, settings: &Settings, output: &Output) -> Result<Selection, CliError> {
        let selection = self.select(settings, output)?;
        match selection.project.hosts.is_empty() {
            true => Err(CliError::Usage {
                message: format!("`image {command}` needs a pool, but the project has no `x-hosts`"),
                hint: Some("use `docker image` for the images of this machine".to_owned()),
            }),
            false => Ok(selection),
        }
    }
}

async fn list(arguments: ImageLsArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.filter.select(settings, output)?;
    let (images, failures) = host_images::list(&selection, &settings.read_only_operator(output)).await?;
    let rows = shown::rows(&images, &arguments.images);
    let (table, json) = shown::list(&rows, !selection.project.hosts.is_empty());
    output.data(&match arguments.quiet {
        true => tables::distinct(rows.iter().map(|row| row.found.image.id.trim_start_matches("sha256:"))),
        false => arguments.format.choose(table, json)?,
    });
    Ok(unless_failed(failures)?)
}

async fn push(arguments: ImagePushArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.filter.select_in_pool("push", settings, output)?;
    let progress = settings.progress_unless(arguments.quiet, output);
    let operator = settings.operator(progress.events(), None);
    let hosts = host_images::push(
        &selection,
        &arguments.images,
        arguments.force,
        settings.dry_run,
        &operator,
    )
    .await;
    progress.finish();
    let hosts = hosts?.join(", ");
    for image in arguments.images.iter().filter(|_| settings.dry_run) {
        output.data(&format!("would send {image} to {hosts}"));
    }
    Ok(())
}

fn removal_verb(settings: &Settings) -> &'static str {
    if settings.dry_run { "would remove" } else { "removed" }
}

async fn remove(arguments: ImageRmArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.filter.select_in_pool("rm", settings, output)?;
    let progress = settings.progress_unless(true, output);
    let operator = arguments.lock.apply(settings.operator(progress.events(), None));
    let removed = |image: &str, host: &str| output.data(&format!("{} {image} from {host}", removal_verb(settings)));
    let (images, force) = (&arguments.images, arguments.force);
    Ok(host_images::remove(&selection, images, force, settings.dry_run, &operator, removed).await?)
}

async fn prune(arguments: ImagePruneArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let selection = arguments.filter.select_in_pool("prune", settings, output)?;
    let of_file = selection.project.pool.prune.unwrap_or_else(|| {
        output.warning(
            "with `x-pool.prune: false`, Hoist does not record which images it brings to the hosts",
            Some("remove that line; remove earlier images with `hoist image rm`"),
        );
        ImagePruning::default()
    });
    let rule = ImagePruning {
        keep: arguments.keep.unwrap_or(of_file.keep),
        older_than: arguments.older_than.unwrap_or(of_file.older_than),
    };
    let progress = settings.progress_unless(true, output);
    let operator = arguments.lock.apply(settings.operator(progress.events(), None));
    let pruned = host_images::prune(&selection, rule, settings.dry_run, &operator).await?;
    for (host, image) in &pruned.removed {
        output.data(&format!(
            "{} {} from {host}",
            removal_verb(settings),
            shown::title(image)
        ));
    }
    if pruned.removed.is_empty() && pruned.failures.is_empty() {
        output.message("no old images");
    }
    Ok(unless_failed(pruned.failures)?)
}
