//! Connects to the standard streams of a process in a container.
//!
//! Output has frames unless the process has a terminal. The caller specifies whether there is one.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use http::Method;
use http_body_util::{Either, Full};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader, ReadHalf, WriteHalf};

use super::log_frames::{HEAD, STDERR};
use crate::error::EngineError;
use crate::transport::connection::Engine;
use crate::transport::request::{RequestTarget, empty_body};

/// A part of a process's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutputChunk {
    /// Whether the process wrote it to stderr. Always `false` with a terminal, which has only one
    /// stream.
    pub stderr: bool,
    /// The bytes as the process wrote them. A part may end in the middle of a line.
    pub bytes: Bytes,
}

/// The standard streams of a process.
pub struct Attachment {
    /// Standard input. Shutting it down ends the input of the process. The output stays open.
    pub input: WriteHalf<TokioIo<Upgraded>>,
    /// Standard output and error.
    pub output: OutputReader,
    /// `None` if the process has no terminal.
    pub terminal: Option<RemoteTerminal>,
}

/// The terminal of a process in a container.
pub struct RemoteTerminal {
    engine: Engine,
    /// The API path of the container or the exec instance.
    owner: String,
}

/// Reads the output of a process.
pub struct OutputReader {
    engine: Engine,
    connection: BufReader<ReadHalf<TokioIo<Upgraded>>>,
    /// The number of unread bytes of the current frame. `None` if the output has no frames.
    unread: Option<usize>,
    stderr: bool,
}

impl Engine {
    /// Attaches to the main process of a container, which need not run yet. `tty` must be the
    /// container's own setting. With a terminal, the engine ends the output after `detach_keys`.
    pub async fn attach(
        &self,
        container: &str,
        tty: bool,
        stdin: bool,
        detach_keys: Option<&str>,
    ) -> Result<Attachment, EngineError> {
        let owner = format!("/containers/{container}");
        let target = RequestTarget::new(format!("{owner}/attach"))
            .with_flag("stream", true)
            .with_flag("stdin", stdin)
            .with_flag("stdout", true)
            .with_flag("stderr", true)
            .with_some("detachKeys", detach_keys);
        let action = format!("attach to container `{container}`");
        self.open_streams(&action, target, String::new(), tty.then_some(owner))
            .await
    }

    /// Sends a request whose connection then carries the streams. `terminal` is the API path of the
    /// terminal's owner.
    pub(super) async fn open_streams(
        &self,
        action: &str,
        target: RequestTarget,
        json: String,
        terminal: Option<String>,
    ) -> Result<Attachment, EngineError> {
        let headers = [
            ("content-type", "application/json"),
            ("connection", "Upgrade"),
            ("upgrade", "tcp"),
        ];
        let body = Either::Left(Full::new(Bytes::from(json)));
        let response = self.request(action, Method::POST, target, &headers, body, None).await?;
        let upgraded = hyper::upgrade::on(response).await;
        let upgraded = upgraded.map_err(|error| self.refused(action, None, &error.to_string()))?;
        let (output, input) = tokio::io::split(TokioIo::new(upgraded));
        Ok(Attachment {
            input,
            output: OutputReader {
                engine: self.clone(),
                connection: BufReader::with_capacity(64 * 1024, output),
                unread: terminal.is_none().then_some(0),
                stderr: false,
            },
            terminal: terminal.map(|owner| RemoteTerminal {
                engine: self.clone(),
                owner,
            }),
        })
    }
}

impl RemoteTerminal {
    /// Sets the size. Fails if the process does not run.
    pub async fn resize(&self, rows: u16, columns: u16) -> Result<(), EngineError> {
        let target = RequestTarget::new(format!("{}/resize", self.owner))
            .with("h", &rows.to_string())
            .with("w", &columns.to_string());
        let sent = self
            .engine
            .request("resize a terminal", Method::POST, target, &[], empty_body(), None);
        sent.await.map(drop)
    }
}

impl OutputReader {
    /// Returns the next part, or `None` at the end.
    pub async fn read(&mut self) -> Result<Option<OutputChunk>, EngineError> {
        let part = self.read_part().await;
        part.map_err(|error| self.engine.unreachable(error))
    }

    async fn read_part(&mut self) -> io::Result<Option<OutputChunk>> {
        while self.has_more().await? {
            if self.unread == Some(0) {
                let mut head = [0; HEAD];
                self.connection.read_exact(&mut head).await?;
                self.stderr = head[0] >= STDERR;
                self.unread = Some(u32::from_be_bytes([head[4], head[5], head[6], head[7]]) as usize);
                continue;
            }
            let available = self.connection.buffer();
            let length = available.len().min(self.unread.unwrap_or(usize::MAX));
            let bytes = Bytes::copy_from_slice(&available[..length]);
            self.connection.consume(length);
            self.unread = self.unread.map(|unread| unread - length);
            return Ok(Some(OutputChunk {
                stderr: self.stderr,
                bytes,
            }));
        }
        match self.unread {
            None | Some(0) => Ok(None),
            Some(_) => Err(ErrorKind::UnexpectedEof.into()),
        }
    }

    async fn has_more(&mut self) -> io::Result<bool> {
        match self.connection.fill_buf().await {
            Ok(available) => Ok(!available.is_empty()),
            // The engine resets the connection if the process has not read all its input.
            Err(error) if matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::UnexpectedEof) => Ok(false),
            Err(error) => Err(error),
        }
    }
}
