//! Refuses to change what a newer version of Hoist has stored in a format that this one does not know.
//!
//! Format 1 has no marker. Before a later version stores anything that earlier ones would misread or
//! remove, it must write its number: in a cluster as the label [`labels::FORMAT`] of a signed config,
//! and in the state directory as the file `format`. See docs/reference/install.md.

use std::path::Path;

use crate::error::DeployError;
use hoist_engine::{Engine, EngineError, Engines, labels};

/// The format of a pool whose controller only renews certificates.
pub(crate) const WITH_CERTIFICATES: u32 = 2;
/// The format of a pool with scheduled jobs or alerts.
pub(crate) const WITH_JOBS: u32 = 3;
/// The format of a pool with `x-pool.address`. Older versions would set up its ingress and firewall without it.
pub(crate) const WITH_ADDRESS: u32 = 6;
/// The format of a pool whose revisions have promoted images, decrypted values or `x-command`. Older versions
/// would replace the first, show the second, and fail to load the third.
pub(crate) const WITH_ORIGINS: u32 = 7;
/// The format of a pool whose `ssh` hosts close the ports of the cluster. Older versions would remove these
/// rules, and could add no host until then.
pub(crate) const WITH_CLOSED_PORTS: u32 = 10;
/// The format of a pool with implicit volumes, or whose revisions have `prune: false`. Older versions would start
/// services without the first, and fail to load the second.
pub(crate) const WITH_IMPLICIT_VOLUMES: u32 = 13;
/// The newest format that this version reads and writes.
const KNOWN: u32 = WITH_IMPLICIT_VOLUMES;

/// Keeps older versions from changing the pool. They would remove its controller or certificates.
pub(crate) async fn raise(manager: &Engine, format: u32) -> Result<(), EngineError> {
    let own = [(labels::FORMAT.to_owned(), format.to_string())].into();
    manager
        .ensure_config(&format!("hoist-format-{format}"), &own, b"See the labels.\n")
        .await
}

/// Checks the markers of the state directory and of the cluster.
///
/// # Errors
///
/// [`DeployError::NewerFormat`], or the cluster does not answer.
pub(crate) async fn check(state: &Path, engines: &Engines) -> Result<(), DeployError> {
    if let Ok(format) = std::fs::read_to_string(state.join("format")) {
        check_marker(format.trim(), "the state directory")?;
    }
    if let Some(manager) = &engines.manager {
        for config in manager.configs(&[labels::FORMAT]).await? {
            if let Some(format) = config.labels.get(labels::FORMAT) {
                check_marker(format, "the pool")?;
            }
        }
    }
    Ok(())
}

fn check_marker(format: &str, place: &'static str) -> Result<(), DeployError> {
    match format.parse::<u32>() {
        Ok(..=KNOWN) => Ok(()),
        _ => Err(DeployError::NewerFormat {
            place,
            format: format.to_owned(),
        }),
    }
}
