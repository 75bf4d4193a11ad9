//! Tells the operator once what a change of hosts has made true.

use std::collections::BTreeSet;

use super::engine_warnings;
use crate::operator::Operator;
use crate::pool::{Pool, PoolSurvey};
use hoist_bootstrap::CertificateStore;
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_plan::standing_notes::{no_encryption, no_ipvs, old_engines};

pub(super) fn of_changed_hosts(project: &Project, operator: &Operator, before: &PoolSurvey, pool: &Pool) {
    if let (None, Some(note)) = (
        no_encryption(project, &before.nodes),
        no_encryption(project, &pool.nodes),
    ) {
        operator.events.warn(note.cause);
    }
    // On a new pool, the first plan of each project says it.
    if let (false, None, Some(note)) = (before.nodes.is_empty(), no_ipvs(&before.nodes), no_ipvs(&pool.nodes)) {
        operator.events.warn(note.cause);
    }
    if old_engines(&before.nodes) != old_engines(&pool.nodes) {
        engine_warnings::warn(operator, &pool.nodes);
    }
    let is_new = |node: &ObservedNode| before.nodes.iter().all(|known| known.id != node.id);
    if !before.nodes.is_empty()
        && pool.nodes.iter().any(is_new)
        && let Ok(Some(trust)) = before.certificate_store.trust()
    {
        for name in BTreeSet::from_iter(trust.record().operators.iter().filter_map(|one| one.pipeline())) {
            let hint = format!("run `hoist ci create {name}`, and replace its secret");
            let message = format!("pipeline `{name}` cannot log in to the new hosts");
            operator.events.warn_with(message, hint);
        }
    }
}

/// Says where the key of a new CA is, if the command has got that far.
pub(crate) fn of_ca_key(operator: &Operator, store: &CertificateStore) {
    if store
        .trust()
        .is_ok_and(|trust| trust.is_some_and(|trust| trust.ca_key.is_some()))
    {
        let message = format!(
            "the CA key of the pool is only in {}; make a backup of this folder: new hosts and operators need the key",
            store.folder().display()
        );
        operator.events.note(message);
    }
}
