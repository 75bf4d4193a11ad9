//! Creates, changes, removes and lists the containers of one engine.

use std::collections::BTreeMap;
use std::time::Duration;

use bollard::query_parameters::{
    CreateContainerOptions, KillContainerOptions, ListContainersOptions, RemoveContainerOptions,
    RenameContainerOptions, StartContainerOptions, StopContainerOptions, UploadToContainerOptions,
};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;

use super::host_paths::with_legacy_binds;
use crate::archive::Packer;
use crate::error::{EngineError, Logged, unless_missing};
use crate::models;
use crate::state::observation::{Health, MountedVolume, ObservedContainer, PublishedPort};
use crate::transport::connection::Engine;
use crate::transport::request::{RequestTarget, empty_body, filters};

/// Time limit for a removal of a container that someone else has begun.
const OTHER_REMOVAL: Duration = Duration::from_secs(60);

/// Time limit for the response to a stop call, in addition to the grace period.
const STOP_MARGIN: Duration = Duration::from_secs(30);
/// Assumed grace period if only the container's own configuration contains it.
const LONGEST_GRACE: Duration = Duration::from_secs(3600);

/// The response to the creation of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedContainer {
    /// The id of the new container.
    pub id: String,
    /// The engine's warnings, such as about settings that the kernel does not support.
    pub warnings: Vec<String>,
}

/// The condition that [`Engine::wait_exit`] waits for (Engine API: *ContainerWait*, `condition`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExitCondition {
    /// The container is not running. This is true at once for a container that was never started.
    NotRunning,
    /// The next exit. The call must come before the start of the container.
    NextExit,
    /// The container no longer exists.
    Removed,
}

/// A file to copy into a container.
#[derive(Clone, PartialEq, Eq)]
pub struct UploadedFile {
    /// Relative to the target folder of the upload. Missing folders are created. A path that ends
    /// with `/` is a folder itself.
    pub path: String,
    /// The whole content. It is sent in one piece.
    pub content: Vec<u8>,
    /// The permissions, such as `0o644`.
    pub mode: u32,
    /// The owner's numeric id in the container.
    pub user: u64,
    /// The numeric id of the file's group in the container.
    pub group: u64,
}

impl Engine {
    /// Creates a container. `platform` is a name such as `linux/arm64`; `None` means the engine's
    /// own.
    pub async fn create_container(
        &self,
        name: &str,
        platform: Option<&str>,
        body: models::ContainerCreateBody,
    ) -> Result<CreatedContainer, EngineError> {
        let action = format!("create container `{name}`");
        let body = with_legacy_binds(body);
        let response = match hardware_address(&body) {
            Some(address) => {
                let body = with_hardware_address(&body, address);
                let target = RequestTarget::new("/containers/create")
                    .with("name", name)
                    .with_some("platform", platform);
                let mut response: models::ContainerCreateResponse = self.post_json(&action, target, &body).await?;
                // Newer engines do not need the field and warn about it.
                response.warnings.retain(|warning| !warning.contains("MacAddress"));
                response
            }
            None => {
                let options = CreateContainerOptions {
                    name: Some(name.to_owned()),
                    platform: platform.unwrap_or_default().to_owned(),
                };
                let response = self.docker.create_container(Some(options), body).await;
                response.map_err(self.failed(action))?
            }
        };
        Ok(CreatedContainer {
            id: response.id,
            warnings: response.warnings,
        })
    }

    /// Starts a container. Succeeds if it is already running.
    pub async fn start_container(&self, container: &str) -> Result<(), EngineError> {
        self.docker
            .start_container(container, None::<StartContainerOptions>)
            .await
            .map(drop)
            .map_err(self.failed(format!("start container `{container}`")))
    }

    /// Sends the stop signal, and `KILL` after `grace`. `None` means the container's own grace
    /// period.
    pub async fn stop_container(&self, container: &str, grace: Option<Duration>) -> Result<(), EngineError> {
        let options = StopContainerOptions {
            t: grace.map(|grace| i32::try_from(grace.as_secs_f64().ceil() as u64).unwrap_or(i32::MAX)),
            ..StopContainerOptions::default()
        };
        let timeout = grace.unwrap_or(LONGEST_GRACE) + STOP_MARGIN;
        self.with_timeout(timeout)
            .docker
            .stop_container(container, Some(options))
            .await
            .map(drop)
            .map_err(self.failed(format!("stop container `{container}`")))
    }

    /// Sends a signal, such as `HUP` or `SIGHUP`.
    pub async fn kill_container(&self, container: &str, signal: &str) -> Result<(), EngineError> {
        let options = KillContainerOptions {
            signal: signal.to_owned(),
        };
        self.docker
            .kill_container(container, Some(options))
            .await
            .map_err(self.failed(format!("send {signal} to container `{container}`")))
    }

    /// Removes a container. `force` includes running containers, `volumes` includes anonymous
    /// volumes. If the cluster or another run is removing it, waits for that.
    pub async fn remove_container(&self, container: &str, force: bool, volumes: bool) -> Result<(), EngineError> {
        let options = RemoveContainerOptions {
            v: volumes,
            force,
            link: false,
        };
        let removed = self.docker.remove_container(container, Some(options)).await;
        match removed.map_err(self.failed(format!("remove container `{container}`"))) {
            Err(error) if error.is_conflict() && error.to_string().contains("already in progress") => {
                match tokio::time::timeout(OTHER_REMOVAL, self.wait_exit(container, ExitCondition::Removed)).await {
                    Ok(waited) => unless_missing(waited.map(drop)),
                    Err(_) => Err(error),
                }
            }
            other => other,
        }
    }

    /// Renames a container, running or not. A name that is in use is a conflict.
    pub async fn rename_container(&self, container: &str, name: &str) -> Result<(), EngineError> {
        let options = RenameContainerOptions { name: name.to_owned() };
        self.docker
            .rename_container(container, options)
            .await
            .map_err(self.failed(format!("rename container `{container}` to `{name}`")))
    }

    /// Sets the policy by which the engine restarts a container.
    pub async fn set_restart_policy(
        &self,
        container: &str,
        policy: models::RestartPolicyNameEnum,
    ) -> Result<(), EngineError> {
        let update = models::ContainerUpdateBody {
            restart_policy: Some(models::RestartPolicy {
                name: Some(policy),
                maximum_retry_count: None,
            }),
            ..Default::default()
        };
        self.docker
            .update_container(container, update)
            .await
            .map_err(self.failed(format!("update the restart policy of container `{container}`")))
    }

    /// Freezes the processes of a container.
    pub async fn pause_container(&self, container: &str) -> Result<(), EngineError> {
        self.docker
            .pause_container(container)
            .await
            .map_err(self.failed(format!("pause container `{container}`")))
    }

    /// Continues the processes of a paused container.
    pub async fn unpause_container(&self, container: &str) -> Result<(), EngineError> {
        self.docker
            .unpause_container(container)
            .await
            .map_err(self.failed(format!("unpause container `{container}`")))
    }

    /// Returns the engine's details of a container: its configuration, state, mounts and networks.
    pub async fn inspect_container(&self, container: &str) -> Result<models::ContainerInspectResponse, EngineError> {
        let details = self.docker.inspect_container(container, None).await;
        let mut details = details.map_err(self.failed(format!("inspect container `{container}`")))?;
        if let Some(state) = &mut details.state {
            restore_health_after_pause(state);
        }
        Ok(details)
    }

    /// Waits until the condition holds, without a time limit, and returns the exit code.
    pub async fn wait_exit(&self, container: &str, condition: ExitCondition) -> Result<i64, EngineError> {
        self.begin_wait(container, condition).await?.await
    }

    /// Returns as soon as the engine waits for the condition. The result then yields the exit code,
    /// also if the container starts, ends and is removed in the meantime.
    pub async fn begin_wait(
        &self,
        container: &str,
        condition: ExitCondition,
    ) -> Result<BoxFuture<'static, Result<i64, EngineError>>, EngineError> {
        let action = format!("wait for container `{container}`");
        let condition = match condition {
            ExitCondition::NotRunning => "not-running",
            ExitCondition::NextExit => "next-exit",
            ExitCondition::Removed => "removed",
        };
        let target = RequestTarget::new(format!("/containers/{container}/wait")).with("condition", condition);
        let response = self
            .request(&action, http::Method::POST, target, &[], empty_body(), None)
            .await?;
        let engine = self.clone();
        Ok(Box::pin(async move {
            let answer: models::ContainerWaitResponse = engine.read_json(&action, response).await?;
            match answer.error.and_then(|error| error.message) {
                Some(message) if !message.is_empty() && answer.status_code != 0 => {
                    Err(engine.refused(&action, None, &message))
                }
                _ => Ok(answer.status_code),
            }
        }))
    }

    /// Lists containers in any state that have all these labels, each `key` or `key=value`. Labels
    /// that come from the image do not count. The result includes tasks of Swarm services.
    pub async fn containers(&self, labels: &[&str]) -> Result<Vec<ObservedContainer>, EngineError> {
        let found = self.list_containers("list containers", ("label", labels)).await?;
        self.without_inherited_labels(found, labels).await
    }

    /// Lists containers in any state that mount a volume.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses the call.
    pub async fn containers_with_volume(&self, volume: &str) -> Result<Vec<ObservedContainer>, EngineError> {
        let action = format!("list the containers with volume `{volume}`");
        let found = self.list_containers(&action, ("volume", &[volume])).await?;
        self.without_inherited_labels(found, &[]).await
    }

    /// Lists the running containers of this engine that are connected to a network.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses the call.
    pub async fn containers_on_network(&self, network: &str) -> Result<Vec<ObservedContainer>, EngineError> {
        let action = format!("list the containers on network `{network}`");
        let mut found = self.list_containers(&action, ("network", &[network])).await?;
        // The engine lists stopped containers too, but they are no longer connected.
        found.retain(|container| matches!(container.state.as_str(), "running" | "paused" | "restarting"));
        self.without_inherited_labels(found, &[]).await
    }

    async fn list_containers(
        &self,
        action: &str,
        filter: (&str, &[&str]),
    ) -> Result<Vec<ObservedContainer>, EngineError> {
        let options = ListContainersOptions {
            all: true,
            filters: Some(filters(&[filter])),
            ..ListContainersOptions::default()
        };
        let listed = self.docker.list_containers(Some(options)).await;
        let listed = listed.map_err(self.failed(action))?;
        let mut all = Vec::new();
        for summary in listed {
            let mut found = observed_container(&self.name, summary);
            // Only the details tell whether a pause is the reason.
            if found.health == Some(Health::Unhealthy)
                && let Some(details) = self.inspect_container(&found.id).await.logged()
            {
                found.health = match details.state.and_then(|state| state.health?.status) {
                    Some(models::HealthStatusEnum::HEALTHY) => Some(Health::Healthy),
                    Some(models::HealthStatusEnum::STARTING) => Some(Health::Starting),
                    _ => found.health,
                };
            }
            all.push(found);
        }
        Ok(all)
    }

    /// Copies files into a container, running or not. `folder` is an absolute path and must exist.
    pub async fn upload(&self, container: &str, folder: &str, files: &[UploadedFile]) -> Result<(), EngineError> {
        let action = format!("copy files to container `{container}`");
        let archive = pack(files).map_err(|error| self.refused(&action, None, &error.to_string()))?;
        let options = UploadToContainerOptions {
            path: folder.to_owned(),
            ..UploadToContainerOptions::default()
        };
        self.with_time_for(&archive)
            .docker
            .upload_to_container(container, Some(options), bollard::body_full(archive.into()))
            .await
            .map_err(self.failed(action))
    }

    /// Unpacks a tar archive into a folder of a container.
    pub(crate) async fn upload_archive(
        &self,
        container: &str,
        folder: &str,
        archive: impl futures_util::Stream<Item = std::io::Result<bytes::Bytes>> + Send + 'static,
    ) -> Result<(), EngineError> {
        let options = UploadToContainerOptions {
            path: folder.to_owned(),
            ..UploadToContainerOptions::default()
        };
        self.docker
            .upload_to_container(container, Some(options), bollard::body_try_stream(archive))
            .await
            .map_err(self.failed(format!("copy files to container `{container}`")))
    }

    /// Returns a file or folder of a container as a tar archive.
    pub fn download_archive(
        &self,
        container: &str,
        path: &str,
    ) -> futures_util::stream::BoxStream<'static, Result<bytes::Bytes, EngineError>> {
        let options = bollard::query_parameters::DownloadFromContainerOptions { path: path.to_owned() };
        let engine = self.clone();
        let action = format!("read `{path}` of container `{container}`");
        self.docker
            .download_from_container(container, Some(options))
            .map(move |chunk| chunk.map_err(engine.failed(action.clone())))
            .boxed()
    }
}

/// Returns the MAC address for the only network on which the container is created. An engine that
/// accepts several networks reads the address of each.
fn hardware_address(body: &models::ContainerCreateBody) -> Option<&str> {
    let endpoints = body.networking_config.as_ref()?.endpoints_config.as_ref()?;
    let only = endpoints.values().next().filter(|_| endpoints.len() == 1)?;
    only.mac_address.as_deref()
}

/// Adds the MAC address as a field of the container itself, which the models no longer have.
/// Engines before API 1.44 read only that field. Later engines accept both fields if they are
/// equal.
fn with_hardware_address(body: &models::ContainerCreateBody, address: &str) -> serde_json::Value {
    let mut body = serde_json::json!(body);
    body["MacAddress"] = address.into();
    body
}

fn pack(files: &[UploadedFile]) -> std::io::Result<Vec<u8>> {
    let mut packer = Packer::new(Vec::new());
    for file in files {
        packer.add_bytes(&file.path, &file.content, file.mode, (file.user, file.group))?;
    }
    packer.finish()
}

pub(super) fn observed_container(host: &str, summary: models::ContainerSummary) -> ObservedContainer {
    let details = super::listing::ContainerDetails::of(&summary);
    let status = summary.status.unwrap_or_default();
    let networks = summary
        .network_settings
        .and_then(|settings| settings.networks)
        .unwrap_or_default();
    ObservedContainer {
        id: summary.id.unwrap_or_default(),
        // With links, a container has several names, such as `other/alias`. Its own name has no
        // slash.
        name: summary
            .names
            .unwrap_or_default()
            .iter()
            .map(|name| name.trim_start_matches('/'))
            .find(|name| !name.contains('/'))
            .unwrap_or_default()
            .to_owned(),
        host: host.to_owned(),
        labels: summary.labels.unwrap_or_default().into_iter().collect(),
        state: summary.state.map(|state| state.to_string()).unwrap_or_default(),
        health: health_of(&status),
        status,
        image: summary.image.unwrap_or_default(),
        image_id: summary.image_id.unwrap_or_default(),
        created: summary.created.unwrap_or_default(),
        ports: summary
            .ports
            .unwrap_or_default()
            .into_iter()
            .filter_map(published_port)
            .collect(),
        networks: networks
            .into_iter()
            .map(|(name, endpoint)| (name, endpoint.ip_address.unwrap_or_default()))
            .collect::<BTreeMap<_, _>>(),
        volumes: summary
            .mounts
            .unwrap_or_default()
            .into_iter()
            .filter_map(mounted_volume)
            .collect(),
        details,
        definition: None,
    }
}

/// Returns the volume of a mount; `None` for other mounts, such as host folders and tmpfs.
pub fn mounted_volume(mount: models::MountPoint) -> Option<MountedVolume> {
    (mount.typ.as_deref() == Some("volume")).then_some(())?;
    Some(MountedVolume {
        name: mount.name.filter(|name| !name.is_empty())?,
        target: mount.destination?,
    })
}

/// After a pause, such as that of a backup, an engine calls a container unhealthy until its next check. No check has
/// failed then, so the last one counts.
fn restore_health_after_pause(state: &mut models::ContainerState) {
    use models::HealthStatusEnum::{HEALTHY, STARTING, UNHEALTHY};
    if state.status == Some(models::ContainerStateStatusEnum::RUNNING)
        && let Some(health) = &mut state.health
        && health.status == Some(UNHEALTHY)
        && health.failing_streak == Some(0)
    {
        let last = health.log.iter().flatten().last();
        let has_passed = last.is_some_and(|check| check.exit_code == Some(0));
        health.status = Some(if has_passed { HEALTHY } else { STARTING });
    }
}

/// Reads a container's health from its status. Older engines list it only there.
fn health_of(status: &str) -> Option<Health> {
    if status.ends_with("(healthy)") {
        Some(Health::Healthy)
    } else if status.ends_with("(unhealthy)") {
        Some(Health::Unhealthy)
    } else if status.ends_with("(health: starting)") {
        Some(Health::Starting)
    } else {
        None
    }
}

fn published_port(port: models::PortSummary) -> Option<PublishedPort> {
    Some(PublishedPort {
        target: port.private_port,
        published: port.public_port?,
        protocol: port
            .typ
            .map_or_else(|| "tcp".to_owned(), |protocol| protocol.to_string()),
        host_ip: port.ip,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_is_read_from_the_status() {
        assert_eq!(health_of("Up 3 minutes (healthy)"), Some(Health::Healthy));
        assert_eq!(health_of("Up 3 minutes (unhealthy)"), Some(Health::Unhealthy));
        assert_eq!(health_of("Up 1 second (health: starting)"), Some(Health::Starting));
        assert_eq!(health_of("Up 3 minutes"), None);
        assert_eq!(health_of("Exited (0) 2 minutes ago"), None);
    }

    #[test]
    fn linked_container_keeps_its_own_name() {
        let summary = models::ContainerSummary {
            names: Some(vec!["/web/database".into(), "/database-1".into()]),
            ..models::ContainerSummary::default()
        };
        assert_eq!(observed_container("a", summary).name, "database-1");
    }
}
