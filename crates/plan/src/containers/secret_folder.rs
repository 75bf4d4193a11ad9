//! Names the folder of a host from which a container mounts its secrets.

use std::path::Path;

use crate::operations::revision::Digests;
use crate::{ObjectKind, digest};
use hoist_compose::model::{FileReference, Service};
use hoist_engine::models;

/// The parent of these folders, unless `x-pool.container_secrets` is `memory`.
pub const ON_DISK: &str = "/var/lib/hoist-secrets";

/// The parent in memory on hosts with systemd, which always mounts a tmpfs at `/run`.
pub const WITH_SYSTEMD: &str = "/run/hoist-secrets";
/// The parent on other hosts, where `/run` may be on disk. `/dev/shm` is no alternative, because
/// every user could place files there.
pub const WITHOUT_SYSTEMD: &str = "/dev/hoist-secrets";

/// Returns the files in the folder: the secrets, and the configs of a read-only container, into
/// which engines copy nothing.
pub fn files(service: &Service) -> Vec<(ObjectKind, FileReference)> {
    let secrets = service.secrets.iter().map(|file| (ObjectKind::Secret, file.clone()));
    let configs = service.configs.iter().filter(|_| service.read_only);
    secrets
        .chain(configs.map(|file| (ObjectKind::Config, file.clone())))
        .collect()
}

/// Returns the name of the folder of one replica. It changes with the secrets, so a container that
/// is kept for a rollback keeps its own. `None` if the service has no secrets.
pub fn name(project: &str, service: &Service, number: u64, digests: Digests<'_>) -> Option<String> {
    let of_kind = |kind| match kind {
        ObjectKind::Config => digests.configs,
        ObjectKind::Secret => digests.secrets,
    };
    let files: Vec<_> = files(service)
        .into_iter()
        .map(|(kind, file)| (of_kind(kind).get(&file.source), file.uid, file.gid, file.mode))
        .collect();
    (!files.is_empty()).then(|| digest::of(&(project, &service.name, number, files)))
}

/// Returns the parent and the name of the folder if a mount is that of a secret.
pub fn of_mount(mount: &models::Mount) -> Option<(&'static str, &str)> {
    let folder = Path::new(mount.source.as_ref()?).parent()?;
    let mut parents = [ON_DISK, WITH_SYSTEMD, WITHOUT_SYSTEMD].into_iter();
    let parent = parents.find(|parent| folder.parent() == Some(Path::new(parent)))?;
    Some((parent, folder.file_name()?.to_str()?))
}
