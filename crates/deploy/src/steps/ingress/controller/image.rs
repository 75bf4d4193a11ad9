//! Gives the hosts the image of the controller, and keeps the controller from those that cannot run it.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;

use crate::controller_program::{Program, Programs};
use crate::error::StepError;
use crate::step_context::StepContext;
use crate::steps::images::of_system;
use crate::steps::ingress::automatic::failed;
use hoist_engine::observation::{ObservedNode, ObservedService};
use hoist_engine::{Engine, ImageName, labels};
use hoist_plan::ServicePlan;
use hoist_plan::controller::{self, NAME, processors};
use hoist_plan::ingress::IngressError;
use hoist_plan::resources::images::{image_of, is_in_no_registry};
use hoist_plan::resources::{own_names, platforms};

/// Returns the exact image, and the constraints on the processors of the controller's hosts.
pub(super) async fn provide(
    context: &StepContext,
    planned: &ServicePlan,
    running: Option<&ObservedService>,
    nodes: &[ObservedNode],
) -> Result<(ImageName, BTreeSet<String>), StepError> {
    let programs = Programs::of(&context.operator.state);
    let (image, mut constraints) = match (&planned.exact_image, programs.for_pool(nodes)) {
        (Some(named), _) => (of_system::pinned(context, named, NAME, None).await?, BTreeSet::new()),
        (None, Ok(found)) => {
            warn_about_missing(context, &programs, nodes);
            return of_programs(context, &found, nodes).await;
        }
        // An operator without the program keeps the one that runs, if it knows the jobs' format.
        (None, Err(error)) => {
            let needed = planned.spec.labels.as_ref().and_then(controller::format_in);
            let fitting = running.filter(|own| controller::format_in(&own.labels) >= needed);
            let current = fitting.and_then(image_of).ok_or(error)?;
            let kept = running.into_iter().flat_map(processors::constraints).cloned().collect();
            (
                of_system::pinned(context, &planned.image, NAME, Some(current)).await?,
                kept,
            )
        }
    };
    constraints.extend(exclusions(context, &image, nodes).await?);
    Ok((image, constraints))
}

fn warn_about_missing(context: &StepContext, programs: &Programs, nodes: &[ObservedNode]) {
    for machine in BTreeSet::from_iter(nodes.iter().map(|node| &node.architecture)) {
        if let Err(IngressError::ControllerNotBuilt { platform, hint }) = programs.for_machine(machine) {
            context.events.warn_with(
                format!("this installation has no `{NAME}` for {platform}, so such hosts run neither it nor dumps"),
                format!("{hint}; then run `hoist up`"),
            );
        }
    }
}

/// Makes the image of this installation's builds. This needs no engine on the operator's machine.
async fn of_programs(
    context: &StepContext,
    programs: &[Program],
    nodes: &[ObservedNode],
) -> Result<(ImageName, BTreeSet<String>), StepError> {
    let images = programs.iter().map(Program::image).collect::<Result<Vec<_>, _>>();
    let images = images.map_err(failed)?;
    let build_of = |node: &ObservedNode| programs.iter().position(|own| own.machine == node.architecture);
    let ready = nodes.iter().filter(|node| node.ready);
    let hosts = ready.filter_map(|node| Some((context.engines.hosts.get(node.host_name())?, build_of(node))));
    if let ([program], [image]) = (programs, &images[..]) {
        let fitting = Vec::from_iter(hosts.filter_map(|(host, build)| build.and(Some(host))));
        let id = context.unless_interrupted(import(&fitting, image)).await??;
        let image = of_system::send(context, &id, NAME).await?;
        return Ok((image, [processors::only(program.machine)].into()));
    }
    // A service has one image, so each host knows its own build by the same name.
    let names = Vec::from_iter(images.iter().map(|(name, _)| name.as_str()));
    let shared = own_names::of_builds(labels::LOCK_OF_POOL, &ImageName::parse(NAME), &names);
    let on_host = async |(host, build): (&Engine, Option<usize>)| {
        let id = import(&[host], &images[build.unwrap_or_default()]).await?;
        Ok::<_, StepError>(host.tag(id.as_str(), &shared).await?)
    };
    context.unless_interrupted(try_join_all(hosts.map(on_host))).await??;
    let unfit = nodes.iter().filter(|node| build_of(node).is_none());
    let constraints = unfit.map(|node| processors::except(&node.architecture)).collect();
    Ok((shared, constraints))
}

/// Returns the id of an image on one of the hosts. If none has it, the first one gets it.
async fn import(hosts: &[&Engine], (name, archive): &(String, Vec<u8>)) -> Result<ImageName, StepError> {
    for host in hosts {
        if let Some(found) = host.image(name).await? {
            return Ok(ImageName::parse(&found.id));
        }
    }
    let host = hosts.first().ok_or_else(|| failed("no host of its platform answers"))?;
    host.import_image(name, archive.clone()).await?;
    Ok(ImageName::parse(
        &host.inspect_image(name).await?.id.unwrap_or_default(),
    ))
}

/// Returns the constraints that exclude the managers of another platform than the image's. If that
/// is true for all, they may have an emulator.
async fn exclusions(
    context: &StepContext,
    image: &ImageName,
    nodes: &[ObservedNode],
) -> Result<BTreeSet<String>, StepError> {
    let managers = Vec::from_iter(nodes.iter().filter(|node| node.manager).cloned());
    if !platforms::are_mixed(&managers) {
        return Ok(BTreeSet::new());
    }
    let mut listed = None;
    if !is_in_no_registry(image) {
        let credentials = context.credentials.for_image(image).await;
        listed = Some(
            context
                .manager()?
                .registry_properties(image, &credentials)
                .await?
                .platforms,
        );
    }
    let mut unfit = Vec::new();
    for node in &managers {
        let offered = match (&listed, context.engines.hosts.get(node.host_name())) {
            (Some(listed), _) => listed.clone(),
            (None, Some(host)) => host.image_properties(image).await?.platforms,
            // It has not got the image either.
            (None, None) => continue,
        };
        let runnable = platforms::runnable(&node.operating_system, &node.architecture);
        if !offered.is_empty() && !runnable.iter().any(|own| offered.contains(own)) {
            unfit.push(processors::except(&node.architecture));
        }
    }
    if unfit.len() == managers.len() {
        unfit.clear();
    }
    Ok(unfit.into_iter().collect())
}
