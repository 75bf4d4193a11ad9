//! Prepares `debug`: creates a container with tools in the namespaces of a replica.

use std::sync::Arc;

use super::access::HostAccess;
use super::one_off::{self, OneOffContainer};
use crate::commands::selection::Replica;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::step_context::StepContext;
use crate::steps::images;
use hoist_engine::{ImageName, labels, models};

/// Creates the container without starting it. `tools` has its image and its process.
///
/// # Errors
///
/// The image is not available, or the replica's engine refuses the container.
pub async fn create(
    access: &HostAccess,
    replica: &Replica,
    tools: models::ContainerCreateBody,
    privileged: bool,
    operator: &Operator,
) -> Result<OneOffContainer, DeployError> {
    let Replica { container, engine } = replica;
    let (project, service) = (&access.selection.project, container.service());
    let (engines, builder) = (access.pool.engines.clone(), operator.builder().await);
    let context = StepContext::new(Arc::clone(project), operator, engines, builder, Arc::default());
    let image = ImageName::parse(tools.image.as_deref().unwrap_or_default());
    if engine.image(image.as_str()).await?.is_none() {
        let provided = images::provide(&context, &image, service, std::slice::from_ref(&container.host)).await;
        provided.map_err(|error| error.of_service(service))?;
    }
    let slug = one_off::slug();
    let own = [
        (labels::PROJECT, project.name.as_str()),
        (labels::SERVICE, service),
        (labels::ONE_OFF, "True"),
        (labels::SLUG, slug.as_str()),
        // Docker Compose ignores containers without this label.
        (labels::CONFIG_HASH, slug.as_str()),
    ];
    let shared = Some(format!("container:{}", container.id));
    let body = models::ContainerCreateBody {
        labels: Some(own.map(|(name, value)| (name.to_owned(), value.to_owned())).into()),
        stdin_once: Some(true),
        host_config: Some(models::HostConfig {
            pid_mode: shared.clone(),
            network_mode: shared,
            // Opens `/proc/PID/root` of processes that belong to other users.
            cap_add: Some(vec!["SYS_PTRACE".to_owned()]),
            privileged: Some(privileged),
            auto_remove: Some(true),
            ..Default::default()
        }),
        ..tools
    };
    let name = format!("{}-{service}-debug-{slug:.12}", project.name);
    let created = engine.create_container(&name, None, body).await?;
    Ok(OneOffContainer {
        details: engine.inspect_container(&created.id).await?,
        context,
        engine: engine.clone(),
        service: service.to_owned(),
        has_hooks: false,
        _tunnels: access.pool.tunnels.clone(),
    })
}
