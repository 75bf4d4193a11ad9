//! Describes the parts of a container's definition that its engine does not report: files that
//! Hoist copies into it, hooks, the names of its image and platform in the file, and which values
//! the file set.

use serde_json::{Value, json};

use super::hooks;
use crate::operations::revision::Digests;
use hoist_compose::model::{FileReference, Hook, Service};
use hoist_engine::ImageName;

/// Returns the digests of the configs and secrets that a service uses.
pub(super) fn contents(service: &Service, digests: Digests<'_>) -> Vec<String> {
    let configs = service
        .configs
        .iter()
        .filter_map(|file| digests.configs.get(&file.source));
    let secrets = service
        .secrets
        .iter()
        .filter_map(|file| digests.secrets.get(&file.source));
    configs.chain(secrets).cloned().collect()
}

/// Returns these parts as JSON, for a label of the container. `set`: attributes for which the
/// engine would otherwise choose a value.
pub(super) fn definition(service: &Service, image: &ImageName, digests: Digests<'_>, set: Vec<String>) -> String {
    let file = |file: &FileReference, digest: Option<&String>| {
        let digest = digest.map(|digest| digest.chars().take(12).collect::<String>());
        json!({
            "Name": file.target,
            "source": file.source,
            "uid": file.uid,
            "gid": file.gid,
            "mode": file.mode,
            "content": digest,
        })
    };
    let configs = service
        .configs
        .iter()
        .map(|own| file(own, digests.configs.get(&own.source)));
    let secrets = service
        .secrets
        .iter()
        .map(|own| file(own, digests.secrets.get(&own.source)));
    let (configs, secrets): (Vec<Value>, Vec<Value>) = (configs.collect(), secrets.collect());
    let hooks = |hooks: &[Hook]| (!hooks.is_empty()).then(|| hooks::digest_of(hooks));
    let parts = [
        ("image", Some(image.as_str().into())),
        ("set", (!set.is_empty()).then(|| set.into())),
        ("configs", (!configs.is_empty()).then(|| configs.into())),
        ("secrets", (!secrets.is_empty()).then(|| secrets.into())),
        ("platform", service.platform.clone().map(Value::from)),
        ("pre_start", crate::pre_start::digest(service).map(Value::from)),
        ("post_start", hooks(&service.post_start).map(Value::from)),
        ("pre_stop", hooks(&service.pre_stop).map(Value::from)),
    ];
    let parts = parts
        .into_iter()
        .filter_map(|(name, part)| Some((name.to_owned(), part?)));
    Value::from(parts.collect::<serde_json::Map<String, Value>>()).to_string()
}
