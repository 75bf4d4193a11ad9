//! Pushes the images of several engines under one name: an index with one image for each platform.

use std::path::Path;

use serde_json::{Value, json};

use super::image_name::ImageName;
use super::rate_limit;
use crate::client_config::credentials::Credentials;
use crate::error::EngineError;
use crate::transport::connection::Engine;
use crate::transport::registry::{self, DOCKER_INDEX, DOCKER_MANIFEST, OCI_INDEX, Repository};

/// The image for one platform.
#[derive(Clone)]
pub struct PlatformImage {
    /// The engine that has the image.
    pub engine: Engine,
    /// Its name on that engine.
    pub name: ImageName,
    /// Such as `linux/amd64` or `linux/arm/v7`.
    pub platform: String,
}

/// Lets each engine push its image, and then stores their index under `name`. That name changes
/// only if all images have arrived. `docker_config` is the folder of the Docker client.
///
/// # Errors
///
/// The error of an engine, or [`EngineError::Index`].
pub async fn push(
    name: &ImageName,
    images: &[PlatformImage],
    credentials: &Credentials,
    docker_config: &Path,
    progress: impl Fn(String),
) -> Result<(), EngineError> {
    let failed = |reason: String| EngineError::Index {
        image: name.to_string(),
        reason: rate_limit::explain(name, reason),
    };
    // One at a time, because platforms can share a layer. While one engine uploads it again, the
    // registry rewrites its link to that layer, and refuses the manifest of the other engine.
    let mut digests = Vec::new();
    for image in images {
        digests.push(image.push(name, credentials, &progress).await?);
    }
    let mut is_insecure = true;
    for image in images {
        let config = image.engine.info().await?.registry_config.unwrap_or_default();
        is_insecure &= registry::is_insecure(&config, name.registry().unwrap_or_default()).await;
    }
    let repository = Repository::open(name, credentials, is_insecure, docker_config).await;
    let repository = repository.map_err(failed)?;
    let mut manifests = Vec::new();
    for (image, digest) in images.iter().zip(digests) {
        let (media_type, manifest) = repository.manifest(&digest).await.map_err(failed)?;
        manifests.extend(entries(&image.platform, &digest, &media_type, &manifest));
    }
    let is_docker = manifests.iter().all(|entry| entry["mediaType"] == DOCKER_MANIFEST);
    let media_type = if is_docker { DOCKER_INDEX } else { OCI_INDEX };
    let index = json!({"schemaVersion": 2, "mediaType": media_type, "manifests": manifests}).to_string();
    let stored = repository.put_manifest(name.tag_or_digest(), media_type, &index);
    stored.await.map_err(failed)
}

impl PlatformImage {
    /// Pushes the image as `TAG-OS-ARCHITECTURE`, because engines push only tags. Returns the digest.
    async fn push(
        &self,
        index: &ImageName,
        credentials: &Credentials,
        progress: impl Fn(String),
    ) -> Result<String, EngineError> {
        let name = ImageName::parse(&format!("{}-{}", index.reference(), self.platform.replace('/', "-")));
        let refused = |reason: &str| self.engine.refused(&format!("push image `{index}`"), None, reason);
        match self.engine.tag(self.name.as_str(), &name).await {
            Err(error) if error.is_not_found() => {
                return Err(refused(&format!(
                    "there is no build for {}; run `hoist build`",
                    self.platform
                )));
            }
            other => other?,
        }
        let mut digest = None;
        let pushing = self.engine.push(&name, credentials, |status| {
            let reported = status
                .split_once(": digest: ")
                .and_then(|(_, rest)| rest.split(' ').next());
            digest = reported.map(str::to_owned).or(digest.take());
            progress(status);
        });
        let pushed = pushing.await;
        // The tag would keep `x-pool.prune` from removing the image.
        let removed = self.engine.remove_image(name.as_str(), false).await;
        pushed.and(removed)?;
        digest.ok_or_else(|| refused("the engine reported no digest"))
    }
}

/// Returns the entries of the index for one pushed image. An image with attestations is an index
/// itself, and the classic image store does not search nested ones.
fn entries(platform: &str, digest: &str, media_type: &str, manifest: &[u8]) -> Vec<Value> {
    let parsed: Value = serde_json::from_slice(manifest).unwrap_or_default();
    if let Some(entries) = parsed["manifests"].as_array() {
        return entries.clone();
    }
    let platform = ["os", "architecture", "variant"].into_iter().zip(platform.split('/'));
    let platform: Value = platform.collect();
    vec![json!({"mediaType": media_type, "digest": digest, "size": manifest.len(), "platform": platform})]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_have_variants_and_keep_attestations() {
        let platform = json!({"os": "linux", "architecture": "arm", "variant": "v7"});
        assert_eq!(
            entries("linux/arm/v7", "sha256:1", DOCKER_MANIFEST, b"{}"),
            [json!({"mediaType": DOCKER_MANIFEST, "digest": "sha256:1", "size": 2, "platform": platform})]
        );
        let nested = [json!({"digest": "sha256:2"}), json!({"annotations": {"a": "b"}})];
        let index = json!({"manifests": nested}).to_string();
        assert_eq!(entries("linux/amd64", "sha256:1", OCI_INDEX, index.as_bytes()), nested);
    }
}
