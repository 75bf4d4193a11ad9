//! Implements `hoist context`.

use clap::{Args, Subcommand};

use crate::cli::dry_run;
use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::commands::contexts::contexts;
use hoist_engine::context_store::ContextStore;

/// Let `docker` and other Docker clients reach the hosts.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hoist context export
  docker --context shop-lab-1 ps")]
pub struct ContextArguments {
    #[command(subcommand)]
    command: ContextCommand,
}

#[derive(Debug, Subcommand)]
enum ContextCommand {
    /// Write a Docker context for each host, print the names, and remove obsolete contexts
    Export,
    /// Remove the Docker contexts of the pool
    Rm,
}

/// Loads the project, and writes or removes the contexts of its pool.
pub async fn context(arguments: ContextArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load_or_recall(settings, output)?;
    let wanted = match arguments.command {
        ContextCommand::Export if project.hosts.is_empty() => {
            return Err(CliError::Usage {
                message: format!("project `{}` has no hosts of its own", project.name),
                hint: Some("it runs on the engine that `docker` uses already".to_owned()),
            });
        }
        ContextCommand::Export => contexts(&project, &settings.read_only_operator(output)).await?,
        ContextCommand::Rm => Vec::new(),
    };
    let store = ContextStore::new(settings.docker_config());
    let own = store.of_pool(&project.pool.name);
    let is_foreign = |name: &&String| !own.contains(name) && store.description(name).exists();
    if let Some(name) = wanted.iter().map(|context| &context.name).find(is_foreign) {
        return Err(CliError::Usage {
            message: format!("Docker context `{name}` exists and does not belong to this pool"),
            hint: Some(format!("run `docker context rm {name}` if you no longer need it")),
        });
    }
    let stale = own
        .iter()
        .filter(|name| wanted.iter().all(|context| context.name != **name));
    if settings.dry_run {
        let written = wanted.iter().map(|context| format!("+ context {}", context.name));
        return dry_run::show(written.chain(stale.map(|name| format!("- context {name}"))), output);
    }
    let failed = |name: &str| {
        let path = store.description(name);
        move |source| CliError::FileUnwritable { path, source }
    };
    for context in &wanted {
        store
            .write(&project.pool.name, context)
            .map_err(failed(&context.name))?;
        output.data(&format!("{}\n", context.name));
    }
    for name in stale {
        store.remove(name).map_err(failed(name))?;
        output.message(&format!("removed context `{name}`"));
    }
    Ok(())
}
