//! Applies the options of `hoist run` to the definition of its service.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Map, Value, json};

use crate::cli::error::CliError;
use crate::cli::fetch::EnvFiles;
use crate::cli::options::process::ProcessOptions;
use crate::cli::project::ProjectTexts;
use crate::cli::settings::Settings;
use crate::ui::diagnostics;
use crate::ui::output::Output;
use hoist_compose::{LoadRequest, Project, Service, Stages, reserved_labels};
use hoist_plan::data;
use hoist_plan::resources::volumes;

/// Options that override attributes of the service.
#[derive(Debug, Args)]
pub struct Overrides {
    #[command(flatten)]
    process: ProcessOptions,
    /// Read variables for the command from this file
    #[arg(long, value_name = "FILE")]
    env_from_file: Vec<PathBuf>,
    /// Replace the entrypoint; an empty string removes it
    #[arg(long, value_name = "COMMAND")]
    entrypoint: Option<String>,
    /// Set a label of the container
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = parse_label)]
    label: Vec<(String, String)>,
    /// Add a Linux capability, such as NET_ADMIN
    #[arg(long, value_name = "CAPABILITY")]
    cap_add: Vec<String>,
    /// Drop a Linux capability
    #[arg(long, value_name = "CAPABILITY")]
    cap_drop: Vec<String>,
    /// Publish a port on the container's host
    #[arg(short, long, value_name = "[PUBLISHED:]TARGET")]
    publish: Vec<String>,
    /// Publish the ports of the service on the container's host
    #[arg(short = 'P', long, conflicts_with = "publish")]
    service_ports: bool,
    /// Mount a volume or a path
    #[arg(short, long, alias = "volumes", value_name = "[SOURCE:]TARGET[:OPTIONS]")]
    volume: Vec<String>,
}

impl Overrides {
    /// Returns whether the container would be that of the file, apart from its streams.
    pub fn is_empty(&self) -> bool {
        let lists = [
            &self.cap_add,
            &self.cap_drop,
            &self.publish,
            &self.volume,
            &self.process.environment,
        ];
        let values = [&self.entrypoint, &self.process.user, &self.process.workdir];
        lists.into_iter().all(Vec::is_empty)
            && values.into_iter().all(Option::is_none)
            && self.env_from_file.is_empty()
            && self.label.is_empty()
    }

    /// Changes the service with this name. The command reports an unknown one later.
    pub fn apply(
        &self,
        project: &mut Project,
        name: &str,
        command: &[String],
        settings: &Settings,
        output: &Output,
    ) -> Result<(), CliError> {
        let parsed = self.parse(settings, output)?;
        // A path that only this command mounts must not tie later commands to its host.
        let (known, mut own) = (data::of_project(project), data::binds(project, &parsed));
        own.retain(|(source, _)| !known.iter().any(|other| other.overlaps(&source.name)));
        let Some(service) = project.services.get_mut(name) else {
            return Ok(());
        };
        (service.shared_mounts).retain(|target| parsed.mounts.iter().all(|added| added.target != *target));
        service
            .shared_mounts
            .extend(own.into_iter().map(|(_, mount)| mount.target.clone()));
        let mut unused = volumes::mounted(&parsed);
        unused.retain(|key| !project.volumes.contains_key(*key));
        if !unused.is_empty() {
            // The project lacks the volumes of the file that no service mounts.
            let stages = Stages {
                unused_left_out: false,
                ..Stages::default()
            };
            let defined = ProjectTexts::read(EnvFiles::decrypting(&settings.environment), settings, output)?
                .load(&[name.to_owned()], stages)?
                .project
                .volumes;
            project
                .volumes
                .extend(defined.into_iter().filter(|(key, _)| unused.contains(&key.as_str())));
        }
        if !command.is_empty() || self.entrypoint.is_some() {
            service.command = Some(command.to_vec());
        }
        if self.entrypoint.is_some() {
            service.entrypoint = Some(parsed.entrypoint.unwrap_or_default());
        }
        if !self.service_ports {
            service.ports = parsed.ports;
        }
        service
            .mounts
            .retain(|own| parsed.mounts.iter().all(|added| added.target != own.target));
        service.mounts.extend(parsed.mounts);
        let variables = self.process.variables(&self.env_from_file, settings)?;
        service
            .environment
            .extend(variables.into_iter().map(|(name, value)| (name, Some(value))));
        service.labels.extend(self.label.iter().cloned());
        service.cap_add.retain(|name| !self.cap_drop.contains(name));
        service.cap_drop.retain(|name| !self.cap_add.contains(name));
        service.cap_add.extend_from_slice(&self.cap_add);
        service.cap_drop.extend_from_slice(&self.cap_drop);
        service.user = self.process.user.clone().or(service.user.take());
        service.working_dir = self.process.workdir.clone().or(service.working_dir.take());
        service.tty = self.process.has_terminal();
        service.stdin_open = self.process.interactive;
        Ok(())
    }

    /// Uses the loader to parse the options that have the syntax of a Compose file.
    fn parse(&self, settings: &Settings, output: &Output) -> Result<Service, CliError> {
        let sources = self.volume.iter().filter_map(|volume| Some(volume.split_once(':')?.0));
        let named: Map<String, Value> = sources
            .filter(|source| !source.starts_with(['.', '/', '~']))
            .map(|source| (source.to_owned(), json!({})))
            .collect();
        let service =
            json!({"image": "none", "ports": self.publish, "volumes": self.volume, "entrypoint": self.entrypoint});
        let text = format!("{:#}", json!({"services": {"run": service}, "volumes": named}));
        let request = LoadRequest {
            files: vec![("options of `run`".into(), text.replace('$', "$$"))],
            directory: settings.environment.directory.clone(),
            name: Some("run".to_owned()),
            environment: settings.environment.variables.clone(),
            profiles: Vec::new(),
            services: Vec::new(),
            stages: Stages::default(),
            read: &|path| std::fs::read(path),
        };
        let loaded = hoist_compose::load(&request).map_err(CliError::Compose)?;
        diagnostics::report(output, &loaded.warnings);
        if !loaded.refused.is_empty() {
            return Err(CliError::Compose(loaded.refused));
        }
        Ok(loaded.project.services.into_values().next().unwrap_or_default())
    }
}

fn parse_label(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        None => Err("expected NAME=VALUE"),
        Some((name, _)) if reserved_labels::is_reserved(name) => Err("its prefix is reserved for Docker and Hoist"),
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
    }
}
