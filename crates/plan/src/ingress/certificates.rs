//! Plans the secrets with certificates and private keys. Their contents appear only as keyed
//! digests.

use std::collections::BTreeMap;

use super::claims::{Claim, certificate_key};
use crate::plan_builder::PlanBuilder;
use crate::{Action, ObjectKind, ObjectPlan};
use hoist_engine::labels;

/// Adds the steps for missing secrets with certificates of a service's routes.
pub(crate) fn missing(builder: &mut PlanBuilder<'_>, claim: &Claim) {
    for (index, route) in claim.routes.iter().enumerate() {
        let Some(name) = &route.certificate else { continue };
        let exists = builder.observed().secrets.iter().any(|found| found.name == *name);
        let key = certificate_key(&claim.service, index);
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
        let step = builder.push(Action::CreateObject { object }, Vec::new(), "certificate");
        builder.before_all_services(step);
    }
}
