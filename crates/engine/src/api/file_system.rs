//! Examines, exports and commits the file system of a container, and copies a user's files into it.

use std::time::Duration;

use base64::Engine as _;
use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use http::Method;
use serde::Deserialize;

use crate::error::EngineError;
use crate::transport::connection::Engine;
use crate::transport::request::{RequestTarget, empty_body};

/// Time limit for calls that the engine answers only after it has processed all files.
const ALL_FILES: Duration = Duration::from_secs(24 * 3600);

/// The type of a file in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathKind {
    /// A directory.
    Folder,
    /// A symbolic link, with the absolute path at the end of its chain.
    Link(String),
    /// Any other file.
    File,
}

/// The settings of an image that is created from a container.
#[derive(Debug, Clone)]
pub struct Commit {
    /// `REPOSITORY[:TAG]`. `None`: the image has only an id.
    pub name: Option<String>,
    /// The author in the image's configuration.
    pub author: Option<String>,
    /// The comment in the image's history.
    pub message: Option<String>,
    /// Dockerfile instructions, such as `ENV MODE=test`.
    pub changes: Vec<String>,
    /// Whether the container is paused in the meantime.
    pub pause: bool,
}

/// The metadata that an engine reports for a file.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PathStat {
    /// Go's `fs.FileMode`, whose highest bit marks a directory.
    pub mode: u32,
    pub size: u64,
    pub mtime: String,
    link_target: String,
}

impl Engine {
    /// Returns the type of a file in a container; `None` if it does not exist.
    pub async fn path_kind(&self, container: &str, path: &str) -> Result<Option<PathKind>, EngineError> {
        let status = self.path_status(container, path).await?;
        Ok(
            status.map(|status| match (status.link_target.is_empty(), status.mode >> 31) {
                (false, _) => PathKind::Link(status.link_target),
                (true, 1) => PathKind::Folder,
                (true, _) => PathKind::File,
            }),
        )
    }

    /// Returns a file or folder of a container as a tar archive, which is cut soon after `limit` bytes.
    #[doc(hidden)]
    pub async fn archive_start(&self, container: &str, path: &str, limit: usize) -> Result<Vec<u8>, EngineError> {
        let (mut chunks, mut archive) = (self.download_archive(container, path), Vec::new());
        while archive.len() <= limit
            && let Some(chunk) = chunks.next().await
        {
            archive.extend_from_slice(&chunk?);
        }
        Ok(archive)
    }

    pub(crate) async fn path_status(&self, container: &str, path: &str) -> Result<Option<PathStat>, EngineError> {
        let action = format!("examine `{path}` in container `{container}`");
        let target = RequestTarget::new(format!("/containers/{container}/archive")).with("path", path);
        let response = match self
            .request(&action, Method::HEAD, target, &[], empty_body(), None)
            .await
        {
            Err(error) if error.is_not_found() => return Ok(None),
            other => other?,
        };
        let status: PathStat = (response.headers().get("x-docker-container-path-stat"))
            .and_then(|header| base64::engine::general_purpose::STANDARD.decode(header.as_bytes()).ok())
            .and_then(|json| serde_json::from_slice(&json).ok())
            .ok_or_else(|| self.refused(&action, None, "the answer cannot be read"))?;
        Ok(Some(status))
    }

    /// Unpacks a tar archive in a folder like `docker cp`: a file never replaces a folder, nor a
    /// folder a file. `copy_owners` is the option `--archive` of that command.
    pub async fn copy_into(
        &self,
        container: &str,
        folder: &str,
        copy_owners: bool,
        archive: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
    ) -> Result<(), EngineError> {
        let action = format!("copy files to container `{container}`");
        let target = RequestTarget::new(format!("/containers/{container}/archive"))
            .with("path", folder)
            .with_flag("noOverwriteDirNonDir", true)
            .with_flag("copyUIDGID", copy_owners);
        let headers = [("content-type", "application/x-tar")];
        let body = bollard::body_try_stream(archive);
        let sent = self.request(&action, Method::PUT, target, &headers, body, Some(ALL_FILES));
        sent.await.map(drop)
    }

    /// Returns the file system of a container as a tar archive, without the content of its mounts.
    pub fn export_container(&self, container: &str) -> BoxStream<'static, Result<Bytes, EngineError>> {
        let engine = self.clone();
        let action = format!("export container `{container}`");
        self.docker
            .export_container(container)
            .map(move |chunk| chunk.map_err(engine.failed(action.clone())))
            .boxed()
    }

    /// Creates an image from a container, and returns its id.
    pub async fn commit_container(&self, container: &str, commit: &Commit) -> Result<String, EngineError> {
        let name = commit.name.as_deref().unwrap_or_default();
        // A colon before the last slash belongs to the port of a registry.
        let (repository, tag) = name
            .rsplit_once(':')
            .filter(|(_, tag)| !tag.contains('/'))
            .unwrap_or((name, ""));
        let target = RequestTarget::new("/commit")
            .with("container", container)
            .with("repo", repository)
            .with("tag", tag)
            .with_some("author", commit.author.as_deref())
            .with_some("comment", commit.message.as_deref())
            .with_all("changes", commit.changes.iter().map(String::as_str))
            .with("pause", &commit.pause.to_string());
        let action = format!("commit container `{container}`");
        let engine = self.with_timeout(ALL_FILES);
        let answer: crate::models::IdResponse = engine.post_json(&action, target, &serde_json::Value::Null).await?;
        Ok(answer.id)
    }
}
