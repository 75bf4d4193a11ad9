//! Translates a Rancher stack to a Compose file.
//!
//! `stack.rs` merges the two files of a stack, and `keys.rs` lists all keys of a service. Each
//! other file translates the part of a service that it is named after.

mod affinity;
mod answers;
mod balancer;
mod health;
mod internal_names;
mod keys;
mod labels;
mod mounts;
mod questions;
mod resources;
mod scale;
mod service;
mod service_links;
mod shared;
mod stack;
pub(crate) mod templates;
mod values;

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::conversion::Conversion;
use super::links::Links;
use hoist_compose::source::Diagnostic;
use hoist_compose::tree::Node;

use answers::Answers;
#[cfg(test)]
pub(crate) use keys::KEYS;
use stack::{ServiceRole, Stack};
pub(crate) use stack::{is_rancher_compose, is_service, services_of};

/// Translates the files of one stack. `rendered` has the variables that template actions have used.
pub(crate) fn translate(
    documents: &[Node],
    answers: Option<&(PathBuf, String)>,
    rendered: &BTreeSet<String>,
    conversion: &mut Conversion,
) {
    let answers = Answers::read(documents, answers, rendered, conversion);
    let Some(mut stack) = Stack::read(documents, &answers, conversion) else {
        return;
    };
    let mut links = Links::default();
    let names: Vec<String> = stack.services.keys().cloned().collect();
    for name in &names {
        if stack.role(name) == ServiceRole::Normal {
            conversion.service(name);
        }
    }
    internal_names::check(&stack, conversion);
    labels::sidekicks(&mut stack, conversion);
    // The targets of all names must be known before the services that use these names are
    // translated.
    for turn in 0..3 {
        for name in &names {
            match (turn, stack.role(name)) {
                (0, ServiceRole::External) => service_links::external(&mut stack, name, conversion),
                (0, ServiceRole::Other(why)) => {
                    if let Some(keys) = stack.services.shift_remove(name) {
                        keys.dropped(name, why, conversion);
                    }
                }
                (1, ServiceRole::Balancer | ServiceRole::OldBalancer) => {
                    balancer::translate(&mut stack, name, &mut links, conversion)
                }
                (1, ServiceRole::Alias) => service_links::alias(&mut stack, name, &mut links, conversion),
                (2, ServiceRole::Normal) => service::translate(&mut stack, name, &mut links, conversion),
                _ => {}
            }
        }
    }
    balancer::write(&mut stack, conversion);
    resources::translate(&mut stack, conversion);
    links.write(conversion);
    if conversion.compose.services.0.is_empty() {
        let message = "the output has no services: all services of the stack are specific to Rancher or its hosts";
        let place = documents.first().map(|document| document.place.clone());
        conversion.warnings.push(Diagnostic::warning(message, place));
    }
}
