//! Saves the local volumes, and pauses the containers that use them meanwhile.
//!
//! The volumes of one container are read during one pause, so together they are as after a power
//! loss at that moment. A config lists the paused containers, so that the next run finds them if
//! this one is killed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Saving, not_read};
use crate::error::DeployError;
use crate::event::{ContainerProgress, Event, ResourceKind};
use crate::state::paused_for_save;
use hoist_compose::Project;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::{ObservedContainer, ObservedVolume};
use hoist_engine::{Engine, EngineError, Observation, RetryPolicy, labels, retry};
use hoist_plan::operations::backup::SavedVolume;
use hoist_plan::resources::volumes::{self, Pins};

const UNPAUSING: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(200),
    longest: Duration::from_secs(2),
    attempts: u32::MAX,
    limit: Duration::from_secs(600),
};

impl Saving<'_> {
    pub(super) async fn save_volumes(&mut self, projects: &[(Project, Observation)]) -> Result<(), DeployError> {
        for engine in self.engines.hosts.values() {
            let mut wanted = Vec::new();
            for found in engine.volumes(&[]).await? {
                match why_left_out(&found, projects, self) {
                    _ if found.is_anonymous() => {}
                    Some(reason) => self.leave_out(format!("volume `{}` on {}: {reason}", found.name, found.host)),
                    None => wanted.push(found),
                }
            }
            let containers = engine.containers(&[]).await?;
            while !wanted.is_empty() {
                let group = take_group(&mut wanted, &containers);
                self.save_group(engine, &group).await?;
            }
        }
        Ok(())
    }

    async fn save_group(&mut self, engine: &Engine, group: &[ObservedVolume]) -> Result<(), DeployError> {
        let (mut holders, mut paused) = (Vec::new(), BTreeMap::new());
        let saved = async {
            for volume in group {
                holders.push(engine.hold_volume(&volume.name).await?);
            }
            if !self.inventory.live {
                paused = writers(engine, group).await?;
                self.pause(engine, &paused).await?;
            }
            self.read_group(engine, group, &holders).await
        };
        let saved = saved.await;
        // The users continue first, because the removal of a container can take seconds.
        let mut outcome = saved.and(self.unpause(engine, &paused).await);
        for volume in group {
            outcome = outcome.and(engine.release_volume(&volume.name).await.map_err(DeployError::from));
        }
        outcome
    }

    async fn read_group(
        &mut self,
        engine: &Engine,
        group: &[ObservedVolume],
        holders: &[String],
    ) -> Result<(), DeployError> {
        for (volume, holder) in group.iter().zip(holders) {
            let archive = self.save_archive(ResourceKind::Volume, &volume.name, engine.pack_volume(holder));
            let archive = archive.await?;
            let mut own = volume.labels.clone();
            own.retain(|label, _| !label.starts_with(labels::OWN));
            self.inventory.volumes.push(SavedVolume {
                name: volume.name.clone(),
                host: volume.host.clone(),
                labels: own,
                archive,
            });
        }
        if !self.inventory.live
            && let Some(name) = writers(engine, group).await?.values().next()
        {
            let reason = format!("container `{name}` began to run while it was read");
            return Err(not_read(&format!("volume `{}`", group[0].name), &reason).into());
        }
        Ok(())
    }

    async fn pause(&self, engine: &Engine, containers: &BTreeMap<String, String>) -> Result<(), DeployError> {
        if containers.is_empty() {
            return Ok(());
        }
        paused_for_save::store(self.manager, &engine.name, containers).await?;
        let events = &self.operator.events;
        for (id, name) in containers {
            match engine.pause_container(id).await {
                // It has ended in the meantime.
                Err(error) if error.is_not_found() || error.is_conflict() => {}
                other => other.map(|()| events.container(name, &engine.name, ContainerProgress::Paused))?,
            }
        }
        Ok(())
    }

    /// Lets the containers continue, also after errors: their services are down until then.
    async fn unpause(&self, engine: &Engine, containers: &BTreeMap<String, String>) -> Result<(), DeployError> {
        if containers.is_empty() {
            return Ok(());
        }
        let events = &self.operator.events;
        let attempt = || paused_for_save::unpause(engine, containers, events);
        if let Err(error) = attempt().await {
            let names: Vec<&str> = containers.values().map(String::as_str).collect();
            let (names, minutes) = (names.join("`, `"), UNPAUSING.limit.as_secs() / 60);
            events.emit(Event::Warning {
                message: format!("`{names}` may still be paused: {}", cause_chain(&error)),
                hint: Some(format!(
                    "Hoist tries again for {minutes} minutes; if that fails, run `hoist up`"
                )),
            });
            retry(UNPAUSING, |_| true, attempt).await?;
        }
        self.resume_paused().await
    }

    /// Removes the stored lists, and lets the containers continue that a killed run has paused.
    pub(super) async fn resume_paused(&self) -> Result<(), DeployError> {
        paused_for_save::resume(self.engines, &self.operator.events).await?;
        Ok(())
    }
}

/// Returns the names of the containers that can write to these volumes now, by id.
async fn writers(engine: &Engine, group: &[ObservedVolume]) -> Result<BTreeMap<String, String>, EngineError> {
    let mut all = BTreeMap::new();
    for volume in group {
        let users = engine.containers_with_volume(&volume.name).await?.into_iter();
        all.extend((users.filter(|found| found.state == "running")).map(|found| (found.id, found.name)));
    }
    Ok(all)
}

/// Takes the first volume and those that running containers connect it with.
fn take_group(wanted: &mut Vec<ObservedVolume>, containers: &[ObservedContainer]) -> Vec<ObservedVolume> {
    let mut group = vec![wanted.remove(0)];
    let mut next = 0;
    while let Some(volume) = group.get(next) {
        let uses = |found: &&ObservedContainer| found.volumes.iter().any(|own| own.name == volume.name);
        let users = containers.iter().filter(|found| found.is_running()).filter(uses);
        let names: BTreeSet<&String> = users.flat_map(|found| &found.volumes).map(|own| &own.name).collect();
        group.extend(wanted.extract_if(.., |other| names.contains(&other.name)));
        next += 1;
    }
    group
}

fn why_left_out(found: &ObservedVolume, projects: &[(Project, Observation)], saving: &Saving<'_>) -> Option<String> {
    if found.driver != "local" {
        return Some(format!("the driver `{}` stores it", found.driver));
    }
    if !found.options.is_empty() {
        return Some("its `driver_opts` mount a share, a disk or a path of the host".to_owned());
    }
    let mut hosts = Vec::new();
    for (project, observed) in projects {
        for service in project.services.values() {
            let mut keys = volumes::local_volumes(project, service).into_iter();
            if keys.any(|key| volumes::is_instance(project, key, found)) {
                let mut services = observed.services.iter();
                let running = services.find(|own| own.labels.get(labels::SERVICE) == Some(&service.name));
                let mut containers = observed.replica_containers();
                let container = containers.find(|own| own.service() == service.name);
                let pinned =
                    volumes::pinned_host(project, service, observed, running, saving.nodes, &mut Pins::default());
                let is_global = matches!(pinned, Ok(None));
                let host = running.and_then(|own| own.labels.get(labels::PINNED_TO));
                let host = host.or(container.map(|own| &own.host)).cloned();
                hosts.push(host.or(pinned.ok().flatten()).filter(|_| !is_global));
            }
        }
    }
    if hosts.is_empty() {
        // A project that is down, or a removed service, still owns its data.
        return (!found.labels.contains_key(labels::PROJECT)).then(|| "no project uses it".to_owned());
    }
    let is_used = hosts
        .iter()
        .any(|host| host.as_ref().is_none_or(|host| *host == found.host));
    (!is_used).then(|| "its services use the volume of another host".to_owned())
}
