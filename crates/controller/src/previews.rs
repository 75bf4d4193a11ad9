//! Stops the previews that have expired. Only a command removes them, because their data is on other hosts.

use std::time::Duration;

use hoist_engine::observation::ObservedService;
use hoist_engine::previews::Preview;
use hoist_engine::{Engine, EngineError, labels, stopped};

/// The pause between two rounds.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);

pub(crate) async fn round(engine: &Engine, now: i64) -> Result<(), EngineError> {
    for (preview, config) in engine.previews().await? {
        if preview.has_expired(now) && !preview.is_stopped && stop(engine, &preview, now).await? {
            let (project, done) = (
                preview.project.clone(),
                Preview {
                    is_stopped: true,
                    ..preview
                },
            );
            engine.relabel_config(&config, &done.labels()).await?;
            crate::record(engine, format!("stop the expired preview {project}"), "succeeded").await;
        }
    }
    Ok(())
}

/// Returns `false` if a command has come first.
async fn stop(engine: &Engine, preview: &Preview, now: i64) -> Result<bool, EngineError> {
    let project = format!("{}={}", labels::PROJECT, preview.project);
    for ObservedService { id, .. } in engine.services(&[&project, labels::PREVIEW]).await? {
        let (locks, records) = tokio::try_join!(crate::jobs::locks(engine, now), engine.previews())?;
        if locks.iter().any(|(name, _)| *name == preview.project) || records.iter().all(|(own, _)| own != preview) {
            return Ok(false);
        }
        engine.modify_service(&id, stopped::stop).await?;
    }
    Ok(true)
}
