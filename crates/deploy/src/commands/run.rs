//! Prepares `run`: deploys what a service depends on, and creates one more container of it.

mod earlier_jobs;

use std::sync::Arc;

pub use self::earlier_jobs::EarlierJobs;
use super::one_off::OneOffContainer;
use super::up;
use crate::commands::selection::Selection;
use crate::error::DeployError;
use crate::lock;
use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning, Reads};
use crate::pipeline::{Command, Locking, Outcome, Planned};
use crate::session::Session;
use crate::state::{audit, command_text};
use crate::steps::containers;
use futures_util::future::LocalBoxFuture;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_plan::operations::revision;
use hoist_plan::{Action, Intent, Note, UpOptions};

/// Creates the container of [`UpOptions::one_off`] without starting it.
///
/// Takes the project's lock only if something else must change first. It then waits for the lock,
/// because scripts start several such commands at once.
///
/// # Errors
///
/// The same as [`up::up`]. Missing hosts are an error too.
pub fn create<'a>(
    project: &'a Arc<Project>,
    operator: &'a Operator,
    options: &'a UpOptions,
) -> LocalBoxFuture<'a, Result<OneOffContainer, DeployError>> {
    Box::pin(async move {
        up::check_named(project, &options.services)?;
        let flags = [
            ("--no-deps", options.no_deps),
            ("--remove-orphans", options.remove_orphans),
        ];
        let words = command_text::of("run", &flags, &options.services);
        let selection = Selection {
            project: Arc::clone(project),
            by_labels: false,
            services: options.services.clone(),
            hosts: options
                .one_off
                .iter()
                .flat_map(|one_off| one_off.hosts.clone())
                .collect(),
            index: None,
            one_offs: true,
        };
        let operator = Operator {
            wait_for_lock: true,
            ..operator.clone()
        };
        lock::while_holding(&project.name, &operator, &words, async |lock, operator| {
            let command = Command::new(project, operator, None, &words);
            let planner = Dependencies {
                // On a pool, a release may have been rolled back, or be another operator's.
                intent: Intent::Apply(UpOptions {
                    no_recreate: options.no_recreate || !project.hosts.is_empty(),
                    ..options.clone()
                }),
                options,
                selection: &selection,
                words: &words,
            };
            let Outcome { session, planned } = command.change_under(lock, &planner).await?;
            let planned = *planned.plan.one_off.ok_or_else(|| selection.not_running())?;
            audit::begin(operator).await;
            let context = session.step_context();
            let engine = context.engine(&planned.host)?.clone();
            let created = containers::create_unstarted(&context, &engine, &planned, &planned.name, None).await;
            let id = created.map_err(|error| error.of_service(&planned.service))?;
            Ok(OneOffContainer {
                details: engine.inspect_container(&id).await?,
                context,
                engine,
                service: planned.service,
                has_hooks: true,
                _tunnels: session.pool.tunnels.clone(),
            })
        })
        .await
    })
}

/// Starts what a one-off container needs.
struct Dependencies<'a> {
    intent: Intent,
    options: &'a UpOptions,
    selection: &'a Selection,
    words: &'a str,
}

impl Planner for Dependencies<'_> {
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description {
            locking: Locking::IfChanging,
            reads: Reads::FilesOf(&self.intent),
            reports_addresses: false,
            ..Description::of(&self.intent)
        })
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            self.selection.check_hosts(&session.pool)?;
            let mut planned = Planned::new(session.plan(observed, &self.intent)?, ());
            planned.taken = up::applied_services(&session.project, observed, &self.intent);
            if self.intent.keeps_definitions() {
                let existing = revision::running(observed);
                planned.taken.retain(|service| !existing.contains_key(service));
                planned.plan.notes.extend(self.differences(session, observed));
            }
            if !planned.plan.is_empty() && (self.intent.removes_orphans() || !planned.taken.is_empty()) {
                planned.covered.clone_from(&planned.taken);
                planned.revision = Some(self.words.to_owned());
            }
            Ok(planned.into())
        })
    }
}

impl Dependencies<'_> {
    /// Returns a note for each involved service that `up` would change.
    fn differences(&self, session: &Session, observed: &Observation) -> Vec<Note> {
        let up = Intent::Apply(UpOptions {
            one_off: None,
            ..self.options.clone()
        });
        let mut notes = Vec::new();
        for step in session.plan(observed, &up).map(|plan| plan.steps).unwrap_or_default() {
            let differences = match &step.action {
                Action::ReplaceContainers { replacements, .. } => replacements.first().map(|first| &first.reason),
                _ => Some(&step.reason),
            };
            let differences = differences.iter().flat_map(|reason| &reason.differences);
            let attributes: Vec<&str> = differences.map(|difference| difference.path.as_str()).collect();
            let Some(service) = step.action.service().filter(|_| !attributes.is_empty()) else {
                continue;
            };
            let effect = if self.options.services.iter().any(|own| own == service) {
                "the new container follows the file"
            } else {
                "it stays as it is"
            };
            notes.push(Note::of(format!(
                "service `{service}` differs from the file ({}); {effect}",
                attributes.join(", ")
            )));
        }
        notes
    }
}
