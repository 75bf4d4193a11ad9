//! Pins the images of a project to the digests that their registries have now.

use futures_util::future::try_join_all;
use serde_json::{Map, Value, json};

use hoist_compose::Project;
use hoist_deploy::Operator;
use hoist_engine::{EngineError, ImageName};

/// Returns a Compose file with only these images. The engine of this machine asks the registries.
pub(super) async fn override_file(project: &Project, operator: &Operator) -> Result<Value, EngineError> {
    let pulled = project
        .services
        .values()
        .filter(|service| service.build.is_none() && service.glance_image().is_none());
    let pinned = pulled.map(|service| async {
        let mut image = service.image_name(&project.name);
        if !image.contains("sha256:") {
            let name = ImageName::parse(&image);
            let credentials = operator.credentials.for_image(&name).await;
            image = format!(
                "{image}@{}",
                operator.local_engine()?.registry_digest(&name, &credentials).await?
            );
        }
        Ok::<_, EngineError>((service.name.clone(), json!({"image": image})))
    });
    let services: Map<String, Value> = try_join_all(pinned).await?.into_iter().collect();
    Ok(json!({"services": services}))
}

/// Writes the result of [`override_file`] as YAML.
pub(super) fn yaml(file: &Value) -> String {
    let services = file["services"].as_object().into_iter().flatten();
    let lines: String = services
        .map(|(name, service)| format!("  {name:?}:\n    image: {}\n", service["image"]))
        .collect();
    match lines.is_empty() {
        true => "services: {}\n".to_owned(),
        false => format!("services:\n{lines}"),
    }
}
