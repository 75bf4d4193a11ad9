//! Pauses the containers that write to some data, so that they cannot stay paused.
//!
//! A second container, the guard, starts first. It lets them continue when the step's container ends, for whatever
//! reason, or after [`backups::PAUSE_LIMIT`]. It needs neither the controller nor a manager.

use std::io::{self, Write};
use std::path::Path;
use std::time::Instant;

use crate::{Failure, dump};
use hoist_engine::containers::ExitCondition;
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Engine, EngineError, backups, labels, models};

/// The first argument of the guard's program.
pub(super) const GUARD: &str = "resume";
const PAUSE_ATTEMPTS: u32 = 5;

pub(super) struct Pause<'a> {
    engine: &'a Engine,
    writers: Vec<ObservedContainer>,
    /// The id of its container. `None` without writers.
    guard: Option<String>,
    /// No later than the start of the guard.
    guarded_since: Instant,
    began: Instant,
}

impl<'a> Pause<'a> {
    /// Pauses those that run. One that is paused already stays so afterwards.
    pub(super) async fn begin(engine: &'a Engine, project: &str, names: &[String]) -> Result<Self, Failure> {
        let writers = writers(engine, project, names).await?;
        let guarded_since = Instant::now();
        let guard = if writers.is_empty() {
            None
        } else {
            Some(start_guard(engine, &writers).await?)
        };
        let began = Instant::now();
        for writer in &writers {
            pause(engine, &writer.id).await?;
        }
        Ok(Pause {
            engine,
            writers,
            guard,
            guarded_since,
            began,
        })
    }

    /// Lets the writers continue. Returns false if the guard may have done that before.
    pub(super) async fn end(self) -> Result<bool, Failure> {
        let Some(guard) = &self.guard else { return Ok(true) };
        let is_in_time = self.guarded_since.elapsed() < backups::PAUSE_LIMIT;
        resume(self.engine, self.writers.iter().map(|writer| &writer.id)).await?;
        let seconds = self.began.elapsed().as_secs_f64();
        // Otherwise, it removes itself.
        self.engine.remove_container(guard, true, false).await.logged();
        for writer in &self.writers {
            let name = writer.labels.get(labels::SERVICE).unwrap_or(&writer.name);
            writeln!(io::stdout(), "paused `{name}` for {seconds:.2} s")?;
        }
        Ok(is_in_time)
    }
}

/// On a busy host with cgroup version 1, the runtime sometimes gives up with "unable to freeze".
async fn pause(engine: &Engine, id: &str) -> Result<(), EngineError> {
    let mut attempt = 1;
    loop {
        match engine.pause_container(id).await {
            // It has ended in the meantime.
            Err(error) if error.is_not_found() || error.is_conflict() => return Ok(()),
            Err(_) if attempt < PAUSE_ATTEMPTS => attempt += 1,
            paused => return paused,
        }
    }
}

async fn writers(engine: &Engine, project: &str, names: &[String]) -> Result<Vec<ObservedContainer>, EngineError> {
    let mut writers = Vec::new();
    for container in engine.containers(&[]).await? {
        if container.state == "running" && can_write(engine, &container, project, names).await? {
            writers.push(container);
        }
    }
    Ok(writers)
}

async fn can_write(
    engine: &Engine,
    container: &ObservedContainer,
    project: &str,
    names: &[String],
) -> Result<bool, EngineError> {
    // Agents of other projects mount folders such as `/`, and write to no data in them.
    let is_of_project = container
        .labels
        .get(labels::PROJECT)
        .is_some_and(|name| name == project);
    let reaches = |bind: &String, name: &String| {
        Path::new(bind).starts_with(name) || is_of_project && Path::new(name).starts_with(bind)
    };
    let binds = &container.details.writable_binds;
    if binds.iter().any(|bind| names.iter().any(|name| reaches(bind, name))) {
        return Ok(true);
    }
    if !container.volumes.iter().any(|volume| names.contains(&volume.name)) {
        return Ok(false);
    }
    let mounts = match engine.inspect_container(&container.id).await {
        Err(error) if error.is_not_found() => return Ok(false),
        details => details?.mounts.unwrap_or_default(),
    };
    let mut writable = mounts.iter().filter(|mount| mount.rw == Some(true));
    Ok(writable.any(|mount| mount.name.as_ref().is_some_and(|name| names.contains(name))))
}

/// Returns the start of the id of this program's container.
fn this_container() -> Result<String, Failure> {
    Ok(std::env::var("HOSTNAME")?)
}

async fn start_guard(engine: &Engine, writers: &[ObservedContainer]) -> Result<String, Failure> {
    let step = this_container()?;
    let mut command = vec![crate::NAME.to_owned(), GUARD.to_owned(), step.clone()];
    command.extend(writers.iter().map(|writer| writer.id.clone()));
    let body = models::ContainerCreateBody {
        image: engine.inspect_container(&step).await?.image,
        entrypoint: Some(command),
        user: Some("0:0".to_owned()),
        labels: Some([(labels::SCRATCH.to_owned(), GUARD.to_owned())].into()),
        host_config: Some(models::HostConfig {
            binds: Some(vec![format!("{0}:{0}", dump::SOCKET)]),
            network_mode: Some("none".to_owned()),
            cap_drop: Some(vec!["ALL".to_owned()]),
            restart_policy: Some(models::RestartPolicy {
                name: Some(models::RestartPolicyNameEnum::ON_FAILURE),
                maximum_retry_count: None,
            }),
            ..Default::default()
        }),
        ..Default::default()
    };
    let name = format!("hoist-{GUARD}-{step}");
    engine.create_container(&name, None, body).await?;
    engine.start_container(&name).await?;
    Ok(name)
}

/// Runs in the guard. After an error, the engine starts it again.
pub(super) async fn guard(engine: &Engine, step: &str, writers: &[String]) -> Result<(), Failure> {
    let end = engine.wait_exit(step, ExitCondition::NotRunning);
    let _each_outcome_ends_the_pause = tokio::time::timeout(backups::PAUSE_LIMIT, end).await;
    resume(engine, writers).await?;
    Ok(engine.remove_container(&this_container()?, true, false).await?)
}

/// Tries all of them, also after an error.
async fn resume(engine: &Engine, ids: impl IntoIterator<Item = &String>) -> Result<(), EngineError> {
    let mut outcome = Ok(());
    for id in ids {
        if let Err(error) = engine.unpause_container(id).await {
            // Engines answer in several ways for a container that is not paused.
            let is_paused = |container: &ObservedContainer| container.id == *id && container.state == "paused";
            if !engine.containers(&[]).await.is_ok_and(|all| !all.iter().any(is_paused)) {
                outcome = Err(error);
            }
        }
    }
    outcome
}
