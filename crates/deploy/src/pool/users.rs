//! Finds the projects that use a pool.

use std::collections::BTreeSet;

use hoist_engine::observation::ObservedService;
use hoist_engine::{Engine, EngineError, labels};

/// Returns all services of a cluster, and the names of the projects that have services, revisions or data there.
pub(crate) async fn of(manager: &Engine) -> Result<(Vec<ObservedService>, BTreeSet<String>), EngineError> {
    let (services, revisions, records) = tokio::try_join!(
        manager.services(&[]),
        manager.configs(&[labels::REVISION]),
        manager.data_records(None)
    )?;
    let names = (services
        .iter()
        .filter_map(|service| service.labels.get(labels::PROJECT)))
    .chain(
        revisions
            .iter()
            .filter_map(|config| config.labels.get(labels::REVISION)),
    )
    .chain(records.iter().map(|record| &record.project));
    let names = names.cloned().collect();
    Ok((services, names))
}
