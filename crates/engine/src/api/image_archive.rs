//! Exports and loads whole archives of images, as `docker save` and `docker load` do.

use std::io;
use std::time::Duration;

use bollard::query_parameters::{ExportImageOptions, ImportImageOptions};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt, TryStreamExt};

use crate::error::{EngineError, cause_chain};
use crate::transport::connection::Engine;

/// Time limit for the response. The engine sends it only after it has the whole archive.
const TIMEOUT: Duration = Duration::from_secs(4 * 3600);

impl Engine {
    /// Returns the archive of an image. With an id, the archive contains no names.
    pub fn export_archive(&self, image: &str) -> BoxStream<'static, io::Result<Bytes>> {
        let chunks = self
            .with_timeout(TIMEOUT)
            .docker
            .export_image(image, None::<ExportImageOptions>);
        chunks.map_err(|error| io::Error::other(cause_chain(&error))).boxed()
    }

    /// Loads an archive. Returns the text that `docker load --quiet` prints.
    pub async fn load_archive(
        &self,
        archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Result<String, EngineError> {
        let options = ImportImageOptions {
            quiet: true,
            ..ImportImageOptions::default()
        };
        let engine = self.with_timeout(TIMEOUT);
        let responses = engine.docker.import_image_stream(options, archive, None);
        let text = responses.map_ok(|response| response.stream.unwrap_or_default());
        let text: String = text.try_collect().await.map_err(self.failed("load an image"))?;
        // The containerd image store reports this as ordinary output.
        match text.lines().find(|line| line.starts_with("Error unpacking image")) {
            Some(line) => Err(self.refused("load an image", None, line)),
            None => Ok(text),
        }
    }
}
