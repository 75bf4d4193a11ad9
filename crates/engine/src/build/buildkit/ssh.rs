//! Gives a build access to the SSH agents and keys of `build.ssh`.

use std::collections::HashMap;
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use bollard_buildkit_proto::moby::sshforward::v1::BytesMessage;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio_util::io::StreamReader;
use tonic::{Request, Status, Streaming};

use super::Job;
use super::session::Answers;
use crate::error::EngineError;

/// The requests that list keys, sign, and tell the agent which host is asking (SSH agent protocol).
/// The others add or remove keys, lock the agent or load libraries.
const LIST_KEYS: u8 = 11;
const SIGN: u8 = 13;
const BIND: &[u8] = b"\x1b\0\0\0\x18session-bind@openssh.com";
const FAILURE: [u8; 5] = [0, 0, 0, 1, 5];
/// The limit of OpenSSH's agent.
const LARGEST_MESSAGE: u32 = 256 * 1024;
/// Adds the key, and stops the agent when the input ends. That also happens if Hoist is killed.
const KEEP_KEY: &str = r#"ssh-add -q "$0" </dev/null && echo && cat >/dev/null; kill "$SSH_AGENT_PID""#;

/// The agents of one build.
#[derive(Default)]
pub(super) struct Agents {
    sockets: HashMap<String, PathBuf>,
    /// The agents that Hoist has started for key files.
    started: Vec<(Child, TempDir)>,
}

impl Agents {
    pub(super) async fn start(job: Job<'_>) -> Result<Agents, EngineError> {
        let mut agents = Agents::default();
        for (id, path) in &job.build.ssh {
            let refused = |reason: String| EngineError::BuildRefused {
                image: job.image.to_owned(),
                reason: format!("`{id}` of `ssh`: {reason}"),
                hint: "start `ssh-agent` and add the key with `ssh-add`, or name a key file without a passphrase: \
                       `ID=PATH`",
            };
            let path = path.as_ref().or(job.inputs.environment.ssh_agent.as_ref());
            let path = path.ok_or_else(|| refused("`SSH_AUTH_SOCK` is not set".to_owned()))?;
            let socket = agents.socket_for(path).await;
            let socket = socket.map_err(|error| refused(format!("{} cannot be used: {error}", path.display())))?;
            agents.sockets.insert(id.clone(), socket);
        }
        Ok(agents)
    }

    /// Returns the socket itself, or that of a new agent for a key file. The key stays on this
    /// machine.
    async fn socket_for(&mut self, path: &Path) -> io::Result<PathBuf> {
        if std::fs::metadata(path)?.file_type().is_socket() {
            return Ok(path.to_owned());
        }
        let private = std::fs::Permissions::from_mode(0o700);
        let folder = tempfile::Builder::new().permissions(private).tempdir()?;
        let socket = folder.path().join("agent");
        let mut command = Command::new("ssh-agent");
        command.arg("-a").arg(&socket).args(["sh", "-c", KEEP_KEY]).arg(path);
        command.env("SSH_ASKPASS_REQUIRE", "never").process_group(0);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let spawned = command.spawn();
        let mut agent = spawned.map_err(|error| io::Error::other(format!("`ssh-agent` does not start: {error}")))?;
        if let Some(output) = &mut agent.stdout
            && output.read_u8().await.is_ok()
        {
            self.started.push((agent, folder));
            return Ok(socket);
        }
        let printed = agent.wait_with_output().await?.stderr;
        Err(io::Error::other(
            match String::from_utf8_lossy(&printed).lines().last() {
                Some(line) if line.starts_with("Enter passphrase") => "it has a passphrase".to_owned(),
                Some(line) => line.trim().to_owned(),
                None => "`ssh-add` does not accept it".to_owned(),
            },
        ))
    }

    pub(super) fn socket(&self, id: &str) -> Result<&Path, Status> {
        let id = if id.is_empty() { "default" } else { id };
        let found = self.sockets.get(id).map(PathBuf::as_path);
        found.ok_or_else(|| Status::not_found(format!("`build.ssh` has no `{id}`")))
    }

    /// Passes the requests of one connection to an agent.
    pub(super) fn forward(&self, request: Request<Streaming<BytesMessage>>) -> Result<Answers<BytesMessage>, Status> {
        let id = request.metadata().get("buildkit.ssh.id");
        let socket = self.socket(id.and_then(|id| id.to_str().ok()).unwrap_or_default())?;
        let socket = socket.to_owned();
        let parts = request.into_inner().map_ok(|part| Bytes::from(part.data));
        let requests = StreamReader::new(parts.map_err(io::Error::other));
        let answers = stream::once(async move {
            let agent = UnixStream::connect(socket).await?;
            io::Result::Ok(stream::try_unfold(
                (requests, agent),
                |(mut requests, mut agent)| async move {
                    let answer = exchange(&mut requests, &mut agent).await?;
                    io::Result::Ok(answer.map(|data| (BytesMessage { data }, (requests, agent))))
                },
            ))
        });
        let failed = |error: io::Error| Status::unavailable(format!("the SSH agent does not answer: {error}"));
        Ok(answers.try_flatten().map_err(failed).boxed())
    }
}

/// Returns the answer to the next request; `None` at the end of the requests.
async fn exchange(requests: &mut (impl AsyncRead + Unpin), agent: &mut UnixStream) -> io::Result<Option<Vec<u8>>> {
    let request = match read_message(requests).await {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        other => other?,
    };
    if !matches!(request.get(4), Some(&(LIST_KEYS | SIGN))) && !request[4..].starts_with(BIND) {
        return Ok(Some(FAILURE.to_vec()));
    }
    agent.write_all(&request).await?;
    read_message(agent).await.map(Some)
}

/// Reads a message, including the four bytes of its length.
async fn read_message(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = reader.read_u32().await?;
    if length > LARGEST_MESSAGE {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut message = length.to_be_bytes().to_vec();
    message.resize(4 + length as usize, 0);
    reader.read_exact(&mut message[4..]).await?;
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn build_can_list_keys_but_not_remove_them() {
        let (mut near, mut agent) = UnixStream::pair().unwrap();
        let (remove_all, list, keys) = ([0, 0, 0, 1, 19], [0, 0, 0, 1, LIST_KEYS], [0, 0, 0, 1, 12]);
        agent.write_all(&keys).await.unwrap();
        let requests = [remove_all, list].concat();
        let mut requests = requests.as_slice();
        assert_eq!(exchange(&mut requests, &mut near).await.unwrap().unwrap(), FAILURE);
        assert_eq!(exchange(&mut requests, &mut near).await.unwrap().unwrap(), keys);
        assert_eq!(exchange(&mut requests, &mut near).await.unwrap(), None);
        assert_eq!(read_message(&mut agent).await.unwrap(), list);
    }
}
