//! Reports of images, as the API lists and inspects them.

use serde_json::{Value, json};

use super::{ImageReference, SimulatedImage, sha256};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::has_labels;
use crate::schema::form;
use crate::state::State;
use crate::version::ApiVersion;

impl State {
    /// Returns `RepoDigests`. The containerd store has one for each repository, also without a registry.
    fn digests(&self, host: usize, image: &SimulatedImage) -> Vec<String> {
        let mut all = image.digests.clone();
        if self.hosts[host].has_containerd_store {
            let repositories = image.tags.iter().map(|tag| ImageReference::parse(tag).repository);
            all.extend(repositories.map(|repository| format!("{repository}@{}", image.id)));
            all.sort();
            all.dedup();
        }
        all
    }

    fn descriptor(&self, host: usize, image: &SimulatedImage) -> Option<Value> {
        let kind = "application/vnd.oci.image.manifest.v1+json";
        (self.hosts[host].has_containerd_store).then(|| json!({"mediaType": kind, "digest": image.id, "size": 400}))
    }

    pub(in crate::state) fn list_images(&self, host: usize, call: &ApiCall) -> ApiResult {
        let filters = call.filters()?;
        if let Some(other) = filters
            .keys()
            .find(|name| !["reference", "label"].contains(&name.as_str()))
        {
            return Err(Refusal::not_simulated(format!("the filter `{other}` for images")));
        }
        let wanted = |image: &&SimulatedImage| {
            let named = |pattern: &String| {
                let pattern = pattern.replace('\\', "");
                image.tags.contains(&pattern) || image.digests.contains(&pattern)
            };
            let by_name = filters.get("reference").is_none_or(|names| names.iter().any(named));
            by_name && has_labels(image.config.get("Labels"), filters.get("label"))
        };
        let summaries = self.hosts[host].images.iter().filter(wanted).map(|image| {
            let summary = json!({
                "Containers": -1, "Id": image.id, "Labels": image.config.get("Labels"), "SharedSize": -1,
                "Descriptor": self.descriptor(host, image), "RepoDigests": self.digests(host, image),
                "RepoTags": image.tags,
            });
            form("ImageSummary", summary, self.hosts[host].api)
        });
        SimulatedResponse::ok(summaries.collect::<Result<Value, Refusal>>()?)
    }

    pub(in crate::state) fn inspect_image(&self, host: usize, name: &str, call: &ApiCall) -> ApiResult {
        let image = self.image(host, name).ok_or_else(|| State::no_image(name))?;
        let (api, descriptor) = (self.hosts[host].api, self.descriptor(host, image));
        let mut report = json!({
            "Id": image.id, "RepoTags": image.tags, "RepoDigests": self.digests(host, image),
            "Created": image.created, "Config": image.config, "ContainerConfig": {}, "Architecture": "amd64",
            "Os": "linux", "RootFS": {"Type": "layers", "Layers": [sha256(&image.content)]},
            "Metadata": {"LastTagTime": image.created}, "Descriptor": descriptor,
        });
        if descriptor.is_none() || api < ApiVersion::V1_52 {
            report["GraphDriver"] = json!({"Data": null, "Name": "overlay2"});
        }
        if descriptor.is_some() && call.flag("manifests") {
            report["Manifests"] = json!([{
                "ID": image.id, "Descriptor": descriptor, "Available": true, "Kind": "image",
                "ImageData": {"Platform": {"architecture": "amd64", "os": "linux"}},
            }]);
        }
        if descriptor.is_some() && api >= ApiVersion::V1_53 && !image.digests.is_empty() {
            let source = |digest: &String| {
                let mut repository = ImageReference::parse(digest).repository.to_owned();
                // containerd records the registry without its port.
                if let (Some(port), Some(path)) = (repository.find(':'), repository.find('/')) {
                    repository.replace_range(port..path, "");
                }
                json!({"Repository": repository})
            };
            report["Identity"] = json!({"Pull": Vec::from_iter(image.digests.iter().map(source))});
        }
        SimulatedResponse::ok(form("ImageInspect", report, api)?)
    }

    /// Returns one step, because each image has one layer.
    pub(in crate::state) fn image_history(&self, host: usize, name: &str) -> ApiResult {
        let image = self.image(host, name).ok_or_else(|| State::no_image(name))?;
        SimulatedResponse::ok(json!([{
            "Comment": "", "Created": 0, "CreatedBy": "", "Id": image.id, "Size": 0, "Tags": image.tags,
        }]))
    }
}
