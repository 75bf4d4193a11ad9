//! Writes the last snapshots of another environment to the new volumes and paths of a preview.

use std::sync::Arc;

use super::{newest, note_source, write};
use crate::error::{DeployError, UnattendedError};
use crate::lock::held::Held;
use crate::session::Session;
use crate::session::repository::scratch::Scratch;
use crate::session::repository::snapshots;
use hoist_compose::Project;
use hoist_engine::data_records::DataRecord;
use hoist_plan::backups;
use hoist_plan::data::DataSource;

/// Stores the records once all their data is whole. Before that, a repetition starts with empty volumes again.
pub(crate) async fn fill(_: &Held, own: &Session, source: &Project, records: &[DataRecord]) -> Result<(), DeployError> {
    let session = &own.of_variant(&Arc::new(backups::with_repository_of(&own.project, source)))?;
    let sources = Vec::from_iter(records.iter().map(DataSource::of_record));
    let host = records
        .iter()
        .flat_map(|record| record.holders.keys())
        .next()
        .map_or("", String::as_str);
    let all = match snapshots(&Scratch::on(session, host)?, &session.observe_cluster().await?, source).await {
        Err(DeployError::Unattended(UnattendedError::NoRepository { is_expected: false, .. })) => Vec::new(),
        listed => listed?,
    };
    if all.iter().all(|one| one.is_replaced) {
        let name = source.environment.name.as_deref().unwrap_or("''");
        return Err(DeployError::Environment {
            message: format!("project `{}` has no backup for the preview", source.name),
            hint: format!("run `hoist --env {name} backup now`, and then this command again"),
        });
    }
    let mut copies = Vec::new();
    for (record, data) in records.iter().zip(&sources) {
        match newest(&all, &data.key, None) {
            Ok(found) => copies.extend(
                record
                    .holders
                    .keys()
                    .zip(found.iter().cycle())
                    .map(|(host, one)| (data, *one, host.as_str())),
            ),
            // The branch may have added it.
            Err(UnattendedError::NoSnapshot { .. }) => {
                let message = format!(
                    "volume `{}` starts empty: `{}` has no backup of it",
                    data.key, source.name
                );
                own.operator.events.warn(message);
            }
            Err(error) => return Err(error.into()),
        }
    }
    if !copies.is_empty() {
        Box::pin(write(session, &copies)).await?;
        note_source(own, source);
    }
    for record in records {
        own.step_context().manager()?.store_data_record(record).await?;
    }
    Ok(())
}
