//! Reads an image from its engine, once for all groups of targets.

use std::io;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc;

use super::archive::{self, LayerFiles, Variant};
use super::{Group, QUEUE, Transfer, layer_store, layers};
use crate::archive::ChunkReader;
use crate::error::cause_chain;

/// An archive, or the reason why its rest cannot be read.
type Export = BoxStream<'static, Result<Bytes, String>>;

/// An export of fewer needless bytes is faster than the detour through the layer store.
const QUICK_EXPORT: u64 = 32 << 20;

impl Transfer<'_> {
    /// Writes the archive of each group to its queue.
    ///
    /// # Errors
    ///
    /// The reason why the image cannot be read. The queues then end with an error.
    pub(super) async fn read(
        &self,
        groups: &[Group<'_>],
        queues: Vec<mpsc::Sender<io::Result<Bytes>>>,
    ) -> Result<(), String> {
        let variants: Vec<Variant> = (groups.iter().zip(&queues))
            .map(|(group, queue)| Variant::new(group.shared.count, group.route.compresses, queue.clone()))
            .collect();
        let written = async {
            let mut files = LayerFiles::new(layers::of(&self.original));
            let export = match self.read_layer_store(groups).await {
                Some(chunks) => stream::iter(chunks).map(Ok).boxed(),
                None => {
                    if groups.iter().any(|group| group.shared.count > 0) {
                        self.name_compressed_layers(&mut files).await?;
                    }
                    self.export()
                }
            };
            consume(export, move |export| archive::write(export, files, variants)).await
        };
        let written = written.await;
        if written.is_err() {
            for queue in queues {
                let _closed = queue.send(Err(io::ErrorKind::UnexpectedEof.into())).await;
            }
        }
        written
    }

    fn export(&self) -> Export {
        let export = self.from.export_archive(&self.image.reference());
        export.map_err(|error| error.to_string()).boxed()
    }

    /// Returns an archive with only the upper layers, if that is much faster than an export.
    async fn read_layer_store(&self, groups: &[Group<'_>]) -> Option<Vec<Bytes>> {
        let least = groups.iter().map(|group| group.shared).min()?;
        let is_small_change = least.bytes >= QUICK_EXPORT && self.missing_bytes(least) <= layer_store::LIMIT;
        // The containerd image store needs the manifest of an export to find the other layers.
        if !is_small_change || groups.iter().any(|group| group.shared.in_containerd) {
            return None;
        }
        let read = layer_store::upper_layers(self.from, self.image, &self.original, least.count).await;
        read.inspect_err(|reason| tracing::debug!(%reason, "layer store is unreadable; exporting the image"))
            .ok()
    }

    /// The containerd image store names the files of an export by the digests of compressed layers.
    /// Only the manifest at the end says which layer each is, so this reads an export of its own.
    async fn name_compressed_layers(&self, files: &mut LayerFiles) -> Result<(), String> {
        let uses_containerd = self.from.uses_containerd_store().await;
        if uses_containerd.map_err(|error| cause_chain(&error))? {
            files.name_all(consume(self.export(), archive::layer_paths).await?);
        }
        Ok(())
    }
}

/// Runs `reader` on a thread of its own and feeds it an export until it returns.
async fn consume<T: Send + 'static>(
    export: Export,
    reader: impl FnOnce(ChunkReader) -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    // The thread starts with the first chunk, because virtual time stands still while it waits.
    let mut export = std::pin::pin!(export.peekable());
    export.as_mut().peek().await;
    let (feed, queue) = mpsc::channel(QUEUE);
    let rest = Bytes::new();
    let reading = tokio::task::spawn_blocking(move || reader(ChunkReader { queue, rest }));
    while let Some(chunk) = export.try_next().await? {
        if feed.send(chunk).await.is_err() {
            break;
        }
    }
    drop(feed);
    let read = reading.await.map_err(|error| error.to_string())?;
    read.map_err(|error| format!("its archive is invalid: {error}"))
}
