//! Makes the services and jobs that share the code of a service wait for its hooks and for its trial replica.

use indexmap::IndexSet;

use crate::resources::images;
use crate::{Action, Plan, Step, order};
use hoist_compose::model::{Project, Service};

/// Adds these waits to a finished plan. Two services with hooks wait for each other's, which no order of
/// services could express.
pub(crate) fn hold_back(plan: &mut Plan, project: &Project) {
    let mut has_changed = false;
    for index in 0..plan.steps.len() {
        let is_trial = has_trial(&plan.steps[index].action);
        let owner = match &plan.steps[index].action {
            Action::PreStart { hook } => &project.services[&hook.service],
            Action::UpdateService { service, .. } if is_trial => &project.services[&service.service],
            _ => continue,
        };
        let needed = order::reachable(project, &[&owner.name], &order::dependencies);
        let mut earlier = IndexSet::new();
        add_in_order(&plan.steps, index, &mut earlier);
        for (other, step) in plan.steps.iter_mut().enumerate() {
            if let Some(service) = deployed_by(&step.action).and_then(|name| project.services.get(name))
                && share_code(project, owner, service)
                && needed.iter().all(|own| own.name != service.name)
                && !earlier.contains(&other)
                && !(is_trial && (has_trial(&step.action) || step.after.contains(&index)))
            {
                step.after.push(index);
                if is_trial {
                    plan.follows_trial.insert((service.name.clone(), owner.name.clone()));
                }
                has_changed = true;
            }
        }
    }
    if has_changed {
        sort(plan);
    }
}

/// Returns whether a step tries a new version before it replaces any replica.
fn has_trial(action: &Action) -> bool {
    matches!(action, Action::UpdateService { service, .. } if service.release.shares > 0)
}

impl Plan {
    /// Returns whether a step waits only for the trial replica of the step `before`, and not for its end.
    pub fn waits_only_for_trial(&self, index: usize, before: usize) -> bool {
        let service = |index: usize| self.steps[index].action.service().unwrap_or_default().to_owned();
        self.follows_trial.contains(&(service(index), service(before)))
    }
}

fn deployed_by(action: &Action) -> Option<&str> {
    action.service().filter(|_| {
        matches!(action, Action::CreateService { .. } | Action::UpdateService { .. }) || !action.containers().is_empty()
    })
}

fn share_code(project: &Project, one: &Service, other: &Service) -> bool {
    let [own, others] = [one, other].map(|service| {
        images::source(project, service)
            .build
            .as_ref()
            .map(|build| &build.context)
    });
    images::name(project, one) == images::name(project, other) || own.is_some() && own == others
}

/// Adds a step after all that it waits for.
fn add_in_order(steps: &[Step], index: usize, ordered: &mut IndexSet<usize>) {
    if !ordered.contains(&index) {
        steps[index]
            .after
            .iter()
            .for_each(|before| add_in_order(steps, *before, ordered));
        ordered.insert(index);
    }
}

/// Restores the rule that a step waits only for earlier ones.
fn sort(plan: &mut Plan) {
    let mut ordered = IndexSet::new();
    (0..plan.steps.len()).for_each(|index| add_in_order(&plan.steps, index, &mut ordered));
    let moved = ordered.iter().map(|index| {
        let step = plan.steps[*index].clone();
        Step {
            after: step
                .after
                .iter()
                .filter_map(|before| ordered.get_index_of(before))
                .collect(),
            ..step
        }
    });
    plan.steps = moved.collect();
}
