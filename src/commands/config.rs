//! Implements `hoist config`.

use std::path::PathBuf;

use clap::Args;
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};

use crate::cli::error::CliError;
use crate::cli::options::format::RequestedFormat;
use crate::cli::project::ProjectTexts;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::{diagnostics, support};
use hoist_compose::load::LoadedModel;
use hoist_compose::{Loaded, Stages, service_hash, variables};

mod digests;
mod lists;

/// Print the merged Compose files in canonical form.
///
/// Resolves variables and expands short forms. The output matches `docker compose config`.
#[derive(Debug, Args)]
pub struct ConfigArguments {
    /// Limit to these services and their dependencies
    #[arg(value_name = "SERVICE")]
    services_asked: Vec<String>,
    /// Output format: yaml or json [default: yaml]
    // Docker Compose accepts any word if the output has no format, so this is no `ValueEnum`.
    #[arg(
        long,
        default_value = "",
        hide_default_value = true,
        value_name = "FORMAT",
        add = ArgValueCandidates::new(formats)
    )]
    format: RequestedFormat,
    /// Print service names, dependencies first
    #[arg(long)]
    services: bool,
    /// Print volume names
    #[arg(long)]
    volumes: bool,
    /// Print network names
    #[arg(long)]
    networks: bool,
    /// Print how Hoist supports each attribute in the files
    #[arg(long)]
    support: bool,
    /// Print model names
    #[arg(long)]
    models: bool,
    /// Print the configuration hash of one service, several (`a,b`) or all (`*`)
    #[arg(long, default_value = "", hide_default_value = true, value_name = "SERVICE")]
    hash: String,
    /// Print profile names
    // Not `profiles`: that is the name of the global argument `--profile`.
    #[arg(id = "profile_names", long = "profiles")]
    profiles: bool,
    /// Print image names
    #[arg(long)]
    images: bool,
    /// Print the variables in the files with their defaults
    #[arg(long)]
    variables: bool,
    /// Print the environment used for interpolation
    #[arg(long)]
    environment: bool,
    /// Do not interpolate variables
    #[arg(long)]
    no_interpolate: bool,
    /// Do not add implied networks, names and dependencies
    #[arg(long)]
    no_normalize: bool,
    /// Do not resolve relative paths
    #[arg(long)]
    no_path_resolution: bool,
    /// Print `env_file` instead of the variables of these files
    #[arg(long)]
    no_env_resolution: bool,
    /// Do not check references between services and to other resources
    #[arg(long)]
    no_consistency: bool,
    /// Pin images that are not built to their current registry digests
    #[arg(long, conflicts_with = "no_interpolate")]
    resolve_image_digests: bool,
    /// Print an override file with only the pinned images
    #[arg(long, conflicts_with = "no_interpolate")]
    lock_image_digests: bool,
    /// Only validate the files
    #[arg(short, long)]
    quiet: bool,
    /// Write to a file [default: standard output]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

/// Loads the project and prints it, or the requested part.
pub async fn config(arguments: ConfigArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let mut command = ConfigRun {
        files: ProjectTexts::read(Default::default(), settings, output)?,
        arguments: &arguments,
        all_resources: settings.all_resources,
        output,
    };
    if arguments.resolve_image_digests || arguments.lock_image_digests {
        let project = command.files.load(&arguments.services_asked, command.stages())?.project;
        let pinned = digests::override_file(&project, &settings.read_only_operator(output)).await?;
        if arguments.lock_image_digests {
            return command.write(&if command.is_json()? {
                format!("{pinned:#}\n")
            } else {
                digests::yaml(&pinned)
            });
        }
        command.files.add("image digests", pinned.to_string());
    }
    match command.list()? {
        Some(text) => output.data(&text),
        None => command.whole()?,
    }
    Ok(())
}

struct ConfigRun<'a> {
    files: ProjectTexts,
    arguments: &'a ConfigArguments,
    all_resources: bool,
    output: &'a Output,
}

impl ConfigRun<'_> {
    /// Returns the requested part. If several are requested, the order of Docker Compose decides.
    fn list(&self) -> Result<Option<String>, CliError> {
        let asked = self.arguments;
        let text = if asked.support {
            let loaded = self.load(&asked.services_asked, self.stages())?;
            support::render(&loaded.support, asked.format == RequestedFormat::Json)
        } else if asked.services && asked.no_interpolate {
            lists::names_in(&self.model()?.data(), "services")
        } else if asked.services {
            lists::services(&self.project(&[])?)?
        } else if asked.volumes {
            lists::lines(self.project(&[])?.project.volumes.keys())
        } else if asked.networks {
            lists::lines(self.project(&[])?.project.networks.keys())
        } else if asked.models {
            lists::models(&self.project(&[])?)
        } else if !asked.hash.is_empty() {
            self.hashes()?
        } else if asked.profiles {
            lists::lines(&self.project(&asked.services_asked)?.profiles)
        } else if asked.images {
            let loaded = self.project(&asked.services_asked)?;
            lists::images(
                &loaded.project,
                &hoist_compose::Separator::of(self.files.variables()).to_string(),
            )
        } else if asked.variables {
            self.variables()?
        } else if asked.environment {
            let stages = Stages {
                environment_resolution: true,
                ..self.stages_of_lists()
            };
            let loaded = self.load(&asked.services_asked, stages)?;
            let lines = lists::environment(self.files.variables(), &loaded.project.name);
            if asked.quiet { String::new() } else { lines }
        } else {
            return Ok(None);
        };
        Ok(Some(text))
    }

    /// Returns the whole project, or the merged files without normalization.
    fn whole(&self) -> Result<(), CliError> {
        let asked = self.arguments;
        // Docker Compose validates the files before the format.
        let text = if asked.no_interpolate {
            let model = self.model()?;
            if self.is_json()? { model.json() } else { model.yaml() }
        } else {
            let loaded = self.load(&asked.services_asked, self.stages())?;
            // The process ends next. Freeing a large project takes a twentieth of its time.
            let loaded = std::mem::ManuallyDrop::new(loaded);
            if self.is_json()? {
                json(&loaded)?
            } else {
                loaded.canonical.yaml()
            }
        };
        self.write(&text)
    }

    /// Returns whether a document is printed as JSON, not as YAML.
    fn is_json(&self) -> Result<bool, CliError> {
        match &self.arguments.format {
            RequestedFormat::Default | RequestedFormat::Yaml => Ok(false),
            RequestedFormat::Json => Ok(true),
            RequestedFormat::Other(other) => Err(unknown_format(other, "`yaml` or `json`")),
        }
    }

    fn write(&self, text: &str) -> Result<(), CliError> {
        let asked = self.arguments;
        if asked.quiet {
            return Ok(());
        }
        match asked.output.as_ref().filter(|path| !path.as_os_str().is_empty()) {
            Some(path) => std::fs::write(path, text).map_err(CliError::unwritable(path)),
            None => {
                self.output.exact(text);
                Ok(())
            }
        }
    }

    fn hashes(&self) -> Result<String, CliError> {
        let loaded = self.project(&[])?;
        let mut names: Vec<&str> = match self.arguments.hash.as_str() {
            "*" => loaded.project.services.keys().map(String::as_str).collect(),
            given => given.split(',').collect(),
        };
        names.sort_unstable();
        let mut lines = String::new();
        for name in names {
            let Some(service) = loaded.canonical.service(name) else {
                return Err(CliError::Usage {
                    message: format!("no service `{name}`"),
                    hint: Some("run `hoist config --services` to list the services".to_owned()),
                });
            };
            let hash = service_hash::hash(&service, loaded.project.default_platform.as_deref());
            lines.push_str(&format!("{name} {hash}\n"));
        }
        Ok(lines)
    }

    fn variables(&self) -> Result<String, CliError> {
        let found = variables::of(&self.model()?.data());
        match self.arguments.format.of_variables() {
            RequestedFormat::Yaml if self.arguments.quiet => Ok(String::new()),
            RequestedFormat::Yaml => Ok(lists::variables_yaml(&found)),
            RequestedFormat::Json => Ok(lists::variables_json(&found)),
            RequestedFormat::Default => Ok(lists::variables_table(&found)),
            RequestedFormat::Other(other) => Err(unknown_format(&other, "`table`, `yaml` or `json`")),
        }
    }

    /// Loads the project for options that print only one part of it.
    fn project(&self, services: &[String]) -> Result<Loaded, CliError> {
        self.load(services, self.stages_of_lists())
    }

    fn load(&self, services: &[String], stages: Stages) -> Result<Loaded, CliError> {
        let loaded = self.files.load(services, stages)?;
        diagnostics::report(self.output, &loaded.notices());
        Ok(loaded)
    }

    fn model(&self) -> Result<LoadedModel, CliError> {
        let stages = Stages {
            interpolation: false,
            ..self.stages()
        };
        let model = self.files.load_model(stages)?;
        diagnostics::report(self.output, &model.warnings);
        Ok(model)
    }

    fn stages(&self) -> Stages {
        let asked = self.arguments;
        Stages {
            interpolation: !asked.no_interpolate,
            normalization: !asked.no_normalize,
            path_resolution: !asked.no_path_resolution,
            all_attributes_listed: asked.support,
            environment_resolution: !asked.no_env_resolution,
            consistency: !asked.no_consistency,
            container_names: !asked.no_consistency,
            unused_left_out: !self.all_resources,
            ..Stages::default()
        }
    }

    /// Returns the stages for options that print neither environments nor containers. As in Docker
    /// Compose, errors in these are not reported.
    fn stages_of_lists(&self) -> Stages {
        Stages {
            environment_resolution: false,
            container_names: false,
            ..self.stages()
        }
    }
}

/// Returns the formats that the shell offers.
fn formats() -> Vec<CompletionCandidate> {
    ["yaml", "json"].map(CompletionCandidate::new).into()
}

fn json(loaded: &Loaded) -> Result<String, CliError> {
    match loaded.canonical.service_without_json() {
        Some(name) => Err(CliError::Usage {
            message: format!("service `{name}` cannot be printed as JSON: `build.ssh` has the path of an SSH key"),
            hint: Some("use `--format yaml`".to_owned()),
        }),
        None => Ok(loaded.canonical.json()),
    }
}

fn unknown_format(format: &str, known: &str) -> CliError {
    CliError::Usage {
        message: format!("unknown format `{format}`"),
        hint: Some(format!("use {known}")),
    }
}
