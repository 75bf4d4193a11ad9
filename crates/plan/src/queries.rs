//! Answers what the executor and the display ask about a finished plan.

use std::collections::BTreeSet;

use crate::{Action, Plan, Step, ingress};
use hoist_base::difference::{Difference, Reason};
use hoist_engine::ImageName;
use hoist_hosts::ResourceChange;

/// Steps of the same turn that follow each other run in one call, because they share their work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// New hosts boot side by side, and others leave only when these have joined.
    Hosts,
    Drains,
    Activations,
    /// Each starts as soon as those that it waits for are done.
    Engines,
    Alone,
}

#[doc(hidden)]
impl Action {
    pub fn turn(&self) -> Turn {
        match self {
            Action::DrainHost { .. } => Turn::Drains,
            Action::ActivateHost { .. } => Turn::Activations,
            Action::ChangeResource { .. } | Action::ChangeManagers { .. } => Turn::Hosts,
            Action::LabelHost { .. } | Action::RenewCertificates => Turn::Alone,
            Action::RestoreData { .. } | Action::RemovePreview { .. } => Turn::Alone,
            _ if self.host().is_some() => Turn::Hosts,
            _ if self.resources().is_some() => Turn::Alone,
            _ => Turn::Engines,
        }
    }

    /// Returns the host that the action changes as a whole.
    pub fn host(&self) -> Option<&str> {
        match self {
            Action::CreateHost { host, .. }
            | Action::StartHost { host }
            | Action::BootstrapHost { host }
            | Action::RemoveHost { host }
            | Action::ReplaceHost { host, .. }
            | Action::DrainHost { host }
            | Action::ActivateHost { host }
            | Action::LabelHost { host, .. } => Some(host),
            _ => None,
        }
    }

    /// Returns the changes of an action in a cloud or a zone.
    pub fn resources(&self) -> Option<Vec<ResourceChange>> {
        match self {
            Action::ChangeResource { resource } => Some(vec![resource.clone()]),
            Action::ChangeCloudVolumes { changes } => Some(changes.iter().map(|change| change.shown()).collect()),
            Action::OpenPorts { changes, .. }
            | Action::ClosePorts { changes, .. }
            | Action::RemoveCloudVolumes { changes }
            | Action::SettleBalancer { changes, .. }
            | Action::SettleRecords { changes, .. } => Some(changes.clone()),
            _ => None,
        }
    }

    /// Returns whether no change is known that the action would make.
    pub fn only_checks(&self) -> bool {
        self.resources().is_some_and(|all| all.is_empty())
    }
}

impl Plan {
    /// Returns the plan after `hide` has taken the secret values out of its differences.
    pub fn hiding(mut self, hide: impl Fn(&mut Difference)) -> Plan {
        for step in &mut self.steps {
            let mut reasons = vec![&mut step.reason];
            if let Action::ReplaceContainers { replacements, .. } = &mut step.action {
                reasons.extend(replacements.iter_mut().map(|replacement| &mut replacement.reason));
            }
            for Reason { text, differences } in reasons {
                for difference in differences {
                    let before = difference.to_string();
                    hide(difference);
                    *text = text.replace(&before, &difference.to_string());
                }
            }
        }
        let of_notes = self.notes.iter_mut().flat_map(|note| &mut note.differences);
        of_notes.for_each(hide);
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

    /// Returns whether the plan has no steps, apart from checks.
    pub fn is_empty(&self) -> bool {
        self.steps.iter().all(|step| step.action.only_checks())
    }

    /// Returns the images that the plan builds or provides.
    pub fn images(&self) -> BTreeSet<&ImageName> {
        self.steps.iter().filter_map(|step| step.action.image()).collect()
    }

    /// Returns the steps that provide an image and wait for no other step on the engines.
    #[doc(hidden)]
    pub fn first_images(&self) -> Plan {
        let is_free = |step: &&Step| {
            step.after
                .iter()
                .all(|before| self.steps[*before].action.turn() != Turn::Engines)
        };
        let first = self
            .steps
            .iter()
            .filter(is_free)
            .filter(|step| matches!(step.action, Action::ProvideImage { .. }));
        let steps = first
            .map(|step| Step::new(step.action.clone(), step.reason.clone()))
            .collect();
        Plan {
            steps,
            ..Plan::default()
        }
    }

    /// Returns the number of changes. Each image and each container counts once, whatever the
    /// number of steps is.
    pub fn changes(&self) -> usize {
        self.changes_of(|_| true)
    }

    /// Does the same for some actions and all images.
    #[doc(hidden)]
    pub fn changes_of(&self, counts: impl Fn(&Action) -> bool) -> usize {
        let others = self.steps.iter().map(|step| &step.action);
        let others =
            others.filter(|action| action.image().is_none() && !matches!(action, Action::AwaitDependency { .. }));
        let number = |action: &Action| {
            action
                .resources()
                .map_or(action.containers().len().max(1), |all| all.len())
        };
        self.images().len() + others.filter(|action| counts(action)).map(number).sum::<usize>()
    }
}
