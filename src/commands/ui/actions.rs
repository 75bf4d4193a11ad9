//! Gives the pages the commands. An action is parsed and run as if the operator had typed it.

use std::collections::BTreeMap;
use std::sync::Arc;

use clap::Parser;
use futures_util::future::LocalBoxFuture;

use crate::cli::error::CliError;
use crate::cli::options::failures::FailureFlags;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::commands::{Command, carry_out};
use crate::ui::history;
use crate::ui::output::{Capabilities, Output};
use crate::ui::progress::ProgressMode;
use crate::ui::tables::TERMINAL_WIDTH;
use hoist_compose::Project;
use hoist_deploy::Operator;
use hoist_deploy::commands::history::RevisionComparison;
use hoist_deploy::commands::survive::{self, survival::FailureDomain};
use hoist_web::{Action, Answer, Commands, Transcript};

pub(super) struct CommandLine<'a> {
    pub settings: &'a Settings,
    /// Only reads.
    pub operator: &'a Operator,
    /// The project at the start.
    pub first: Arc<Project>,
}

#[derive(Parser)]
#[command(no_binary_name = true)]
struct Words {
    #[command(subcommand)]
    command: Command,
}

fn output_to(text: &Transcript) -> Output {
    let plain = Capabilities {
        terminal: false,
        colour: false,
        size: None,
    };
    Output::new(text.clone(), plain, text.clone(), plain, false)
}

fn shown(error: impl Into<CliError>) -> String {
    let text = Transcript::default();
    error.into().show(&output_to(&text));
    text.text()
}

impl CommandLine<'_> {
    /// Fails unless a loaded project is the one that the pages show.
    fn check(&self, project: Arc<Project>) -> Result<Arc<Project>, CliError> {
        let place = |one: &Project| (one.name.clone(), one.pool.name.clone(), one.hosts.is_empty());
        match place(&project) == place(&self.first) {
            true => Ok(project),
            false => Err(CliError::Usage {
                message: "the command would act on another project or pool than the page shows".to_owned(),
                hint: Some("start `hoist -f FILE ui` with the file of the project".to_owned()),
            }),
        }
    }

    /// Runs a command, and returns whether it has succeeded.
    async fn execute(&self, words: &str, dry_run: bool, text: &Transcript) -> bool {
        let (mut settings, output) = (
            self.settings.clone(),
            output_to(text).naming(self.settings.env.as_deref()),
        );
        (settings.dry_run, settings.progress) = (dry_run, ProgressMode::Plain);
        let work = async {
            // With `-p`, some commands prefer the file, and others what this machine remembers.
            for load in [project::load, project::load_or_recall] {
                load(&settings, &output_to(&Transcript::default()))
                    .ok()
                    .map(|found| self.check(found))
                    .transpose()?;
            }
            let parsed = Words::try_parse_from(words.split(' ')).map_err(|error| CliError::Usage {
                message: error.to_string(),
                hint: None,
            })?;
            Box::pin(carry_out(parsed.command, &settings, &output)).await
        };
        TERMINAL_WIDTH
            .scope(None, work)
            .await
            .inspect_err(|error| error.show(&output))
            .is_ok()
    }

    /// Returns the output of a command that honours `--dry-run`.
    async fn dry_run(&self, words: &str) -> Result<String, String> {
        let text = Transcript::default();
        if self.execute(words, true, &text).await {
            Ok(text.text())
        } else {
            Err(text.text())
        }
    }
}

impl Commands for CommandLine<'_> {
    fn project(&self) -> Result<Arc<Project>, String> {
        let loaded = project::load_running(&[], self.settings, &output_to(&Transcript::default()));
        loaded.and_then(|(project, _)| self.check(project)).map_err(shown)
    }

    fn plan(&self) -> Answer<'_, String> {
        Box::pin(self.dry_run("plan"))
    }

    fn difference(&self, comparison: &RevisionComparison) -> String {
        let text = anstream::adapter::strip_str(&history::difference(comparison)).to_string();
        text.split_once("\n\n")
            .map_or(&*text, |(_heading, rest)| rest)
            .to_owned()
    }

    fn losses(&self) -> Answer<'_, BTreeMap<String, Vec<String>>> {
        Box::pin(async {
            let pool = survive::model(&*self.project()?, self.operator, None)
                .await
                .map_err(shown)?;
            let survival = FailureFlags {
                by: vec![FailureDomain::Host],
            }
            .predict(&pool, 1)
            .map_err(shown)?;
            let all = survival.predictions.iter();
            Ok(all
                .map(|one| {
                    (
                        one.hosts.concat(),
                        one.findings.iter().map(crate::ui::survival::effect).collect(),
                    )
                })
                .collect())
        })
    }

    fn start(&self) -> String {
        self.settings.command_start()
    }

    fn words(&self, action: &Action) -> String {
        match action {
            // Without `--wait`, it would apply the file too, as Compose does.
            Action::Scale(name, number) if self.first.hosts.is_empty() => format!("scale --wait {name}={number}"),
            Action::Scale(name, number) => format!("scale {name}={number}"),
            Action::Restart(name) => format!("restart {name}"),
            Action::Confirm(name) => format!("confirm {name}"),
            Action::RollBack(name) => format!("rollback {name}"),
            Action::RollBackTo(number) => format!("rollback --to {number}"),
            Action::Drain(name) => format!("hosts drain {name}"),
            Action::Activate(name) => format!("hosts activate {name}"),
            // In the foreground, it would take the streams and signals of this process.
            Action::Run(name) => format!("run --detach {name}"),
            Action::BackUp => "backup now".to_owned(),
        }
    }

    fn preview<'a>(&'a self, action: &'a Action) -> Answer<'a, String> {
        Box::pin(async move { self.dry_run(&self.words(action)).await })
    }

    fn run<'a>(&'a self, action: &'a Action, output: Transcript) -> LocalBoxFuture<'a, bool> {
        Box::pin(async move { self.execute(&self.words(action), false, &output).await })
    }
}
