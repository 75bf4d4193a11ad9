//! Implements `hoist init`. It writes one Compose file and missing `.dockerignore`s, after all questions and checks.

mod cloud;
mod compose_file;
mod differences;
mod dockerignore;
mod host_choice;
mod insertion;
mod next_command;
mod questions;
mod service;

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use compose_file::ComposeFile;
use host_choice::HostChoice;
use questions::Questions;

/// Add hosts to a Compose file, or write a new one.
///
/// An existing Compose file gets `x-hosts`, and keeps its comments and order. A folder with only a
/// Dockerfile gets a `compose.yaml` that serves the port of `EXPOSE` on port 80 of the hosts.
/// A build context without a `.dockerignore` gets one that lists the files with secrets.
/// Nothing else changes. Without an option, Hoist asks for the hosts.
#[derive(Debug, Args)]
pub struct InitArguments {
    /// Use an existing machine; repeat for several
    #[arg(long, value_name = "USER@HOST", conflicts_with_all = ["openstack", "local"])]
    ssh: Vec<String>,
    /// Use servers in this cloud of `clouds.yaml` [default: the `OS_*` variables]
    #[arg(long, value_name = "CLOUD", conflicts_with = "local")]
    openstack: Option<Option<String>>,
    /// Use N containers on this machine as hosts, for a trial
    #[arg(long, value_name = "N", value_parser = host_choice::parse_count)]
    local: Option<u32>,
}

/// Adds the pool to the Compose file, says what differs on a pool, and names the next command.
pub async fn init(arguments: InitArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let questions = Questions::new(output);
    let given = HostChoice::of(arguments)?;
    let file = ComposeFile::find(settings, &questions, output)?;
    let before = file.load(file.text())?;
    let mut next = settings.clone();
    let choice = if before.data.get("x-hosts").is_some() {
        let message = format!("the project of `{}` already has", file.name);
        let Some(choice) = given.filter(|choice| choice.is_in(&before.data)) else {
            return Err(usage(
                format!("{message} `x-hosts`"),
                "edit `x-hosts` to change the hosts, then run `hoist up`",
            ));
        };
        output.remark(&format!("Nothing to change: {message} these hosts."));
        choice
    } else {
        let choice = given.map_or_else(|| HostChoice::ask(&questions), Ok)?;
        let pool = match &choice {
            HostChoice::Ssh(entries) => host_choice::ssh_pool(entries),
            HostChoice::Local(count) => host_choice::local_pool(*count),
            HostChoice::Openstack(name) => Box::pin(cloud::pool(name.as_deref(), &before, settings, output)).await?,
        };
        let after = file.add(&pool, &before, settings.dry_run, output)?;
        if let (Ok(loaded), false) = (&after.loaded, settings.dry_run) {
            dockerignore::write_missing(&loaded.project, output)?;
        }
        let production = match choice {
            HostChoice::Local(_) => None,
            HostChoice::Ssh(_) | HostChoice::Openstack(_) => file.production(&after, settings)?,
        };
        differences::report(&before, &after, production.as_ref(), output);
        next.env = production.and_then(|project| project.environment.name);
        choice
    };
    if settings.dry_run {
        return Ok(());
    }
    let command = next_command::up(&choice.ssh_hosts()?, &next);
    output.remark(&format!("\nNext, run `{command}`"));
    Ok(())
}

fn usage(message: impl Into<String>, hint: impl Into<String>) -> CliError {
    CliError::Usage {
        message: message.into(),
        hint: Some(hint.into()),
    }
}
