//! Finds out whether a fault loses data: writes a file into each volume before the fault, and
//! searches it afterwards.

use std::collections::BTreeSet;

use futures_util::StreamExt;

use hoist_engine::containers::UploadedFile;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Engine, EngineError};
use hoist_plan::data::disposable::is_disposable;

const MARKER: &str = ".hoist-drill";

/// Writes the marker into each writable volume of a replica, except at the paths in `skipped`.
/// Returns the paths of the volumes.
pub(super) async fn write(
    engine: &Engine,
    replica: &ObservedContainer,
    skipped: &[&str],
) -> Result<Vec<String>, EngineError> {
    if replica.volumes.is_empty() {
        return Ok(Vec::new());
    }
    let mounts = engine.inspect_container(&replica.id).await?.mounts.unwrap_or_default();
    let writable = mounts.into_iter().filter(|mount| mount.rw == Some(true));
    let is_volume = |path: &String| {
        let mut volumes = replica.volumes.iter();
        volumes.any(|volume| volume.target == *path && !(volume.is_anonymous() && is_disposable(path)))
    };
    let paths: Vec<String> = (writable.filter_map(|mount| mount.destination))
        .filter(|path| is_volume(path) && !skipped.contains(&path.as_str()))
        .collect();
    let marker = [UploadedFile {
        path: MARKER.to_owned(),
        content: Vec::new(),
        mode: 0o644,
        user: 0,
        group: 0,
    }];
    for path in &paths {
        engine.upload(&replica.id, path, &marker).await?;
    }
    Ok(paths)
}

/// Returns the paths among `marked` at which a replica has no marker.
pub(super) async fn missing(
    engine: &Engine,
    replica: &ObservedContainer,
    marked: &BTreeSet<String>,
) -> Result<Vec<String>, EngineError> {
    let mut missing = Vec::new();
    for path in marked {
        let mut archive = engine.download_archive(&replica.id, &format!("{path}/{MARKER}"));
        while let Some(part) = archive.next().await {
            match part {
                Ok(_) => {}
                Err(error) if error.is_not_found() => {
                    missing.push(path.clone());
                    break;
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(missing)
}
