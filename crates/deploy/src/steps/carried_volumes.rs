//! Moves the anonymous volumes of a replaced container to its successor on the same engine.
//!
//! Follows Docker Compose (`buildContainerMountOptions` in `pkg/compose/create.go`) with one
//! exception: bind mounts are never carried over, because only the Compose file defines them. Never
//! removes a volume.

use std::path::Path;

use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::containers::mounted_volume;
use hoist_engine::observation::MountedVolume;
use hoist_engine::{Engine, EngineError, models};
use hoist_plan::ContainerPlan;

/// Mounts the volumes of the old container in the new one wherever the Compose file or the image
/// asks for a volume without a name. Returns the anonymous volumes that the new container does not
/// mount.
pub(crate) async fn take_over(
    engine: &Engine,
    body: &mut models::ContainerCreateBody,
    old: &str,
) -> Result<Vec<MountedVolume>, StepError> {
    let found = volumes_of(engine, old).await?;
    if found.is_empty() {
        return Ok(Vec::new());
    }
    let host_config = body.host_config.get_or_insert_default();
    let binds = host_config.binds.iter().flatten();
    let mut paths = Paths {
        bound: binds
            .filter_map(|bind| bind.split(':').nth(1))
            .map(str::to_owned)
            .collect(),
        ..Paths::default()
    };
    for from in host_config.volumes_from.iter().flatten() {
        let container = from.split(':').next().unwrap_or_default();
        let volumes = volumes_of(engine, container).await?.into_iter();
        paths.shared.extend(volumes.map(|volume| volume.target));
    }
    let image = match engine.inspect_image(body.image.as_deref().unwrap_or_default()).await {
        // The engine reports the missing image when the container is created.
        Err(error) if error.is_not_found() => None,
        other => other?.config,
    };
    paths.declared = image.and_then(|config| config.volumes).unwrap_or_default();
    Ok(assign(host_config.mounts.get_or_insert_default(), &paths, found))
}

/// Mount paths in the new container that are not in its `HostConfig.Mounts`.
#[derive(Default)]
struct Paths {
    /// Volumes that the image declares.
    declared: Vec<String>,
    /// Bind mounts (`HostConfig.Binds`).
    bound: Vec<String>,
    /// Volumes of other containers (`volumes_from`).
    shared: Vec<String>,
}

/// Reports the volumes that the new container does not mount. They keep their data, because nothing
/// removes them.
pub(crate) fn report_left_volumes(context: &StepContext, planned: &ContainerPlan, left: &[MountedVolume]) {
    for volume in left {
        context.events.note(format!(
            "container `{}` no longer has an anonymous volume at `{}`; the data stays in volume `{}`",
            planned.name, volume.target, volume.name
        ));
    }
}

/// Returns the volumes of a container, or none if it no longer exists.
async fn volumes_of(engine: &Engine, container: &str) -> Result<Vec<MountedVolume>, EngineError> {
    let mounts = match engine.inspect_container(container).await {
        Err(error) if error.is_not_found() => None,
        other => other?.mounts,
    };
    Ok(mounts
        .unwrap_or_default()
        .into_iter()
        .filter_map(mounted_volume)
        .collect())
}

/// Adds each volume to the mounts of the new container if it fits there. Returns the anonymous
/// volumes that fit nowhere.
fn assign(mounts: &mut Vec<models::Mount>, paths: &Paths, found: Vec<MountedVolume>) -> Vec<MountedVolume> {
    let mut left = Vec::new();
    for volume in found {
        let is_there = |path: &String| Path::new(path) == Path::new(&volume.target);
        match mounts
            .iter_mut()
            .find(|mount| mount.target.as_ref().is_some_and(is_there))
        {
            Some(mount) if mount.typ == Some(models::MountType::VOLUME) && mount.source.is_none() => {
                mount.source = Some(volume.name);
            }
            None if paths.bound.iter().any(is_there) => left.extend(volume.is_anonymous().then_some(volume)),
            None if paths.shared.iter().any(is_there) => {}
            None if paths.declared.iter().any(is_there) => mounts.push(models::Mount {
                typ: Some(models::MountType::VOLUME),
                source: Some(volume.name),
                target: Some(volume.target),
                ..Default::default()
            }),
            _ if volume.is_anonymous() => left.push(volume),
            _ => {}
        }
    }
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(typ: models::MountType, source: Option<&str>, target: &str) -> models::Mount {
        models::Mount {
            typ: Some(typ),
            source: source.map(str::to_owned),
            target: Some(target.to_owned()),
            ..Default::default()
        }
    }

    fn anonymous(digit: &str, target: &str) -> MountedVolume {
        MountedVolume {
            name: digit.repeat(64),
            target: target.to_owned(),
        }
    }

    #[test]
    fn anonymous_volumes_are_reattached_to_unnamed_mounts() {
        use models::MountType::{BIND, TMPFS, VOLUME};
        let mut mounts = vec![
            mount(VOLUME, None, "/file/"),
            mount(VOLUME, Some("shop_data"), "/named"),
            mount(BIND, Some("/srv"), "/bound"),
            mount(TMPFS, None, "/memory"),
            mount(VOLUME, None, "/new"),
        ];
        let targets = [
            "/file", "/image", "/named", "/bound", "/memory", "/gone", "/shared", "/short",
        ];
        let found = ["1", "2", "3", "4", "5", "6", "7", "8"].into_iter().zip(targets);
        let found = found.map(|(digit, path)| anonymous(digit, path)).collect();
        let owned = |paths: &[&str]| paths.iter().map(|path| (*path).to_owned()).collect();
        let paths = Paths {
            declared: owned(&["/image/", "/named", "/shared", "/short"]),
            bound: owned(&["/short"]),
            shared: owned(&["/shared"]),
        };

        let left = assign(&mut mounts, &paths, found);

        let sources: Vec<_> = mounts
            .iter()
            .map(|mount| (mount.target.as_deref().unwrap(), mount.source.as_deref()))
            .collect();
        let (one, two) = ("1".repeat(64), "2".repeat(64));
        assert_eq!(
            sources,
            [
                ("/file/", Some(one.as_str())),
                ("/named", Some("shop_data")),
                ("/bound", Some("/srv")),
                ("/memory", None),
                ("/new", None),
                ("/image", Some(two.as_str())),
            ]
        );
        let left: Vec<_> = left.iter().map(|volume| volume.target.as_str()).collect();
        assert_eq!(left, ["/named", "/bound", "/memory", "/gone", "/short"]);
    }
}
