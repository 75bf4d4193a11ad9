//! Lists the resources that are created with the first local host of a pool: network, client key
//! and host image.

use std::path::Path;

use super::{image, keys, network, pool_failed};
use crate::{HostChanges, HostError, ResourceAction, ResourceChange};
use hoist_compose::model::{GroupProvider, LocalHosts};
use hoist_engine::Engine;

/// Returns the missing resources for new local hosts. The result is empty if there are no such
/// hosts.
pub async fn missing(
    engine: &Engine,
    images: &image::HostImages,
    state: &Path,
    pool: &str,
    hosts: &HostChanges,
) -> Result<Vec<ResourceChange>, HostError> {
    let mut bases: Vec<&LocalHosts> = Vec::new();
    for request in hosts.create.iter().chain(&hosts.replace) {
        if let GroupProvider::Local(settings) = &request.settings
            && !bases
                .iter()
                .any(|own| own.image == settings.image && own.bare == settings.bare)
        {
            bases.push(settings);
        }
    }
    let mut missing = Vec::new();
    if bases.is_empty() {
        return Ok(missing);
    }
    let mut add = |kind, name: String, why: &str| {
        missing.push(ResourceChange {
            kind,
            name,
            change: ResourceAction::Create,
            why: why.into(),
        });
    };
    let check_failed = |source| pool_failed(pool, "checking the shared resources of local hosts", source);
    if network::find(engine, pool).await.map_err(check_failed)?.is_none() {
        add("network", network::name(pool), "missing");
    }
    if !keys::client_key_file(state, pool).exists() {
        add(
            "key",
            format!("pools/{pool}/{}", keys::CLIENT_KEY),
            "missing on this machine",
        );
    }
    for base in bases {
        if images.is_missing(engine, base).await.map_err(check_failed)? {
            add("host image", format!("from {}", base.image), "not built yet");
        }
    }
    Ok(missing)
}
