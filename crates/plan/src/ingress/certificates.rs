//! Plans the secrets of routes, such as certificates. Their contents appear only as keyed digests.

use std::collections::BTreeMap;

use super::claims::Claim;
use super::options::SecretKind;
use crate::plan_builder::PlanBuilder;
use crate::{Action, ObjectKind, ObjectPlan};
use hoist_engine::labels;

/// Adds the steps for missing secrets of a service's routes.
pub(crate) fn missing(builder: &mut PlanBuilder<'_>, claim: &Claim) {
    let routes = claim.routes.iter().enumerate();
    for (index, (kind, name)) in routes.flat_map(|(index, route)| route.secrets().map(move |one| (index, one))) {
        let exists = builder.observed().secrets.iter().any(|found| found.name == *name);
        let key = kind.key(&claim.service, index);
        let digest = builder.situation().secrets.get(&key).cloned().unwrap_or_default();
        if exists {
            continue;
        }
        let object = ObjectPlan {
            kind: ObjectKind::Secret,
            key,
            name: name.clone(),
            labels: BTreeMap::from([
                (labels::PROJECT.to_owned(), claim.project.clone()),
                (labels::STACK_NAMESPACE.to_owned(), claim.project.clone()),
                (labels::CONTENT_DIGEST.to_owned(), digest),
            ]),
        };
        let reason = if kind == SecretKind::Users {
            "logins"
        } else {
            "certificate"
        };
        let step = builder.push(Action::CreateObject { object }, Vec::new(), reason);
        builder.before_all_services(step);
    }
}
