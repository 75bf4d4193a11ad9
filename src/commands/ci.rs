//! Implements `hoist ci`.

use clap::{Args, Subcommand};

use crate::cli::dry_run;
use crate::cli::error::CliError;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::Operator;
use hoist_deploy::commands::ci::{create, revoke};

/// Let a CI pipeline deploy with one secret, or end its access.
#[derive(Debug, Args)]
pub struct CiArguments {
    #[command(subcommand)]
    command: CiCommand,
}

#[derive(Debug, Subcommand)]
enum CiCommand {
    /// Enrol a pipeline, and print the value for its secret `HOIST_CREDENTIALS`.
    ///
    /// The value gives root on all hosts. It has an SSH key, the host keys and a certificate, but not
    /// the CA key. Create it again after you have added or replaced hosts.
    #[command(after_help = "Example:\n  hoist ci create github | gh secret set HOIST_CREDENTIALS")]
    Create {
        /// Name of the pipeline in `hoist history` and `hoist pki status`
        name: String,
    },
    /// Remove the SSH keys of a pipeline, and replace the CA, one host at a time
    Revoke {
        /// Name that `hoist ci create` got
        name: String,
    },
}

/// Loads the project, and enrols or revokes a pipeline of its pool.
pub async fn ci(arguments: CiArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load(settings, output)?;
    if settings.dry_run {
        let change = match &arguments.command {
            CiCommand::Create { name } => format!("admits a new SSH key and certificate of pipeline `{name}`"),
            CiCommand::Revoke { name } => {
                let operator = format!("{name}@{}", hoist_bootstrap::pki::Enrolment::PIPELINE);
                super::pki::check_known(&[operator], &project, settings, output).await?;
                format!("refuses the SSH keys of pipeline `{name}`, {}", super::pki::NEW_CA)
            }
        };
        let changes = dry_run::on_hosts(&change, &[], &project, settings, output).await?;
        return dry_run::show(changes, output);
    }
    match arguments.command {
        CiCommand::Create { name } => {
            let command = async |operator: &Operator| create(&project, operator, &name).await;
            output.data(&settings.with_progress(output, None, command).await?.encode());
            output.remark(&format!(
                "Store this value as the secret `HOIST_CREDENTIALS`. It gives root on all hosts.\n\
                 If the pipeline's folder has another name, the file needs `name: {}`.",
                project.name
            ));
        }
        CiCommand::Revoke { name } => {
            let command = async |operator: &Operator| revoke(&project, operator, &name).await;
            settings.with_progress(output, None, command).await?;
        }
    }
    Ok(())
}
