//! Watches the real requests of a new version for its `update_config.monitor`, and takes a worse one back.
//!
//! A version is new until a revision has it, so the next `up` repeats an interrupted watch.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;

use crate::error::{DeployError, RestoredReplicas, StepError, StepFailure};
use crate::event::ServiceProgress;
use crate::session::Session;
use crate::step_context::StepContext;
use crate::steps::{ingress, previous_version, services};
use crate::wait::{routes, swarm_update};
use hoist_compose::Service;
use hoist_compose::model::IngressProtocol;
use hoist_engine::Observation;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_engine::traffic::samples::INTERVAL;
use hoist_engine::traffic::{Counts, Figures, HOUR, Route, Series, verdicts};
use hoist_plan::Intent;
use hoist_plan::operations::in_service::PreUpgradeState;

/// The old version is judged by this many of its last requests. With more, an outage of its database just
/// before the release would count against the new one.
const LAST_REQUESTS: u64 = 1000;

fn period(service: &Service) -> Option<Duration> {
    let update = service
        .deploy
        .update
        .as_ref()
        .filter(|own| own.failure_action.as_deref() == Some("rollback"))?;
    let has_route = service
        .ingress
        .iter()
        .any(|route| route.protocol == IngressProtocol::Http);
    update.monitor.filter(|time| has_route && !time.is_zero())
}

/// Returns those of the `covered` services whose running version has yet to be watched.
pub(super) async fn pending(
    session: &Session,
    observed: &Observation,
    intent: Option<&Intent>,
    covered: &BTreeSet<String>,
) -> BTreeSet<String> {
    let mut names = covered.clone();
    let applies = matches!(intent, Some(Intent::Apply(options)) if !options.no_start && options.one_off.is_none());
    names.retain(|name| applies && session.project.services.get(name).and_then(period).is_some());
    if names.is_empty() {
        names
    } else {
        &names & &session.unrecorded(observed).await
    }
}

/// Watches services side by side. `before`: the state before this command's steps.
pub(super) async fn watch(
    session: &Session,
    names: &BTreeSet<String>,
    before: &Observation,
    after: &Observation,
) -> Result<(), DeployError> {
    let context = &session.step_context();
    let outcomes = join_all(names.iter().map(async |name| {
        let Some(new) = after.service(name).filter(|own| own.replicas != Some(0)) else {
            return Ok(());
        };
        let is_other = |own: &ObservedService| own.spec.task_template != new.spec.task_template;
        let old = match before.service(name) {
            Some(own) if !is_other(own) => context.manager()?.previous_service(&new.id).await?,
            own => own.cloned(),
        };
        let Some(old) = old.filter(|own| is_other(own) && own.id == new.id) else {
            return Ok(());
        };
        Release {
            context,
            name,
            old: &old,
            new,
        }
        .decide()
        .await
    }));
    let mut failed = Vec::new();
    for (name, outcome) in names.iter().zip(outcomes.await) {
        match outcome {
            Ok(()) => {}
            Err(error @ StepError::Interrupted) => return Err(error.of_service(name)),
            Err(error) => failed.push(StepFailure {
                subject: format!("service `{name}`"),
                error,
            }),
        }
    }
    if failed.is_empty() {
        Ok(())
    } else {
        Err(DeployError::Steps {
            failed,
            skipped: Vec::new(),
        })
    }
}

struct Release<'a> {
    context: &'a StepContext,
    name: &'a str,
    old: &'a ObservedService,
    new: &'a ObservedService,
}

/// The requests of some routes, by the second.
struct Comparison {
    /// Empty for all routes of the service.
    place: String,
    keys: Vec<String>,
    series: Series<Counts>,
}

impl Comparison {
    /// Returns those of the old version and of the new one.
    fn counts(&self, before: &Range<i64>, start: i64) -> (Counts, Counts) {
        let mut old = Counts::default();
        for (_, counts) in self.series.range(before.clone()).rev() {
            if old.requests() < LAST_REQUESTS {
                old += counts;
            }
        }
        (old, self.series.range(start..).map(|(_, counts)| counts).sum())
    }

    fn text(&self, (old, new): &(Counts, Counts)) -> String {
        format!(
            "{}the new version answered {} with 5xx, the previous one {}",
            self.place,
            new.errors_text(),
            old.errors_text()
        )
    }
}

/// Returns the first comparison in which the requests since `start` fail more often than those `before`.
fn worse<'a>(all: &'a [Comparison], before: &Range<i64>, start: i64) -> Option<(&'a Comparison, (Counts, Counts))> {
    let mut counted = all.iter().map(|own| (own, own.counts(before, start)));
    counted.find(|(_, (old, new))| verdicts::is_worse(old, new))
}

impl Release<'_> {
    /// Returns the time in which only the old version has served. `tasks`: the newest first.
    fn time_of_old(&self, tasks: &[ObservedTask], now: i64) -> Range<i64> {
        let newest = tasks
            .iter()
            .position(|task| task.is_of(self.old))
            .unwrap_or(tasks.len());
        let (later, earlier) = tasks.split_at(newest);
        let end = later.iter().map(|task| task.since as i64).min().unwrap_or(now) - 1;
        let others = earlier.iter().filter(|task| !task.is_of(self.old));
        let start = others
            .map(|task| task.since as i64 + INTERVAL)
            .fold(end - HOUR, i64::max);
        start.min(end)..end
    }

    /// Returns one for each route, so that a busy one hides no other, and last one for all.
    fn comparisons(&self) -> Vec<Comparison> {
        let mut all = Route::all([self.old, self.new]);
        all.retain(|route| route.is_http);
        let of = |place, routes: &[Route]| Comparison {
            place,
            keys: routes.iter().map(|own| own.key.clone()).collect(),
            series: Series::new(),
        };
        let each = all
            .chunks(1)
            .filter(|_| all.len() > 1)
            .map(|own| of(format!("at {}, ", own[0].name), own));
        each.chain([of(String::new(), &all)]).collect()
    }

    async fn decide(&self) -> Result<(), StepError> {
        let Release { context, name, new, .. } = *self;
        let (manager, limit) = (
            context.manager()?,
            period(&context.project.services[name]).unwrap_or_default(),
        );
        routes::until_served(context, name, new).await?;
        context.events.note(format!(
            "service `{name}`: watching its requests for {} s",
            limit.as_secs()
        ));
        let now = Figures::clock(&context.engines).await;
        // An earlier sample may have requests from during the update.
        let (before, start) = (
            self.time_of_old(&manager.tasks_of(&[&new.id]).await?, now),
            now + INTERVAL + 1,
        );
        let (mut figures, mut all) = (Figures::of_logs(before.start), self.comparisons());
        let wait = context.wait(name, limit, Duration::from_secs(INTERVAL as u64));
        while wait.again().await? {
            self.check_replicas().await?;
            self.read(&mut figures, &mut all).await?;
            if let Some((own, counts)) = worse(&all, &before, start) {
                let figures_of_new = own.text(&counts);
                context
                    .events
                    .note(format!("service `{name}` fails more requests than before"));
                let runs = Box::pin(self.take_back()).await?;
                let (service, watching) = (
                    name.to_owned(),
                    self.watch_restored(&mut figures, &mut all, &before, limit),
                );
                return Err(match Box::pin(watching).await {
                    Some(restored) => StepError::RestoredFails {
                        service,
                        figures: figures_of_new,
                        restored,
                    },
                    None => StepError::FailsRequests {
                        service,
                        figures: figures_of_new,
                        runs,
                    },
                });
            }
        }
        for (host, reason) in &figures.missing {
            context
                .events
                .warn(format!("the requests through host `{host}` are not judged: {reason}"));
        }
        if let Some((own, counts)) = all.last().map(|own| (own, own.counts(&before, start))) {
            match verdicts::are_enough(&counts.0, &counts.1) {
                true => context
                    .events
                    .note(format!("service `{name}` stays: {}", own.text(&counts))),
                false => context.events.warn(format!(
                    "service `{name}` had too few requests to judge: {}",
                    own.text(&counts)
                )),
            }
        }
        Ok(())
    }

    /// Adds the requests since the last call.
    async fn read(&self, figures: &mut Figures, all: &mut [Comparison]) -> Result<(), StepError> {
        let reading = figures.update(&self.context.engines, |sample| {
            for (key, counts) in &sample.routes {
                for own in all.iter_mut().filter(|own| own.keys.contains(key)) {
                    *own.series.entry(sample.time).or_default() += counts;
                }
            }
        });
        self.context.unless_interrupted(reading).await
    }

    /// Returns the figures of the restored version if it fails more than it did `before`. A migration may have
    /// broken it.
    async fn watch_restored(
        &self,
        figures: &mut Figures,
        all: &mut [Comparison],
        before: &Range<i64>,
        limit: Duration,
    ) -> Option<String> {
        let Release { context, name, .. } = *self;
        let start = Figures::clock(&context.engines).await + INTERVAL + 1;
        let note = format!(
            "service `{name}`: watching the restored version for up to {} s",
            limit.as_secs()
        );
        context.events.note(note);
        let wait = context.wait(name, limit, Duration::from_secs(INTERVAL as u64));
        let total = |all: &[Comparison]| all.last().map(|own| own.counts(before, start)).unwrap_or_default();
        // An interruption ends only the watch, because the command fails anyway.
        while total(all).1.requests() < LAST_REQUESTS && wait.again().await == Ok(true) {
            if self.read(figures, all).await.is_ok()
                && let Some((own, (_, restored))) = worse(all, before, start)
            {
                return Some(format!(
                    "{}it has answered {} with 5xx",
                    own.place,
                    restored.errors_text()
                ));
            }
        }
        let (old, restored) = total(all);
        let text = format!(
            "the restored version of `{name}` has answered {} with 5xx",
            restored.errors_text()
        );
        if verdicts::are_enough(&old, &restored) {
            context.events.note(text);
        } else {
            context.events.warn(format!("{text}, which are too few to judge it"));
        }
        None
    }

    /// Swarm watches the replicas for the same time.
    async fn check_replicas(&self) -> Result<(), StepError> {
        let manager = self.context.manager()?;
        let Some(found) = manager
            .service(&self.new.id)
            .await?
            .filter(swarm_update::is_rolled_back)
        else {
            return Ok(());
        };
        let tasks = manager.tasks_of(&[&found.id]).await?;
        let failed = tasks
            .iter()
            .find(|task| task.state == TaskState::Failed && task.is_of(self.new));
        Err(swarm_update::explain(self.context, self.name, &found, failed).await?)
    }

    /// Restores only this service, as Swarm would: an older database may not read its data any more.
    async fn take_back(&self) -> Result<RestoredReplicas, StepError> {
        let Release {
            context,
            name,
            old,
            new,
        } = *self;
        let manager = context.manager()?;
        context.report_progress(name, ServiceProgress::RollingBack);
        let before = PreUpgradeState {
            spec: old.spec.clone(),
            update_config: None,
        };
        services::roll_back(context, name, new, &before, &[]).await?;
        previous_version::remove_unused(manager, &context.project.name, Some(name)).await?;
        ingress::settle(context).await?;
        routes::until_served(context, name, old).await?;
        context.report_progress(name, ServiceProgress::RolledBack);
        let (restored, tasks) = (manager.service(&new.id).await?, manager.tasks_of(&[&new.id]).await?);
        Ok(RestoredReplicas::of_service(restored.as_ref().unwrap_or(old), &tasks))
    }
}
