//! Refuses a save whose file would lack data that lies on a host, unless `--without` names that data.

use super::Saving;
use crate::error::{DeployError, LocatedError};
use hoist_plan::hazard::{Acceptance, Hazard};
use hoist_plan::shell::word;

/// Data that cannot be saved.
pub(super) struct Omission {
    pub project: String,
    /// The attribute path in the project's Compose file.
    pub path: String,
    /// The value of `--without`.
    pub name: String,
    pub what_and_why: String,
    pub remedy: String,
}

impl Saving<'_> {
    /// Returns whether the operator leaves this data out, and lists it then.
    pub(super) fn is_left_out(&mut self, name: &str) -> bool {
        let is_named = self.options.without.iter().any(|named| named == name);
        if is_named {
            self.leave_out(format!("`{name}`: `--without` names it"));
            self.left_out.insert(name.to_owned());
        }
        is_named
    }

    pub(super) fn cannot_save(&mut self, omission: Omission) {
        if !self.is_left_out(&omission.name) {
            self.omissions.insert(omission.name.clone(), omission);
        }
    }

    pub(super) fn check_omissions(&self) -> Result<(), DeployError> {
        for name in self
            .options
            .without
            .iter()
            .filter(|name| !self.left_out.contains(*name))
        {
            let message = format!("`--without {}` matches no data of the pool", word(name));
            self.operator.events.warn(message);
        }
        if self.omissions.is_empty() {
            return Ok(());
        }
        let names = self.omissions.keys();
        let options: Vec<String> = names.map(|name| format!("--without {}", word(name))).collect();
        let hazards = self.omissions.values().map(|omission| {
            let hazard = Hazard {
                path: omission.path.clone(),
                harm: format!("the file would lack {}", omission.what_and_why),
                remedy: omission.remedy.clone(),
                acceptance: Some(Acceptance::Addition {
                    purpose: "to save the rest".to_owned(),
                    options: options.join(" "),
                }),
            };
            // This machine has the Compose files of one project only.
            let place = if omission.project == self.member.name {
                self.member.places.nearest(&omission.path).cloned()
            } else {
                None
            };
            LocatedError {
                error: hazard.into(),
                place,
            }
        });
        Err(DeployError::Plan(hazards.collect()))
    }
}
