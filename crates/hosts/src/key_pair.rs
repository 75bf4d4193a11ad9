//! Creates SSH key pairs with `ssh-keygen`.
//!
//! A pair is on disk only during its creation, in a folder that only this user can read.

use std::process::{Command, Stdio};

use super::HostError;

/// The program that creates and reads OpenSSH keys.
pub(super) const PROGRAM: &str = "ssh-keygen";

/// A key pair in memory.
pub struct KeyPair {
    pub private: String,
    /// `ssh-ed25519 AAAA…`, without a comment.
    pub public: String,
}

impl KeyPair {
    /// Creates a pair in a temporary folder that only this user can read.
    ///
    /// # Errors
    ///
    /// `ssh-keygen` is missing or fails.
    pub async fn generate(comment: &str) -> Result<KeyPair, HostError> {
        let failed = |source| HostError::State {
            action: "creating an SSH key in",
            path: std::env::temp_dir(),
            source,
        };
        let folder = tempfile::tempdir().map_err(failed)?;
        let file = folder.path().join("key");
        let mut command = Command::new(PROGRAM);
        command
            .args(["-q", "-t", "ed25519", "-N", "", "-C", comment, "-f"])
            .arg(&file);
        run(command).await?;
        let private = std::fs::read_to_string(&file).map_err(failed)?;
        let public = std::fs::read_to_string(file.with_extension("pub")).map_err(failed)?;
        Ok(KeyPair {
            private,
            public: without_comment(&public),
        })
    }
}

/// Returns a public key's type and key, without its comment.
pub(super) fn without_comment(public: &str) -> String {
    public.split_whitespace().take(2).collect::<Vec<_>>().join(" ")
}

/// Runs `ssh-keygen` and returns its output.
pub(super) async fn run(mut command: Command) -> Result<String, HostError> {
    let failed = |reason: String| HostError::Program {
        program: PROGRAM.into(),
        reason,
    };
    // A simulation's clock stands still for a blocking task, but not for a process.
    let output = tokio::task::spawn_blocking(move || command.stdin(Stdio::null()).output()).await;
    let output = output.unwrap_or_else(|error| Err(error.into()));
    let output = output.map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
