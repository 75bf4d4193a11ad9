//! Implements `hoist scale`.

use std::collections::BTreeMap;

use clap::Args;
use hoist_compose::limits::REPLICAS;

use crate::cli::error::CliError;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::commands::plan;
use crate::ui::output::Output;
use hoist_plan::{Intent, UpOptions};

/// Set the number of replicas of services.
///
/// On a pool or with `--wait`, waits until the replicas are running and changes nothing else, even
/// if the Compose files changed. Otherwise works like `up -d --scale` for these services. If a file
/// sets `deploy.replicas`, the next `up` restores that number.
#[derive(Debug, Args)]
#[command(after_help = "Example: hoist scale web=3 worker=5")]
pub struct ScaleArguments {
    /// Service and its number of replicas
    #[arg(required = true, value_name = "SERVICE=N", value_parser = parse_scale)]
    services: Vec<(String, u64)>,
    /// Do not start or change dependencies
    #[arg(long)]
    no_deps: bool,
    /// Wait until the replicas are healthy, as on a pool [env: HOIST_WAIT]
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads the project and scales the named services.
pub async fn scale(arguments: ScaleArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let replicas: BTreeMap<String, u64> = arguments.services.into_iter().collect();
    let services: Vec<String> = replicas.keys().cloned().collect();
    let project = project::load_to_deploy_with(&services, settings, output)?;
    let detach = project.hosts.is_empty() && !arguments.wait && !settings.wait;
    let no_deps = arguments.no_deps;
    let intent = match detach {
        true => Intent::Apply(UpOptions {
            services,
            scale: replicas.clone(),
            no_deps,
            detach,
            ..UpOptions::default()
        }),
        false => Intent::Scale {
            replicas: replicas.clone(),
            no_deps,
        },
    };
    if settings.dry_run {
        return plan::show(&project, &intent, settings, output).await;
    }
    let command = async |operator: &_| hoist_deploy::commands::up::scale(project, operator, &replicas, &intent).await;
    let outcome = arguments.waiting.with_progress(settings, output, command).await;
    match outcome.map_err(CliError::from) {
        Err(error) if detach => Err(error.shown_as_compose(output)),
        other => other,
    }
}

/// Parses `SERVICE=N`.
pub(crate) fn parse_scale(text: &str) -> Result<(String, u64), String> {
    let (service, number) = text.split_once('=').ok_or("expected SERVICE=N")?;
    let number = number
        .parse()
        .map_err(|_| format!("`{number}` is not a number of replicas"))?;
    if number > REPLICAS {
        return Err(format!("the limit is {REPLICAS} replicas"));
    }
    Ok((service.to_owned(), number))
}
