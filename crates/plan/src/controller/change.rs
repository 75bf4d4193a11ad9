//! Plans the change of the controller for jobs and alerts. The step of the ingress also settles it,
//! because its routes name the certificates.

use std::collections::{BTreeMap, BTreeSet};

use super::{Duties, RECEIVERS};
use crate::ingress::{self, Claim, IngressChange};
use crate::plan_builder::PlanBuilder;
use crate::swarm::spec_parts;
use crate::{Action, ObjectKind, ObjectPlan, Step, digest};
use hoist_engine::dns::Zone;
use hoist_engine::{Observation, alerts, labels};

/// The planned change of the controller.
#[derive(Debug, Clone)]
pub struct ControllerPlan {
    pub change: IngressChange,
    /// The secrets with receivers that the step removes.
    pub leaving: BTreeSet<String>,
    /// Whether the step creates the controller from the program of this installation.
    pub needs_program: bool,
}

/// Adds the steps that store the file's receivers of alerts, and that settle the controller.
pub(crate) fn settle(builder: &mut PlanBuilder<'_>) {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    let (mut after, mut leaving) = (builder.after_removals(), BTreeSet::new());
    let environment = &project.environment;
    let inherits = ["notify", "heartbeat", "metrics", "dns"]
        .iter()
        .chain(project.notify.external_account.as_ref().map(|_| &"acme"))
        .all(|key| environment.inherits(key));
    // The receivers of a pool hear of all its projects. An environment that comes first stores them for its base.
    let leaves_them = inherits && environment.is_guest;
    // Previews inherit none of them. What their file has belongs to them all, and outlives each.
    let of_previews = format!("{}-{}", environment.base, hoist_compose::overlay::preview::NAME);
    let owner = if environment.preview.is_some() {
        &of_previews
    } else if inherits && !leaves_them {
        &environment.base
    } else {
        &project.name
    };
    let content = builder.situation().secrets.get(RECEIVERS).filter(|_| !leaves_them);
    // Only `up` reads the URLs.
    let is_known = content.is_some() || leaves_them || project.notify == Default::default();
    if is_known && intent.up().is_some() && !intent.keeps_definitions() {
        let own = observed.unattended.receivers.iter().filter(|found| {
            found
                .labels
                .get(labels::NOTIFY)
                .is_some_and(|of| of == owner || *of == project.name)
        });
        leaving.extend(own.map(|found| found.name.clone()));
        if let Some(content) = content {
            let image = &project.pool.ingress.controller_image;
            let name = format!("{}{:.12}", alerts::PREFIX, digest::of(&(owner, content, image)));
            if !leaving.remove(&name) {
                // Without the label of the project, it outlives `down`, as the hosts do.
                let mut labels = BTreeMap::from([(labels::NOTIFY.to_owned(), owner.clone())]);
                labels.extend(image.clone().map(|image| (labels::CONTROLLER_IMAGE.to_owned(), image)));
                let mut before = Vec::new();
                if project.notify.metrics.is_some() {
                    labels.insert(labels::METRICS.to_owned(), "true".to_owned());
                    before.extend(crate::resources::networks::metrics_step(builder));
                }
                let zones = Vec::from_iter(project.notify.zones.iter().map(|own| Zone {
                    name: own.name.clone(),
                    in_cloud: own.secret.is_none(),
                }));
                if !zones.is_empty() || project.notify.external_account.is_some() {
                    labels.insert(labels::ZONES.to_owned(), serde_json::json!(zones).to_string());
                }
                let object = ObjectPlan {
                    kind: ObjectKind::Secret,
                    key: RECEIVERS.to_owned(),
                    name,
                    labels,
                };
                let reason = if leaving.is_empty() { "new" } else { "content changed" };
                after.push(builder.push(Action::CreateObject { object }, before, reason));
            }
        }
    }
    if let Some((action, reason)) = action(observed, &ingress::claims_after(builder), builder.steps(), leaving) {
        builder.push(action, after, reason);
    }
}

/// Returns the step that follows the steps of `down`.
pub(crate) fn after_removals(observed: &Observation, steps: &[Step]) -> Option<Step> {
    let (mut claims, _) = ingress::valid_claims(&observed.ingress.services, &observed.ingress.secrets);
    let is_gone = |claim: &Claim| {
        steps
            .iter()
            .any(|step| matches!(&step.action, Action::RemoveService { name, .. } if *name == claim.name))
    };
    claims.retain(|claim| !is_gone(claim));
    let (action, reason) = action(observed, &claims, steps.iter(), BTreeSet::new())?;
    let comes_first = |index: &usize| {
        matches!(
            steps[*index].action,
            Action::RemoveService { .. } | Action::SettleIngress { .. }
        )
    };
    Some(Step {
        action,
        after: (0..steps.len()).filter(comes_first).collect(),
        reason: reason.into(),
    })
}

fn action<'a>(
    observed: &Observation,
    claims: &[Claim],
    steps: impl Iterator<Item = &'a Step>,
    leaving: BTreeSet<String>,
) -> Option<(Action, &'static str)> {
    let (before, mut settles_ingress) = (Duties::observed(observed), false);
    let mut duties = before.clone();
    duties.receivers.retain(|name, _| !leaving.contains(name));
    for step in steps {
        match &step.action {
            Action::CreateService { service } | Action::UpdateService { service, .. } => {
                let name = service.spec.name.clone().unwrap_or_default();
                duties.set_service(&name, |key| spec_parts::label(&service.spec, key));
            }
            Action::RemoveService { name, .. } => duties.set_service(name, |_| None),
            Action::CreateObject { object } if object.key == RECEIVERS => {
                duties.add_receivers(&object.name, &object.labels);
            }
            Action::SettleIngress { .. } => settles_ingress = true,
            _ => {}
        }
    }
    if settles_ingress && duties == before {
        return None;
    }
    let (wanted, running) = (
        super::service(claims, &duties, observed.nodes()),
        &observed.ingress.controller,
    );
    let mut states = observed.unattended.states.iter();
    let is_left_over = wanted.is_none() && states.any(|own| own.without_job().as_ref() != Some(own));
    let reason = match (leaving.is_empty(), duties.receivers.is_empty()) {
        (false, _) if before.has_metrics() && !duties.has_metrics() => "the file has no `x-pool.metrics`, so they end",
        (false, _) if before.has_zones() && !duties.has_zones() => {
            "the file has no `x-pool.dns` and no external account; records stay as they are"
        }
        (false, _) if duties.has_zones() => "its zones, keys or receivers of alerts change",
        (false, true) => "the file has no `x-pool.notify`, so alerts end",
        (false, false) => "the receivers of alerts change",
        (true, _) => {
            super::difference(wanted.as_ref(), observed).or(is_left_over.then_some("left by an interrupted run"))?
        }
    };
    // A format that only other projects need must not stop this one.
    let can_stay =
        (running.as_ref()).is_some_and(|own| duties.format() <= before.format().max(super::format_in(&own.labels)));
    let controller = ControllerPlan {
        change: match (&wanted, running) {
            (None, _) => IngressChange::Remove,
            (_, None) => IngressChange::Create,
            _ => IngressChange::Change,
        },
        needs_program: !can_stay && wanted.is_some_and(|own| own.exact_image.is_none()),
        leaving,
    };
    Some((Action::SettleController { controller }, reason))
}
