//! Serves the blobs of OCI layouts with containerd's service `Content`.
//!
//! The messages have only the fields that BuildKit needs. Their numbers are those of
//! `api/services/content/v1/content.proto` in containerd.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::PathBuf;

use futures_util::{StreamExt, stream};
use prost::Message;
use sha2::{Digest, Sha256};
use tempfile::NamedTempFile;
use tokio::task::spawn_blocking;
use tonic::{Request, Status, Streaming};

use super::layout::Layout;
use super::session::Answers;
use super::stores::Store;
use crate::archive::CHUNK;

/// The values of [`WriteRequest::action`]. The third one, 0, only asks for the offset.
const WRITE: i32 = 1;
const COMMIT: i32 = 2;

/// The request of `Info` and of `Read`.
#[derive(Message)]
pub(super) struct BlobRequest {
    #[prost(string, tag = 1)]
    digest: String,
    #[prost(uint64, tag = 2)]
    offset: u64,
    /// 0 means all.
    #[prost(uint64, tag = 3)]
    size: u64,
}

#[derive(Message)]
pub(super) struct InfoResponse {
    #[prost(message, tag = 1)]
    info: Option<Info>,
}

#[derive(Message)]
struct Info {
    #[prost(string, tag = 1)]
    digest: String,
    #[prost(uint64, tag = 2)]
    size: u64,
}

#[derive(Message)]
pub(super) struct ReadResponse {
    #[prost(uint64, tag = 1)]
    offset: u64,
    #[prost(bytes, tag = 2)]
    data: Vec<u8>,
}

#[derive(Message)]
pub(super) struct WriteRequest {
    #[prost(int32, tag = 1)]
    action: i32,
    #[prost(string, tag = 4)]
    expected: String,
    #[prost(uint64, tag = 5)]
    offset: u64,
    #[prost(bytes, tag = 6)]
    data: Vec<u8>,
}

#[derive(Message)]
pub(super) struct WriteResponse {
    #[prost(int32, tag = 1)]
    action: i32,
    #[prost(uint64, tag = 4)]
    offset: u64,
    #[prost(string, tag = 6)]
    digest: String,
}

/// The layouts of one build, by their ids.
pub(super) struct Content(pub(super) HashMap<String, Store>);

impl Content {
    fn store<T>(&self, request: &Request<T>) -> Result<&Store, Status> {
        let id = request.metadata().get("buildkit-attachable-store-id");
        let id = id.and_then(|id| id.to_str().ok()).unwrap_or_default();
        (self.0.get(id)).ok_or_else(|| Status::not_found(format!("the build has no store `{id}`")))
    }

    fn open(&self, request: &Request<BlobRequest>) -> Result<File, Status> {
        let digest = &request.get_ref().digest;
        let opened = File::open(blob(&self.store(request)?.layout, digest)?);
        // The kind of the error decides the code of the status.
        Ok(opened.map_err(|error| io::Error::new(error.kind(), format!("blob {digest}: {error}")))?)
    }

    pub(super) fn info(&self, request: Request<BlobRequest>) -> Result<InfoResponse, Status> {
        let size = self.open(&request)?.metadata()?.len();
        let digest = request.into_inner().digest;
        let info = Some(Info { digest, size });
        Ok(InfoResponse { info })
    }

    pub(super) fn read(&self, request: &Request<BlobRequest>) -> Result<Answers<ReadResponse>, Status> {
        let (mut file, &BlobRequest { offset, size, .. }) = (self.open(request)?, request.get_ref());
        file.seek(SeekFrom::Start(offset))?;
        let part = file.take(if size == 0 { u64::MAX } else { size });
        let chunks = stream::try_unfold((part, offset), |(mut part, offset)| {
            blocking(move || {
                let mut data = Vec::with_capacity(CHUNK);
                let length = part.by_ref().take(CHUNK as u64).read_to_end(&mut data)? as u64;
                Ok((length > 0).then_some((ReadResponse { offset, data }, (part, offset + length))))
            })
        });
        Ok(chunks.boxed())
    }

    pub(super) fn write(&self, request: Request<Streaming<WriteRequest>>) -> Result<Answers<WriteResponse>, Status> {
        let upload = Upload::start(self.store(&request)?)?;
        let answers = stream::try_unfold((request.into_inner(), upload), |(mut requests, mut upload)| async {
            let Some(request) = requests.message().await? else {
                return Ok(None);
            };
            blocking(move || Ok(Some((upload.apply(&request)?, (requests, upload))))).await
        });
        Ok(answers.boxed())
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, Status> + Send + 'static) -> Result<T, Status> {
    spawn_blocking(work).await.map_err(io::Error::from)?
}

fn blob(layout: &Layout, digest: &str) -> Result<PathBuf, Status> {
    (layout.blob(digest)).ok_or_else(|| Status::invalid_argument(format!("`{digest}` is no SHA-256 digest")))
}

/// A blob that the engine is writing. It gets the name that its content determines.
struct Upload {
    layout: Layout,
    /// `None` after the commit.
    file: Option<NamedTempFile>,
    hash: Sha256,
    length: u64,
}

impl Upload {
    fn start(store: &Store) -> Result<Upload, Status> {
        if store.export_tag.is_none() {
            return Err(Status::permission_denied("only a folder of `cache_to` can be written"));
        }
        Ok(Upload {
            layout: store.layout.clone(),
            file: Some(store.layout.temporary_file()?),
            hash: Sha256::new(),
            length: 0,
        })
    }

    fn apply(&mut self, request: &WriteRequest) -> Result<WriteResponse, Status> {
        let (action, expected) = (request.action, &request.expected);
        // The engine then skips the blob.
        if !expected.is_empty() && blob(&self.layout, expected)?.exists() {
            return Err(Status::already_exists(format!("blob {expected}")));
        }
        if matches!(action, WRITE | COMMIT) {
            let file = self.file.as_mut().filter(|_| request.offset == self.length);
            let file = file.ok_or_else(|| Status::out_of_range("the data does not continue the blob"))?;
            file.as_file_mut().write_all(&request.data)?;
            self.hash.update(&request.data);
            self.length += request.data.len() as u64;
        }
        let digest = format!("sha256:{}", hex::encode(self.hash.clone().finalize()));
        if let Some(file) = self.file.take_if(|_| action == COMMIT) {
            if !expected.is_empty() && *expected != digest {
                return Err(Status::failed_precondition(format!(
                    "blob {expected} has the digest {digest}"
                )));
            }
            file.persist(blob(&self.layout, &digest)?).map_err(io::Error::from)?;
        }
        let offset = self.length;
        Ok(WriteResponse { action, offset, digest })
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;

    #[test]
    fn engine_writes_only_verified_blobs_of_an_export() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout(folder.path().to_owned());
        layout.create().unwrap();
        let commit = |export_tag: Option<&str>, expected: &str| {
            let (layout, export_tag) = (layout.clone(), export_tag.map(str::to_owned));
            let request = WriteRequest {
                action: COMMIT,
                expected: expected.to_owned(),
                offset: 0,
                data: b"a".to_vec(),
            };
            let written = Upload::start(&Store { layout, export_tag }).and_then(|mut upload| upload.apply(&request));
            written.map_or_else(|status| status.code(), |_| Code::Ok)
        };
        let [right, wrong] = ["a", "b"].map(|data| format!("sha256:{}", hex::encode(Sha256::digest(data))));
        assert_eq!(commit(None, &right), Code::PermissionDenied);
        assert_eq!(commit(Some("1"), &wrong), Code::FailedPrecondition);
        let path = format!("sha256:{}a", "../".repeat(21));
        assert_eq!(commit(Some("1"), &path), Code::InvalidArgument);
        assert_eq!(commit(Some("1"), &right), Code::Ok);
        assert_eq!(commit(Some("1"), &right), Code::AlreadyExists);
        assert_eq!(std::fs::read(layout.blob(&right).unwrap()).unwrap(), b"a");
        assert_eq!(folder.path().read_dir().unwrap().count(), 2, "a temporary file is left");
    }
}
