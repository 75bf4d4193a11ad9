//! Provides the containers, volumes and folders that a restore needs for a time, on one host.
//! They have a label, so the next command removes what a killed one has left.

use std::collections::HashMap;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::error::{DeployError, LocatedError, UnattendedError};
use crate::session::Session;
use crate::step_context::StepContext;
use crate::steps::container_files::remove_with_volumes;
use crate::steps::{containers, execute, one_off};
use hoist_compose::Service;
use hoist_engine::containers::ExitCondition;
use hoist_engine::jobs::BACKUP;
use hoist_engine::{Engine, EngineError, Observation, labels, models};
use hoist_plan::backups::isolation;
use hoist_plan::operations::up::only_one_off;
use hoist_plan::{Intent, UpOptions, data, digest};

/// The most bytes of output that an error shows.
const TAIL: usize = 1500;

pub(crate) struct Scratch<'a> {
    pub session: &'a Session,
    pub context: StepContext,
    pub engine: Engine,
    /// The value of [`labels::SCRATCH`].
    purpose: String,
    /// What containers are planned for, if the session cannot observe it.
    state: Option<Observation>,
}

/// The end of the output of a command.
#[derive(Default)]
pub(crate) struct Tail(Vec<u8>);

impl Tail {
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.0.extend(bytes);
        self.0.drain(..self.0.len().saturating_sub(TAIL));
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let text = String::from_utf8_lossy(&self.0);
        text.lines()
            .filter(|line| !line.is_empty())
            .map(str::to_owned)
            .collect()
    }
}

/// The result of `provision/backup.sh`.
pub(crate) struct EndedScript {
    pub code: i64,
    printed: Vec<u8>,
    errors: Tail,
}

impl EndedScript {
    /// Returns what the script has printed, if it has succeeded.
    pub(crate) fn output(self, action: &str) -> Result<Vec<u8>, DeployError> {
        if self.code == 0 {
            return Ok(self.printed);
        }
        let (action, output) = (action.to_owned(), self.errors.lines().join("\n"));
        Err(UnattendedError::Restic { action, output }.into())
    }
}

/// Returns the mount of a volume or of a path.
pub(crate) fn mount(source: &str, target: &str) -> models::Mount {
    models::Mount {
        typ: Some(if data::is_path(source) {
            models::MountType::BIND
        } else {
            models::MountType::VOLUME
        }),
        source: Some(source.to_owned()),
        target: Some(target.to_owned()),
        ..Default::default()
    }
}

/// Does the same as [`between_cleanups`] until the operator interrupts.
pub(crate) async fn interruptibly<T>(
    session: &Session,
    work: impl Future<Output = Result<T, DeployError>>,
) -> Result<T, DeployError> {
    let work = session.operator.unless_interrupted("the restore", Box::pin(work));
    between_cleanups(session, async { work.await.flatten() }).await
}

/// Runs `work` on hosts without scratch objects of the project, and leaves them so. The caller must
/// hold its lock.
pub(crate) async fn between_cleanups<T>(
    session: &Session,
    work: impl Future<Output = Result<T, DeployError>>,
) -> Result<T, DeployError> {
    let clear = async || {
        for host in session
            .observe()
            .await?
            .images
            .keys()
            .filter(|host| session.pool.engines.hosts.contains_key(*host))
        {
            Scratch::on(session, host)?.clear().await?;
        }
        Ok::<_, DeployError>(())
    };
    clear().await?;
    let outcome = work.await;
    let cleared = clear().await;
    outcome.and_then(|value| cleared.map(|()| value))
}

impl<'a> Scratch<'a> {
    pub(crate) fn on(session: &'a Session, host: &str) -> Result<Self, EngineError> {
        let (context, purpose) = (session.step_context(), format!("restore-{}", session.project.name));
        Ok(Scratch {
            engine: context.engine(host)?.clone(),
            session,
            context,
            purpose,
            state: None,
        })
    }

    /// Keeps the holder of the lock from removing the containers.
    pub(crate) fn without_lock(self) -> Self {
        Scratch {
            purpose: "list".to_owned(),
            ..self
        }
    }

    pub(super) fn with_state(self, state: Observation) -> Self {
        Scratch {
            state: Some(state),
            ..self
        }
    }

    pub(crate) fn labels(&self) -> HashMap<String, String> {
        [(labels::SCRATCH.to_owned(), self.purpose.clone())].into()
    }

    /// Returns the name of a volume or network.
    pub(crate) fn name(&self, key: &str) -> String {
        format!("hoist-scratch-{:.12}", digest::of(&(&self.purpose, key)))
    }

    pub(crate) fn folder(&self) -> String {
        format!("/var/lib/{}", self.name(""))
    }

    /// Creates a volume. It only shows `folder`, which stays when the volume is removed.
    pub(crate) async fn volume(&self, key: &str, folder: Option<&str>) -> Result<String, EngineError> {
        let options = folder.map(|folder| [("type", "none"), ("o", "bind"), ("device", folder)]);
        let (name, labels) = (Some(self.name(key)), Some(self.labels()));
        self.engine
            .create_volume(models::VolumeCreateRequest {
                name,
                labels,
                driver_opts: options.map(|all| all.map(|(name, value)| (name.to_owned(), value.to_owned())).into()),
                ..Default::default()
            })
            .await?;
        Ok(self.name(key))
    }

    async fn clear(&self) -> Result<(), EngineError> {
        let (engine, own) = (&self.engine, format!("{}={}", labels::SCRATCH, self.purpose));
        for container in engine.containers(&[&own]).await? {
            remove_with_volumes(engine, &container.id).await?;
        }
        for network in engine.networks(&[&own]).await? {
            engine.remove_network(&network.id).await?;
        }
        for volume in engine.volumes(&[&own]).await? {
            engine.remove_volume(&volume.name, false).await?;
        }
        if engine.has_path(&self.folder()).await? {
            engine.delete_path(&self.folder()).await?;
        }
        Ok(())
    }

    /// Creates a container of a service [in isolation](isolation::alone), with more mounts and on a
    /// network of this host. Returns its id.
    pub(crate) async fn create(
        &self,
        service: &Service,
        mounts: Vec<models::Mount>,
        network: &str,
    ) -> Result<String, DeployError> {
        let mut project = isolation::alone(&self.session.project, service, &self.engine.name);
        let one_off = one_off::unattended(&service.name);
        one_off.adapt(&mut project);
        // Files of the project that the host has stay as they are.
        let intent = Intent::Apply(UpOptions {
            no_recreate: true,
            one_off: Some(Box::new(one_off)),
            ..UpOptions::default()
        });
        let observed = match &self.state {
            Some(state) => state.clone(),
            None => self.session.observe().await?,
        };
        let plan = only_one_off(&project, self.session.situation(&observed), &intent);
        let plan = plan.map_err(|error| LocatedError::all(&project, vec![error]))?;
        execute::execute(&plan, &self.context).await?;
        let mut planned = plan.one_off.expect("the project has the service");
        planned.body.labels.get_or_insert_default().extend(self.labels());
        let host = planned.body.host_config.get_or_insert_default();
        host.mounts.get_or_insert_default().extend(mounts);
        if service.name == BACKUP {
            // Its output may be the data itself.
            host.log_config = Some(models::HostConfigLogConfig {
                typ: Some("none".to_owned()),
                config: None,
            });
        }
        host.network_mode = Some(network.to_owned());
        if !["none", "bridge"].contains(&network) {
            let names = service
                .networks
                .values()
                .flat_map(|own| &own.aliases)
                .chain(&service.container_name)
                .chain([&service.name]);
            let endpoint = models::EndpointSettings {
                aliases: Some(names.cloned().collect()),
                ..Default::default()
            };
            planned.body.networking_config.get_or_insert_default().endpoints_config =
                Some([(network.to_owned(), endpoint)].into());
        }
        let created = containers::create_unstarted(&self.context, &self.engine, &planned, &planned.name, None).await;
        created.map_err(|error| error.of_service(&service.name))
    }

    /// Runs `provision/backup.sh` to its end, and returns what it prints.
    pub(crate) async fn restic(
        &self,
        action: &str,
        words: &[&str],
        mounts: Vec<models::Mount>,
    ) -> Result<Vec<u8>, DeployError> {
        self.run_script(words, mounts, None).await?.output(action)
    }

    /// Does the same as [`Self::restic`] for a caller that knows more exit codes. With a `reader`, sends what it
    /// prints there.
    pub(crate) async fn run_script(
        &self,
        words: &[&str],
        mounts: Vec<models::Mount>,
        reader: Option<mpsc::Sender<Bytes>>,
    ) -> Result<EndedScript, DeployError> {
        let command = Some(words.iter().map(|&word| word.to_owned()).collect());
        let id = Box::pin(self.create(
            &Service {
                command,
                ..self.session.project.services[BACKUP].clone()
            },
            mounts,
            "bridge",
        ))
        .await?;
        let running = async {
            let mut streams = self.engine.attach(&id, false, false, None).await?;
            self.engine.start_container(&id).await?;
            let (mut printed, mut errors) = (Vec::new(), Tail::default());
            while let Some(part) = streams.output.read().await? {
                if part.stderr {
                    errors.push(&part.bytes)
                } else if let Some(reader) = &reader {
                    let _reports_its_own_error = reader.send(part.bytes).await;
                } else {
                    printed.extend(part.bytes)
                }
            }
            let code = self.engine.wait_exit(&id, ExitCondition::NotRunning).await?;
            Ok(EndedScript { code, printed, errors })
        };
        let outcome = self
            .session
            .operator
            .unless_interrupted("restic", Box::pin(running))
            .await
            .flatten();
        let removed = remove_with_volumes(&self.engine, &id).await;
        outcome.and_then(|ended| Ok(removed.map(|()| ended)?))
    }
}
