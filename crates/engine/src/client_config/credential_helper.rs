//! Runs credential helpers: programs such as `docker-credential-pass` that keep registry
//! credentials outside of `config.json`.
//!
//! The protocol is that of `github.com/docker/docker-credential-helpers`: the name of the registry
//! on stdin, the answer as JSON on stdout, and the text of an error on stdout, too.
//!
//! `docs/internals/decisions/credential-helpers.md` says why Hoist uses no crate for this.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::{Output, Stdio};
use std::time::Duration;

use bollard::auth::DockerCredentials;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

/// Time limit for one answer. A helper may ask the user to unlock a password store.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The user name with which a helper marks an identity token.
const TOKEN: &str = "<token>";
/// Maximum size of an answer in bytes.
const LONGEST_ANSWER: u64 = 1 << 20;
/// Maximum number of characters of a helper's error message.
const LONGEST_MESSAGE: usize = 300;

/// One credential helper.
pub(super) struct Helper<'a> {
    /// The name without `docker-credential-`.
    pub name: &'a str,
    /// The folders with programs, in the format of `PATH`; `None` for those of this process.
    pub search_path: Option<&'a OsString>,
    pub timeout: Duration,
}

// No `Debug`: it contains a secret.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperResponse {
    #[serde(default)]
    username: String,
    #[serde(default)]
    secret: String,
}

impl<'a> Helper<'a> {
    pub(super) fn new(name: &'a str, search_path: Option<&'a OsString>) -> Self {
        Helper {
            name,
            search_path,
            timeout: TIMEOUT,
        }
    }

    pub(super) fn program(&self) -> String {
        format!("docker-credential-{}", self.name)
    }

    /// Returns the credentials for a registry; `None` if the helper has none.
    ///
    /// # Errors
    ///
    /// Why the helper did not answer. The text contains no secret.
    pub(super) async fn get(&self, registry: &str) -> Result<Option<DockerCredentials>, String> {
        let Some(answer) = self.ask::<HelperResponse>("get", registry).await? else {
            return Ok(None);
        };
        let mut found = DockerCredentials {
            serveraddress: Some(registry.to_owned()),
            ..DockerCredentials::default()
        };
        match answer {
            HelperResponse { secret, .. } if secret.is_empty() => return Ok(None),
            HelperResponse { username, secret } if username == TOKEN => found.identitytoken = Some(secret),
            HelperResponse { username, secret } => {
                found.username = Some(username);
                found.password = Some(secret);
            }
        }
        Ok(Some(found))
    }

    /// Returns the registries for which the helper has credentials.
    ///
    /// # Errors
    ///
    /// As for [`Helper::get`].
    pub(super) async fn list(&self) -> Result<Vec<String>, String> {
        let users: Option<BTreeMap<String, String>> = self.ask("list", "").await?;
        Ok(users.unwrap_or_default().into_keys().collect())
    }

    /// Returns the answer to a command; `None` if there are no credentials.
    async fn ask<T: DeserializeOwned>(&self, command: &str, input: &str) -> Result<Option<T>, String> {
        // A path would start a program outside of the search path.
        if self.name.contains('/') {
            return Err("is not the name of a program".to_owned());
        }
        let output = match tokio::time::timeout(self.timeout, self.run(command, input)).await {
            Ok(Ok(output)) => output,
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::NotFound => {
                return Err("is not installed".to_owned());
            }
            Ok(Err(error)) => return Err(format!("cannot be started: {error}")),
            Err(_) => return Err(format!("did not answer within {} s", self.timeout.as_secs_f32())),
        };
        if output.status.success() {
            // The error of the parser would quote the answer.
            let answer = serde_json::from_slice(&output.stdout);
            return answer.map(Some).map_err(|_| "returned no valid answer".to_owned());
        }
        let message = message(&output);
        if message.contains("credentials not found") {
            return Ok(None);
        }
        Err(match message.as_str() {
            "" => format!("failed ({})", output.status),
            message => format!("failed: {message}"),
        })
    }

    async fn run(&self, command: &str, input: &str) -> std::io::Result<Output> {
        let mut program = Command::new(self.program());
        program
            .arg(command)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        if let Some(path) = self.search_path {
            program.env("PATH", path);
        }
        let mut child = program.spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // A helper that fails early does not read its input. Its message is more useful than
            // the error of the pipe.
            stdin.write_all(input.as_bytes()).await.ok();
        }
        let (stdout, stderr, status) = tokio::try_join!(
            beginning(child.stdout.take()),
            beginning(child.stderr.take()),
            child.wait()
        )?;
        Ok(Output { status, stdout, stderr })
    }
}

/// Reads the output of a helper, but not more than any answer needs.
async fn beginning(pipe: Option<impl AsyncRead + Unpin>) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(LONGEST_ANSWER).read_to_end(&mut bytes).await?;
    }
    Ok(bytes)
}

/// Returns the error message of a helper in one line, without anything that may be a secret.
fn message(output: &Output) -> String {
    let outputs = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    let outputs = outputs.iter().find(|text| !text.trim().is_empty());
    let line = outputs.map_or("", String::as_str).split_whitespace();
    let line = line.collect::<Vec<_>>().join(" ");
    // A helper that fails after it has printed the credentials.
    if line.contains("\"Secret\"") {
        return String::new();
    }
    line.chars().take(LONGEST_MESSAGE).collect()
}
