//! Reads and sets the time at which an engine pulled an image.
//!
//! Like Docker Compose, Hoist uses the time at which the image was last tagged.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::image_name::ImageName;
use crate::error::{EngineError, if_exists};
use crate::models::ImageInspect;
use crate::transport::connection::Engine;

/// What an engine knows about its last pull of an image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PullRecord {
    /// By the engine's clock. `None` or the year 1 if it is unknown.
    pub time: Option<Timestamp>,
    /// The digests of the image in its repository, as `sha256:…`. There are several if the image
    /// index changed only for other platforms.
    pub digests: BTreeSet<String>,
}

impl Engine {
    /// Returns the record of an image; `None` if the engine does not have the image.
    pub async fn pull_record(&self, name: &ImageName) -> Result<Option<PullRecord>, EngineError> {
        let Some(found) = if_exists(self.inspect_image(name.as_str()).await)? else {
            return Ok(None);
        };
        let own = format!("{}@", name.repository().unwrap_or_default());
        let digests = found.repo_digests.iter().flatten();
        Ok(Some(PullRecord {
            digests: digests
                .filter_map(|digest| Some(digest.strip_prefix(&own)?.to_owned()))
                .collect(),
            time: found.metadata.and_then(|metadata| metadata.last_tag_time?.parse().ok()),
        }))
    }

    /// Returns whether the containerd image store has pulled an image from the repository of this
    /// name. `None` on the classic store, where a digest shows that, before API 1.53, and if the store
    /// cannot name the registry.
    pub async fn has_pulled(&self, name: &ImageName) -> Result<Option<bool>, EngineError> {
        let (found, version) = tokio::try_join!(self.inspect_image(name.as_str()), self.version())?;
        let is_local = came_without_pull(&found);
        let pulls = found.identity.and_then(|identity| identity.pull).unwrap_or_default();
        let mut sources = pulls.into_iter().filter_map(|pull| pull.repository);
        let own = recorded_source(name).filter(|_| found.descriptor.is_some() && version.supports_api(1, 53));
        Ok(own.map(|own| {
            !is_local && sources.any(|source| ImageName::parse(&source).repository().as_ref() == Some(&own))
        }))
    }

    /// Sets the time of an image's record to now. The classic image store does that when it tags an
    /// image, but not when it pulls one.
    pub async fn record_pull(&self, name: &ImageName) -> Result<(), EngineError> {
        match name.has_digest() {
            true => Ok(()),
            false => self.tag(name.as_str(), name).await,
        }
    }
}

/// Returns whether the containerd store has built, loaded or imported an image. It records a pull for
/// these too, once a build has used them as its base.
fn came_without_pull(image: &ImageInspect) -> bool {
    let builds = image.identity.as_ref().and_then(|identity| identity.build.as_ref());
    let annotations = image.descriptor.as_ref().and_then(|own| own.annotations.as_ref());
    builds.is_some_and(|builds| !builds.is_empty())
        || annotations.is_some_and(|own| own.contains_key("io.containerd.image.name"))
        || image
            .comment
            .as_ref()
            .is_some_and(|own| own.starts_with("Imported from"))
}

/// Returns the repository that containerd records for a pull of this name. It drops the port of the
/// registry, and the engine then cannot read an IPv6 address.
fn recorded_source(name: &ImageName) -> Option<String> {
    let registry = name.registry().filter(|registry| !registry.starts_with('['))?;
    let host = registry.split_once(':').map_or(registry, |(host, _)| host);
    ImageName::parse(&format!("{host}/{}", name.path()?)).repository()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn base_of_a_build_keeps_its_origin() {
        let pull = json!([{"Repository": "docker.io/library/app"}]);
        let loaded = json!({"annotations": {"io.containerd.image.name": "docker.io/library/app:latest"}});
        for (report, expected) in [
            (json!({"Identity": {"Pull": pull}, "Descriptor": {}}), false),
            (json!({"Identity": {"Pull": pull, "Build": [{"Ref": "1"}]}}), true),
            (json!({"Identity": {"Pull": pull}, "Descriptor": loaded}), true),
            (json!({"Identity": {"Pull": pull}, "Comment": "Imported from -"}), true),
        ] {
            let image = serde_json::from_value(report.clone()).unwrap();
            assert_eq!(came_without_pull(&image), expected, "{report}");
        }
    }

    #[test]
    fn source_of_a_pull_has_no_port() {
        for (name, expected) in [
            ("nginx:1", Some("nginx")),
            ("example.com/a/b", Some("example.com/a/b")),
            ("192.0.2.1:5000/app:1", Some("192.0.2.1/app")),
            ("registry:5000/app", Some("registry/app")),
            ("[::1]:5000/app", None),
        ] {
            assert_eq!(recorded_source(&ImageName::parse(name)).as_deref(), expected, "{name}");
        }
    }
}
