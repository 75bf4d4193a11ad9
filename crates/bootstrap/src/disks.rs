//! Prepares and releases the device of a Cinder volume on its host.

use super::{BootstrapError, SshSession};
use hoist_compose::model::cinder::DEVICES;
use hoist_hosts::openstack::volumes::CloudVolume;

const PREPARE: &str = include_str!("../../../provision/volumes/prepare.sh");
const RELEASE: &str = include_str!("../../../provision/volumes/release.sh");

/// Formats a volume that never had content, lets its file system fill it, and creates its link.
///
/// # Errors
///
/// [`BootstrapError::Obstacle`] if it has other content, which stays as it is.
pub async fn prepare(session: &SshSession, name: &str, volume: &CloudVolume) -> Result<(), BootstrapError> {
    let past = match (volume.is_blank(), volume.is_borrowed()) {
        (true, false) => "none",
        (true, true) => "unknown",
        (false, _) => "formatted",
    };
    let link = format!("{DEVICES}{name}");
    let variables = [("id", volume.id.as_str()), ("link", &link), ("past", past)];
    let output = session
        .run_with_variables("preparing a volume", PREPARE, &variables)
        .await?;
    let Some(reason) = output.stdout.trim().strip_prefix("refused: ") else {
        return Ok(());
    };
    Err(BootstrapError::Obstacle {
        host: session.host().to_owned(),
        reason: format!("volume `{name}` is not formatted or mounted: {reason}"),
        hint: format!(
            "it is attached as /dev/disk/by-id/*{:.20}*; repair it there, or copy its data to a new volume",
            volume.id
        ),
    })
}

/// Removes the link of a volume, and waits until it can be detached without harm.
///
/// # Errors
///
/// [`BootstrapError::Step`] if it stays mounted.
pub async fn release(session: &SshSession, name: &str, volume: &CloudVolume) -> Result<(), BootstrapError> {
    let variables = [("id", volume.id.as_str()), ("link", &format!("{DEVICES}{name}"))];
    session
        .run_with_variables("releasing a volume", RELEASE, &variables)
        .await
        .map(drop)
}
