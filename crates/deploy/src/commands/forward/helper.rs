//! Runs the controller's program in the network of a replica, with one process for each connection.
//!
//! Its container has the replica's image, so that the host needs no other, and runs nothing of that. The engine
//! removes it when its input ends, however the command ends.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;

use crate::commands::access::HostAccess;
use crate::commands::one_off;
use crate::commands::selection::Replica;
use crate::controller_program::Programs;
use crate::error::DeployError;
use hoist_bootstrap::Tunnel;
use hoist_engine::attach::Attachment;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::{EngineError, labels, models};
use hoist_plan::ingress::IngressError;

const NAME: &str = "hoist-forward";
/// The pause between two signs of life for the container.
const INTERVAL: Duration = Duration::from_secs(20);
/// Seconds after which a container that has not started is that of a killed command.
const ABANDONED: i64 = 600;

pub(super) struct Helper {
    replica: Replica,
    /// A container gets a new network whenever it starts.
    replica_start: Option<String>,
    name: String,
    words: Vec<String>,
    life: AbortOnDropHandle<()>,
    _tunnels: Vec<Arc<Tunnel>>,
}

async fn start_of(replica: &Replica) -> Result<Option<String>, EngineError> {
    Ok(replica
        .engine
        .inspect_container(&replica.container.id)
        .await?
        .state
        .and_then(|own| own.started_at))
}

impl Helper {
    pub(super) async fn start(replica: Replica, access: &HostAccess) -> Result<Helper, DeployError> {
        let engine = &replica.engine;
        let (info, replica_start, earlier) = tokio::try_join!(
            engine.info(),
            start_of(&replica),
            engine.containers(&[labels::FORWARDS_TO])
        )?;
        let now = jiff::Timestamp::now().as_second();
        for left in earlier
            .iter()
            .filter(|own| !own.is_running() && now - own.created > ABANDONED)
        {
            engine.remove_container(&left.id, false, true).await.logged();
        }
        let machine = info.architecture.unwrap_or_default();
        let unusable = |reason: String| DeployError::content("program", hoist_plan::controller::NAME, reason);
        let program = Programs::of(&access.operator.state).for_machine(&machine);
        let program = program.map_err(|error| match error {
            IngressError::ControllerNotBuilt { hint, .. } => {
                unusable(format!("`forward` needs it for Linux on {machine}; {hint}"))
            }
            _ => unusable(format!("`forward` needs hosts with x86_64 or arm64, not {machine}")),
        })?;
        let (files, mut words) = program.in_folder(NAME).map_err(|error| unusable(error.to_string()))?;
        words.push("forward".to_owned());
        let name = format!("{NAME}-{:.12}", one_off::slug());
        engine
            .create_container(&name, None, container(&replica, words.clone()))
            .await?;
        let starting = async {
            engine.upload(&name, "/", &files).await?;
            let streams = engine.attach(&name, false, true, None).await?;
            engine.start_container(&name).await.map(|()| streams)
        };
        let started = starting.await;
        if started.is_err() {
            engine.remove_container(&name, true, true).await.logged();
        }
        let life = AbortOnDropHandle::new(tokio::spawn(keep_alive(started?)));
        Ok(Helper {
            replica,
            replica_start,
            name,
            words,
            life,
            _tunnels: access.pool.tunnels.clone(),
        })
    }

    pub(super) async fn serves(&self, replica: &Replica) -> Result<bool, EngineError> {
        let is_same = !self.life.is_finished() && self.replica.container.id == replica.container.id;
        Ok(is_same && start_of(replica).await? == self.replica_start)
    }

    pub(super) async fn connect(self: Arc<Self>, port: u16) -> Result<Connection, String> {
        let Replica { container, engine } = &self.replica;
        let mut words = [self.words.clone(), vec![port.to_string(), "::1".to_owned()]].concat();
        let connecting = async {
            let networks = engine
                .inspect_container(&container.id)
                .await?
                .network_settings
                .and_then(|own| own.networks);
            words.extend(networks.into_iter().flatten().filter_map(|(_, own)| own.ip_address));
            let process = models::ExecConfig {
                cmd: Some(words),
                attach_stdin: Some(true),
                ..Default::default()
            };
            let (_, mut streams) = engine.exec_attached(&self.name, process, None).await?;
            Ok::<_, EngineError>((streams.output.read().await?, streams))
        };
        match connecting.await.map_err(|error| cause_chain(&error))? {
            (Some(first), streams) if !first.stderr && first.bytes.starts_with(b"+") => Ok(Connection {
                greeting: first.bytes[1..].to_vec(),
                streams,
                _helper: self,
            }),
            (first, _) => {
                let reason = first.map(|own| own.bytes).unwrap_or_default();
                Err(format!(
                    "port {port} of `{}`: {}",
                    container.service(),
                    String::from_utf8_lossy(&reason).trim()
                ))
            }
        }
    }

    pub(super) async fn remove(&self) {
        self.replica
            .engine
            .remove_container(&self.name, true, true)
            .await
            .logged();
    }
}

/// Ends when the container does.
async fn keep_alive(
    Attachment {
        mut input, mut output, ..
    }: Attachment,
) {
    let signs = async {
        while input.write_all(b".").await.and(input.flush().await).is_ok() {
            tokio::time::sleep(INTERVAL).await;
        }
    };
    tokio::select! {
        () = signs => {}
        () = async { while let Ok(Some(_)) = output.read().await {} } => {}
    }
}

fn container(replica: &Replica, words: Vec<String>) -> models::ContainerCreateBody {
    let one = |word: &str| Some(vec![word.to_owned()]);
    models::ContainerCreateBody {
        image: Some(replica.container.image_id.clone()),
        entrypoint: Some(words),
        env: one("LD_PRELOAD="),
        user: Some("65534:65534".to_owned()),
        // The engine creates it with a mode that admits this user.
        working_dir: Some(format!("/{NAME}")),
        open_stdin: Some(true),
        stdin_once: Some(true),
        stop_signal: Some("SIGKILL".to_owned()),
        healthcheck: Some(models::HealthConfig {
            test: one("NONE"),
            ..Default::default()
        }),
        labels: Some([(labels::FORWARDS_TO.to_owned(), replica.container.name.clone())].into()),
        host_config: Some(models::HostConfig {
            network_mode: Some(format!("container:{}", replica.container.id)),
            cap_drop: one("ALL"),
            auto_remove: Some(true),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// A connection that the replica has accepted.
pub(super) struct Connection {
    greeting: Vec<u8>,
    streams: Attachment,
    _helper: Arc<Helper>,
}

impl Connection {
    /// Ends when the replica closes it. A client that has closed only its own direction still gets the answer.
    pub(super) async fn carry(self, mut client: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let (
            Attachment {
                mut input, mut output, ..
            },
            (mut from, mut to),
        ) = (self.streams, client.split());
        let sending = async {
            let _ends_the_input_too = tokio::io::copy(&mut from, &mut input).await;
            let _replica_has_closed = input.shutdown().await;
            std::future::pending().await
        };
        let receiving = async {
            to.write_all(&self.greeting).await?;
            while let Some(part) = output.read().await.map_err(io::Error::other)? {
                if !part.stderr {
                    to.write_all(&part.bytes).await?;
                }
            }
            to.shutdown().await
        };
        tokio::select! {
            never = sending => never,
            ended = receiving => ended,
        }
    }
}
