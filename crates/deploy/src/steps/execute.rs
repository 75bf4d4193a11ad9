//! Executes the steps of a plan on engines. Each step starts as soon as its dependencies are done.
//!
//! If a step fails, only the steps that depend on it are skipped. After an interruption, running
//! steps may finish and no new ones start. The limit of `--parallel` does not count steps that only
//! wait for a healthcheck or for replicas to stop.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use super::remove_resource::{self, remove_when_unused};
use super::{containers, dependencies, host_paths, images, ingress, networks, replace_containers, services, trial};
use crate::error::{DeployError, StepError, StepFailure};
use crate::event::{ContainerProgress, Event, ImageProgress, ResourceKind, ResourceProgress, ServiceProgress};
use crate::lock::held::Held;
use crate::state::format;
use crate::step_context::StepContext;
use crate::steps::bind_copies;
use hoist_engine::previews;
use hoist_plan::data::implicit;
use hoist_plan::resources::project_files;
use hoist_plan::{Action, ObjectKind, Plan, Step, Turn};

/// Reports the notes of the plan and executes its steps. Returns the number of changes.
///
/// # Errors
///
/// - [`DeployError::Plan`] if a path is missing on a host. Nothing is changed then.
/// - [`DeployError::Steps`] with each failure and the steps that were skipped because of it.
/// - [`DeployError::Interrupted`] if the operator interrupts.
pub fn execute<'a>(plan: &'a Plan, context: &'a StepContext) -> BoxFuture<'a, Result<usize, DeployError>> {
    Box::pin(whole(Held::WAIVED, plan, context))
}

/// Does the same as [`execute`] under the lock, for a plan that has only steps on engines.
pub(crate) async fn whole(held: &Held, plan: &Plan, context: &StepContext) -> Result<usize, DeployError> {
    begin(held, plan, context).await?;
    run(held, plan, context).await
}

/// Reports the notes of a plan, its differences, and what needs no change.
pub(crate) fn announce(plan: &Plan, context: &StepContext) {
    for note in &plan.notes {
        context.events.emit(Event::Note {
            message: note.message.clone(),
            place: note.place.clone(),
        });
    }
    for step in plan.steps.iter().filter(|step| !step.reason.differences.is_empty()) {
        context.events.emit(Event::Differences {
            subject: subject(&step.action),
            differences: step.reason.differences.clone(),
        });
    }
    for service in &plan.unchanged {
        context.report_progress(service, ServiceProgress::UpToDate);
    }
    for (name, host) in &plan.running {
        context.events.container(name, host, ContainerProgress::Running);
    }
}

/// Announces a plan, and provides the paths and records that its first step needs.
pub(crate) async fn begin(_: &Held, plan: &Plan, context: &StepContext) -> Result<(), DeployError> {
    announce(plan, context);
    if let Some(preview) = &plan.preview {
        format::raise(context.manager()?, previews::FORMAT).await?;
        context.manager()?.store_preview(preview).await?;
    }
    host_paths::prepare(plan, context).await?;
    let has_copies = plan.data_records.iter().any(|record| record.carried_from.is_some());
    if has_copies || !plan.is_empty() && context.project.volumes.values().any(implicit::is_implicit) {
        format::raise(context.manager()?, format::WITH_IMPLICIT_VOLUMES).await?;
    }
    super::carry_over::hold_originals(plan, context).await?;
    for record in &plan.data_records {
        context.manager()?.store_data_record(record).await?;
    }
    Ok(())
}

/// Runs the steps of [`Turn::Engines`].
pub(crate) fn run<'a>(_: &Held, plan: &'a Plan, context: &'a StepContext) -> BoxFuture<'a, Result<usize, DeployError>> {
    Box::pin(async move {
        let is_own = |action: &Action| action.turn() == Turn::Engines;
        let is_optional = |index: usize, before: usize| {
            optional_dependency(context, &plan.steps[index].action, &plan.steps[before].action).is_some()
        };
        let (mut waiting, mut done): (BTreeSet<_>, BTreeSet<_>) =
            (0..plan.steps.len()).partition(|index| is_own(&plan.steps[*index].action));
        let mut failed: Vec<StepFailure> = Vec::new();
        let mut failed_steps = Vec::new();
        let mut lost: BTreeSet<usize> = BTreeSet::new();
        let mut skipped: Vec<String> = Vec::new();
        // Services with at least one started step. Those steps report the result, so the service is
        // never reported as skipped.
        let mut begun: BTreeSet<String> = BTreeSet::new();
        let mut running = FuturesUnordered::new();
        // One entry for each step that counts towards the limit.
        let mut working = FuturesUnordered::new();
        // The steps whose trial replica may still pass, and those whose has.
        let (mut trials, mut tried) = (FuturesUnordered::new(), BTreeSet::new());
        report_waiting_services(plan, context);
        loop {
            let lacks_input = |index: usize, lost: &BTreeSet<usize>| {
                let mut earlier = plan.steps[index].after.iter();
                earlier.any(|before| lost.contains(before) && !is_optional(index, *before))
            };
            let mut unreachable = Vec::from_iter(waiting.iter().copied());
            unreachable.retain(|index| lacks_input(*index, &lost) && !plan.survives(*index, &failed_steps));
            for index in &unreachable {
                waiting.remove(index);
                lost.insert(*index);
                let action = &plan.steps[*index].action;
                skipped.push(subject(action));
                if let Some(service) = action.service()
                    && !begun.contains(service)
                {
                    context.report_progress(service, ServiceProgress::Skipped);
                }
            }
            if !unreachable.is_empty() {
                continue;
            }
            let ready: Vec<usize> = waiting
                .iter()
                .copied()
                .filter(|index| {
                    plan.steps[*index].after.iter().all(|before| {
                        done.contains(before)
                            || lost.contains(before)
                            || tried.contains(before) && plan.waits_only_for_trial(*index, *before)
                    })
                })
                .take(context.parallel.saturating_sub(working.len()))
                .collect();
            if !context.interrupt.is_cancelled() {
                for index in ready {
                    waiting.remove(&index);
                    begun.extend(plan.steps[index].action.service().map(str::to_owned));
                    let (step, mut context) = (plan.steps[index].clone(), context.clone());
                    context.working = CancellationToken::new();
                    working.push(context.working.clone().cancelled_owned());
                    context.trial_passed = CancellationToken::new();
                    trials.push(context.trial_passed.clone().cancelled_owned().map(move |()| index));
                    let until_the_end = context.working.clone().drop_guard();
                    let name = match &step.action {
                        Action::PreStart { hook } => format!("service `{}`: pre_start[{}]", hook.service, hook.index),
                        other => subject(other),
                    };
                    let step = async move { context.events.step(&name, Box::pin(carry_out(step, &context))).await };
                    let step = tokio::spawn(hoist_bootstrap::SharedLogins::current().scope(step.in_current_span()));
                    running.push(async move {
                        let _until_the_end = until_the_end;
                        (index, step.await)
                    });
                }
            }
            let (index, outcome) = tokio::select! {
                biased;
                Some(()) = working.next() => continue,
                Some(index) = trials.next(), if !running.is_empty() => {
                    tried.insert(index);
                    continue;
                }
                Some(ended) = running.next() => ended,
                else => break,
            };
            let action = &plan.steps[index].action;
            match outcome {
                // Later steps also wait through this one for those before it.
                Ok(Ok(())) if lacks_input(index, &lost) => drop(lost.insert(index)),
                Ok(Ok(())) => drop(done.insert(index)),
                Ok(Err(StepError::Interrupted)) => {
                    waiting.insert(index);
                }
                Ok(Err(error)) => {
                    let error = error.explained_by(&plan.waiting);
                    lost.insert(index);
                    failed_steps.push(index);
                    report_failure(action, &error, context);
                    let mut later = plan.steps.iter().filter(|step| step.after.contains(&index));
                    if let Some(service) = later.find_map(|step| optional_dependency(context, &step.action, action)) {
                        dependencies::warn_of_optional(context, service, &error.reason());
                    }
                    failed.push(StepFailure {
                        subject: subject(action),
                        error,
                    });
                }
                Err(panic) => std::panic::resume_unwind(panic.into_panic()),
            }
        }
        Box::pin(super::replica_times::report(
            plan,
            context,
            failed.is_empty() && waiting.is_empty(),
        ))
        .await;
        if !failed.is_empty() {
            return Err(DeployError::Steps { failed, skipped });
        }
        if context.interrupt.is_cancelled() && !waiting.is_empty() {
            let mut unfinished: Vec<String> = waiting
                .iter()
                .map(|index| subject(&plan.steps[*index].action))
                .collect();
            unfinished.dedup();
            return Err(DeployError::Interrupted { unfinished });
        }
        Ok(plan.changes_of(is_own))
    })
}

/// Returns the service of the step `before` if it is an optional dependency (`required: false`) of
/// the service of `action`.
fn optional_dependency<'a>(context: &StepContext, action: &Action, before: &'a Action) -> Option<&'a str> {
    if is_removal(action) || is_removal(before) || matches!(before, Action::PreStart { .. }) {
        return None;
    }
    let (service, other) = (context.project.services.get(action.service()?)?, before.service()?);
    (!service.depends_on.get(other)?.required).then_some(other)
}

fn is_removal(action: &Action) -> bool {
    matches!(
        action,
        Action::RemoveService { .. } | Action::RemoveContainer { .. } | Action::SetAsideContainer { .. }
    )
}

/// Executes one step.
async fn carry_out(Step { action, reason, .. }: Step, context: &StepContext) -> Result<(), StepError> {
    let resource = |kind, name: &str, progress| context.events.resource(kind, name, progress);
    match action {
        Action::BuildImage { image, service } => images::build(context, &image, &service).await,
        Action::ProvideImage { image, service, hosts } => {
            super::images::from_hosts::provide(context, &image, &service, &hosts).await
        }
        Action::CreateNetwork { network } => {
            resource(ResourceKind::Network, &network.name, ResourceProgress::Creating);
            networks::create(context, &network).await?;
            resource(ResourceKind::Network, &network.name, ResourceProgress::Created);
            Ok(())
        }
        Action::CreateVolume { volume } => {
            resource(ResourceKind::Volume, &volume.name, ResourceProgress::Creating);
            context
                .engine(&volume.host)?
                .create_volume(volume.request.clone())
                .await?;
            resource(ResourceKind::Volume, &volume.name, ResourceProgress::Created);
            Ok(())
        }
        Action::CarryOver { carry_over } => Box::pin(super::carry_over::run(context, &carry_over)).await,
        Action::CopyFiles { source, hosts, is_new } => {
            let name = project_files::shown(&source);
            if is_new {
                resource(ResourceKind::Path, &name, ResourceProgress::Creating);
            }
            bind_copies::update(context, &source, &hosts).await?;
            resource(
                ResourceKind::Path,
                &name,
                if is_new {
                    ResourceProgress::Created
                } else {
                    ResourceProgress::Changed
                },
            );
            Ok(())
        }
        Action::CreateObject { object } => {
            let kind = resource_kind(object.kind);
            resource(kind, &object.name, ResourceProgress::Creating);
            let content = context.contents.get(object.kind, &object.key).unwrap_or_default();
            let manager = context.manager()?;
            let created = match object.kind {
                ObjectKind::Config => manager.create_config(&object.name, &object.labels, content).await,
                ObjectKind::Secret => manager.create_secret(&object.name, &object.labels, content).await,
            };
            match created {
                // The name contains the digest of the content, so an existing object is the same.
                Err(error) if error.is_conflict() => {}
                other => drop(other?),
            }
            resource(kind, &object.name, ResourceProgress::Created);
            Ok(())
        }
        Action::RelabelObject { object, id } => {
            let kind = resource_kind(object.kind);
            let manager = context.manager()?;
            match object.kind {
                ObjectKind::Config => {
                    if let Some(found) = manager.versioned_config(&id).await? {
                        manager.relabel_config(&found, &object.labels).await?;
                    }
                }
                ObjectKind::Secret => manager.relabel_secret(&id, &object.labels).await?,
            }
            resource(kind, &object.name, ResourceProgress::Changed);
            Ok(())
        }
        Action::PreStart { hook } => super::pre_start::run(context, &hook).await,
        Action::CreateService { service } => services::create(context, &service).await,
        Action::UpdateService { service, id, .. } => trial::update(context, &service, &id, &reason).await,
        Action::AwaitService { service, id } => services::wait_for(context, &service, &id).await,
        Action::AwaitDependency { name, dependency, .. } => dependencies::wait(context, &name, dependency).await,
        Action::CreateContainer { container } => containers::create(context, &container).await,
        Action::ReplaceContainers {
            service,
            pace,
            in_place,
            replacements,
        } => replace_containers::replace_containers(context, &service, &pace, in_place, &replacements).await,
        Action::StartContainer {
            service,
            host,
            id,
            must_be,
            name,
            restart,
        } => {
            if restart {
                let report_progress = |progress| context.events.container(&name, &host, progress);
                containers::stop(context, context.engine(&host)?, &id, None, report_progress).await?;
            }
            containers::start(
                context,
                &containers::ExistingContainer {
                    service,
                    host,
                    id,
                    must_be,
                },
            )
            .await
        }
        Action::EnableRestarts { host, id, .. } => {
            let policy = hoist_engine::models::RestartPolicyNameEnum::UNLESS_STOPPED;
            Ok(context.engine(&host)?.set_restart_policy(&id, policy).await?)
        }
        Action::RemoveContainer {
            service,
            host,
            id,
            grace,
            ..
        } => {
            context.report_progress(&service, ServiceProgress::Removing);
            containers::remove(context, context.engine(&host)?, &id, grace).await?;
            context.report_progress(&service, ServiceProgress::Removed);
            Ok(())
        }
        Action::SetAsideContainer {
            service,
            host,
            name,
            id,
            grace,
        } => {
            context.report_progress(&service, ServiceProgress::Removing);
            containers::set_aside(context, context.engine(&host)?, &id, &name, grace).await?;
            context.report_progress(&service, ServiceProgress::Removed);
            Ok(())
        }
        Action::RemoveService { service, id, .. } => services::remove(context, &service, &id).await,
        Action::SettleRegistryMirror { upstream, .. } => super::registry_mirror::settle(context, &upstream).await,
        Action::SettleController { controller } => {
            Box::pin(ingress::controller::settle(context, &controller.leaving)).await
        }
        Action::KeepImages => super::images::keepers::settle(context).await,
        Action::SettleIngress { ingress } => ingress::settle_as_planned(context, Some(&ingress)).await,
        Action::RemoveNetwork {
            name,
            host,
            id,
            disconnect,
        } => {
            for (host, container) in &disconnect {
                networks::disconnect(context.engine(host)?, &id, container).await?;
            }
            remove_resource::network(context, host.as_deref(), &name, &id).await
        }
        Action::RemoveVolume { name, host } => remove_resource::volume(context, &host, &name).await,
        Action::RemoveAnonymousVolume { mount, name, host } => {
            remove_resource::anonymous_volume(context, &host, &name, &mount).await
        }
        Action::RemoveObject { kind, name, id } => {
            resource(resource_kind(kind), &name, ResourceProgress::Removing);
            let manager = context.manager()?;
            match kind {
                ObjectKind::Config => remove_when_unused(context, || manager.remove_config(&id)).await?,
                ObjectKind::Secret => remove_when_unused(context, || manager.remove_secret(&id)).await?,
            }
            resource(resource_kind(kind), &name, ResourceProgress::Removed);
            Ok(())
        }
        _ => unreachable!("the steps of other turns do not wait here"),
    }
}

fn resource_kind(kind: ObjectKind) -> ResourceKind {
    match kind {
        ObjectKind::Config => ResourceKind::Config,
        ObjectKind::Secret => ResourceKind::Secret,
    }
}

/// Reports which services wait for others, before any step starts.
fn report_waiting_services(plan: &Plan, context: &StepContext) {
    for step in &plan.steps {
        let Some(service) = step.action.service() else {
            continue;
        };
        let mut services: Vec<String> = step
            .after
            .iter()
            .filter_map(|before| plan.steps[*before].action.service())
            .filter(|other| *other != service)
            .map(str::to_owned)
            .collect();
        services.sort();
        services.dedup();
        if !services.is_empty() && !is_removal(&step.action) && !plan.unchanged.iter().any(|name| name == service) {
            context.report_progress(service, ServiceProgress::Waiting { services });
        }
    }
}

fn report_failure(action: &Action, error: &StepError, context: &StepContext) {
    let reason = error.reason();
    let service = match action {
        Action::SettleIngress { .. } => Some(hoist_plan::ingress::NAME),
        Action::SettleController { .. } => Some(hoist_plan::controller::NAME),
        other => other.service(),
    };
    if let Some(service) = service {
        let log = error.log().to_vec();
        return context.report_progress(service, ServiceProgress::Failed { reason, log });
    }
    let (kind, name) = match action {
        Action::BuildImage { image, .. } | Action::ProvideImage { image, .. } => {
            return context.events.image(image, ImageProgress::Failed { reason });
        }
        Action::CreateNetwork { network } => (ResourceKind::Network, &network.name),
        Action::RemoveNetwork { name, .. } => (ResourceKind::Network, name),
        Action::CopyFiles { source, .. } => (ResourceKind::Path, &project_files::shown(source)),
        Action::CreateVolume { volume } => (ResourceKind::Volume, &volume.name),
        Action::CarryOver { carry_over } => (ResourceKind::Volume, &carry_over.to.name),
        Action::RemoveVolume { name, .. } | Action::RemoveAnonymousVolume { mount: name, .. } => {
            (ResourceKind::Volume, name)
        }
        Action::CreateObject { object } | Action::RelabelObject { object, .. } => {
            (resource_kind(object.kind), &object.name)
        }
        Action::RemoveObject { kind, name, .. } => (resource_kind(*kind), name),
        _ => return,
    };
    context.events.resource(kind, name, ResourceProgress::Failed { reason });
}

/// Returns the subject of a step for messages, such as "service `web`".
pub(crate) fn subject(action: &Action) -> String {
    if let Some(service) = action.service() {
        return format!("service `{service}`");
    }
    match action {
        Action::BuildImage { image, .. } | Action::ProvideImage { image, .. } => format!("image `{image}`"),
        Action::CreateNetwork { network } => format!("network `{}`", network.name),
        Action::SettleRegistryMirror { .. } => "the registry mirror".to_owned(),
        Action::SettleController { .. } => "the controller".to_owned(),
        Action::SettleIngress { .. } => "the ingress".to_owned(),
        Action::KeepImages => "the keepers of images".to_owned(),
        Action::RemoveNetwork { name, .. } => format!("network `{name}`"),
        Action::CopyFiles { source, .. } => format!("path `{}`", project_files::shown(source)),
        Action::CreateVolume { volume } => format!("volume `{}`", volume.name),
        Action::CarryOver { carry_over } => format!("volume `{}`", carry_over.to.name),
        Action::RemoveVolume { name, .. } | Action::RemoveAnonymousVolume { mount: name, .. } => {
            format!("volume `{name}`")
        }
        Action::CreateObject { object } | Action::RelabelObject { object, .. } => {
            format!("{} `{}`", object_word(object.kind), object.key)
        }
        Action::RemoveObject { kind, name, .. } => format!("{} `{name}`", object_word(*kind)),
        _ => String::new(),
    }
}

fn object_word(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Config => "config",
        ObjectKind::Secret => "secret",
    }
}
