//! Implements `hoist promote`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::waiting::WaitFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::{Output, Stream};
use crate::ui::plan;
use hoist_deploy::commands::promote::Promote;

/// Deploy with the exact images that another environment runs.
///
/// Shows the plan, copies the images from the hosts of FROM, and applies the files of TO as `up` does. It
/// builds nothing. Later commands keep these images until they are asked to build or pull.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hoist promote staging --dry-run   show what would change
  hoist promote staging             give the project itself the images of staging
  hoist promote qa staging          between two environments")]
pub struct PromoteArguments {
    /// Environment that runs the images; '' is the project itself
    #[arg(value_name = "FROM")]
    from: String,
    /// Environment to deploy [default: that of `--env`, or the project itself]
    #[arg(value_name = "TO")]
    to: Option<String>,
    /// Deploy the images although TO runs a later commit
    #[arg(long)]
    older_commit: bool,
    #[command(flatten)]
    waiting: WaitFlags,
}

/// Loads both projects, prints the plan and applies it.
pub async fn promote(arguments: PromoteArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let [from, to] = [Some(&arguments.from), arguments.to.as_ref().or(settings.env.as_ref())].map(|name| {
        let mut own = settings.clone();
        own.env = name.filter(|name| !name.is_empty()).cloned();
        own
    });
    if from.env == to.env {
        return Err(CliError::Usage {
            message: "FROM and TO are the same environment".to_owned(),
            hint: Some("name TO, or leave out `--env` and `HOIST_ENV` to deploy the project itself".to_owned()),
        });
    }
    // Hints are for TO, which need not be the value of `--env`.
    let output = &output.clone().naming(to.env.as_deref());
    let work = async {
        let source = project::load_with(&[], &from, output)?;
        let (project, reader) = (
            project::load_to_release(&[], &to, output)?,
            to.read_only_operator(output),
        );
        let promotion = Promote::prepare(&source, &project, &reader, arguments.older_commit).await?;
        output.prose(
            Stream::Stdout,
            &plan::render(&promotion.dry_run(&project, &reader).await?),
        );
        promotion.check_builds(to.strict)?;
        if to.dry_run {
            return Ok(());
        }
        let command = async |operator: &_| promotion.run(&project, operator).await;
        Ok(arguments.waiting.with_progress(&to, output, command).await?)
    };
    work.await.map_err(|error: CliError| {
        if to.env == settings.env {
            return error;
        }
        error.show(output);
        CliError::Exit(error.exit_code())
    })
}
