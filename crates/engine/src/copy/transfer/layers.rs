//! Finds out which part of an image a target has already.
//!
//! An engine can use a layer only on top of the same lower layers. So the shared part is always a
//! number of layers from the bottom. The Engine API does not list layers; the images reveal them.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bollard::query_parameters::ListImagesOptions;
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::Transfer;
use crate::api::services::is_empty;
use crate::error::{EngineError, if_exists};
use crate::models;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;

/// Number of images that are inspected at the same time.
const BATCH: usize = 8;
/// Maximum number of images that are inspected on one target.
const MOST_IMAGES: usize = 200;

/// The lowest layers of an image, which a target has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SharedLayers {
    pub count: usize,
    /// The size of their files. This is an estimate.
    pub bytes: u64,
    /// The target has them in the containerd image store.
    pub in_containerd: bool,
}

/// Returns the digests of an image's uncompressed layers (*DiffIDs*), lowest first.
pub(super) fn of(image: &models::ImageInspect) -> &[String] {
    let layers = image.root_fs.as_ref().and_then(|root| root.layers.as_deref());
    layers.unwrap_or_default()
}

impl Transfer<'_> {
    /// Returns the image's id on `target` if the same image exists there. Adds the name if it is
    /// missing.
    ///
    /// Engines with the containerd image store use another digest as the id. Images with equal
    /// layers, configuration and creation time therefore count as the same.
    pub(super) async fn present(&self, target: &Engine) -> Result<Option<String>, EngineError> {
        let found = async |name: &str| if_exists(target.inspect_image(name).await);
        if let Some(named) = found(&self.image.reference()).await?
            && self.is_same(target, &named).await?
        {
            return Ok(named.id);
        }
        let Some(id) = &self.original.id else { return Ok(None) };
        let Some(unnamed) = found(id).await? else {
            return Ok(None);
        };
        if !self.image.is_id() && !self.image.has_digest() {
            target.tag(id, self.image).await?;
        }
        Ok(unnamed.id)
    }

    async fn is_same(&self, target: &Engine, found: &models::ImageInspect) -> Result<bool, EngineError> {
        if found.id == self.original.id {
            return Ok(true);
        }
        let (mut one, mut other) = (content(found), content(&self.original));
        let has_interval = |content: &Value| content.pointer("/Config/Healthcheck/StartInterval").is_some();
        if has_interval(&one) != has_interval(&other) {
            // Engines before 25 keep this field of an image, but do not report it.
            let (source, target) = tokio::try_join!(self.from.version(), target.version())?;
            if !source.supports_api(1, 44) || !target.supports_api(1, 44) {
                for content in [&mut one, &mut other] {
                    let check = content
                        .pointer_mut("/Config/Healthcheck")
                        .and_then(Value::as_object_mut);
                    check.and_then(|check| check.remove("StartInterval"));
                }
            }
        }
        Ok(found.root_fs.is_some() && one == other)
    }

    /// Returns the layers that need not be sent to `target`. If it cannot tell, these are none.
    pub(super) async fn shared_layers(&self, target: &Engine) -> SharedLayers {
        let shared = self.ask_for_layers(target).await;
        let unknown = |error: &EngineError| tracing::debug!(reason = %error, "layers of the host are unknown");
        shared.inspect_err(unknown).unwrap_or_default()
    }

    /// Returns the estimated size of the layers that a target lacks.
    pub(super) fn missing_bytes(&self, shared: SharedLayers) -> u64 {
        bytes(self.original.size.unwrap_or(0)).saturating_sub(shared.bytes)
    }

    pub(super) async fn ask_for_layers(&self, target: &Engine) -> Result<SharedLayers, EngineError> {
        let Some((count, other)) = self.closest_image(target).await? else {
            return Ok(SharedLayers::default());
        };
        let own = self.original.id.as_deref().unwrap_or_default();
        let (in_containerd, own_history, other_history) = tokio::try_join!(
            target.uses_containerd_store(),
            self.from.image_history(own),
            target.image_history(&other)
        )?;
        if in_containerd {
            // That store finds layers only by their digests, which exports have since engine 25.
            // Before 28, it cannot tell whether an image is complete.
            let (source, target) = tokio::try_join!(self.from.version(), target.version())?;
            if !source.supports_api(1, 44) || !target.supports_api(1, 48) {
                return Ok(SharedLayers::default());
            }
        }
        Ok(SharedLayers {
            count,
            bytes: shared_bytes(&own_history, &other_history),
            in_containerd,
        })
    }

    /// Returns the highest number of layers that an image of `target` shares, and that image's id.
    async fn closest_image(&self, target: &Engine) -> Result<Option<(usize, String)>, EngineError> {
        let wanted = of(&self.original);
        let listed = target.docker.list_images(None::<ListImagesOptions>).await;
        let mut listed = listed.map_err(target.failed("list images"))?;
        // Former versions of the image share the most. They have its name, or are recent.
        let name = self.image.repository().map(|repository| repository + ":");
        let has_name = |tag: &String| name.as_ref().is_some_and(|name| tag.starts_with(name));
        listed.sort_by_key(|other| Reverse((other.repo_tags.iter().any(has_name), other.created)));
        listed.truncate(MOST_IMAGES);
        let mut closest: Option<(usize, String)> = None;
        for batch in listed.chunks(BATCH) {
            let inspected = join_all(batch.iter().map(|other| target.inspect_image(&other.id))).await;
            // An image that was removed meanwhile shares nothing.
            for other in inspected.into_iter().flatten() {
                let count = wanted.iter().zip(of(&other)).take_while(|(a, b)| a == b).count();
                if count > closest.as_ref().map_or(0, |(most, _)| *most) {
                    closest = other.id.map(|id| (count, id));
                }
            }
            if closest.as_ref().is_some_and(|(most, _)| most + 1 >= wanted.len()) {
                break;
            }
        }
        Ok(closest)
    }
}

impl Engine {
    /// Returns whether the engine keeps its images in containerd instead of its own store.
    pub async fn uses_containerd_store(&self) -> Result<bool, EngineError> {
        let status = self.info().await?.driver_status.unwrap_or_default();
        let mut words = status.iter().flatten();
        Ok(words.any(|word| word.starts_with("io.containerd.snapshotter")))
    }

    /// Returns whether the containerd image store has all content of an image. That store accepts
    /// an archive with missing layers even if it has them only unpacked. It could then run the
    /// image, but not export it.
    pub(super) async fn has_all_content(&self, id: &str) -> Result<bool, EngineError> {
        Ok(!self.available_manifests(id).await?.is_empty())
    }

    async fn image_history(&self, id: &str) -> Result<Vec<Value>, EngineError> {
        let target = RequestTarget::new(format!("/images/{id}/history"));
        self.get_json("read the history of an image", target).await
    }
}

/// Returns the size of the build steps that two images begin with. A history has the last step
/// first. Only the history has sizes of layers, but it does not name their digests.
fn shared_bytes(own: &[Value], other: &[Value]) -> u64 {
    let steps = own.iter().rev().zip(other.iter().rev());
    steps
        .take_while(|(own, other)| ["Created", "CreatedBy"].iter().all(|key| own[key] == other[key]))
        .map(|(own, _)| own["Size"].as_u64().unwrap_or(0))
        .sum()
}

fn bytes(size: i64) -> u64 {
    u64::try_from(size).unwrap_or(0)
}

/// Returns what an image is in any store, in a form that does not depend on the engine's version.
fn content(image: &models::ImageInspect) -> Value {
    // Engines before 25 report Go's zero time for an image without one.
    let created = image.created.as_ref().filter(|time| !time.starts_with("0001-"));
    let created = created.and_then(|time| time.parse::<jiff::Timestamp>().ok());
    let mut config = json!(image.config);
    // The keys of these two are their content, and their values are always empty.
    let sets = ["ExposedPorts", "Volumes"].map(|name| {
        let set = config.get_mut(name).map(Value::take);
        BTreeSet::from_iter(
            set.iter()
                .filter_map(Value::as_object)
                .flat_map(|set| set.keys().cloned()),
        )
    });
    let labels = config.get_mut("Labels").map(Value::take);
    let labels = labels
        .and_then(|labels| labels.as_object().cloned())
        .unwrap_or_default();
    json!({
        "Layers": of(image), "Created": created.map(|time| time.to_string()), "Platform": [&image.os, &image.architecture],
        "Sets": sets, "Labels": labels, "Config": without_empty_fields(config),
    })
}

fn without_empty_fields(value: Value) -> Value {
    let fields = match value {
        Value::Object(fields) => fields,
        Value::Null => serde_json::Map::new(),
        other => return other,
    };
    let filled = fields.into_iter().filter(|(_, value)| !is_empty(value));
    Value::Object(
        filled
            .map(|(name, value)| (name, without_empty_fields(value)))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(created: &str, config: Value) -> Value {
        let report = json!({"Created": created, "Config": config, "RootFS": {"Type": "layers", "Layers": ["a"]}});
        content(&serde_json::from_value(report).unwrap())
    }

    #[test]
    fn missing_field_of_an_image_equals_an_empty_one() {
        let ports = json!({"80/tcp": {}, "81/tcp": {}, "82/tcp": {}, "83/tcp": {}});
        let of_engine_20 = json!({
            "User": "", "Env": [], "Cmd": ["sh"], "Volumes": null, "WorkingDir": "", "Entrypoint": null,
            "OnBuild": null, "Labels": {}, "ExposedPorts": ports, "Healthcheck": {"Test": ["NONE"], "Retries": 0},
        });
        let of_engine_29 = json!({"Cmd": ["sh"], "ExposedPorts": ports, "Healthcheck": {"Test": ["NONE"]}});
        assert_eq!(
            image("2026-01-01T13:00:00+01:00", of_engine_20),
            image("2026-01-01T12:00:00Z", of_engine_29)
        );
        assert_eq!(image("0001-01-01T00:00:00Z", json!({})), image("", Value::Null));
    }

    #[test]
    fn images_differ_in_names_that_have_no_value() {
        for config in [
            json!({"Labels": {"beta": ""}}),
            json!({"Volumes": {"/data": {}}}),
            json!({"ExposedPorts": {"80/tcp": {}}}),
            json!({"Entrypoint": [""]}),
        ] {
            assert_ne!(image("", config), image("", json!({})));
        }
    }

    #[test]
    fn shared_size_ends_at_the_first_step_that_differs() {
        let step = |created: u64, size: u64| json!({"Created": created, "CreatedBy": "COPY", "Size": size});
        let own = [step(4, 1), step(3, 20), step(2, 300), step(1, 4000)];
        let other = [step(4, 1), step(9, 20), step(2, 300), step(1, 4000)];
        assert_eq!(shared_bytes(&own, &other), 4300);
        assert_eq!(shared_bytes(&own, &other[3..]), 4000);
    }
}
