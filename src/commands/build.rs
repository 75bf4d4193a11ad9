//! Implements `hoist build`.

mod bake;

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use hoist_compose::model::Build;

use crate::cli::discovery;
use crate::cli::error::CliError;
use crate::cli::options::builder::BuilderOption;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::service_images;

/// Build the images of services.
///
/// Uses the engine of the current Docker context, unless `x-build` or `--on` names another one, or only
/// a host can build for the hosts' platform. The next `up` copies the images to the hosts.
#[derive(Debug, Args)]
pub struct BuildArguments {
    /// Limit to these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Print only warnings and errors
    #[arg(short, long)]
    quiet: bool,
    /// Set a build argument; without a value, take it from the environment
    #[arg(long, value_name = "NAME[=VALUE]")]
    build_arg: Vec<String>,
    /// Limit the memory of `RUN` instructions, such as 512m; uses the classic builder
    #[arg(short, long, value_name = "SIZE", value_parser = parse_size)]
    memory: Option<u64>,
    /// Run all instructions again instead of reusing layers
    #[arg(long)]
    no_cache: bool,
    /// Pull base images even if the engine has them
    #[arg(long)]
    pull: bool,
    /// Push the images afterwards, like `hoist push`
    #[arg(long)]
    push: bool,
    /// Give builds access to an SSH agent or key; `default` is the agent of `SSH_AUTH_SOCK`
    #[arg(long, value_name = "ID[=PATH]", value_parser = parse_ssh)]
    ssh: Vec<(String, Option<PathBuf>)>,
    /// Add a provenance attestation: true, false, or options such as mode=max
    #[arg(long, value_name = "VALUE")]
    provenance: Option<String>,
    /// Add an SBOM attestation: true, false, or options such as generator=IMAGE
    #[arg(long, value_name = "VALUE")]
    sbom: Option<String>,
    /// Check the Dockerfiles instead of building
    #[arg(long, conflicts_with = "push")]
    check: bool,
    /// Print the builds as a file for `docker buildx bake` instead of building
    #[arg(long, conflicts_with = "check")]
    print: bool,
    /// Include the dependencies of the named services
    #[arg(long)]
    with_dependencies: bool,
    #[command(flatten)]
    builder: BuilderOption,
}

fn parse_size(text: &str) -> Result<u64, &'static str> {
    let bytes = hoist_compose::units::parse_bytes(text).and_then(|bytes| u64::try_from(bytes).ok());
    bytes.ok_or("expected a size such as `512m`")
}

fn parse_ssh(text: &str) -> std::io::Result<(String, Option<PathBuf>)> {
    Ok(match text.split_once('=') {
        Some((id, path)) => (id.to_owned(), Some(std::path::absolute(path)?)),
        None => (text.to_owned(), None),
    })
}

/// Loads the project and builds its images.
pub async fn build(arguments: BuildArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_to_build(&arguments.services, settings, output)?;
    let mut project = arguments.builder.apply(project);
    let variables = discovery::variables(settings, &arguments.build_arg)?;
    let all = Arc::make_mut(&mut project).services.values_mut();
    for build in all.filter_map(|service| service.build.as_mut()) {
        build.no_cache |= arguments.no_cache;
        build.pull |= arguments.pull;
        build.memory = arguments.memory;
        build.ssh.extend(arguments.ssh.iter().cloned());
        if let Some(value) = &arguments.provenance {
            build.provenance = Build::attestation(value);
        }
        if let Some(value) = &arguments.sbom {
            build.sbom = Build::attestation(value);
        }
        build.args.extend(arguments.build_arg.iter().filter_map(|text| {
            let (name, value) = text
                .split_once('=')
                .or_else(|| Some((text.as_str(), variables.get(text)?.as_str())))?;
            Some((name.to_owned(), Some(value.to_owned())))
        }));
    }
    let chosen = service_images::chosen(&project, &arguments.services, arguments.with_dependencies)?;
    let services = service_images::to_build(&project, &chosen);
    let pushed = service_images::to_push(if arguments.push { &chosen[..] } else { &[] });
    if services.is_empty() {
        output.warning("no selected service has `build`", None);
        return Ok(());
    }
    if arguments.print {
        output.data(&format!("{:#}", bake::file(&project, &services, arguments.push)));
        return Ok(());
    }
    if settings.dry_run && !arguments.check {
        for service in &services {
            output.data(&format!("would build {}", service.image_name(&project.name)));
        }
        pushed
            .iter()
            .for_each(|image| output.data(&format!("would push {image}")));
        return Ok(());
    }
    let progress = settings.progress_unless(arguments.quiet, output);
    let operator = settings.operator(progress.events(), None);
    if arguments.check {
        return Ok(service_images::check(&project, &services, &operator).await?);
    }
    service_images::build(&project, &services, &operator).await?;
    Ok(service_images::push(&project, &pushed, false, &operator).await?)
}
