//! Provides the configs and secrets of containers.
//!
//! Configs are copied into the container. Secrets are written to a folder of the host and mounted
//! from there, so they are in no layer. If that folder is in memory, the engine refuses to start the
//! container after a reboot until Hoist has written them again.

use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_compose::model::FileReference;
use hoist_engine::containers::UploadedFile;
use hoist_engine::{Engine, EngineError, labels, models};
use hoist_plan::operations::revision::Digests;
use hoist_plan::{ContainerPlan, ObjectKind, secret_folder};

/// Exists if the host was booted with systemd (`sd_booted(3)`).
const SYSTEMD: &str = "/run/systemd/system";

/// Copies the configs into a new container.
pub(super) async fn copy_configs(
    context: &StepContext,
    engine: &Engine,
    planned: &ContainerPlan,
    id: &str,
) -> Result<(), EngineError> {
    let files: Vec<UploadedFile> = planned
        .files
        .iter()
        .filter(|(kind, _)| *kind == ObjectKind::Config && !is_read_only(planned))
        .filter_map(|(_, reference)| file(context, ObjectKind::Config, reference, reference.target.clone()))
        .collect();
    match files.is_empty() {
        true => Ok(()),
        false => engine.upload(id, "/", &files).await,
    }
}

/// Writes the secrets of a new container to its host, and returns their mounts.
pub(super) async fn provide_secrets(
    context: &StepContext,
    engine: &Engine,
    planned: &ContainerPlan,
) -> Result<Vec<models::Mount>, EngineError> {
    let Some(name) = planned.body.labels.as_ref().and_then(|own| own.get(labels::SECRETS)) else {
        return Ok(Vec::new());
    };
    let parent = if !context.project.pool.secrets_in_memory {
        secret_folder::ON_DISK
    } else if engine.has_path(SYSTEMD).await? {
        secret_folder::WITH_SYSTEMD
    } else {
        secret_folder::WITHOUT_SYSTEMD
    };
    // The same files in the same order as `secret_folder::files`.
    let mut secrets = planned.files.clone();
    secrets.retain(|(kind, _)| *kind == ObjectKind::Secret || is_read_only(planned));
    secrets.sort_by_key(|(kind, _)| *kind == ObjectKind::Config);
    write_secrets(context, engine, parent, name, &secrets).await
}

/// Writes the secrets of a stopped container again, because its host may have rebooted.
///
/// # Errors
///
/// The secrets are lost, and this command does not have the same ones.
pub(super) async fn restore_secrets(
    context: &StepContext,
    engine: &Engine,
    service: &str,
    id: &str,
) -> Result<(), StepError> {
    let found = engine.inspect_container(id).await?;
    let running = found.state.and_then(|state| state.running) == Some(true);
    let mounts = found.host_config.and_then(|host| host.mounts).unwrap_or_default();
    let Some((parent, name)) = mounts.iter().find_map(secret_folder::of_mount).filter(|_| !running) else {
        return Ok(());
    };
    let own = found.config.and_then(|config| config.labels).unwrap_or_default();
    let project = &context.project;
    let digests = Digests {
        configs: &context.contents.config_digests,
        secrets: &context.contents.secret_digests,
    };
    if let Some(number) = own.get(labels::CONTAINER_NUMBER).and_then(|number| number.parse().ok())
        && let Some(defined) = project.services.get(service)
        && secret_folder::name(&project.name, defined, number, digests).as_deref() == Some(name)
    {
        write_secrets(context, engine, parent, name, &secret_folder::files(defined)).await?;
    } else if !engine.has_path(&format!("{parent}/{name}")).await? {
        let reason = "its container lost its secrets in a reboot of the host; `hoist up` provides the current ones";
        return Err(StepError::failed(service, reason));
    }
    Ok(())
}

/// Removes a container, and its secrets unless another version of the replica uses them.
pub(crate) async fn remove_with_secrets(
    context: &StepContext,
    engine: &Engine,
    container: &str,
) -> Result<(), EngineError> {
    let found = engine.inspect_container(container).await?;
    let mounts = found.host_config.and_then(|host| host.mounts).unwrap_or_default();
    // Lock the folder. If two versions of a replica were removed at the same time, each would leave
    // the secrets for the other.
    let _lock = match mounts.iter().find_map(secret_folder::of_mount) {
        Some((_, name)) => Some(context.locks.lock(name).await),
        None => None,
    };
    // The container is removed last, so that the next run finds the secrets after an interruption.
    delete_unused_secrets(engine, &mounts, found.id.as_deref()).await?;
    engine.remove_container(container, true, false).await
}

/// Deletes the secrets of these mounts if no container uses them, except the one that is `leaving`.
pub(crate) async fn delete_unused_secrets(
    engine: &Engine,
    mounts: &[models::Mount],
    leaving: Option<&str>,
) -> Result<(), EngineError> {
    let Some((parent, name)) = mounts.iter().find_map(secret_folder::of_mount) else {
        return Ok(());
    };
    let users = engine.containers(&[&format!("{}={name}", labels::SECRETS)]).await?;
    // The same secrets can be on disk for one container and in memory for another.
    let is_elsewhere = |source: &String| source.contains(name) && !source.starts_with(parent);
    if (users.iter()).any(|user| Some(user.id.as_str()) != leaving && !user.details.mounts.iter().any(is_elsewhere)) {
        return Ok(());
    }
    // The Docker API cannot delete a folder, but it can replace it with an empty file.
    engine.write_host_files(parent, &[empty(name.to_owned(), 0o600)]).await
}

async fn write_secrets(
    context: &StepContext,
    engine: &Engine,
    parent: &str,
    name: &str,
    secrets: &[(ObjectKind, FileReference)],
) -> Result<Vec<models::Mount>, EngineError> {
    // Mode 0700 on the folder denies access to the host's users, regardless of the file modes.
    let mut files = vec![empty(format!("{name}/"), 0o700)];
    let mut mounts = Vec::new();
    for (index, (kind, reference)) in secrets.iter().enumerate() {
        let Some(file) = file(context, *kind, reference, format!("{name}/{index}")) else {
            continue;
        };
        mounts.push(models::Mount {
            typ: Some(models::MountType::BIND),
            source: Some(format!("{parent}/{}", file.path)),
            target: Some(reference.target.clone()),
            read_only: Some(true),
            ..Default::default()
        });
        files.push(file);
    }
    engine.write_host_files(parent, &files).await?;
    Ok(mounts)
}

fn is_read_only(planned: &ContainerPlan) -> bool {
    planned
        .body
        .host_config
        .as_ref()
        .is_some_and(|host| host.readonly_rootfs == Some(true))
}

/// Returns a config or secret as a file. `None` for an external one.
fn file(context: &StepContext, kind: ObjectKind, reference: &FileReference, path: String) -> Option<UploadedFile> {
    Some(UploadedFile {
        path,
        content: context.contents.get(kind, &reference.source)?.to_vec(),
        mode: reference.mode.unwrap_or(0o444),
        user: reference.uid.as_deref().and_then(|uid| uid.parse().ok()).unwrap_or(0),
        group: reference.gid.as_deref().and_then(|gid| gid.parse().ok()).unwrap_or(0),
    })
}

/// Returns an empty file or folder that belongs to root.
pub(super) fn empty(path: String, mode: u32) -> UploadedFile {
    UploadedFile {
        path,
        content: Vec::new(),
        mode,
        user: 0,
        group: 0,
    }
}

/// Removes a container that has no successor, with its secrets and its anonymous volumes.
pub(crate) async fn remove_with_volumes(engine: &Engine, id: &str) -> Result<(), EngineError> {
    let mounts = engine
        .inspect_container(id)
        .await?
        .host_config
        .and_then(|host| host.mounts);
    delete_unused_secrets(engine, &mounts.unwrap_or_default(), Some(id)).await?;
    hoist_engine::error::unless_missing(engine.remove_container(id, true, true).await)
}
