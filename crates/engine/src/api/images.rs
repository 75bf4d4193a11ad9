//! Lists, pulls, imports, tags and removes the images of one engine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bollard::query_parameters::{
    CreateImageOptions, InspectImageOptions, ListImagesOptions, PushImageOptions, RemoveImageOptions, TagImageOptions,
};
use futures_util::StreamExt;

use super::image_name::ImageName;
use super::rate_limit;
use crate::client_config::credentials::Credentials;
use crate::error::{EngineError, if_exists};
use crate::models;
use crate::state::observation::ObservedImage;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;
use crate::transport::request::filters;

/// Time limit for the first message of a pull. Registries may take long to respond.
const PULL_TIMEOUT: Duration = Duration::from_secs(600);

/// One progress message of a pull.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PullProgress {
    /// The id of the layer; `None` if the message is about the whole image.
    pub layer: Option<String>,
    /// Such as `Downloading` or `Pull complete`.
    pub status: String,
    /// Processed bytes of the layer; `None` if the status has no progress.
    pub current: Option<u64>,
    /// Size of the layer in bytes; `None` if it is unknown.
    pub total: Option<u64>,
}

/// The requirements of an image on a host: platform and disk space.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageProperties {
    /// Such as `linux/amd64`, without variants. Empty if they are unknown.
    pub platforms: BTreeSet<String>,
    /// In bytes; `None` for an image in a registry.
    pub size: Option<u64>,
}

/// What an image gives each of its containers.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ImageSettings {
    /// The paths of `VOLUME`.
    pub volumes: BTreeSet<String>,
    /// The variables of `ENV`.
    pub variables: BTreeMap<String, String>,
}

/// Leaves out the values, which may be secret.
impl std::fmt::Debug for ImageSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut fields = f.debug_struct("ImageSettings");
        fields.field("volumes", &self.volumes).finish_non_exhaustive()
    }
}

/// Returns `OS/ARCHITECTURE`. Attestations in an image index have the platform `unknown/unknown`.
pub(super) fn platform(os: Option<String>, architecture: Option<String>) -> Option<String> {
    let known = |part: Option<String>| part.filter(|part| !part.is_empty() && part != "unknown");
    Some(format!("{}/{}", known(os)?, known(architecture)?))
}

impl Engine {
    /// Returns the platform and size of one of the engine's images.
    pub async fn image_properties(&self, name: &ImageName) -> Result<ImageProperties, EngineError> {
        let found = self.inspect_image(name.as_str()).await?;
        // The containerd image store describes only one of the platforms of an index.
        let media_type = found.descriptor.and_then(|descriptor| descriptor.media_type);
        let is_index = media_type.is_some_and(|name| name.contains(".index.") || name.contains(".list."));
        let platforms = match is_index {
            true => self.available_platforms(name.as_str()).await?,
            false => platform(found.os, found.architecture).into_iter().collect(),
        };
        Ok(ImageProperties {
            platforms,
            size: found.size.and_then(|size| u64::try_from(size).ok()),
        })
    }

    /// Returns the settings of an image; `None` if the engine does not have it.
    pub async fn image_settings(&self, name: &ImageName) -> Result<Option<ImageSettings>, EngineError> {
        let Some(found) = if_exists(self.inspect_image(name.as_str()).await)? else {
            return Ok(None);
        };
        let config = found.config.unwrap_or_default();
        let entries = config.env.iter().flatten().filter_map(|entry| entry.split_once('='));
        Ok(Some(ImageSettings {
            variables: entries
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            volumes: config.volumes.into_iter().flatten().collect(),
        }))
    }

    /// Returns the platforms of an index whose content the containerd image store has.
    async fn available_platforms(&self, name: &str) -> Result<BTreeSet<String>, EngineError> {
        let manifests = self.available_manifests(name).await?;
        let platforms = manifests.iter().filter_map(|manifest| {
            let part = |key: &str| manifest["ImageData"]["Platform"][key].as_str().map(str::to_owned);
            platform(part("os"), part("architecture"))
        });
        Ok(platforms.collect())
    }

    /// Returns the manifests of an image that are no attestations, and whose content the engine has.
    pub(crate) async fn available_manifests(&self, name: &str) -> Result<Vec<serde_json::Value>, EngineError> {
        let target = RequestTarget::new(format!("/images/{name}/json")).with_flag("manifests", true);
        let image: serde_json::Value = self.get_json("inspect an image", target).await?;
        let manifests = image["Manifests"].as_array().into_iter().flatten();
        Ok(manifests
            .filter(|manifest| manifest["Kind"] == "image" && manifest["Available"] == true)
            .cloned()
            .collect())
    }

    /// Returns the image with this name or id; `None` if the engine does not have it. Accepts
    /// shortened ids.
    pub async fn image(&self, name: &str) -> Result<Option<ObservedImage>, EngineError> {
        let Some(found) = if_exists(self.inspect_image(name).await)? else {
            return Ok(None);
        };
        let id = found.id.unwrap_or_default();
        let name = ImageName::parse(
            if id.trim_start_matches("sha256:").starts_with(name) && name.len() >= 12 {
                &id
            } else {
                name
            },
        );
        let digest = digest_of(&name, found.repo_digests.as_deref().unwrap_or_default());
        Ok(Some(ObservedImage { id, digest }))
    }

    /// Returns the engine's details of an image: its configuration, exposed ports, volumes, user
    /// and healthcheck.
    pub async fn inspect_image(&self, name: &str) -> Result<models::ImageInspect, EngineError> {
        self.docker
            .inspect_image(name, None::<InspectImageOptions>)
            .await
            .map_err(self.failed(format!("inspect image `{name}`")))
    }

    /// Returns the images that the engine has, by the given names. Makes only one call.
    pub async fn images(&self, names: &[ImageName]) -> Result<BTreeMap<ImageName, ObservedImage>, EngineError> {
        if names.is_empty() {
            return Ok(BTreeMap::new());
        }
        // The engine cannot filter by id. If one of the names is an id, it lists all images.
        let any_id = names.iter().any(ImageName::is_id);
        let references: Vec<String> = names.iter().map(|name| pattern(&name.reference())).collect();
        let references: Vec<&str> = references.iter().map(String::as_str).collect();
        let options = ListImagesOptions {
            filters: (!any_id).then(|| filters(&[("reference", &references)])),
            digests: true,
            ..ListImagesOptions::default()
        };
        let listed = self
            .docker
            .list_images(Some(options))
            .await
            .map_err(self.failed("list images"))?;
        Ok(match_images(names, &listed))
    }

    /// Pulls one image and returns it.
    ///
    /// # Errors
    ///
    /// [`EngineError::Image`] with the registry's reason.
    pub async fn pull(
        &self,
        name: &ImageName,
        platform: Option<&str>,
        credentials: &Credentials,
        mut progress: impl FnMut(PullProgress),
    ) -> Result<ObservedImage, EngineError> {
        let cannot = |reason: String| EngineError::Image {
            engine: self.name.clone(),
            image: name.to_string(),
            reason: rate_limit::explain(name, reason),
        };
        let Some(repository) = name.repository() else {
            return Err(cannot("an image id does not name a registry to pull from".into()));
        };
        let options = CreateImageOptions {
            from_image: Some(repository),
            tag: Some(name.tag_or_digest().to_owned()),
            platform: platform.unwrap_or_default().to_owned(),
            ..CreateImageOptions::default()
        };
        let long_running = self.with_timeout(PULL_TIMEOUT);
        let mut responses = long_running
            .docker
            .create_image(Some(options), None, credentials.for_image(name));
        while let Some(response) = responses.next().await {
            let response = response.map_err(|error| match self.failed("pull")(error) {
                EngineError::Call { message, .. } => cannot(message),
                other => other,
            })?;
            if let Some(message) = response.error_detail.and_then(|detail| detail.message) {
                return Err(cannot(message));
            }
            let detail = response.progress_detail.unwrap_or_default();
            progress(PullProgress {
                layer: response.id,
                status: response.status.unwrap_or_default(),
                current: detail.current.and_then(|bytes| u64::try_from(bytes).ok()),
                total: detail.total.and_then(|bytes| u64::try_from(bytes).ok()),
            });
        }
        self.image(name.as_str())
            .await?
            .ok_or_else(|| cannot("the pull ended, but the engine does not have the image".into()))
    }

    /// Pushes an image to its registry. Calls `progress` with each status message.
    pub async fn push(
        &self,
        name: &ImageName,
        credentials: &Credentials,
        mut progress: impl FnMut(String),
    ) -> Result<(), EngineError> {
        let action = format!("push image `{name}`");
        let Some(repository) = name.repository() else {
            return Err(self.refused(&action, None, "an image id does not name a registry"));
        };
        let options = PushImageOptions {
            tag: Some(name.tag_or_digest().to_owned()),
            ..PushImageOptions::default()
        };
        let long_running = self.with_timeout(PULL_TIMEOUT);
        // Engines require the header even without a login.
        let login = credentials.for_image(name).unwrap_or_default();
        let mut messages = long_running.docker.push_image(&repository, Some(options), Some(login));
        while let Some(message) = messages.next().await {
            let message = message.map_err(self.failed(&action))?;
            if let Some(reason) = message.error_detail.and_then(|detail| detail.message) {
                return Err(self.refused(&action, None, &reason));
            }
            progress(message.status.unwrap_or_default());
        }
        Ok(())
    }

    /// Creates an image with one layer from a tar archive. Needs no registry. `name` includes the
    /// tag.
    pub async fn import_image(&self, name: &str, archive: Vec<u8>) -> Result<(), EngineError> {
        let (repository, tag) = name.rsplit_once(':').unwrap_or((name, "latest"));
        let options = CreateImageOptions {
            from_src: Some("-".to_owned()),
            repo: Some(repository.to_owned()),
            tag: Some(tag.to_owned()),
            ..CreateImageOptions::default()
        };
        let engine = self.with_time_for(&archive);
        let body = bollard::body_full(archive.into());
        let mut responses = engine.docker.create_image(Some(options), Some(body), None);
        while let Some(response) = responses.next().await {
            response.map_err(self.failed(format!("import image `{name}`")))?;
        }
        Ok(())
    }

    /// Creates an empty image, unless there is already one with this name.
    pub(crate) async fn create_empty_image(&self, name: &str) -> Result<(), EngineError> {
        if self.image(name).await?.is_some() {
            return Ok(());
        }
        let action = "create an empty image";
        let archive = tar::Builder::new(Vec::new()).into_inner();
        let archive = archive.map_err(|error| self.refused(action, None, &error.to_string()))?;
        self.import_image(name, archive).await
    }

    /// Adds a name to an image.
    pub async fn tag(&self, image: &str, name: &ImageName) -> Result<(), EngineError> {
        let options = TagImageOptions {
            repo: name.repository(),
            tag: Some(name.tag_or_digest().to_owned()),
        };
        self.docker
            .tag_image(image, Some(options))
            .await
            .map_err(self.failed(format!("tag `{image}` as `{name}`")))
    }

    /// Removes a name of an image, and the image itself if this was its last name. `force` includes
    /// images that stopped containers use.
    pub async fn remove_image(&self, name: &str, force: bool) -> Result<(), EngineError> {
        let options = RemoveImageOptions {
            force,
            ..RemoveImageOptions::default()
        };
        self.docker
            .remove_image(name, Some(options), None)
            .await
            .map_err(self.failed(format!("remove image `{name}`")))?;
        Ok(())
    }
}

/// Escapes the brackets of IPv6 registries. The engine filters with Go's `path.Match`, where
/// brackets denote a set of characters.
fn pattern(reference: &str) -> String {
    reference.replace('[', "\\[")
}

/// Skips `<none>@<none>`, which engines list for images that were loaded instead of pulled.
fn real_digests(digests: &[String]) -> impl Iterator<Item = &str> {
    digests
        .iter()
        .map(String::as_str)
        .filter(|digest| !digest.starts_with("<none>"))
}

/// Returns the digest of an image in the repository of its name, or for an id in any. That it was
/// pushed or pulled under another name says nothing about this one.
fn digest_of(name: &ImageName, digests: &[String]) -> Option<String> {
    let own = name
        .repository()
        .filter(|_| !name.is_id())
        .map(|repository| repository + "@");
    let mut all = real_digests(digests);
    all.find(|digest| own.as_ref().is_none_or(|own| digest.starts_with(own)))
        .map(str::to_owned)
}

fn match_images(wanted: &[ImageName], listed: &[models::ImageSummary]) -> BTreeMap<ImageName, ObservedImage> {
    let mut by_reference: BTreeMap<&str, &models::ImageSummary> = BTreeMap::new();
    for summary in listed {
        by_reference.insert(&summary.id, summary);
        for reference in summary
            .repo_tags
            .iter()
            .map(String::as_str)
            .chain(real_digests(&summary.repo_digests))
        {
            by_reference.insert(reference, summary);
        }
    }
    let mut found = BTreeMap::new();
    for name in wanted {
        let Some(summary) = by_reference.get(name.reference().as_str()) else {
            continue;
        };
        let image = ObservedImage {
            id: summary.id.clone(),
            digest: digest_of(name, &summary.repo_digests),
        };
        found.insert(name.clone(), image);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_images_are_returned_by_requested_name() {
        let id = |digit: &str| format!("sha256:{}", digit.repeat(64));
        let summary = |digit: &str, tags: &[&str], digests: &[String]| models::ImageSummary {
            id: id(digit),
            repo_tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
            repo_digests: digests.to_vec(),
            ..models::ImageSummary::default()
        };
        let listed = [
            summary(
                "1",
                &["nginx:latest"],
                &[format!("other@{}", id("8")), format!("nginx@{}", id("9"))],
            ),
            summary(
                "2",
                &["localhost:5000/a/b:1"],
                &["<none>@<none>".into(), format!("pushed@{}", id("7"))],
            ),
        ];
        let pinned = format!("nginx:1.27@{}", id("9"));
        let two = id("2");
        let names = [
            "nginx",
            "docker.io/library/nginx:latest",
            "localhost:5000/a/b:1",
            &pinned,
            &two,
            "absent",
        ];
        let wanted = names.map(ImageName::parse);
        let found = match_images(&wanted, &listed);
        assert_eq!(found.len(), 5);
        assert_eq!(found["nginx"].digest, Some(format!("nginx@{}", id("9"))));
        assert_eq!(found["docker.io/library/nginx:latest"].id, id("1"));
        assert_eq!(found[pinned.as_str()].id, id("1"));
        assert_eq!(
            found["localhost:5000/a/b:1"],
            ObservedImage {
                id: two.clone(),
                digest: None
            }
        );
        assert_eq!(found[two.as_str()].id, two);
    }
}
