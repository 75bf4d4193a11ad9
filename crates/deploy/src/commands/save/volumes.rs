//! Saves the local volumes and the paths with data, and pauses their containers meanwhile.
//!
//! The volumes of one container are read during one pause, so together they are as after a power
//! loss at that moment. A config lists the paused containers, so that the next run finds them if
//! this one is killed.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::omissions::Omission;
use super::{Saving, not_read};
use crate::commands::save_file::inventory::{SavedArchive, SavedSource, SavedVolume};
use crate::data::paths;
use crate::error::DeployError;
use crate::event::{ContainerProgress, ResourceKind};
use crate::state::paused_for_save;
use crate::steps::bind_copies::copied_files;
use hoist_compose::Project;
use hoist_compose::model::Volume;
use hoist_engine::error::cause_chain;
use hoist_engine::host_path::last_part;
use hoist_engine::observation::{ObservedContainer, ObservedVolume};
use hoist_engine::{Engine, EngineError, Observation, RetryPolicy, labels, retry};
use hoist_plan::data::location::Location;
use hoist_plan::data::{self, DataSource, Ties};
use hoist_plan::resources::volumes;
use hoist_plan::swarm::service_changes::is_global;

const UNPAUSING: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(200),
    longest: Duration::from_secs(2),
    attempts: u32::MAX,
    limit: Duration::from_secs(600),
};

const OTHER_HOST: &str = "its services use the volume of another host";

/// Data on one host.
pub(super) enum SavedData {
    Volume(ObservedVolume),
    Path {
        project: String,
        source: DataSource,
        /// See [`SavedSource::entries`].
        entries: serde_json::Value,
    },
}

impl SavedData {
    fn name(&self) -> &str {
        match self {
            SavedData::Volume(volume) => &volume.name,
            SavedData::Path { source, .. } => &source.name,
        }
    }

    /// Returns its path on the host, unless the engine keeps it.
    fn folder(&self) -> Option<String> {
        match self {
            SavedData::Volume(volume) => data::bound_folder(&volume.options),
            SavedData::Path { source, .. } => Some(source.name.clone()),
        }
    }

    fn is_used_by(&self, container: &ObservedContainer) -> bool {
        match self {
            SavedData::Volume(volume) => container.volumes.iter().any(|own| own.name == volume.name),
            SavedData::Path { source, .. } => container.details.writable_binds.iter().any(|own| source.overlaps(own)),
        }
    }
}

impl<'a> Saving<'a> {
    /// Returns the data to save from each host. Pauses nothing.
    pub(super) async fn choose_data(
        &mut self,
        projects: &[(Project, Observation)],
    ) -> Result<Vec<(&'a Engine, Vec<SavedData>)>, DeployError> {
        let (engines, mut chosen) = (self.engines, Vec::new());
        for engine in engines.hosts.values() {
            let mut wanted = Vec::new();
            for (project, observed) in projects {
                for (source, host) in self.data_paths(project, observed) {
                    if host == engine.name && !self.is_left_out(&source.name) {
                        wanted.push(SavedData::Path {
                            project: project.name.clone(),
                            entries: copied_files::read(engine, &source.name).await?.to_json(),
                            source,
                        });
                    }
                }
            }
            for found in engine.volumes(&[]).await? {
                if self.is_wanted(engine, &found, projects, &wanted).await? {
                    wanted.push(SavedData::Volume(found));
                }
            }
            chosen.push((engine, wanted));
        }
        Ok(chosen)
    }

    /// `others` is what has been chosen on the same host.
    async fn is_wanted(
        &mut self,
        engine: &Engine,
        found: &ObservedVolume,
        projects: &[(Project, Observation)],
        others: &[SavedData],
    ) -> Result<bool, DeployError> {
        let is_in_file =
            |(project, _): &(Project, Observation)| project.volumes.values().any(|volume| volume.name == found.name);
        if found.is_anonymous() && !projects.iter().any(is_in_file) {
            return Ok(self.anonymous.contains_key(&found.name));
        }
        let what = format!("volume `{}` on {}", found.name, found.host);
        if let Some(reason) = why_left_out(found, projects) {
            self.leave_out(format!("{what}: {reason}"));
            return Ok(false);
        }
        if self.is_left_out(&found.name) {
            return Ok(false);
        }
        let obstacle = match (data::bound_folder(&found.options), found.options.get("device")) {
            (Some(folder), _) if !engine.has_path(&folder).await? => {
                self.leave_out(format!("{what}: the host lacks its folder `{folder}`"));
                return Ok(false);
            }
            (Some(folder), _) => {
                let mut saved = others.iter().filter_map(SavedData::folder);
                let shared = saved.find(|other| data::contains(other, &folder) || data::contains(&folder, other));
                shared.map(|other| format!("its folder `{folder}` overlaps with `{other}`, which is saved"))
            }
            (None, Some(device)) => Some(format!("it mounts `{device}`, which a restore cannot create")),
            (None, None) => None,
        };
        let Some(obstacle) = obstacle else { return Ok(true) };
        let label = |name| found.labels.get(name).cloned().unwrap_or_default();
        self.cannot_save(Omission {
            project: label(labels::PROJECT),
            path: format!("volumes.{}", label(labels::VOLUME)),
            name: found.name.clone(),
            what_and_why: format!("{what}: {obstacle}"),
            remedy: "copy it with the tools of its host".to_owned(),
        });
        Ok(false)
    }

    pub(super) async fn save_data(&mut self, chosen: Vec<(&Engine, Vec<SavedData>)>) -> Result<(), DeployError> {
        for (engine, mut wanted) in chosen {
            let containers = engine.containers(&[]).await?;
            while !wanted.is_empty() {
                let group = take_group(&mut wanted, &containers);
                self.save_group(engine, &group).await?;
            }
        }
        Ok(())
    }

    /// Returns the copies of a project's paths that are data, each with its host. The paths must be
    /// examined.
    pub(super) fn data_paths(&mut self, project: &Project, observed: &Observation) -> Vec<(DataSource, String)> {
        let mut all = Vec::new();
        let mut sources = data::of_project(project);
        sources.retain(|source| source.is_path() && !source.name.contains("{{"));
        for source in sources {
            let location = Location::of(project, &source, observed);
            let ties = Ties::current(project, observed);
            let mut unpinned = project
                .services
                .values()
                .filter(|service| ties.sources(&service.name).is_empty());
            let is_spread = unpinned.any(|service| data::of_service(project, service).contains(&source));
            for copy in location.copies() {
                let reason = if !self.engines.hosts.contains_key(&copy.host) {
                    "the host does not answer"
                } else if is_spread || is_in_use(location, &copy.host) {
                    all.push((source.clone(), copy.host));
                    continue;
                } else {
                    OTHER_HOST
                };
                self.leave_out(format!(
                    "volume {} on {}: {reason}",
                    data::shown(&source.name),
                    copy.host
                ));
            }
        }
        all
    }

    async fn save_group(&mut self, engine: &Engine, group: &[SavedData]) -> Result<(), DeployError> {
        let (mut folders, mut paused) = (Vec::new(), BTreeMap::new());
        let saved = async {
            let mut archives = Vec::new();
            for data in group {
                archives.push(match data {
                    SavedData::Volume(volume) => engine.pack_volume(&engine.hold_volume(&volume.name).await?),
                    SavedData::Path { project, source, .. } => {
                        let path = paths::in_use(engine, source).await?;
                        let folder = engine.open_path(path, &format!("save {project}")).await?;
                        let archive = folder.pack(last_part(path));
                        folders.push(folder);
                        archive
                    }
                });
            }
            if !self.inventory.live {
                paused = writers(engine, group).await?;
                self.pause(engine, &paused).await?;
            }
            for (data, archive) in group.iter().zip(archives) {
                let archive = self.save_archive(ResourceKind::Volume, data.name(), archive).await?;
                self.add_to_inventory(data, &engine.name, archive);
            }
            if !self.inventory.live
                && let Some(name) = writers(engine, group).await?.values().next()
            {
                let reason = format!("container `{name}` began to run while it was read");
                return Err(not_read(&format!("volume `{}`", group[0].name()), &reason).into());
            }
            Ok(())
        };
        let saved = saved.await;
        // The users continue first, because the removal of a container can take seconds.
        let mut outcome = saved.and(self.unpause(engine, &paused).await);
        for data in group {
            if let SavedData::Volume(volume) = data {
                outcome = outcome.and(engine.release_volume(&volume.name).await.map_err(DeployError::from));
            }
        }
        for folder in folders {
            outcome = outcome.and(folder.close().await.map_err(DeployError::from));
        }
        outcome
    }

    fn add_to_inventory(&mut self, data: &SavedData, host: &str, archive: SavedArchive) {
        let (name, host) = (data.name().to_owned(), host.to_owned());
        match data {
            SavedData::Volume(volume) => {
                let mut saved = SavedVolume {
                    name,
                    host,
                    labels: volume.labels.clone(),
                    options: volume.options.clone(),
                    archive,
                };
                saved
                    .labels
                    .retain(|label, _| label == labels::IMPLICIT || !label.starts_with(labels::OWN));
                if let Some(named) = self.anonymous.get(&volume.name) {
                    saved.name.clone_from(&named.name);
                    saved.labels.clone_from(&named.labels);
                }
                self.inventory.volumes.push(saved);
            }
            SavedData::Path {
                project,
                source,
                entries,
            } => {
                let path = Path::new(&source.key);
                let (path, entries) = (path.trim_prefix(".").to_owned(), entries.clone());
                if let Some(saved) = self.inventory.projects.iter_mut().find(|saved| saved.name == *project) {
                    saved.files.push(SavedSource {
                        path,
                        host,
                        entries,
                        archive,
                    });
                }
            }
        }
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
            events.warn_with(
                format!("`{names}` may still be paused: {}", cause_chain(&error)),
                format!("Hoist tries again for {minutes} minutes; if that fails, run `hoist up`"),
            );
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

/// Returns the names of the containers that can write to this data now, by id.
async fn writers(engine: &Engine, group: &[SavedData]) -> Result<BTreeMap<String, String>, EngineError> {
    let mut users = engine.containers(&[]).await?;
    users.retain(|found| found.state == "running" && group.iter().any(|data| data.is_used_by(found)));
    Ok(users.into_iter().map(|found| (found.id, found.name)).collect())
}

/// Takes the first volume or path, and those that running containers connect it with.
fn take_group(wanted: &mut Vec<SavedData>, containers: &[ObservedContainer]) -> Vec<SavedData> {
    let mut group = vec![wanted.remove(0)];
    let mut next = 0;
    while let Some(data) = group.get(next) {
        let users: Vec<_> = containers
            .iter()
            .filter(|found| found.is_running() && data.is_used_by(found))
            .collect();
        group.extend(wanted.extract_if(.., |other| users.iter().any(|user| other.is_used_by(user))));
        next += 1;
    }
    group
}

fn why_left_out(found: &ObservedVolume, projects: &[(Project, Observation)]) -> Option<String> {
    if found.driver != "local" {
        return Some(format!("the driver `{}` stores it", found.driver));
    }
    if hoist_compose::model::cinder::is_device(found.options.get("device")) {
        return Some("Cinder stores it; use `openstack volume backup create`".to_owned());
    }
    let volume = Volume {
        driver_opts: found.options.clone().into_iter().collect(),
        ..Volume::default()
    };
    if !volume.is_local() {
        return Some("it is a share of another machine".to_owned());
    }
    if found.options.get("type").is_some_and(|kind| kind == "tmpfs") {
        return Some("it is only in memory".to_owned());
    }
    let binds = found.options.get("o").is_some_and(|flags| flags.contains("bind"));
    if binds && data::bound_folder(&found.options).is_none() {
        return Some("it binds a folder of the system".to_owned());
    }
    let mut reason = None;
    for (project, observed) in projects {
        for service in project.services.values() {
            let mut sources = data::of_service(project, service).into_iter();
            let Some(source) = sources.find(|source| volumes::is_instance(project, &source.key, found)) else {
                continue;
            };
            if is_global(service) || is_in_use(Location::of(project, &source, observed), &found.host) {
                return None;
            }
            reason = Some(OTHER_HOST.to_owned());
        }
    }
    // A project that is down, or a removed service, still owns its data.
    reason.or_else(|| (!found.labels.contains_key(labels::PROJECT)).then(|| "no project uses it".to_owned()))
}

/// Returns false for a copy that a move or a restore has left behind, or has not completed.
fn is_in_use(location: Location<'_>, host: &str) -> bool {
    let holders = location.used_holders();
    holders.is_empty()
        || holders
            .get(host)
            .is_some_and(|holder| location.absence(host, holder).is_none())
}
