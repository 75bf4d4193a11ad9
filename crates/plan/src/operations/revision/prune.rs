//! Selects the revisions, configs and secrets that `hoist history prune` removes.

use std::collections::BTreeSet;

use super::{Revision, running};
use crate::operations::left_running::LeftRunning;
use hoist_engine::observation::ObservedObject;
use hoist_engine::{Observation, labels};

/// The revisions, configs and secrets that a project no longer needs.
#[derive(Debug, Clone)]
pub struct Obsolete {
    pub revisions: Vec<u64>,
    pub configs: Vec<ObservedObject>,
    pub secrets: Vec<ObservedObject>,
}

/// Returns all but the last `keep` revisions, and the contents that no other revision and no
/// service needs. The newest revision with the definition of a running service stays too: it has
/// its hooks.
pub fn obsolete(all: &[Revision], observed: &Observation, keep: usize) -> Obsolete {
    let mut kept: Vec<&Revision> = all.iter().rev().take(keep).collect();
    for (name, now) in running(observed) {
        let defines = |revision: &&Revision| {
            revision
                .applied
                .services
                .get(&name)
                .is_some_and(|then| then.has_definition_of(&now))
        };
        kept.extend(all.iter().rfind(defines));
    }
    let named: BTreeSet<&String> = (kept.iter())
        .flat_map(|revision| {
            revision
                .applied
                .configs
                .values()
                .chain(revision.applied.secrets.values())
        })
        .collect();
    let services = LeftRunning::of(observed, |_| true);
    let is_unused = |found: &&ObservedObject| {
        found.labels.contains_key(labels::CONTENT_DIGEST) && !named.contains(&found.name) && !services.needs(found)
    };
    let numbers = all.iter().map(|revision| revision.number);
    Obsolete {
        revisions: numbers
            .filter(|number| kept.iter().all(|revision| revision.number != *number))
            .collect(),
        configs: observed.configs.iter().filter(is_unused).cloned().collect(),
        secrets: observed.secrets.iter().filter(is_unused).cloned().collect(),
    }
}
