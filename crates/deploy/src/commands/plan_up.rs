//! Runs `plan` and `up --dry-run`: reads what `up` would read, and returns its steps.

use super::up::{check_intent, exact_images, host_options, replaces_hosts};
use crate::builders::Builders;
use crate::data;
use crate::error::{DeployError, LocatedError};
use crate::hosts::pool;
use crate::hosts::preflight::Preflight;
use crate::hosts::settings::settings;
use crate::operator::Operator;
use crate::session::{observe_project, situation};
use crate::state::contents::Contents;
use crate::state::{digest_key, first_reads};
use crate::steps::images::origin;
use crate::steps::{host_paths, mirror};
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_plan::resources::images;
use hoist_plan::{self as plan, Action, Intent, Plan, Step};

/// Plans `up` without changing anything. Treats missing hosts as if they were created already.
///
/// This fails if the engines do not answer. `show_hosts` first gets the steps that may bring them
/// back.
///
/// # Errors
///
/// The same as [`up`](super::up::up), as far as they occur while reading files and querying engines.
pub async fn plan(
    project: &Project,
    operator: &Operator,
    intent: &Intent,
    show_hosts: impl Fn(&Plan),
) -> Result<Plan, DeployError> {
    check_intent(project, intent)?;
    let contents = Contents::read(project)?.with_sources(project, true)?;
    let work = async |operator: &Operator| plan_with(project, contents, operator, intent, show_hosts).await;
    first_reads::reading_ahead("plan", project, operator, work).await
}

/// Does the same as [`plan`] with these contents.
pub(crate) async fn plan_with(
    project: &Project,
    contents: Contents,
    operator: &Operator,
    intent: &Intent,
    show_hosts: impl Fn(&Plan),
) -> Result<Plan, DeployError> {
    Builders::check(project, operator)?;
    let builder = operator.builder().await;
    let mut images = images::names(project);
    images.extend(exact_images(intent).cloned());
    if project.hosts.is_empty() {
        let contents = contents.with_digests(&digest_key::of_project(project, operator)?);
        let pool = pool::reached(project, operator).await?;
        let mut observed = observe_project(operator, &pool.engines, project, &images, builder.as_ref()).await?;
        Box::pin(data::observe(
            project,
            operator,
            &pool.engines,
            Some(intent),
            &mut observed,
        ))
        .await?;
        let situation = situation(&observed, builder.as_ref(), &contents);
        let plan = plan::up(project, situation, intent).map_err(|errors| LocatedError::all(project, errors))?;
        let preflight = Preflight {
            operator,
            engines: &pool.engines,
            hosts: &[],
            builder: builder.as_ref(),
        };
        return preflight.check(project, &observed, plan).await;
    }
    let mut survey = pool::survey(project, operator).await?;
    let has_cluster = survey.compare_over_ssh(project, operator).await;
    let (hosts, notes) = survey.plan(&project.pool.name, replaces_hosts(intent)).await?;
    let show_repairs = |steps: &[Step]| {
        let repairs = |step: &&Step| {
            matches!(step.action, Action::StartHost { .. } | Action::ChangeResource { .. })
                || !step.reason.differences.is_empty()
        };
        let steps: Vec<Step> = steps.iter().filter(repairs).cloned().collect();
        if !steps.is_empty() {
            show_hosts(&Plan {
                steps,
                ..Plan::default()
            });
        }
    };
    if survey.engines.manager.is_none() && (has_cluster || survey.may_have_a_cluster()) {
        show_repairs(&hosts);
        data::warn_of_lost(project, operator, &survey, Observation::default());
        // The running services are unknown, so the plan would create everything again.
        return Err(survey.not_ready(project));
    }
    let contents = contents.with_digests(&digest_key::of_project(project, operator)?);
    let engines = survey.engines.clone();
    let builders = Builders::find(project, operator, &engines).await?;
    images.extend(builders.own_names());
    let mut observed = if engines.manager.is_some() {
        let observed = observe_project(operator, &engines, project, &images, builder.as_ref()).await;
        observed.inspect_err(|_| show_repairs(&hosts))?
    } else {
        let mut observed = Observation::default();
        if let Some(builder) = &builder {
            observed
                .images
                .insert(builder.name.clone(), builder.images(&images).await?);
            origin::observe(operator, project, Some(builder), &mut observed).await;
        }
        observed
    };
    observed.builds.extend(builders.observed(project));
    mirror::observe(&engines, &project.name, &contents, &mut observed).await?;
    Box::pin(data::observe(project, operator, &engines, Some(intent), &mut observed)).await?;
    let restarting = survey.may_restart(&settings(project, operator));
    let pace = &project.pool.host_updates;
    let at_once = host_options(project, intent).all_at_once;
    let turns = plan::operations::host_updates::notes(&restarting, &observed, pace, at_once);
    plan::operations::hosts::apply_host_changes(&mut observed, &survey.difference);
    let situation = situation(&observed, builder.as_ref(), &contents);
    let plan = plan::up(project, situation, intent).map_err(|errors| LocatedError::all(project, errors))?;
    let preflight = Preflight {
        operator,
        engines: &engines,
        hosts: &survey.difference.keep,
        builder: builder.as_ref(),
    };
    let mut plan = preflight.check(project, &observed, plan).await?;
    host_paths::note_new_folders(project, &mut plan, &engines, &observed).await?;
    plan.put_first(hosts);
    plan.notes.extend(notes);
    plan.notes.extend(turns);
    Ok(plan)
}
