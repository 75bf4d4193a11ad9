//! Runs a command as the CI pipeline or the viewer of `HOIST_CREDENTIALS`.
//!
//! `ssh` reads keys only from files, so the command gets a private state directory that ends with it.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use super::error::CliError;
use super::settings::Settings;
use crate::commands::Command as Own;
use hoist_deploy::commands::ci::Credentials;

pub const VARIABLE: &str = "HOIST_CREDENTIALS";

/// Dropping it deletes the keys.
pub struct CiSession {
    /// The command that has made the value.
    origin: String,
    _state: TempDir,
}

impl CiSession {
    /// Unpacks the value of the variable, and makes `settings` use it.
    pub fn start(value: &str, command: &Own, settings: &mut Settings) -> Result<CiSession, CliError> {
        // `promote` may need two pools.
        let credentials = value
            .split(',')
            .map(Credentials::decode)
            .collect::<Result<Vec<_>, _>>()
            .map_err(|reason| CliError::Usage {
                message: format!("invalid value of `{VARIABLE}`: {reason}"),
                hint: Some(
                    "set it to the whole line that `hoist ci create NAME` or `hoist viewer create NAME` prints"
                        .to_owned(),
                ),
            })?;
        settings.is_viewer = credentials.iter().any(Credentials::is_of_viewer);
        settings.viewed = credentials.iter().find_map(super::viewed::ViewedPool::of);
        // Their results would be lost with the state directory.
        if matches!(command, Own::Ci(_) | Own::Context(_) | Own::Pki(_)) && !settings.is_viewer {
            let command = command.name();
            return Err(CliError::Usage {
                message: format!("`{command}` keeps keys on this machine, so it does not run with `{VARIABLE}`"),
                hint: Some("run it on the machine of an operator, without the variable".to_owned()),
            });
        }
        // That folder is usually in memory.
        let path = settings
            .environment
            .runtime_directory()
            .unwrap_or_else(std::env::temp_dir);
        let state = unpack(&credentials, &path).map_err(CliError::unwritable(&path))?;
        let (name, pools) = (credentials[0].name.clone(), credentials.into_iter().map(|own| own.pool));
        settings.act_as_pipeline(&name, pools.collect(), state.path());
        let origin = format!(
            "hoist {} create {name}",
            if settings.is_viewer { "viewer" } else { "ci" }
        );
        Ok(CiSession { origin, _state: state })
    }

    /// Returns a hint for the errors of logins, host keys, unknown hosts and certificates.
    pub fn hint(&self, error: &CliError) -> Option<String> {
        (matches!(error, CliError::Deploy(_)) && matches!(error.exit_code(), 21..=23 | 27 | 29)).then(|| {
            format!(
                "if `{VARIABLE}` was revoked or is older than a host, get a new value with `{}`",
                self.origin
            )
        })
    }
}

fn unpack(credentials: &[Credentials], parent: &Path) -> io::Result<TempDir> {
    let private = std::fs::Permissions::from_mode(0o700);
    let state = tempfile::Builder::new()
        .prefix("hoist-")
        .permissions(private)
        .tempdir_in(parent)?;
    // A cancelled job kills Hoist. The input of this shell ends with the process, however that ends.
    let cleaner = Command::new("sh")
        .args(["-c", r#"trap '' HUP INT TERM; read -r _; rm -rf -- "$0""#])
        .arg(state.path())
        .env_remove(VARIABLE)
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    std::mem::forget(cleaner);
    Credentials::activate_all(credentials, state.path())?;
    Ok(state)
}
