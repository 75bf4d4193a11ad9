//! Converts builds to a file for `docker buildx bake`, for `hoist build --print`.

use hoist_compose::model::{Build, FileSource, NamedContext};
use hoist_compose::{Project, Service};
use serde_json::{Map, Value, json};

/// Returns the file. It names the sources of secrets, not their contents.
pub(super) fn file(project: &Project, services: &[&Service], push: bool) -> Value {
    let targets = services.iter().filter_map(|service| {
        let target = target(project, service, service.build.as_ref()?, push);
        Some((target_name(&service.name), target))
    });
    let targets: Map<String, Value> = targets.collect();
    json!({"group": {"default": {"targets": Vec::from_iter(targets.keys())}}, "target": targets})
}

/// Bake allows no dots in the name of a target.
fn target_name(service: &str) -> String {
    service.replace('.', "_")
}

fn target(project: &Project, service: &Service, build: &Build, push: bool) -> Value {
    let contexts = build.additional_contexts.iter().map(|(name, context)| {
        let source = match context {
            NamedContext::Service(name) => format!("target:{}", target_name(name)),
            NamedContext::Image(image) => format!("docker-image://{image}"),
            NamedContext::Layout(reference) => format!("oci-layout://{reference}"),
            NamedContext::Files(path) => path.display().to_string(),
        };
        (name, source)
    });
    let secrets = build
        .secrets
        .iter()
        .filter_map(|(id, key)| match &project.secrets.get(key)?.source {
            FileSource::File(path) => Some(format!("id={id},type=file,src={}", path.display())),
            FileSource::Environment { variable, .. } => Some(format!("id={id},type=env,env={variable}")),
            // Bake has no source for these, so its user provides the variable.
            FileSource::Command(_) | FileSource::Fetched(_) => Some(format!("id={id},type=env,env={key}")),
            FileSource::External | FileSource::Content(_) => None,
        });
    let ssh = build.ssh.iter().map(|(id, path)| match path {
        Some(path) => format!("{id}={}", path.display()),
        None => id.clone(),
    });
    let attestations = [("provenance", &build.provenance), ("sbom", &build.sbom)];
    let attestations = attestations.into_iter().filter_map(|(kind, options)| {
        Some(
            format!("type={kind},{}", options.as_ref()?)
                .trim_end_matches(',')
                .to_owned(),
        )
    });
    let limits = build.ulimits.iter();
    let limits = limits.map(|(name, limit)| format!("{name}={}:{}", limit.soft, limit.hard));
    let platforms = match build.platforms.as_slice() {
        [] => Vec::from_iter(service.platform.as_ref().or(project.default_platform.as_ref())),
        platforms => Vec::from_iter(platforms),
    };
    let is_pushed = push && service.image.is_some();
    let mut target = json!({
        "context": build.context.display().to_string(),
        "contexts": Value::from_iter(contexts),
        "dockerfile": build.dockerfile,
        // Bake would take `${NAME}` for one of its own variables.
        "dockerfile-inline": build.dockerfile_inline.as_ref().map(|text| text.replace("${", "$${")),
        "args": build.args,
        "labels": build.labels,
        "tags": Value::from_iter([service.image_name(&project.name)].into_iter().chain(build.tags.clone())),
        "target": build.target,
        "platforms": platforms,
        "cache-from": build.cache_from,
        "cache-to": build.cache_to,
        "secret": Value::from_iter(secrets),
        "ssh": Value::from_iter(ssh),
        "attest": Value::from_iter(attestations),
        "entitlements": build.entitlements,
        "extra-hosts": Value::from_iter(build.extra_hosts.clone()),
        "network": build.network,
        "shm-size": build.shm_size.map(|bytes| bytes.to_string()),
        "ulimits": Value::from_iter(limits),
        "no-cache": build.no_cache,
        "no-cache-filter": build.no_cache_filter,
        "pull": build.pull,
        "output": [if is_pushed { "type=registry" } else { "type=docker" }],
    });
    if let Some(settings) = target.as_object_mut() {
        settings.retain(|_, value| ![json!(null), json!(false), json!([]), json!({})].contains(value));
    }
    target
}
