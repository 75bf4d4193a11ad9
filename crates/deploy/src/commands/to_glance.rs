//! Runs `image to-glance`: streams an image from the operator's engine to Glance.

use crate::error::DeployError;
use crate::operator::Operator;
use hoist_compose::Project;
use hoist_hosts::openstack::CloudError;
use hoist_hosts::openstack::glance::{Glance, StoredImage};

/// Stores an image under `name`, in the cloud of the project or of the `OS_*` variables.
///
/// # Errors
///
/// The engine lacks the image, or the cloud does not store it.
pub async fn store(
    image: &str,
    name: &str,
    project: Option<&Project>,
    operator: &Operator,
) -> Result<StoredImage, DeployError> {
    let of_cloud = |error: CloudError| DeployError::Provider(error.into());
    let engine = operator.local_engine()?;
    let id = engine.inspect_image(image).await?.id.unwrap_or_default();
    let glance = Glance::open(&operator.clouds, project, operator.cloud_caller()).await;
    // Export by id: names in the archive would move to this image on each host that loads it.
    let archive = || engine.export_archive(&id);
    glance
        .map_err(of_cloud)?
        .store(name, &id, archive)
        .await
        .map_err(of_cloud)
}
