//! Builds an image on one engine with the classic builder.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use bytes::BytesMut;
use futures_util::stream;
use http::Method;
use http_body_util::{BodyExt, Either, StreamBody};
use hyper::body::{Frame, Incoming};
use indexmap::IndexMap;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::cache::Cache;
use super::context::{ContextPlan, is_remote};
use crate::archive::{ChunkReceiver, Unreadable};
use crate::client_config::credentials::Credentials;
use crate::error::EngineError;
use crate::transport::connection::Engine;
use crate::transport::http_client::Body;
use crate::transport::request::{RequestTarget, empty_body};
use hoist_compose::model::Build;

/// Time limit for the start of the response. The engine responds only after it has received the
/// whole context.
const BUILD_TIMEOUT: Duration = Duration::from_secs(4 * 3600);
/// Number of output lines that an error contains.
pub(super) const KEPT_LINES: usize = 20;

/// One message of the builder.
#[derive(Deserialize)]
struct BuildMessage {
    stream: Option<String>,
    status: Option<String>,
    id: Option<String>,
    progress: Option<String>,
    error: Option<String>,
    aux: Option<Aux>,
}

#[derive(Deserialize)]
struct Aux {
    #[serde(rename = "ID")]
    id: Option<String>,
}

impl Engine {
    /// Builds an image, tags it with `image` and `build.tags`, and returns its id. Calls `line` for
    /// each line of output. This is the classic builder, for the images of Hoist itself. It ignores
    /// the settings that need BuildKit; [`Self::build_service_image`] does not.
    ///
    /// # Errors
    ///
    /// [`EngineError::Build`] with the last lines of the output; [`EngineError::BuildContext`] if a
    /// file of the context cannot be read.
    pub async fn build(
        &self,
        image: &str,
        build: &Build,
        credentials: &Credentials,
        line: impl FnMut(&str),
    ) -> Result<String, EngineError> {
        let failed = |reason: String, output: Vec<String>| EngineError::Build {
            image: image.to_owned(),
            reason,
            output,
        };
        let context = build.context.to_string_lossy();
        let (target, body, packing) = if is_remote(&build.context) {
            let dockerfile = build.dockerfile.as_deref().unwrap_or("Dockerfile");
            (
                target(image, build, dockerfile).with("remote", &context),
                empty_body(),
                None,
            )
        } else {
            let plan = ContextPlan::new(build)?;
            let target = target(image, build, &plan.dockerfile);
            let (chunks, packing) = plan.stream();
            (target, body_of(chunks), Some(packing))
        };
        let shown = serde_json::to_string(&credentials.for_build()).unwrap_or_default();
        let headers = [
            ("content-type", "application/x-tar"),
            ("x-registry-config", &URL_SAFE.encode(shown)),
        ];
        let answer = self
            .request("build", Method::POST, target, &headers, body, Some(BUILD_TIMEOUT))
            .await;
        let outcome = match answer {
            Ok(answer) => BuildOutput::new(line).read(self, answer.into_body()).await,
            Err(EngineError::Call { message, .. }) => Err(BuildFailure::Reported(message, Vec::new())),
            Err(error) => Err(BuildFailure::Other(error)),
        };
        match outcome {
            Ok(id) => Ok(id),
            Err(failure) => {
                // If the context could not be read, report that error. The engine's error is only a
                // consequence.
                context_failure(packing).await?;
                Err(match failure {
                    BuildFailure::Reported(reason, output) => failed(reason, output),
                    BuildFailure::Other(error) => error,
                })
            }
        }
    }
}

enum BuildFailure {
    Reported(String, Vec<String>),
    Other(EngineError),
}

fn target(image: &str, build: &Build, dockerfile: &str) -> RequestTarget {
    let arguments: IndexMap<&str, &str> = build
        .args
        .iter()
        .filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)))
        .collect();
    let hosts: Vec<String> = build
        .extra_hosts
        .iter()
        .map(|(name, address)| format!("{name}:{address}"))
        .collect();
    let cache = build.cache_from.iter().filter_map(|text| Cache::parse(text).image());
    let cache: Vec<String> = cache.collect();
    let limits = build.ulimits.iter();
    let limits = limits.map(|(name, limit)| json!({"Name": name, "Soft": limit.soft, "Hard": limit.hard}));
    RequestTarget::new("/build")
        .with("t", image)
        .with_all("t", build.tags.iter().map(String::as_str))
        .with("dockerfile", dockerfile)
        .with("rm", "1")
        .with("forcerm", "1")
        .with_flag("nocache", build.no_cache)
        .with_flag("pull", build.pull)
        .with("buildargs", &serde_json::to_string(&arguments).unwrap_or_default())
        .with("labels", &serde_json::to_string(&build.labels).unwrap_or_default())
        .with("cachefrom", &serde_json::to_string(&cache).unwrap_or_default())
        .with("ulimits", &Value::from_iter(limits).to_string())
        .with_all("extrahosts", hosts.iter().map(String::as_str))
        .with_some("target", build.target.as_deref())
        .with_some("memory", build.memory.map(|bytes| bytes.to_string()).as_deref())
        .with_some("networkmode", build.network.as_deref())
        .with_some("shmsize", build.shm_size.map(|bytes| bytes.to_string()).as_deref())
        .with_some("platform", build.platforms.first().map(String::as_str))
}

fn body_of(chunks: ChunkReceiver) -> Body {
    let frames = stream::unfold(chunks, |mut chunks| async move {
        let chunk: io::Result<_> = chunks.recv().await?;
        Some((chunk.map(Frame::data), chunks))
    });
    Either::Right(StreamBody::new(Box::pin(frames)))
}

/// Returns the error of the packing task. A broken pipe does not count: it means that the engine
/// stopped reading.
async fn context_failure(packing: Option<JoinHandle<Result<(), Unreadable>>>) -> Result<(), EngineError> {
    let Some(packing) = packing else {
        return Ok(());
    };
    match packing.await {
        Ok(Err(error)) if error.cause.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

/// Reads the builder's messages. Passes lines to the caller, keeps the last ones, and finds the
/// image's id.
struct BuildOutput<F> {
    line: F,
    kept: VecDeque<String>,
    unfinished: String,
    image_id: Option<String>,
}

impl<F: FnMut(&str)> BuildOutput<F> {
    fn new(line: F) -> Self {
        BuildOutput {
            line,
            kept: VecDeque::new(),
            unfinished: String::new(),
            image_id: None,
        }
    }

    async fn read(mut self, engine: &Engine, mut body: Incoming) -> Result<String, BuildFailure> {
        let mut buffer = BytesMut::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| BuildFailure::Other(engine.unreachable(error)))?;
            if let Ok(bytes) = frame.into_data() {
                buffer.extend_from_slice(&bytes);
            }
            while let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
                let raw_message = buffer.split_to(end + 1);
                if let Some(error) = self.handle_message(&raw_message) {
                    return Err(BuildFailure::Reported(error, self.kept.into()));
                }
            }
        }
        if let Some(error) = self.handle_message(&buffer) {
            return Err(BuildFailure::Reported(error, self.kept.into()));
        }
        self.text("\n");
        let kept = self.kept.into();
        self.image_id
            .ok_or_else(|| BuildFailure::Reported("the builder returned no image".into(), kept))
    }

    /// Handles one message and returns the error that it contains.
    fn handle_message(&mut self, raw_message: &[u8]) -> Option<String> {
        let decoded: BuildMessage = serde_json::from_slice(raw_message).ok()?;
        if let Some(id) = decoded.aux.and_then(|aux| aux.id) {
            self.image_id = Some(id);
        }
        if let Some(text) = &decoded.stream {
            // The builder wraps the stderr of a step in red, which Hoist would print as escapes.
            let stderr = text
                .strip_prefix("\x1b[91m")
                .and_then(|rest| rest.strip_suffix("\x1b[0m"));
            self.text(stderr.unwrap_or(text));
        }
        // Skip the progress bars of pulled layers. Other status messages count as output.
        if let (Some(status), None) = (&decoded.status, decoded.progress.as_ref().filter(|bar| !bar.is_empty())) {
            let text = decoded
                .id
                .map_or_else(|| format!("{status}\n"), |id| format!("{id}: {status}\n"));
            self.text(&text);
        }
        if decoded.error.is_some() {
            self.text("\n");
        }
        decoded.error
    }

    fn text(&mut self, text: &str) {
        self.unfinished.push_str(text);
        while let Some(end) = self.unfinished.find('\n') {
            let rest = self.unfinished.split_off(end + 1);
            let line = std::mem::replace(&mut self.unfinished, rest);
            let line = line.trim_end();
            if line.is_empty() {
                continue;
            }
            (self.line)(line);
            if self.kept.len() == KEPT_LINES {
                self.kept.pop_front();
            }
            self.kept.push_back(line.to_owned());
        }
    }
}
