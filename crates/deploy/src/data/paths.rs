//! Finds out whether containers have written to the source of a bind mount, and deletes one.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use crate::steps::bind_copies::copied_files::{self, CopiedFiles};
use hoist_engine::observation::PathContent;
use hoist_engine::{Engine, EngineError, Engines, Observation};
use hoist_plan::data::DataSource;

/// Returns what a host has at a path.
pub async fn content(engine: &Engine, path: &str) -> Result<PathContent, EngineError> {
    // Only a replica knows the path that Swarm makes of a placeholder.
    if let Some((start, _)) = path.split_once("{{") {
        let folder = &start[..=start.rfind('/').unwrap_or_default()];
        let may_have_data = engine.has_path(folder).await?;
        return Ok(if may_have_data {
            PathContent::Written
        } else {
            PathContent::Empty
        });
    }
    if !engine.has_path(path).await? {
        return Ok(PathContent::Empty);
    }
    let copied = copied_files::read(engine, path).await?;
    Ok(if engine.has_other_files(path, copied.states()).await? {
        PathContent::Written
    } else if copied.is_known() {
        PathContent::Copied
    } else {
        PathContent::Empty
    })
}

/// Returns the path at which a host has a source. Until it has a copy, that is the former path.
pub async fn in_use<'a>(engine: &Engine, source: &'a DataSource) -> Result<&'a str, EngineError> {
    match &source.former_path {
        Some(former) if !engine.has_path(&source.name).await? => Ok(former),
        _ => Ok(&source.name),
    }
}

/// Adds to an observation what its hosts have at the paths among these sources.
pub async fn examine<'a>(
    sources: impl IntoIterator<Item = &'a DataSource>,
    engines: &Engines,
    observed: &mut Observation,
) -> Result<(), EngineError> {
    let mut answering: Vec<&Engine> = engines.hosts.values().collect();
    answering.retain(|engine| engines.manager.is_some() && observed.images.contains_key(&engine.name));
    // The paths of one host share the helper that reads its manifest.
    for source in Vec::from_iter(sources) {
        if source.is_path() && !observed.paths.contains_key(&source.name) {
            let queries: Vec<_> = answering.iter().map(|engine| with_host(engine, source)).collect();
            let found: Result<BTreeMap<_, _>, _> = join_all(queries).await.into_iter().collect();
            observed.paths.insert(source.name.clone(), found?);
        }
    }
    Ok(())
}

async fn with_host(engine: &Engine, source: &DataSource) -> Result<(String, PathContent), EngineError> {
    Ok((
        engine.name.clone(),
        content(engine, in_use(engine, source).await?).await?,
    ))
}

/// Deletes a path, and the host's record of the files that Hoist has copied there.
pub async fn delete(engine: &Engine, path: &str) -> Result<(), EngineError> {
    if engine.has_path(path).await? {
        engine.delete_path(path).await?;
    }
    copied_files::write(engine, path, CopiedFiles::default()).await
}
