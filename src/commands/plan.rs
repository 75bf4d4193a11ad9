//! Implements `hoist plan` and `up --dry-run`.

use clap::{Args, ValueEnum};

use crate::cli::error::CliError;
use crate::cli::options::changes::OrphanOptions;
use crate::cli::options::failures::{self, FailureFlags};
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::{Output, Stream};
use crate::ui::plan as shown;
use crate::ui::survival;
use hoist_compose::Project;
use hoist_deploy::commands::survive::survival::Survival;
use hoist_plan::resources::images::ImageOptions;
use hoist_plan::{Intent, Plan, UpOptions};

/// Show what `up` would change.
///
/// `+` marks new resources, `~` changed ones, `-` removed ones. The plan includes missing hosts as
/// `up` would create them.
#[derive(Debug, Args)]
pub struct PlanArguments {
    /// Limit to these services and their dependencies
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Show what `up --build` would change
    #[arg(long)]
    build: bool,
    /// Show what `up --replace-hosts` would change
    #[arg(long)]
    replace_hosts: bool,
    /// Also predict what the pool loses after `up` if N hosts, zones or label values fail
    #[arg(long, value_name = "N", value_parser = failures::at_once())]
    survive: Option<usize>,
    #[command(flatten)]
    failures: FailureFlags,
    /// Output format
    #[arg(long, value_enum, default_value = "text", value_name = "FORMAT")]
    format: PlanFormat,
    /// Exit with 58 if the pool differs from the files
    #[arg(long)]
    exit_code: bool,
    /// Also show values that come from variables or environment files, unless they seem secret
    #[arg(long)]
    show_values: bool,
}

impl PlanArguments {
    pub(super) fn is_for_viewers(&self) -> bool {
        self.survive.is_none()
    }
}

/// The exit code of `--exit-code`.
pub const DIFFERS: u8 = 58;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum PlanFormat {
    #[value(alias = "pretty")]
    Text,
    Json,
    Markdown,
}

/// Loads the project and prints the plan.
pub async fn plan(arguments: PlanArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    if arguments.survive.is_none() && !arguments.failures.by.is_empty() {
        return Err(CliError::Usage {
            message: "`--by` needs `--survive`".to_owned(),
            hint: Some("add `--survive 1`".to_owned()),
        });
    }
    let mut dry = settings.clone();
    dry.dry_run = true;
    let project = project::load_to_release(&arguments.services, &dry, output)?;
    let images = ImageOptions {
        build: arguments.build,
        ..ImageOptions::default()
    };
    let options = UpOptions {
        services: arguments.services,
        images,
        replace_hosts: arguments.replace_hosts,
        show_values: arguments.show_values,
        ..OrphanOptions::default().resolve(settings)?
    };
    let operator = settings.read_only_operator(output);
    let print = |plan: &Plan, predicted: Option<&Survival>| {
        let text = shown::render(plan)
            + &predicted
                .map(|one| format!("\n{}", survival::render(one)))
                .unwrap_or_default();
        match (arguments.format, predicted) {
            (PlanFormat::Json, None) => output.data(&shown::render_json(plan)),
            (PlanFormat::Json, Some(one)) => {
                output.data(&shown::render_json_with(plan, [("survival", survival::json(one))]))
            }
            (PlanFormat::Text, _) => output.prose(Stream::Stdout, &text),
            (PlanFormat::Markdown, _) => {
                output.data(&shown::markdown::render(&project.name, &shown::summary(plan), &text))
            }
        }
    };
    let intent = Intent::Apply(options);
    let plan = hoist_deploy::commands::plan_up::plan(&project, &operator, &intent, |plan| print(plan, None)).await?;
    let mut predicted = None;
    if let Some(at_once) = arguments.survive {
        let pool = hoist_deploy::commands::survive::model(&project, &operator, Some(&plan)).await?;
        predicted = Some(arguments.failures.predict(&pool, at_once)?);
    }
    print(&plan, predicted.as_ref());
    predicted.as_ref().map_or(Ok(()), failures::check)?;
    // Notes have the differences that `up` applies only on request.
    if arguments.exit_code && (!plan.is_empty() || plan.notes.iter().any(|note| !note.differences.is_empty())) {
        return Err(CliError::Exit(DIFFERS));
    }
    Ok(())
}

/// Prints the plan of a command.
pub(crate) async fn show(
    project: &Project,
    intent: &Intent,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let operator = settings.read_only_operator(output);
    let print = |plan: &Plan| output.prose(Stream::Stdout, &shown::render(plan));
    print(&hoist_deploy::commands::plan_up::plan(project, &operator, intent, print).await?);
    Ok(())
}
