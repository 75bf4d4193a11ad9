//! Restores the services that a failed release has changed, by a second run of the pipeline under the same lock.
//!
//! The record of the failure comes first and names them. If the command is killed, the next one completes the return.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::planner::{Description, HostUse, Planner, Planning, Reads};
use super::{Command, Planned, Run};
use crate::error::DeployError;
use crate::session::Session;
use crate::state::revisions::restorable::Restorable;
use crate::state::revisions::{self, KEPT};
use crate::steps::bind_copies;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::error::{Logged, cause_chain};
use hoist_plan::Intent;
use hoist_plan::operations::revision::going_back::{self, FailedRelease, Reloads, Return};
use hoist_plan::operations::revision::{self, Revision};
use hoist_plan::resources::project_files;

/// What a release is about to change.
pub(super) struct Attempt {
    before: Observation,
    /// Also those that an interrupted run has changed, which may need no step.
    services: BTreeSet<String>,
    /// Those of them that have steps.
    touched: BTreeSet<String>,
}

impl Attempt {
    pub fn of<S>(planned: &Planned<S>, before: &Observation) -> Attempt {
        Attempt {
            before: before.clone(),
            services: &planned.touched() | &planned.covered,
            touched: planned.touched(),
        }
    }
}

/// A return that a killed command has left.
pub(super) struct Unfinished {
    to: Revision,
    all: Vec<Revision>,
    services: BTreeSet<String>,
}

impl Run<'_> {
    /// Goes back after `error`, and adds the result to that. Returns false if the services stay as they are.
    pub(super) async fn go_back(&mut self, error: &DeployError) -> bool {
        let (Some(attempt), Some(session)) = (self.so_far.attempt.take(), self.so_far.session.clone()) else {
            return false;
        };
        if !self.so_far.has_begun || self.operator.interrupt.is_cancelled() || asks_to_stay(&session.project, error) {
            return false;
        }
        let mut sentences = match self.restore_after(error, &attempt, &session).await {
            Ok(Some(sentences)) => sentences,
            Ok(None) => return false,
            Err(failure) => vec![format!(
                "the former version is not back: {}; run `hoist rollback` to try again",
                reasons(&failure)
            )],
        };
        let hooks = self
            .so_far
            .context
            .iter()
            .flat_map(|context| context.started.hooks.lock().clone());
        let hooks: Vec<String> = hooks.collect();
        if !hooks.is_empty() {
            sentences.push(format!(
                "these hooks have run, and are not undone: {}",
                hooks.join(", ")
            ));
        }
        self.operator.events.add_to_error(sentences.join("; "));
        true
    }

    /// Returns sentences about what runs now. `None` if there is no former version.
    async fn restore_after(
        &self,
        error: &DeployError,
        attempt: &Attempt,
        session: &Session,
    ) -> Result<Option<Vec<String>>, DeployError> {
        let (all, after) = (session.revisions().all().await?, session.observe_existing().await?);
        let release = FailedRelease {
            project: &session.project,
            involved: &attempt.services,
            before: &attempt.before,
            after: &after,
            kept: &all,
        };
        let (Some(to), Some(lock)) = (release.former_revision(), self.lock) else {
            return Ok(None);
        };
        let former = revisions::load(&session.project, to)?;
        let mut back = release.plan_return(to, &former);
        let (sources, about_files) = self.take_files_back(&release, &back).await;
        let reloads = release.reloads(&back, &former, &sources, &attempt.touched);
        back.services.extend(reloads.keys().cloned());
        lock.keep_failure(error, Some(back.clone())).await;
        let others = if back.staying.is_empty() { "" } else { " other" };
        let mut sentences = vec![format!("all{others} services are those of revision {}", to.number)];
        sentences.extend(about_files);
        if !back.services.is_empty() {
            let names = listed(&back.services);
            (self.operator.events).note(format!(
                "the release has failed; restoring {names} to revision {}",
                to.number
            ));
            self.restore(session, &after, to, &all, &back.services, reloads).await?;
            let is_former = |name: &String| to.applied.services.contains_key(name);
            let (restored, removed): (BTreeSet<_>, _) = back.services.iter().cloned().partition(is_former);
            for (verb, services) in [("restored", restored), ("removed, with their logs", removed)] {
                if !services.is_empty() {
                    sentences.push(format!("{verb}: {}", listed(&services)));
                }
            }
        }
        sentences.splice(..0, back.explain_staying());
        Ok(Some(sentences))
    }

    /// Returns the sources of bind mounts that may have their former files again, and a sentence about each source.
    async fn take_files_back(&self, release: &FailedRelease<'_>, back: &Return) -> (Vec<PathBuf>, Vec<String>) {
        let (mut sources, mut sentences) = (Vec::new(), Vec::new());
        let Some(context) = &self.so_far.context else {
            return (sources, sentences);
        };
        let held = std::mem::take(&mut *context.started.files.lock());
        // The reverse of the order of the steps.
        for (source, copies) in held.into_iter().rev() {
            let shown = project_files::shown(&source);
            if let Some(service) = release.needs_new_files(back, &source) {
                sentences.push(format!("the hosts keep the new files of `{shown}` for `{service}`"));
                continue;
            }
            sentences.push(
                match Box::pin(bind_copies::former::take_back(context, &source, copies)).await {
                    Ok(()) => format!("`{shown}` has its former content"),
                    Err(error) => format!("`{shown}` does not have its former content: {}", cause_chain(&error)),
                },
            );
            sources.push(source);
        }
        (sources, sentences)
    }

    /// Finds the return of an earlier command. Makes no call while the services are those of the last revision.
    pub(super) async fn unfinished_return(&self, session: &Session, observed: &Observation) -> Option<Unfinished> {
        let deploys = !matches!(
            self.description.intent,
            None | Some(Intent::Restore { .. } | Intent::Move { .. })
        );
        if !deploys || self.is_dry_run() || self.so_far.has_completed_return || !observed.target().is_cluster() {
            return None;
        }
        // Without an answer, the command still applies its own change, and `status` shows the rest.
        let kept = session.revisions();
        let last = kept.last(observed).await.logged()??;
        if going_back::differing(&last, observed).is_empty() {
            return None;
        }
        let failed = kept.last_failed(KEPT).await.logged()?;
        let (back, all) = (Return::pending(&failed, &last)?, kept.all().await.logged()?);
        let to = all.iter().find(|revision| revision.number == back.to)?.clone();
        let services = back.unfinished(&to, observed);
        (!services.is_empty()).then_some(Unfinished { to, all, services })
    }

    /// A failure is only a warning, because this command may be the repair.
    pub(super) async fn complete_return(&mut self, session: &Session, observed: &Observation, unfinished: Unfinished) {
        let Unfinished { to, all, services } = unfinished;
        self.so_far.has_completed_return = true;
        let (events, names) = (&self.operator.events, listed(&services));
        events.note(format!(
            "a failed release has not finished restoring {names} to revision {}",
            to.number
        ));
        match self
            .restore(session, observed, &to, &all, &services, Reloads::new())
            .await
        {
            Ok(()) => self.so_far.changes += services.len(),
            Err(failure) => events.warn(format!("the former version is not back: {}", reasons(&failure))),
        }
    }

    async fn restore(
        &self,
        session: &Session,
        observed: &Observation,
        to: &Revision,
        all: &[Revision],
        services: &BTreeSet<String>,
        reloads: Reloads,
    ) -> Result<(), DeployError> {
        let (project, operator) = (&*session.project, &self.operator);
        let mut former = Restorable::of(to, all, project, operator, &session.pool.engines, false).await?;
        former.limit_to(services, revision::running(observed).into_keys());
        if let Intent::Restore { reloads: of_intent, .. } = &mut former.intent {
            *of_intent = reloads;
        }
        former.project.environment = project.environment.clone();
        let project = Arc::new(former.project.clone());
        let mut run = Run::new(Command::new(&project, operator, None, ""), &former, self.lock)?;
        run.finish().await.map(drop)
    }
}

impl Planner for Restorable {
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description {
            hosts: HostUse::ThatAnswer,
            reads: Reads::Given(&self.contents),
            reports_addresses: false,
            ..Description::of(&self.intent)
        })
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move { Ok(Planned::new(session.plan(observed, &self.intent)?, ()).into()) })
    }
}

/// Returns whether a service has failed whose file asks to leave it as it is.
fn asks_to_stay(project: &Project, error: &DeployError) -> bool {
    let DeployError::Steps { failed, .. } = error else {
        return false;
    };
    let mut staying = project
        .services
        .values()
        .filter(|service| going_back::keeps_failed_update(service));
    staying.any(|service| {
        failed
            .iter()
            .any(|step| step.subject == format!("service `{}`", service.name))
    })
}

fn reasons(error: &DeployError) -> String {
    let all: Vec<String> = match error {
        DeployError::Steps { failed, .. } => failed.iter().map(|step| cause_chain(&step.error)).collect(),
        DeployError::Plan(errors) => errors.iter().map(|located| located.error.to_string()).collect(),
        other => vec![cause_chain(other)],
    };
    all.join("; ")
}

fn listed(services: &BTreeSet<String>) -> String {
    let names: Vec<String> = services.iter().map(|name| format!("`{name}`")).collect();
    names.join(", ")
}
