//! Lets a host download an image from Glance and load it.

use secrecy::ExposeSecret;

use super::{BootstrapError, SshSession};
use hoist_hosts::openstack::glance::{Checksum, SignedRequest};

const SCRIPT: &str = include_str!("../../../provision/load-from-glance.sh");

/// The result of a download.
#[derive(Debug)]
pub enum Download {
    /// With the output of `docker load`.
    Loaded(String),
    /// The host cannot connect to Glance, for this reason.
    Unreachable(String),
    /// The data has another checksum. Nothing was loaded.
    Mismatch,
}

/// Downloads, verifies and loads an archive. The token travels only through the input of the shell.
///
/// # Errors
///
/// [`BootstrapError::Step`] if the download breaks off, or if Glance or the engine refuses it.
pub async fn load(
    session: &SshSession,
    request: &SignedRequest,
    checksum: &Checksum,
) -> Result<Download, BootstrapError> {
    let variables = [
        ("url", request.url.as_str()),
        ("token", request.token.expose_secret()),
        ("cacert", request.cacert.as_deref().unwrap_or_default()),
        ("insecure", if request.insecure { "true" } else { "false" }),
        ("algorithm", checksum.algorithm),
        ("checksum", &checksum.value),
    ];
    let output = session
        .run_with_variables("downloading from Glance", SCRIPT, &variables)
        .await?;
    let printed = output.stdout.trim();
    Ok(match printed.strip_prefix("unreachable: ") {
        Some(reason) => Download::Unreachable(reason.to_owned()),
        None if printed == "mismatch" => Download::Mismatch,
        None => Download::Loaded(output.stdout),
    })
}
