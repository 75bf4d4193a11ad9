//! Answers what the executor and the display ask about a finished plan.

use std::collections::BTreeSet;

use crate::{Action, Plan, ingress};
use hoist_engine::ImageName;

impl Plan {
    /// Returns the plan without these values in its differences.
    #[doc(hidden)]
    pub fn hiding(mut self, values: &hoist_base::difference::confidential::SecretValues) -> Plan {
        for step in &mut self.steps {
            let mut reasons = vec![&mut step.reason];
            if let Action::ReplaceContainers { replacements, .. } = &mut step.action {
                reasons.extend(replacements.iter_mut().map(|own| &mut own.reason));
            }
            reasons
                .into_iter()
                .flat_map(|own| &mut own.differences)
                .for_each(|own| values.hide_in(own));
        }
        self.notes
            .iter_mut()
            .flat_map(|note| &mut note.differences)
            .for_each(|own| values.hide_in(own));
        self
    }

    /// Returns whether a step is of use although these steps have `failed`, and it waits for them. The
    /// ingress and the controller serve the services that exist by then.
    #[doc(hidden)]
    pub fn survives(&self, step: usize, failed: &[usize]) -> bool {
        // The replicas that still run may not fit the routes of a failed version.
        let keeps_routes = |index: &usize| match &self.steps[*index].action {
            Action::CreateService { service } | Action::UpdateService { service, .. } => {
                ingress::ClaimedRoute::of_spec(&service.spec).is_empty()
            }
            Action::CreateNetwork { .. } | Action::SettleIngress { .. } => false,
            _ => true,
        };
        match &self.steps[step].action {
            Action::SettleIngress { ingress } => {
                ingress.leaving.is_empty()
                    && (ingress.change == ingress::IngressChange::Create || failed.iter().all(keeps_routes))
            }
            Action::SettleController { controller } => controller.leaving.is_empty(),
            _ => false,
        }
    }

    /// Returns whether the plan has no steps.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Returns the images that the plan builds or provides.
    pub fn images(&self) -> BTreeSet<&ImageName> {
        self.steps.iter().filter_map(|step| step.action.image()).collect()
    }

    /// Returns the number of changes. Each image and each container counts once, whatever the
    /// number of steps is.
    pub fn changes(&self) -> usize {
        let others = self.steps.iter().filter(|step| step.action.image().is_none());
        let others = others.filter(|step| !matches!(step.action, Action::AwaitDependency { .. }));
        self.images().len() + others.map(|step| step.action.containers().len().max(1)).sum::<usize>()
    }
}
