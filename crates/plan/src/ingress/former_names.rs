//! Remembers which project had a host name, so that the route without `host` of another project never answers for it.
//!
//! The routers keep the list in a label. It goes with them, and so with the last route of the pool.

use indexmap::IndexMap;

use super::{Claim, ClaimedRoute, NAME};
use crate::swarm::spec_parts;
use hoist_engine::labels;
use hoist_engine::observation::ObservedService;

/// Each preview leaves a name, so the oldest are forgotten.
const MOST: usize = 500;

/// The project of each name that no route has any more, the latest first.
#[derive(Default)]
pub(super) struct FormerNames(pub IndexMap<String, String>);

impl FormerNames {
    /// Returns the names that the running routers know, and that these claims lack.
    pub(super) fn of(system: &[ObservedService], claims: &[Claim]) -> FormerNames {
        let routers = system.iter().find(|service| service.name == NAME);
        let label = routers.and_then(|found| {
            spec_parts::container(&found.spec)?
                .labels
                .as_ref()?
                .get(labels::NAME_OWNERS)
        });
        let claimed = owners(claims);
        let known = (label.into_iter().flat_map(|label| label.split(' '))).filter_map(|entry| entry.split_once('/'));
        let former = known.filter(|(name, _)| hoist_compose::is_ingress_host(name) && !claimed.contains_key(*name));
        let former = former.map(|(name, project)| (name.to_owned(), project.to_owned()));
        FormerNames(former.take(MOST).collect())
    }

    /// Returns the value of [`labels::NAME_OWNERS`] for the next routers.
    pub(super) fn label(&self, claims: &[Claim]) -> String {
        let claimed = owners(claims);
        let entries = claimed
            .iter()
            .chain(&self.0)
            .map(|(name, project)| format!("{name}/{project}"));
        entries.collect::<Vec<_>>().join(" ")
    }
}

fn owners(claims: &[Claim]) -> IndexMap<String, String> {
    let mut owners = IndexMap::new();
    for claim in claims {
        let names = claim.routes.iter().flat_map(ClaimedRoute::names);
        owners.extend(names.map(|name| (name.clone(), claim.project.clone())));
    }
    owners
}
