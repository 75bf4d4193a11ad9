//! Streams the data of images to and from Glance, and computes its checksums.
//!
//! The session's client is not used, because it has one time limit for a whole call.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256, SHA384, SHA512};
use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use reqwest::{Method, RequestBuilder, Response};
use secrecy::ExposeSecret;
use tokio::io::AsyncWriteExt;

use super::{Checksum, CloudError, SignedRequest};
use crate::openstack::request::message;
use crate::openstack::session::http_client;
use hoist_engine::error::{Logged, cause_chain};

pub(super) const DOWNLOAD: &str = "download the image";
pub(super) const UPLOAD: &str = "upload the image";
/// Maximum time without progress of a download.
const STALL_LIMIT: Duration = Duration::from_secs(120);
/// Time limit for an upload. Glance responds only after it has stored all data.
const UPLOAD_LIMIT: Duration = Duration::from_secs(4 * 3600);

#[derive(Clone)]
struct Hasher(&'static str, Context);

impl Hasher {
    fn new(algorithm: &'static str) -> Hasher {
        let function = match algorithm {
            "sha256" => &SHA256,
            "sha384" => &SHA384,
            _ => &SHA512,
        };
        Hasher(algorithm, Context::new(function))
    }

    fn finish(self) -> Checksum {
        Checksum {
            algorithm: self.0,
            value: hex::encode(self.1.finish()),
        }
    }
}

/// Downloads to a temporary file without a name. Returns the file and its checksum.
pub(super) async fn download(
    request: &SignedRequest,
    algorithm: &'static str,
) -> Result<(std::fs::File, Checksum), CloudError> {
    let unwritable = |source| CloudError::file("writing a temporary file in", &std::env::temp_dir(), source);
    let mut file = tokio::fs::File::from_std(tempfile::tempfile().map_err(unwritable)?);
    let mut response = send(prepare(Method::GET, request, STALL_LIMIT, DOWNLOAD)?, DOWNLOAD).await?;
    let mut hasher = Hasher::new(algorithm);
    while let Some(chunk) = response.chunk().await.map_err(no_answer(DOWNLOAD))? {
        hasher.1.update(&chunk);
        file.write_all(&chunk).await.map_err(unwritable)?;
    }
    file.flush().await.map_err(unwritable)?;
    Ok((file.into_std().await, hasher.finish()))
}

/// Uploads data. Returns all checksums that Glance may have computed of it.
pub(super) async fn upload(
    request: &SignedRequest,
    data: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
) -> Result<[Checksum; 3], CloudError> {
    let hashers = Arc::new(Mutex::new(["sha256", "sha384", "sha512"].map(Hasher::new)));
    let shared = Arc::clone(&hashers);
    let data = data.inspect_ok(move |chunk| {
        let mut hashers = shared.lock().unwrap_or_else(PoisonError::into_inner);
        hashers.iter_mut().for_each(|hasher| hasher.1.update(chunk));
    });
    let put = prepare(Method::PUT, request, UPLOAD_LIMIT, UPLOAD)?.header("Content-Type", "application/octet-stream");
    send(put.body(reqwest::Body::wrap_stream(data)), UPLOAD).await?;
    let hashers = hashers.lock().unwrap_or_else(PoisonError::into_inner);
    Ok(hashers.clone().map(Hasher::finish))
}

fn prepare(
    method: Method,
    request: &SignedRequest,
    read_limit: Duration,
    action: &'static str,
) -> Result<RequestBuilder, CloudError> {
    let client = http_client(request.cacert.as_deref(), request.insecure).map_err(no_answer(action))?;
    let client = client.read_timeout(read_limit).build().map_err(no_answer(action))?;
    let mut token = http::HeaderValue::from_str(request.token.expose_secret()).map_err(no_answer(action))?;
    token.set_sensitive(true);
    Ok(client.request(method, &request.url).header("X-Auth-Token", token))
}

async fn send(request: RequestBuilder, action: &'static str) -> Result<Response, CloudError> {
    let response = request.send().await.map_err(no_answer(action))?;
    if response.status().is_success() {
        return Ok(response);
    }
    Err(CloudError::Refused {
        action: action.to_owned(),
        status: response.status().as_u16(),
        message: message(&response.bytes().await.logged().unwrap_or_default()),
    })
}

fn no_answer<E: std::error::Error>(action: &'static str) -> impl Fn(E) -> CloudError {
    move |error| CloudError::NoAnswer {
        action: action.to_owned(),
        reason: cause_chain(&error),
    }
}
