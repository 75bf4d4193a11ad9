//! Names the folder in a host's memory from which a container mounts its secrets.

use std::collections::BTreeMap;
use std::path::Path;

use crate::plan::digest;
use hoist_compose::model::Service;
use hoist_engine::models;

/// The parent of these folders on hosts with systemd, which always mounts a tmpfs at `/run`.
pub const WITH_SYSTEMD: &str = "/run/hoist-secrets";
/// The parent on other hosts, where `/run` may be on disk. `/dev/shm` is no alternative, because
/// every user could place files there.
pub const WITHOUT_SYSTEMD: &str = "/dev/hoist-secrets";

/// Returns the name of the folder of one replica. It changes with the secrets, so a container that
/// is kept for a rollback keeps its own. `None` if the service has no secrets.
pub fn name(project: &str, service: &Service, number: u64, digests: &BTreeMap<String, String>) -> Option<String> {
    let files: Vec<_> = (service.secrets.iter())
        .map(|file| (digests.get(&file.source), &file.uid, &file.gid, file.mode))
        .collect();
    (!files.is_empty()).then(|| digest::of(&(project, &service.name, number, files)))
}

/// Returns the parent and the name of the folder if a mount is that of a secret.
pub fn of_mount(mount: &models::Mount) -> Option<(&'static str, &str)> {
    let folder = Path::new(mount.source.as_ref()?).parent()?;
    let mut parents = [WITH_SYSTEMD, WITHOUT_SYSTEMD].into_iter();
    let parent = parents.find(|parent| folder.parent() == Some(Path::new(parent)))?;
    Some((parent, folder.file_name()?.to_str()?))
}
