//! Runs `up`, `create` and `scale`, and plans every change that comes from a Compose file.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;

use super::previews;
use crate::error::DeployError;
use crate::event::Event;
use crate::hosts::make_ready::HostOptions;
use crate::operator::Operator;
use crate::pipeline::planner::{Change, Description, HostUse, Planner, Planning, Reads};
use crate::pipeline::{Command, Locking, Planned};
use crate::session::Session;
use crate::state::contents::Contents;
use crate::state::{command_text, first_reads};
use hoist_compose::{Project, Service};
use hoist_engine::{Observation, labels};
use hoist_plan::operations::{in_service, rolling};
use hoist_plan::swarm::{outages, stopped};
use hoist_plan::{Intent, UpOptions};

/// Deploys a project: creates missing hosts, builds and distributes images, and changes services
/// that differ.
///
/// # Errors
///
/// Describes the steps that failed. Completed steps stay in effect, and the next run continues from
/// there.
pub fn up<'a>(
    project: Arc<Project>,
    operator: &'a Operator,
    options: &'a UpOptions,
) -> LocalBoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let name = if options.no_start { "create" } else { "up" };
        run(&project, operator, &options.into(), name, &command_text::of_up(options)).await
    })
}

/// Sets the number of replicas of services, by service name: `intent` is the whole change.
///
/// # Errors
///
/// The same as [`up`].
pub fn scale<'a>(
    project: Arc<Project>,
    operator: &'a Operator,
    replicas: &'a BTreeMap<String, u64>,
    intent: &'a Intent,
) -> LocalBoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move { run(&project, operator, intent, "scale", &command_text::of_scale(replicas)).await })
}

async fn run(
    project: &Arc<Project>,
    operator: &Operator,
    intent: &Intent,
    name: &'static str,
    words: &str,
) -> Result<(), DeployError> {
    first_reads::reading_ahead(name, project, operator, async |operator| {
        let command = Command::new(project, operator, Some(name), words);
        let planner = FromFile {
            intent,
            contents: None,
            words,
        };
        command.change(&planner).await
    })
    .await
}

/// Makes hosts and services match a Compose file, as far as the intent asks for it.
pub struct FromFile<'a> {
    pub intent: &'a Intent,
    /// The contents of a revision or backup. `None`: those of the project's files.
    pub contents: Option<&'a Contents>,
    pub words: &'a str,
}

impl Planner for FromFile<'_> {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        self.description(project)
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(ready(self.change(session, observed)))
    }
}

impl<'a> FromFile<'a> {
    pub(super) fn description(&self, project: &Project) -> Result<Description<'a>, DeployError> {
        check_intent(project, self.intent)?;
        Ok(Description {
            locking: Locking::IfChanging,
            hosts: HostUse::AsInFile(self.host_options(project)),
            reads: match self.contents {
                Some(contents) => Reads::Given(contents),
                None if self.intent.keeps_definitions() => Reads::Files,
                None => Reads::FilesAndReceivers,
            },
            ..Description::of(self.intent)
        })
    }

    pub(super) fn host_options(&self, project: &Project) -> HostOptions {
        let intent = self.intent;
        let replicas = selected(project, intent).filter_map(|service| {
            let of_file = service.deploy.replicas.filter(|_| !intent.keeps_definitions());
            let wanted = intent.replicas(&service.name).or(of_file)?;
            Some((service.name.clone(), wanted))
        });
        HostOptions {
            replicas: replicas.collect(),
            replace: intent.has(|options| options.replace_hosts),
            all_at_once: intent.has(|options| options.all_at_once),
            rejoin: intent.has(|options| options.rejoin),
            ..HostOptions::default()
        }
    }

    pub(super) fn change(&self, session: &'a Session, observed: &Observation) -> Result<Change<'a>, DeployError> {
        let (project, intent) = (&*session.project, self.intent);
        let plan = match &project.environment.preview {
            Some(settings) => previews::plan_up(session, settings, observed, intent)?,
            None => session.plan(observed, intent)?,
        };
        let mut planned = Planned::new(plan, ());
        planned.outages = outages::of_updates(observed, &planned.plan);
        let slow = outages::of_slow_stops(project, observed, &planned.plan);
        planned.outages.extend(slow);
        planned.covered = applied_services(project, observed, intent);
        if !intent.keeps_definitions() {
            planned.taken.clone_from(&planned.covered);
        }
        planned.revision = Some(self.words.to_owned());
        let preview = planned.plan.preview.clone();
        Ok(Change {
            command_step: Some(previews::run_step),
            report: Some(Box::new(move |observed, changes| {
                preview
                    .iter()
                    .for_each(|own| session.operator.events.emit(Event::Preview(own.clone())));
                report(session, observed, intent, changes)
            })),
            ..planned.into()
        })
    }
}

pub(super) fn report(
    session: &Session,
    observed: &Observation,
    intent: &Intent,
    changes: usize,
) -> Result<(), DeployError> {
    let names: Vec<String> = (in_service::states(observed)
        .keys()
        .map(|service| format!("`{service}`")))
    .collect();
    if intent.in_service().is_some() && changes > 0 && !names.is_empty() {
        session.note(format!(
                "upgraded, not confirmed: {}; run `hoist confirm` to make the upgrade final, or `hoist rollback` to restore the previous version",
                names.join(", ")
            ));
    }
    // A repeated `up --strict` must fail again, although it changes nothing.
    if changes > 0 || intent.is_strict() {
        session.read_back(observed, intent)?;
    }
    Ok(())
}

fn selected<'a>(project: &'a Project, intent: &'a Intent) -> impl Iterator<Item = &'a Service> {
    project
        .services
        .values()
        .filter(|service| intent.selects(project, service))
}

/// Returns the selected services without those that the command leaves as they are.
pub(super) fn applied_services(project: &Project, observed: &Observation, intent: &Intent) -> BTreeSet<String> {
    // `create` does not change running Swarm services.
    let is_left = |name: &String| {
        let mut running = observed.services.iter().filter(|found| !stopped::is_stopped(found));
        intent.has(|options| options.no_start) && running.any(|found| found.labels.get(labels::SERVICE) == Some(name))
    };
    let names = selected(project, intent).map(|service| service.name.clone());
    names
        .filter(|name| !is_left(name) && rolling::replaced_by(project, observed, intent, name).is_none())
        .collect()
}

fn check_intent(project: &Project, intent: &Intent) -> Result<(), DeployError> {
    // A rollback also names the services that it removes.
    if matches!(intent, Intent::Restore { .. }) {
        return Ok(());
    }
    let scaled = intent.up().map(|options| options.scale.keys().map(String::as_str));
    check_named(project, intent.named().into_iter().chain(scaled.into_iter().flatten()))
}

/// Fails if the project lacks one of the named services.
pub fn check_named<'a>(
    project: &Project,
    services: impl IntoIterator<Item = &'a (impl AsRef<str> + ?Sized + 'a)>,
) -> Result<(), DeployError> {
    for service in services {
        let service = service.as_ref();
        if !project.services.contains_key(service) {
            return Err(DeployError::NoSuchService {
                service: service.to_owned(),
                project: project.name.clone(),
                known: project.services.keys().cloned().collect(),
            });
        }
    }
    Ok(())
}
