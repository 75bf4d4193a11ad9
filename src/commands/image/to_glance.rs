//! Implements `hoist image to-glance`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::to_glance;

/// Store an image of this machine in Glance, for `image: glance://NAME`.
///
/// Uses the cloud of the project's OpenStack hosts, or else that of the `OS_*` variables. Prints the
/// id of the image in Glance. Older images with the same name stay.
#[derive(Debug, Args)]
pub struct ToGlanceArguments {
    /// Name or id of the image on this machine
    image: String,
    /// Name in Glance [default: IMAGE]
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: Option<String>,
}

/// Stores the image and prints its id.
pub async fn to_glance(arguments: ToGlanceArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = match project::load_with_images(&[], settings, output) {
        Err(CliError::NoFile { .. }) => None,
        loaded => Some(loaded?),
    };
    let (image, name) = (&arguments.image, arguments.name.as_ref().unwrap_or(&arguments.image));
    if settings.dry_run {
        output.data(&format!("would store {image} as glance://{name}"));
        return Ok(());
    }
    let command = async |operator: &_| to_glance::store(image, name, project.as_deref(), operator).await;
    let stored = settings.with_progress(output, None, command).await?;
    output.remark(&match stored.is_new {
        true => format!("stored `{image}` as `glance://{name}`"),
        false => format!("`glance://{name}` is `{image}` already"),
    });
    output.data(&stored.id);
    Ok(())
}
