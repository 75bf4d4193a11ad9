//! Pins the images of a project to the digests that their registries have now.

use futures_util::future::try_join_all;
use serde_json::{Value, json};

use hoist_compose::Project;
use hoist_deploy::Operator;
use hoist_engine::{EngineError, ImageName};

/// Returns a Compose file with only these images. The engine of this machine asks the registries.
pub(super) async fn override_file(project: &Project, operator: &Operator) -> Result<Value, EngineError> {
    let pulled = project
        .services
        .values()
        .filter(|service| service.build.is_none() && service.glance_image().is_none())
        .filter(|service| service.job.is_none() || service.name != hoist_compose::jobs::BACKUP);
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
    let mut file = json!({"services": {}});
    for (name, entry) in try_join_all(pinned).await? {
        let section = if project.services[&name].job.is_some() {
            "jobs"
        } else {
            "services"
        };
        file[section][name] = entry;
    }
    Ok(file)
}

/// Writes the result of [`override_file`] as YAML.
pub(super) fn yaml(file: &Value) -> String {
    let section = |(key, entries): (&String, &Value)| {
        let entries = entries.as_object().into_iter().flatten();
        let lines =
            String::from_iter(entries.map(|(name, entry)| format!("  {name:?}:\n    image: {}\n", entry["image"])));
        if lines.is_empty() {
            format!("{key}: {{}}\n")
        } else {
            format!("{key}:\n{lines}")
        }
    };
    file.as_object().into_iter().flatten().map(section).collect()
}
