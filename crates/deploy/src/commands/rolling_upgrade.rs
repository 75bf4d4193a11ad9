//! Runs `upgrade OLD NEW`: scales the new service up in healthy batches and the old one down. The
//! old service stays without replicas for a rollback.
//!
//! `plan::operations::rolling` computes the steps. After an interruption, the labels of the
//! services contain the state of the upgrade.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, LocalBoxFuture};

use super::{in_service, up};
use crate::error::{DeployError, StepError};
use crate::event::Event;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::pipeline::{self, Command, Planned};
use crate::polling::{Interrupted, interruptible};
use crate::pool::ports;
use crate::session::Session;
use crate::steps::{ingress, scale_running};
use crate::wait::routes;
use hoist_compose::Project;
use hoist_engine::jobs::BACKUP;
use hoist_engine::{Observation, labels};
use hoist_plan::backups::continuity;
use hoist_plan::operations::rolling::{self, Rolling, Scales, UpgradeRequest};
use hoist_plan::replacement::Replacement;
use hoist_plan::{self as plan, Intent, Note, Plan, UpOptions, order};

/// Options of a rolling upgrade.
#[derive(Debug, Clone)]
pub struct RollingUpgrade {
    pub upgrade: UpgradeRequest,
    /// Delay between a batch that is up and the next step.
    pub interval: Duration,
    /// Query the registry again for the image of the new service.
    pub pull: bool,
    /// Remove the old service after a successful upgrade.
    pub cleanup: bool,
}

/// The action if a batch does not come up (`deploy.update_config.failure_action` of the new
/// service).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnBatchFailure {
    /// Undo the batch and stop the upgrade.
    Pause,
    /// Restore all replicas of the old service and stop the new one.
    RollBack,
    /// Continue with the next step.
    Continue,
}

/// Upgrades one service to another.
///
/// # Errors
///
/// - [`DeployError::Upgrade`] if the upgrade is impossible. Nothing is changed then.
/// - [`DeployError::UpgradeStopped`] if a batch does not come up, with the current replicas.
/// - [`DeployError::Interrupted`] if the operator interrupts.
pub fn rolling_upgrade<'a>(
    project: Arc<Project>,
    operator: &'a Operator,
    request: &'a RollingUpgrade,
) -> LocalBoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let planner = UpgradePlanner::new(request);
        let command = Command::new(&project, operator, Some("upgrade"), &planner.words);
        command.change(&planner).await
    })
}

/// Plans [`rolling_upgrade`] without changing anything.
///
/// # Errors
///
/// [`DeployError::Upgrade`], or no engine answers.
pub fn planned<'a>(
    project: &'a Project,
    operator: &'a Operator,
    request: &'a RollingUpgrade,
) -> BoxFuture<'a, Result<Planned<Rolling>, DeployError>> {
    Box::pin(async move { pipeline::dry_run(project, operator, &UpgradePlanner::new(request)).await })
}

/// Returns the remaining steps of an upgrade, without changing anything.
///
/// # Errors
///
/// [`DeployError::Upgrade`], or no engine answers.
pub fn steps<'a>(
    project: &'a Arc<Project>,
    operator: &'a Operator,
    upgrade: &'a UpgradeRequest,
) -> BoxFuture<'a, Result<Vec<Scales>, DeployError>> {
    Box::pin(async move {
        let request = RollingUpgrade {
            upgrade: upgrade.clone(),
            interval: Duration::ZERO,
            pull: false,
            cleanup: false,
        };
        let begun = planned(project, operator, &request).await?.sequence;
        Ok(begun.steps(upgrade.batch))
    })
}

struct UpgradePlanner<'a> {
    request: &'a RollingUpgrade,
    /// Selects the image of the new service.
    new: Intent,
    words: String,
}

impl<'a> UpgradePlanner<'a> {
    fn new(request: &'a RollingUpgrade) -> Self {
        let UpgradeRequest { old, new, scale, .. } = &request.upgrade;
        let scale = scale.map_or_else(String::new, |scale| format!(" --scale {scale}"));
        let cleanup = if request.cleanup { " --cleanup" } else { "" };
        UpgradePlanner {
            request,
            words: format!("upgrade {old} {new}{scale}{cleanup}"),
            new: Intent::Apply(UpOptions {
                services: vec![new.clone()],
                no_deps: true,
                ..UpOptions::default()
            }),
        }
    }
}

impl Planner for UpgradePlanner<'_> {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        up::check_named(project, [&self.request.upgrade.new])?;
        Ok(Description::of(&self.new))
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let (request, UpgradeRequest { old, new, batch, .. }) = (self.request, &self.request.upgrade);
            let service = &session.project.services[new.as_str()];
            let begun =
                rolling::begin(&session.project, service, observed, &request.upgrade).map_err(DeployError::Upgrade)?;
            let steps = begun.steps(*batch);
            if !steps.is_empty() {
                // Check that all replicas fit on the hosts before anything changes.
                let all = replace(request, &begun.replacement, begun.last, Vec::new());
                session.check(observed, session.plan(observed, &all)?).await?;
            }
            let mut plan = Plan::default();
            if !begun.new_exists {
                let first = replace(
                    request,
                    &begun.replacement,
                    0,
                    missing_dependencies(&session.project, new, observed),
                );
                plan = session.plan(observed, &first)?;
            }
            if request.cleanup && begun.new_exists && !begun.old_exists {
                // An interrupted run has removed the old service, and may have left its routes.
                plan.steps.extend(plan::ingress::repair(observed));
            }
            plan.notes.splice(0..0, begun.notes.iter().cloned().map(Note::of));
            let (now, removes) = (begun.now, request.cleanup && begun.old_exists);
            let mut planned = Planned::new(plan, begun);
            if steps.iter().any(|step| step.new != now.new) {
                planned.services.insert(new.clone());
                planned.ports.insert(new.clone(), ports::of_file(service));
            }
            if removes || steps.iter().any(|step| step.old != now.old) {
                planned.services.insert(old.clone());
            }
            if let Some(key) = planned.sequence.exclusive.as_ref().filter(|_| now.old > 0) {
                let outage = format!(
                    "service `{old}` stops before `{new}` starts: both write to `{key}`, which has no `x-shared`"
                );
                planned.outages.push(outage);
            }
            if removes {
                planned.ports.insert(old.clone(), ports::Ports::new());
            }
            planned.covered.insert(new.clone());
            planned.taken.insert(new.clone());
            planned
                .plan
                .notes
                .extend(continuity::dump_left_behind(&session.project, observed, old, new));
            if continuity::lacks_dump(&session.project, observed, new) {
                planned.covered.insert(BACKUP.to_owned());
                planned.taken.insert(BACKUP.to_owned());
            }
            planned.revision = Some(self.words.clone());
            Ok(planned.run_by(move |held, begun| async move {
                let mut changes = Upgrade { held, session, request }.run(&begun).await?;
                if continuity::lacks_dump(&session.project, observed, &request.upgrade.new) {
                    let job = Intent::Apply(UpOptions {
                        services: vec![BACKUP.to_owned()],
                        ignore_orphans: true,
                        ..UpOptions::default()
                    });
                    changes += session.change(held, &job).await?;
                }
                Ok(changes)
            }))
        })
    }
}

/// Returns the intent to run this many replicas of the new service, after these dependencies.
fn replace(request: &RollingUpgrade, replacement: &Replacement, replicas: u64, dependencies: Vec<String>) -> Intent {
    Intent::Replace {
        replacement: replacement.clone(),
        replicas,
        dependencies,
        pull: request.pull && replicas == 0,
    }
}

/// Returns the dependencies of the new service that do not run. They are started with it, and
/// running ones stay unchanged.
fn missing_dependencies(project: &Project, new: &str, observed: &Observation) -> Vec<String> {
    let mut wanted = vec![new];
    let mut next = 0;
    while let Some(service) = wanted.get(next).and_then(|name| project.services.get(*name)) {
        for dependency in order::dependencies(service) {
            if !wanted.contains(&dependency) && !in_service::runs(observed, dependency) {
                wanted.push(dependency);
            }
        }
        next += 1;
    }
    wanted[1..].iter().map(|name| (*name).to_owned()).collect()
}

struct Upgrade<'a> {
    held: &'a Held,
    session: &'a Session,
    request: &'a RollingUpgrade,
}

impl Upgrade<'_> {
    /// Runs the batches and returns the number of changes.
    async fn run(&self, begun: &Rolling) -> Result<usize, DeployError> {
        let (upgrade, replacement) = (&self.request.upgrade, &begun.replacement);
        let mut now = begun.now;
        let mut changes = 0;
        if now.next(begun.last, upgrade.batch).is_some() {
            self.report_progress(now);
        }
        if now.new > 0 && now.old > 0 && self.on_failure() != OnBatchFailure::Continue {
            // An interrupted run has started these replicas, and may not have checked them.
            if let Err(cause) = self.until_new_replicas_serve().await {
                self.not_interrupted()?;
                self.failed(begun, now, now, cause).await?;
            }
        }
        for next in begun.steps(upgrade.batch).into_iter().skip(1) {
            self.not_interrupted()?;
            let outcome = match next.new > now.new {
                true => self.grow(replacement, next.new).await,
                false => self.shrink(now, next).await,
            };
            match outcome {
                Ok(()) => {}
                Err(interrupted @ DeployError::Interrupted { .. }) => return Err(interrupted),
                Err(cause) => self.failed(begun, now, next, cause).await?,
            }
            now = next;
            changes += 1;
            self.report_progress(now);
            if now.next(begun.last, upgrade.batch).is_some() {
                self.rest().await?;
            }
        }
        if self.request.cleanup {
            changes += self.clean_up(begun.old_exists).await?;
        } else if begun.old_exists {
            let (old, new) = (&upgrade.old, &upgrade.new);
            self.session.note(format!(
                "`{old}` is kept without replicas, so that `hoist upgrade {new} {old}` can revert the upgrade; use `--cleanup` to remove it"
            ));
        }
        Ok(changes)
    }

    /// Scales the new service to this number of replicas and waits until they are up.
    async fn grow(&self, replacement: &Replacement, replicas: u64) -> Result<(), DeployError> {
        self.session
            .change(self.held, &replace(self.request, replacement, replicas, Vec::new()))
            .await?;
        self.until_new_replicas_serve().await
    }

    /// Waits until all replicas of the new service pass the checks of its routes.
    async fn until_new_replicas_serve(&self) -> Result<(), DeployError> {
        let (project, new) = (&self.session.project, &self.request.upgrade.new);
        let manager = self.session.pool.engines.manager.as_ref();
        let Some(manager) = manager.filter(|_| !project.services[new.as_str()].ingress.is_empty()) else {
            return Ok(());
        };
        let own = [
            format!("{}={}", labels::PROJECT, project.name),
            format!("{}={new}", labels::SERVICE),
        ];
        for found in manager.services(&[&own[0], &own[1]]).await? {
            let context = self.session.step_context();
            let passed = routes::until_all_pass(&context, new, &found.id, &found.spec, &[].into()).await;
            passed.map_err(|error| self.failure(new, error))?;
        }
        Ok(())
    }

    async fn shrink(&self, now: Scales, next: Scales) -> Result<(), DeployError> {
        let upgrade = &self.request.upgrade;

        let (service, replicas) = match next.old < now.old {
            true => (&upgrade.old, next.old),
            false => (&upgrade.new, next.new),
        };
        self.scale_down(service, replicas).await
    }

    async fn scale_down(&self, service: &str, replicas: u64) -> Result<(), DeployError> {
        let observed = self.session.observe().await?;
        // Only the labels of the new service say how many replicas the old one had at first.
        let still_replaces = service == self.request.upgrade.new && replicas > 0;
        let context = self.session.step_context();
        let done = scale_running::down(&context, &observed, service, replicas, still_replaces).await;
        done.map_err(|error| self.failure(service, error))
    }

    /// Applies the `failure_action` of the new service.
    async fn failed(&self, begun: &Rolling, now: Scales, next: Scales, cause: DeployError) -> Result<(), DeployError> {
        let upgrade = &self.request.upgrade;
        // Otherwise neither service would run.
        let must_return = begun.exclusive.is_some() && now.new == 0;
        let action = if must_return {
            OnBatchFailure::RollBack
        } else {
            self.on_failure()
        };
        let stands = match action {
            OnBatchFailure::Continue => {
                let detail = hoist_engine::error::cause_chain(&cause);
                self.session.operator.events.warn_with(
                    format!("a batch of `{}` failed: {detail}", upgrade.new),
                    "the upgrade continues, because `failure_action` is `continue`",
                );
                return Ok(());
            }
            // Remove a batch that is only partially up, because it does not serve reliably.
            OnBatchFailure::Pause if next.new > now.new => {
                self.scale_down(&upgrade.new, now.new).await?;
                now
            }
            OnBatchFailure::Pause => now,
            OnBatchFailure::RollBack => {
                self.restore_old_service(begun).await?;
                Scales {
                    old: begun.replacement.first,
                    new: 0,
                }
            }
        };
        Err(DeployError::UpgradeStopped {
            old: upgrade.old.clone(),
            new: upgrade.new.clone(),
            stands,
            rolled_back: action == OnBatchFailure::RollBack,
            cause: Box::new(cause),
        })
    }

    /// Restores the old service and then scales the new one down to zero.
    async fn restore_old_service(&self, begun: &Rolling) -> Result<(), DeployError> {
        let upgrade = &self.request.upgrade;
        let first = begun.replacement.first;
        if begun.exclusive.is_some() {
            self.scale_down(&upgrade.new, 0).await?;
        }
        let observed = self.session.observe().await?;
        let done = scale_running::up(&self.session.step_context(), &observed, &upgrade.old, first).await;
        done.map_err(|error| self.failure(&upgrade.old, error))?;
        if observed.service(&upgrade.old).is_none() && self.session.project.services.contains_key(&upgrade.old) {
            let old = Intent::Apply(UpOptions {
                services: vec![upgrade.old.clone()],
                no_deps: true,
                scale: [(upgrade.old.clone(), first)].into(),
                ..UpOptions::default()
            });
            self.session.change(self.held, &old).await?;
        }
        self.scale_down(&upgrade.new, 0).await
    }

    async fn clean_up(&self, old_exists: bool) -> Result<usize, DeployError> {
        let old = &self.request.upgrade.old;
        let observed = self.session.observe().await?;
        let context = self.session.step_context();
        scale_running::remove(&context, &observed, old)
            .await
            .map_err(|error| self.failure(old, error))?;
        let own = |labels: &BTreeMap<String, String>| labels.get(labels::SERVICE) == Some(old);
        let has_own_route = |labels: &BTreeMap<String, String>| own(labels) && labels.contains_key(labels::INGRESS);
        if observed.services.iter().any(|found| has_own_route(&found.labels)) || plan::ingress::is_outdated(&observed) {
            // Remove the routes to the old service, also if an interrupted run has removed that.
            let settled = ingress::settle(&context).await;
            settled.map_err(|error| self.failure(old, error))?;
        }
        if self.session.project.services.contains_key(old) {
            self.session
                .note(format!("`{old}` was removed: remove it from the file, too"));
        }
        Ok(usize::from(old_exists))
    }

    fn on_failure(&self) -> OnBatchFailure {
        let service = &self.session.project.services[self.request.upgrade.new.as_str()];
        let action = service
            .deploy
            .update
            .as_ref()
            .and_then(|update| update.failure_action.as_deref());
        match action {
            Some("rollback") => OnBatchFailure::RollBack,
            Some("continue") => OnBatchFailure::Continue,
            _ => OnBatchFailure::Pause,
        }
    }

    async fn rest(&self) -> Result<(), DeployError> {
        let interrupt = &self.session.operator.interrupt;
        let pause = interruptible(interrupt, tokio::time::sleep(self.request.interval));
        pause.await.map_err(|_| self.interrupted())
    }

    fn not_interrupted(&self) -> Result<(), DeployError> {
        match self.session.operator.interrupt.is_cancelled() {
            false => Ok(()),
            true => Err(self.interrupted()),
        }
    }

    fn interrupted(&self) -> DeployError {
        let upgrade = &self.request.upgrade;
        Interrupted.during(&format!("the upgrade from `{}` to `{}`", upgrade.old, upgrade.new))
    }

    fn failure(&self, service: &str, error: StepError) -> DeployError {
        match error.of_service(service) {
            DeployError::Interrupted { .. } => self.interrupted(),
            failed => failed,
        }
    }

    fn report_progress(&self, scales: Scales) {
        let upgrade = &self.request.upgrade;
        self.session.operator.events.emit(Event::Rolling {
            old: upgrade.old.clone(),
            new: upgrade.new.clone(),
            scales,
        });
    }
}

/// Default number of replicas per batch, as in *rancher-compose upgrade*.
pub const BATCH: NonZeroU64 = NonZeroU64::new(2).unwrap();
