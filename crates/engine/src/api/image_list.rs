//! Lists all images of one engine.

use bollard::query_parameters::ListImagesOptions;

use crate::error::EngineError;
use crate::transport::connection::Engine;

/// An image with all its names (Engine API: *ImageSummary*).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListedImage {
    /// `sha256:…`
    pub id: String,
    /// Names such as `nginx:latest`.
    pub tags: Vec<String>,
    /// Names such as `nginx@sha256:…`.
    pub digests: Vec<String>,
    /// In bytes, including the layers that it shares with other images.
    pub size: u64,
    /// When it was built, in seconds since the epoch.
    pub created: i64,
}

impl Engine {
    /// Returns the engine's images, except for the intermediate images of builds.
    pub async fn all_images(&self) -> Result<Vec<ListedImage>, EngineError> {
        let options = ListImagesOptions {
            digests: true,
            ..ListImagesOptions::default()
        };
        let listed = self.docker.list_images(Some(options)).await;
        let real = |names: Vec<String>| names.into_iter().filter(|name| !name.starts_with("<none>")).collect();
        let images = listed.map_err(self.failed("list images"))?.into_iter();
        Ok(images
            .map(|image| ListedImage {
                id: image.id,
                tags: real(image.repo_tags),
                digests: real(image.repo_digests),
                size: u64::try_from(image.size).unwrap_or(0),
                created: image.created,
            })
            .collect())
    }

    /// Returns when an image last got a name on this engine (RFC 3339, by the engine's clock).
    /// `None` if the engine does not report it.
    pub async fn image_tagged_at(&self, name: &str) -> Result<Option<String>, EngineError> {
        let metadata = self.inspect_image(name).await?.metadata;
        let time = metadata.and_then(|metadata| metadata.last_tag_time);
        // Go's zero time stands for "never".
        Ok(time.filter(|time| !time.starts_with("0001-")))
    }
}
