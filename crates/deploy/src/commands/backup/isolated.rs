//! Starts a service on restored data apart from its project, and loads its dump.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::{DeployError, UnattendedError};
use crate::session::repository::scratch::{Scratch, Tail, mount};
use crate::steps::containers::has_ended;
use crate::wait::failure_log;
use hoist_compose::Service;
use hoist_engine::models::{self, HealthStatusEnum};
use hoist_plan::backups::isolation;
use hoist_plan::swarm::replicas::may_complete;

/// How long a container without a healthcheck must keep running.
const STEADY: Duration = Duration::from_secs(5);
const INTERVAL: Duration = Duration::from_millis(500);
/// The least time for a service to write what it has loaded, before it is killed.
const STOP_LIMIT: Duration = Duration::from_secs(60);
const DUMP: &str = "/hoist-dump";

/// Where the host has each volume and path of the project, by name.
pub(super) type Places = BTreeMap<String, String>;

/// A dump that waits for its service.
pub(super) struct PendingLoad {
    pub service: String,
    pub command: String,
    /// Has the dump.
    pub volume: String,
    /// The volume or path that gets the data.
    pub place: String,
}

/// What follows if a `load` seems to have written nothing. A dump without rows can seem so too.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum IfUnwritten {
    Fail,
    Warn,
}

fn unusable(service: &Service, reason: String, log: Vec<String>) -> DeployError {
    UnattendedError::Unusable {
        service: service.name.clone(),
        reason,
        log,
    }
    .into()
}

fn size(files: &str) -> u64 {
    files
        .lines()
        .filter_map(|line| line.split(' ').next()?.parse::<u64>().ok())
        .sum()
}

impl Scratch<'_> {
    /// Starts a service, and returns its container and a description of its state once it is up.
    pub(super) async fn start(
        &self,
        service: &Service,
        places: &Places,
        network: &str,
        more: Option<models::Mount>,
    ) -> Result<(String, &'static str), DeployError> {
        let place = |name: &str| {
            // The innermost path comes last.
            let (place, rest) = places
                .iter()
                .rev()
                .find_map(|(own, place)| Some((place, Path::new(name).strip_prefix(own).ok()?)))?;
            Some(
                Path::new(place)
                    .join(rest)
                    .display()
                    .to_string()
                    .trim_end_matches('/')
                    .to_owned(),
            )
        };
        let project = &self.session.project;
        let mounts = isolation::data_mounts(project, service, place).into_iter().chain(more);
        let id = Box::pin(self.create(service, mounts.collect(), network)).await?;
        self.engine.start_container(&id).await?;
        let (started, serves) = (Instant::now(), !isolation::must_complete(project, service));
        let wait = self
            .context
            .wait("a service to start on the backup", Duration::MAX, INTERVAL);
        let reason = loop {
            let state = self.engine.inspect_container(&id).await?.state.unwrap_or_default();
            let health = state.health.as_ref().and_then(|health| health.status);
            match (state.exit_code.filter(|_| has_ended(&state)), health) {
                (Some(0), _) if may_complete(project, service) => return Ok((id, "has completed")),
                (Some(code), _) => break format!("it exited with code {code}"),
                (_, Some(HealthStatusEnum::HEALTHY)) if serves => return Ok((id, "is healthy")),
                (_, Some(HealthStatusEnum::UNHEALTHY)) if serves => break "its healthcheck fails".to_owned(),
                (_, None) if serves && started.elapsed() > STEADY => return Ok((id, "runs, and has no healthcheck")),
                _ if !wait.again().await.map_err(|stop| stop.during("the restore"))? => {
                    break format!("it is not up after {} s", self.context.timeout.as_secs());
                }
                _ => {}
            }
        };
        Err(unusable(
            service,
            reason,
            failure_log::of_container(&self.context, &self.engine, &id).await,
        ))
    }

    /// Returns a line for each file of a volume or path, which starts with its size.
    async fn files(&self, place: &str) -> Result<String, DeployError> {
        let listed = self
            .restic("list the files", &["hoist-files"], vec![mount(place, "/backup/data")])
            .await?;
        Ok(String::from_utf8_lossy(&listed).into_owned())
    }

    /// Starts the service of a dump without a network, runs its `load`, and stops it.
    pub(super) async fn load(
        &self,
        load: &PendingLoad,
        places: &Places,
        if_unwritten: IfUnwritten,
    ) -> Result<(), DeployError> {
        let service = &self.session.project.services[&load.service];
        let (id, _) = self
            .start(service, places, "none", Some(mount(&load.volume, DUMP)))
            .await?;
        let before = self.files(&load.place).await?;
        let script = format!("exec <{DUMP}/output\n{}", load.command);
        let command = hoist_engine::jobs::shell_command(&script);
        let mut output = Tail::default();
        match self
            .engine
            .exec(&id, command, |part| {
                output.push(if part.stderr { &part.bytes } else { &[] })
            })
            .await?
        {
            0 => {}
            code => {
                return Err(unusable(
                    service,
                    format!("its `load` exited with code {code}"),
                    output.lines(),
                ));
            }
        }
        let is_unchanged = self.files(&load.place).await? == before;
        self.engine
            .stop_container(&id, service.stop_grace_period.max(Some(STOP_LIMIT)))
            .await?;
        // A database in memory writes its data only when it stops. The others write a little then.
        if is_unchanged && size(&self.files(&load.place).await?) <= size(&before) + size(&before) / 10 {
            let reason = "its `load` has written nothing to the volume";
            if if_unwritten == IfUnwritten::Fail {
                return Err(unusable(service, reason.to_owned(), output.lines()));
            }
            self.session.operator.events.warn_with(
                format!("service `{}` may start without its data: {reason}", service.name),
                "check its data; if it is missing, correct `x-backup.load`, and restore this snapshot again with `--replace`",
            );
        }
        for line in output.lines() {
            self.session.note(format!("`load` says: {line}"));
        }
        self.session.note(format!(
            "service `{}` has loaded its dump, in place of the saved files",
            service.name
        ));
        Ok(())
    }
}
