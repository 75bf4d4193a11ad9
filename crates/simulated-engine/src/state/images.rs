//! Images of an engine, and those of a registry that has every image.

mod archives;
mod reports;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::State;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;
use crate::schema::form;
use crate::version::ApiVersion;

/// The configuration of an image in the form of the Engine API: `{"Cmd": ["httpd"], "Env": […]}`.
pub type ImageConfig = Value;

/// The registry that all engines pull from. It has every image. Those that no test describes have
/// only a command.
#[derive(Debug, Default, Clone)]
pub(super) struct SimulatedRegistry {
    /// The current digests of described images, by `repository:tag`.
    current: BTreeMap<String, String>,
    configs: BTreeMap<String, ImageConfig>,
    has_reached_rate_limit: bool,
}

/// An image that an engine has.
#[derive(Debug, Clone)]
pub(super) struct SimulatedImage {
    /// `sha256:…`: the digest of its configuration, or on the containerd store that of its manifest.
    pub id: String,
    /// The digest of its configuration, which is the same in both stores.
    content: String,
    /// Names with a tag: `nginx:latest`.
    tags: Vec<String>,
    /// Names with the digest in the registry.
    digests: Vec<String>,
    pub config: ImageConfig,
    created: String,
}

/// The parts of an image's name as engines show it: without `docker.io/` and `library/`.
#[derive(Debug, PartialEq, Eq)]
struct ImageReference<'a> {
    repository: &'a str,
    tag: Option<&'a str>,
    digest: Option<&'a str>,
}

impl ImageReference<'_> {
    fn parse(name: &str) -> ImageReference<'_> {
        let name = name.trim_prefix("docker.io/");
        let name = name.trim_prefix("library/");
        let (name, digest) = match name.split_once('@') {
            Some((name, digest)) => (name, Some(digest)),
            None => (name, None),
        };
        let folder = name.rfind('/').map_or(0, |slash| slash + 1);
        let (repository, tag) = match name[folder..].find(':') {
            Some(colon) => (&name[..folder + colon], Some(&name[folder + colon + 1..])),
            None => (name, None),
        };
        ImageReference {
            repository,
            tag,
            digest,
        }
    }

    /// Returns `repository@digest`, or else `repository:tag`.
    fn listed(&self) -> String {
        match self.digest {
            Some(digest) => format!("{}@{digest}", self.repository),
            None => format!("{}:{}", self.repository, self.tag.unwrap_or("latest")),
        }
    }
}

fn sha256(text: &str) -> String {
    let digest = Sha256::digest(text.as_bytes());
    let digits: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("sha256:{digits}")
}

impl SimulatedRegistry {
    /// Adds an image, or gives its name to a new one.
    pub(super) fn push(&mut self, name: &str, config: ImageConfig) {
        let name = ImageReference::parse(name).listed();
        let digest = sha256(&format!("{name} {config}"));
        self.configs.insert(digest.clone(), config);
        self.current.insert(name, digest);
    }

    fn check_rate_limit(&self) -> Result<(), Refusal> {
        match self.has_reached_rate_limit {
            true => Err(Refusal::failed("toomanyrequests: the rate limit is reached")),
            false => Ok(()),
        }
    }

    /// Returns the digest that a name refers to now.
    fn digest(&self, name: &str) -> String {
        let reference = ImageReference::parse(name);
        if let Some(digest) = reference.digest {
            return digest.to_owned();
        }
        let listed = reference.listed();
        self.current.get(&listed).cloned().unwrap_or_else(|| sha256(&listed))
    }

    fn config(&self, digest: &str) -> ImageConfig {
        let described = self.configs.get(digest);
        described.cloned().unwrap_or_else(|| json!({"Cmd": ["/entrypoint"]}))
    }
}

impl State {
    /// Describes an image, which engines can then pull. An image that is pulled without a
    /// description has only a command.
    pub fn push_image(&mut self, name: &str, config: ImageConfig) {
        self.registry.push(name, config);
    }

    /// Lets the registry refuse all further requests.
    pub fn reach_rate_limit(&mut self) {
        self.registry.has_reached_rate_limit = true;
    }

    /// Returns the image with this name or id.
    pub(super) fn image(&self, host: usize, name: &str) -> Option<&SimulatedImage> {
        let images = &self.hosts[host].images;
        let id = name.trim_prefix("sha256:");
        let listed = ImageReference::parse(name).listed();
        let named = |image: &&SimulatedImage| image.tags.contains(&listed) || image.digests.contains(&listed);
        let by_id = |image: &&SimulatedImage| id.len() >= 4 && image.id["sha256:".len()..].starts_with(id);
        images.iter().find(named).or_else(|| images.iter().find(by_id))
    }

    /// Returns the error of a missing image.
    pub(super) fn no_image(name: &str) -> Refusal {
        let shown = match name.starts_with("sha256:") {
            true => name.to_owned(),
            false => ImageReference::parse(name).listed(),
        };
        Refusal::not_found(format!("No such image: {shown}"))
    }

    /// Pulls an image from the registry.
    pub(super) fn pull(&mut self, host: usize, name: &str) -> Result<(), Refusal> {
        self.registry.check_rate_limit()?;
        if name.starts_with("sha256:") || name.starts_with("hoist.invalid/") {
            return Err(Refusal::not_found(format!("no registry has {name}")));
        }
        let digest = self.registry.digest(name);
        let config = self.registry.config(&digest);
        let reference = ImageReference::parse(name);
        let content = sha256(&digest);
        let image = SimulatedImage {
            id: self.image_id(host, &content, Some(&digest)),
            content,
            tags: Vec::new(),
            digests: vec![format!("{}@{digest}", reference.repository)],
            config,
            created: self.tick().to_string(),
        };
        let tag = reference.digest.is_none().then(|| reference.listed());
        self.add_image(host, image, tag);
        Ok(())
    }

    /// Returns the id that the store of a host gives an image. The containerd store writes a manifest
    /// for an image that comes without one.
    fn image_id(&self, host: usize, content: &str, manifest: Option<&str>) -> String {
        if !self.hosts[host].has_containerd_store {
            return content.to_owned();
        }
        manifest.map_or_else(|| sha256(&format!("manifest of {content}")), str::to_owned)
    }

    /// Adds an image or its names, and moves the tag from its previous image.
    fn add_image(&mut self, host: usize, image: SimulatedImage, tag: Option<String>) {
        let images = &mut self.hosts[host].images;
        for other in images.iter_mut() {
            other.tags.retain(|other| Some(other) != tag.as_ref());
        }
        let known = images.iter().position(|other| other.id == image.id);
        let index = known.unwrap_or_else(|| {
            images.push(image.clone());
            images.len() - 1
        });
        let added = &mut images[index];
        added.tags.extend(tag);
        let new = |digest: &&String| !added.digests.contains(digest);
        let new: Vec<String> = image.digests.iter().filter(new).cloned().collect();
        added.digests.extend(new);
    }

    pub(super) fn create_image(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        self.check_space(host, "write /var/lib/docker/tmp")?;
        let message = |text: String| {
            Ok(SimulatedResponse::Stream(
                format!("{}\n", json!({ "status": text })).into_bytes(),
            ))
        };
        if call.parameter("fromSrc") == "-" {
            let name = format!("{}:{}", call.parameter("repo"), call.parameter("tag"));
            let content = sha256(&self.ids.of_engine());
            let image = SimulatedImage {
                id: self.image_id(host, &content, None),
                content,
                tags: Vec::new(),
                digests: Vec::new(),
                config: json!({}),
                created: self.tick().to_string(),
            };
            let id = image.id.clone();
            self.add_image(host, image, Some(ImageReference::parse(&name).listed()));
            return message(id);
        }
        let (repository, tag) = (call.parameter("fromImage"), call.parameter("tag"));
        let name = match tag {
            "" => repository.to_owned(),
            digest if digest.starts_with("sha256:") => format!("{repository}@{digest}"),
            tag => format!("{repository}:{tag}"),
        };
        self.pull(host, &name)?;
        message(format!("Status: Downloaded newer image for {name}"))
    }

    pub(super) fn tag_image(&mut self, host: usize, name: &str, call: &ApiCall) -> ApiResult {
        let image = self.image(host, name).ok_or_else(|| State::no_image(name))?.clone();
        let tag = match call.parameter("tag") {
            "" => "latest",
            tag => tag,
        };
        let tag = ImageReference::parse(&format!("{}:{tag}", call.parameter("repo"))).listed();
        self.add_image(host, image, Some(tag));
        Ok(SimulatedResponse::Empty(201))
    }

    /// Removes a name of an image, and the image with its last name.
    pub(super) fn remove_image(&mut self, host: usize, name: &str, call: &ApiCall) -> ApiResult {
        let found = self.image(host, name).ok_or_else(|| State::no_image(name))?;
        let (id, by_id) = (found.id.clone(), found.id.contains(name));
        let listed = ImageReference::parse(name).listed();
        let last = by_id
            || found.tags.iter().chain(&found.digests).all(|own| {
                let of_same_repository =
                    ImageReference::parse(own).repository == ImageReference::parse(name).repository;
                *own == listed || (own.contains('@') && of_same_repository)
            });
        let of_image = |container: &&super::Reported<super::SimulatedContainer>| container.image_id == id;
        let user = self.hosts[host].containers.values().find(of_image);
        if let (true, Some(user)) = (last, user)
            && (user.is_running() || !call.flag("force"))
        {
            let (how, state) = match user.is_running() {
                true => ("cannot be forced", "running"),
                false => ("must be forced", "stopped"),
            };
            let (shown, short) = (name, &id["sha256:".len()..][..12]);
            return Err(Refusal::conflict(match by_id {
                true => format!(
                    "conflict: unable to delete {short} ({how}) - image is being used by {state} container {}",
                    &user.id[..12]
                ),
                false => format!(
                    "conflict: unable to remove repository reference \"{shown}\" (must force) - container {} is using its referenced image {short}",
                    &user.id[..12]
                ),
            }));
        }
        let images = &mut self.hosts[host].images;
        match last {
            true => images.retain(|image| image.id != id),
            false => {
                for image in images {
                    image.tags.retain(|tag| *tag != listed);
                    image.digests.retain(|digest| *digest != listed);
                }
            }
        }
        SimulatedResponse::ok(json!([{ "Untagged": listed }]))
    }

    /// Returns the description of an image in the registry.
    pub(super) fn distribution(&self, name: &str) -> ApiResult {
        self.registry.check_rate_limit()?;
        let digest = self.registry.digest(name);
        SimulatedResponse::ok(json!({
            "Descriptor": {
                "mediaType": "application/vnd.docker.distribution.manifest.list.v2+json",
                "digest": digest, "size": 1000,
            },
            "Platforms": [{"architecture": "amd64", "os": "linux"}],
        }))
    }
}

/// Merges the configuration of an image into that of a container (moby: `daemon/commit.go`,
/// `merge`).
pub(super) fn merge(config: &mut Value, image: &Value) {
    for scalar in ["User", "WorkingDir", "StopSignal"] {
        if config.lacks(scalar) && !image.lacks(scalar) {
            config[scalar] = image[scalar].clone();
        }
    }
    for set in ["ExposedPorts", "Volumes", "Labels"] {
        if config.lacks(set) {
            config[set] = image.get(set).cloned().unwrap_or_default();
            continue;
        }
        for (key, value) in image.entries(set) {
            if config[set].get(key).is_none() {
                config[set][key] = value.clone();
            }
        }
    }
    if !config["Labels"].is_object() {
        config["Labels"] = json!({});
    }
    let key = |variable: &str| variable.split('=').next().unwrap_or_default().to_owned();
    let own: Vec<String> = config.texts("Env").map(key).collect();
    let inherited = image.texts("Env").filter(|variable| !own.contains(&key(variable)));
    let environment: Vec<&str> = config.texts("Env").chain(inherited).collect();
    config["Env"] = match environment.is_empty() {
        true => Value::Null,
        false => json!(environment),
    };
    if config.lacks("Entrypoint") {
        if config.lacks("Cmd") {
            config["Cmd"] = image.get("Cmd").cloned().unwrap_or_default();
        }
        if config["Entrypoint"].is_null() {
            config["Entrypoint"] = image.get("Entrypoint").cloned().unwrap_or_default();
        }
    }
    merge_healthcheck(config, image);
}

fn merge_healthcheck(config: &mut Value, image: &Value) {
    let Some(check) = image.get("Healthcheck").filter(|check| !check.is_null()) else {
        return;
    };
    if config.lacks("Healthcheck") {
        config["Healthcheck"] = check.clone();
        return;
    }
    for (key, value) in check.as_object().into_iter().flatten() {
        let own = &config["Healthcheck"];
        if own.lacks(key) || own[key] == json!(0) {
            config["Healthcheck"][key] = value.clone();
        }
    }
}

/// Returns the configuration of an image as an engine stores it.
pub(super) fn stored(config: &ImageConfig, version: ApiVersion) -> Result<Value, Refusal> {
    form("Config", config.clone(), version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_form_in_which_engines_list_them() {
        let listed = |name| ImageReference::parse(name).listed();
        assert_eq!(listed("nginx"), "nginx:latest");
        assert_eq!(listed("docker.io/library/nginx:1"), "nginx:1");
        assert_eq!(listed("localhost:5000/a/b"), "localhost:5000/a/b:latest");
        assert_eq!(listed("nginx:1@sha256:0"), "nginx@sha256:0");
    }
}
