//! Reads the contents of Swarm secrets, which the API never returns.
//!
//! Only a task can see a secret. A temporary service mounts the secrets on one host, and `cat` prints
//! each into the connection of an `exec` call, which no log driver sees. The task has an empty image
//! and mounts the host's programs, so it needs no registry.

use std::time::Duration;

use super::host_paths::{EMPTY, read_only_mount};
use crate::client_config::credentials::Credentials;
use crate::error::{EngineError, unless_missing};
use crate::models;
use crate::state::labels;
use crate::state::observation::{ObservedObject, TaskState};
use crate::transport::connection::Engine;
use crate::wait::{Progress, WaitError, wait_until};

/// The start of the name of each such service.
const PREFIX: &str = "hoist-reads-secrets-";
/// Time limit for the start of the task.
const START_LIMIT: Duration = Duration::from_secs(120);
/// Seconds after which the task of a killed command ends by itself.
const LIFETIME: &str = "1800";
/// No cluster accepts a larger secret.
const LARGEST: usize = 1 << 20;

impl Engine {
    /// Returns the contents of secrets in the same order. This engine must be a manager, and `host`
    /// the engine of an active node. The caller must hold the lock of the project `owner`.
    ///
    /// # Errors
    ///
    /// An engine does not respond or refuses a call, or the task does not start.
    pub async fn secret_contents(
        &self,
        host: &Engine,
        owner: &str,
        secrets: &[&ObservedObject],
    ) -> Result<Vec<Vec<u8>>, EngineError> {
        if secrets.is_empty() {
            return Ok(Vec::new());
        }
        let name = super::objects::object_name(&format!("{PREFIX}{owner}"));
        self.remove_secret_reader(owner).await?;
        let read = self.read_through_task(host, &name, secrets).await;
        let removed = unless_missing(self.remove_service(&name).await);
        // While the container still stops, the image stays, and the next call uses it again.
        let _in_use = host.remove_image(&format!("{EMPTY}:{name}"), false).await;
        read.and_then(|contents| removed.map(|()| contents))
    }

    /// Removes the service that a killed call for this owner has left.
    #[doc(hidden)]
    pub async fn remove_secret_reader(&self, owner: &str) -> Result<(), EngineError> {
        unless_missing(
            self.remove_service(&super::objects::object_name(&format!("{PREFIX}{owner}")))
                .await,
        )
    }

    /// Removes the services that killed calls of [`Engine::secret_contents`] have left. The caller
    /// must hold the locks of all projects.
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses a call.
    pub async fn remove_secret_readers(&self) -> Result<(), EngineError> {
        for service in self.services(&[labels::READS_SECRETS]).await? {
            if service.name.starts_with(PREFIX) {
                unless_missing(self.remove_service(&service.id).await)?;
            }
        }
        Ok(())
    }

    async fn read_through_task(
        &self,
        host: &Engine,
        name: &str,
        secrets: &[&ObservedObject],
    ) -> Result<Vec<Vec<u8>>, EngineError> {
        let failed = |reason: &str| host.refused("read secrets", None, reason);
        let image = format!("{EMPTY}:{name}");
        host.create_empty_image(&image).await?;
        // Swarm would try to pull a name, and a registry could supply any image for it.
        let image = host.image(&image).await?.ok_or_else(|| failed("its image is gone"))?;
        let state = host.swarm_state().await?;
        let node = state.node_id().ok_or_else(|| failed("it is in no cluster"))?;
        let spec = service(name, image.id, node, host.has_path("/lib64").await?, secrets);
        let id = match self.create_service(spec, &Credentials::default()).await {
            // A call whose answer was lost is repeated, and then finds its own service.
            Err(error) if error.is_conflict() => self.service(name).await?.ok_or(error)?.id,
            created => created?,
        };
        let started = wait_until(START_LIMIT, Duration::from_millis(200), || async {
            let task = self.tasks_of(&[&id]).await?.into_iter().next().unwrap_or_default();
            let message = task.message.unwrap_or_else(|| "its task has not started".to_owned());
            match (task.state, task.container_id) {
                (TaskState::Running, Some(container)) => Ok(Progress::Ready(container)),
                (state, _) if state > TaskState::Running => Err(failed(&message)),
                _ => Ok(Progress::Pending(message)),
            }
        });
        let container = started.await.map_err(|error| match error {
            WaitError::Failed(error) => error,
            late => failed(&late.to_string()),
        })?;
        // Output has no length, so a connection that ends early would give a part of a secret. The
        // container's host name, which is the start of its id, marks the end.
        let end = format!("{container:.12}\n");
        let mut contents = Vec::new();
        for (index, secret) in secrets.iter().enumerate() {
            let command = models::ExecConfig {
                cmd: Some(vec![
                    "/bin/cat".to_owned(),
                    format!("/run/secrets/{index}"),
                    "/etc/hostname".to_owned(),
                ]),
                ..Default::default()
            };
            let mut content = Vec::new();
            let keep = |chunk: super::attach::OutputChunk| {
                if !chunk.stderr && content.len() <= LARGEST {
                    content.extend_from_slice(&chunk.bytes);
                }
            };
            let code = host.exec(&container, command, keep).await?;
            if code != 0 {
                return Err(failed(&format!("`cat` of `{}` ended with code {code}", secret.name)));
            }
            let incomplete = || failed(&format!("`{}` has not arrived completely", secret.name));
            contents.push(content.strip_suffix(end.as_bytes()).ok_or_else(incomplete)?.to_vec());
        }
        Ok(contents)
    }
}

fn service(name: &str, image: String, node: &str, has_lib64: bool, secrets: &[&ObservedObject]) -> models::ServiceSpec {
    let reference = |(index, secret): (usize, &&ObservedObject)| models::TaskSpecContainerSpecSecrets {
        file: Some(models::TaskSpecContainerSpecFile {
            name: Some(index.to_string()),
            uid: Some("0".to_owned()),
            gid: Some("0".to_owned()),
            mode: Some(0o400),
        }),
        secret_id: Some(secret.id.clone()),
        secret_name: Some(secret.name.clone()),
    };
    let paths = ["/bin", "/lib", "/usr"]
        .into_iter()
        .chain(has_lib64.then_some("/lib64"));
    let container = models::TaskSpecContainerSpec {
        image: Some(image),
        command: Some(vec!["/bin/sleep".to_owned(), LIFETIME.to_owned()]),
        mounts: Some(paths.map(read_only_mount).collect()),
        secrets: Some(secrets.iter().enumerate().map(reference).collect()),
        read_only: Some(true),
        capability_drop: Some(vec!["ALL".to_owned()]),
        // As the first process, `sleep` ignores `SIGTERM`.
        stop_signal: Some("SIGKILL".to_owned()),
        ..Default::default()
    };
    models::ServiceSpec {
        name: Some(name.to_owned()),
        labels: Some([(labels::READS_SECRETS.to_owned(), "true".to_owned())].into()),
        task_template: Some(models::TaskSpec {
            container_spec: Some(container),
            placement: Some(models::TaskSpecPlacement {
                constraints: Some(vec![format!("node.id == {node}")]),
                ..Default::default()
            }),
            restart_policy: Some(models::TaskSpecRestartPolicy {
                condition: Some(models::TaskSpecRestartPolicyConditionEnum::NONE),
                ..Default::default()
            }),
            log_driver: Some(models::TaskSpecLogDriver {
                name: Some("none".to_owned()),
                options: None,
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}
