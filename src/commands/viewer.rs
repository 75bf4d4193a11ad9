//! Implements `hoist viewer`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::settings::Settings;
use crate::cli::{dry_run, project};
use crate::ui::output::Output;
use crate::ui::tables::{self, Table};
use crate::ui::text;
use hoist_deploy::Operator;
use hoist_deploy::commands::viewers::{self, NewViewer};

/// Give people, jobs or agents an access that only reads, or end it.
///
/// A viewer can use `status`, `ps`, `logs`, `traffic`, `stats`, `jobs`, `history`, `hosts ls`, `ui`
/// and `plan`. The hosts give it no values of variables, secrets or commands. Logs may hold secrets.
#[derive(Debug, Args)]
pub struct ViewerArguments {
    #[command(subcommand)]
    command: ViewerCommand,
}

const EXAMPLES: &str = "\
Examples:
  hoist viewer create reviews | gh secret set HOIST_VIEWER
  hoist --env staging viewer create ann --key ann.pub";

#[derive(Debug, Subcommand)]
enum ViewerCommand {
    /// Add a viewer of this project, and print the value for its `HOIST_CREDENTIALS`
    #[command(after_help = EXAMPLES)]
    Create {
        /// Name of the viewer. One that exists gets a new key
        name: String,
        /// Admit this public SSH key, so that the value holds no secret
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
        /// Let it see all projects of the pool
        #[arg(long)]
        pool: bool,
    },
    /// List the viewers of the pool
    Ls {
        #[command(flatten)]
        format: FormatOption,
    },
    /// Remove a viewer from all hosts, and end its sessions
    Revoke {
        /// Name that `hoist viewer create` got
        name: String,
    },
}

/// Loads the project, and lists or changes the viewers of its pool.
pub async fn viewer(arguments: ViewerArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = project::load(settings, output)?;
    let show = async |change: String| {
        dry_run::show(
            dry_run::on_hosts(&change, &[], &project, settings, output).await?,
            output,
        )
    };
    match arguments.command {
        ViewerCommand::Create { name, key, pool } => {
            let read = |path: PathBuf| {
                std::fs::read_to_string(settings.environment.directory.join(&path)).map_err(|error| CliError::Usage {
                    message: format!("cannot read {}: {error}", path.display()),
                    hint: Some("give `--key` a file with a public SSH key, such as `id_ed25519.pub`".to_owned()),
                })
            };
            let (key, of_pool) = (key.map(read).transpose()?, pool);
            let new = NewViewer { name, key, of_pool };
            if settings.dry_run {
                new.check(&project)?;
                return show(format!("admits viewer `{}`", new.name)).await;
            }
            let command = async |operator: &Operator| viewers::create(&project, operator, &new).await;
            output.data(&settings.with_progress(output, None, command).await?.encode());
            output.remark(match new.key {
                Some(_) => "The viewer sets `HOIST_CREDENTIALS` to this value. It works only with that SSH key.",
                None => "The viewer sets `HOIST_CREDENTIALS` to this value. Keep it secret: it reads the logs.",
            });
            Ok(())
        }
        ViewerCommand::Ls { format } => {
            let all = viewers::list(&project, &settings.read_only_operator(output)).await?;
            let mut table = Table::new(["NAME", "PROJECT", "CREATED", "BY"]);
            for own in &all {
                let cells = [
                    &own.name,
                    own.project.as_deref().unwrap_or("(all)"),
                    &own.created,
                    &own.by,
                ];
                table.row(cells.map(text::one_line));
            }
            format.print(
                table.render(),
                tables::array(all.iter().map(|own| serde_json::json!(own))),
                output,
            )
        }
        ViewerCommand::Revoke { name } if settings.dry_run => {
            viewers::check_revocation(&project, &settings.read_only_operator(output), &name).await?;
            show(format!("refuses viewer `{name}`")).await
        }
        ViewerCommand::Revoke { name } => {
            let command = async |operator: &Operator| viewers::revoke(&project, operator, &name).await;
            Ok(settings.with_progress(output, None, command).await?)
        }
    }
}
