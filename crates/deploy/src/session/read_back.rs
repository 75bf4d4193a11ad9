//! Compares the state that engines report after a change with the requested state.

use super::Session;
use crate::error::DeployError;
use crate::event::Event;
use crate::steps::execute::subject;
use hoist_engine::Observation;
use hoist_plan::{Intent, UpOptions};

impl Session {
    /// Warns about attributes that an engine dropped or altered: those that differ from the file
    /// right after the change. `observed` is the state after it.
    ///
    /// # Errors
    ///
    /// With `--strict`, these attributes are an error instead.
    pub(crate) fn read_back(&self, observed: &Observation, intent: &Intent) -> Result<(), DeployError> {
        let attributes = self.altered_attributes(observed, intent);
        if intent.is_strict() && !attributes.is_empty() {
            return Err(DeployError::NotApplied { attributes });
        }
        for message in attributes {
            let hint = Some("remove the attribute, or use a host whose engine and kernel support it".to_owned());
            self.operator.events.emit(Event::Warning { message, hint });
        }
        Ok(())
    }

    /// Returns a message for each attribute that differs from the file.
    fn altered_attributes(&self, observed: &Observation, intent: &Intent) -> Vec<String> {
        // Only `up` applies the whole definition, and an unconfirmed upgrade has settings of its
        // own.
        let applies = |options: &&UpOptions| options.in_service.is_none() && !options.no_recreate && !options.no_start;
        let Some(options) = intent.up().filter(applies) else {
            return Vec::new();
        };
        let again = UpOptions {
            services: options.services.clone(),
            no_deps: options.no_deps,
            scale: options.scale.clone(),
            read_back: true,
            ..UpOptions::default()
        };
        // The same plan has succeeded just now.
        let Ok(left) = self.plan(observed, &Intent::from(&again)) else {
            return Vec::new();
        };
        let messages = left.steps.iter().flat_map(|step| {
            let subject = subject(&step.action);
            let differences = step.reason.differences.iter();
            differences.map(move |difference| format!("{subject}: its engine did not apply an attribute: {difference}"))
        });
        messages.collect()
    }
}
