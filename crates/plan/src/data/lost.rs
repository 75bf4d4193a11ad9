//! Describes data that a service cannot use, and the ways on.

use std::collections::BTreeMap;
use std::fmt;

use super::DataSource;
use super::location::Location;
use crate::shell::word;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::data_records::DataRecord;
use hoist_engine::jobs::{JobState, backup_age};

/// Why the data on a host cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Absence {
    Gone,
    /// Another machine has the name of the host.
    Replaced,
    /// The host may come back.
    Down,
    /// The machine runs, but its engine does not work in the cluster.
    Hung,
    Drained,
    /// A restore to this host was interrupted.
    Restoring,
    /// No record says where the data is, and the host does not answer.
    Unknown,
}

impl Absence {
    /// Returns whether the host may come back with the data.
    pub(crate) fn may_pass(self) -> bool {
        matches!(self, Absence::Down | Absence::Hung)
    }
}

/// The volumes and paths of a service on a host that cannot provide them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostData {
    pub service: String,
    /// See [`DataSource::key`].
    pub volumes: Vec<String>,
    pub host: String,
    pub absence: Absence,
    /// Those that `x-backup` covers, and the age of their last backup in words. No keys: it is the first data of a preview.
    pub backup: Option<Box<(Vec<String>, String)>>,
}

/// Returns [`LostData::backup`].
pub(super) fn backup(project: &Project, observed: &Observation, keys: &[String]) -> Option<Box<(Vec<String>, String)>> {
    let is_unfinished =
        |record: &DataRecord| keys.contains(&record.key) && record.holders.values().any(|own| own.incomplete);
    let source = project.environment.preview.as_ref().and_then(|own| own.data.as_ref());
    if let Some(name) = source.filter(|_| observed.data_records.iter().any(is_unfinished)) {
        return Some(Box::new((Vec::new(), format!("its data comes from `{name}`"))));
    }
    let (sources, own) = (crate::backups::sources(project), &observed.unattended);
    let keys = Vec::from_iter(
        sources
            .into_iter()
            .map(|source| source.key)
            .filter(|key| keys.contains(key)),
    );
    let age = match JobState::last_backup(&own.states, &project.name, &keys) {
        None => "`hoist backup ls` shows the backups".to_owned(),
        saved => backup_age(saved, own.now),
    };
    (!keys.is_empty()).then(|| Box::new((keys, age)))
}

impl fmt::Display for LostData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LostData { service, host, .. } = self;
        let (is, was) = if self.volumes.len() == 1 {
            ("is", "was")
        } else {
            ("are", "were")
        };
        let (verb, state) = match self.absence {
            Absence::Gone => (was, "which is gone"),
            Absence::Replaced => (was, "which is gone; a new machine has its name"),
            Absence::Down => (was, "which is gone or down"),
            Absence::Hung => (is, "which runs, but whose engine does not answer the cluster"),
            Absence::Drained => (is, "which is drained"),
            Absence::Restoring => (is, "where a restore has not finished"),
            Absence::Unknown => ("may be", "which does not answer"),
        };
        let volumes = super::listed(&self.volumes);
        write!(f, "{volumes} of service `{service}` {verb} on host `{host}`, {state}")?;
        self.backup.as_deref().map_or(Ok(()), |(_, age)| write!(f, "; {age}"))
    }
}

impl LostData {
    fn is_first_data(&self) -> bool {
        self.backup.as_ref().is_some_and(|own| own.0.is_empty())
    }

    pub fn restore_command(&self) -> String {
        if self.is_first_data() {
            return "hoist up".to_owned();
        }
        if let Some((keys, _)) = self.backup.as_deref() {
            return format!(
                "hoist backup restore {}",
                Vec::from_iter(keys.iter().map(|key| word(key))).join(" ")
            );
        }
        self.command("restore FILE --identity KEY", "--volume")
    }

    pub fn engine_restart_command(&self) -> String {
        format!("hoist hosts ssh {} sudo systemctl restart docker", word(&self.host))
    }

    pub fn start_empty_command(&self) -> String {
        self.command("up", "--start-empty")
    }

    fn command(&self, command: &str, option: &str) -> String {
        let options = self.volumes.iter().map(|key| format!(" {option} {}", word(key)));
        format!("hoist {command}{}", options.collect::<String>())
    }

    /// Returns the ways on.
    pub fn hint(&self) -> String {
        let (restore, empty) = (self.restore_command(), self.start_empty_command());
        let ways = format!("restore a backup with `{restore}`, or start without the data with `{empty}`");
        match self.absence {
            Absence::Restoring if self.is_first_data() => format!("run `{restore}`, which repeats the restore"),
            Absence::Gone | Absence::Replaced | Absence::Restoring => ways,
            Absence::Down | Absence::Unknown => format!("start the host; if it is lost, {ways}"),
            Absence::Hung => format!(
                "the data is not lost; restart the engine with `{}`, or find the cause with `hoist doctor`",
                self.engine_restart_command()
            ),
            Absence::Drained => format!(
                "run `hoist hosts activate {}`, or `hoist volumes move {} HOST`",
                word(&self.host),
                word(self.volumes.first().map_or("VOLUME", String::as_str))
            ),
        }
    }
}

/// Returns the data of a project that is on hosts that are gone or down. For a project without a
/// file, the records alone say what it has.
pub fn lost(project: &Project, observed: &Observation) -> Vec<LostData> {
    let completed = super::implicit::complete(project, observed, None);
    let project = completed.as_ref().unwrap_or(project);
    let mut sources = super::of_project(project);
    if project.services.is_empty() {
        sources.extend(observed.data_records.iter().map(DataSource::of_record));
    }
    let mut found: BTreeMap<(String, String, Absence), Vec<String>> = BTreeMap::new();
    for source in sources
        .iter()
        .filter(|source| !super::pins::is_in_memory(project, source))
    {
        let location = Location::of(project, source, observed);
        for (host, holder) in location.holders() {
            let Some(absence) = location.absence(&host, &holder) else {
                continue;
            };
            for service in holder.services {
                let volumes = found.entry((service, host.clone(), absence)).or_default();
                volumes.push(source.key.clone());
            }
        }
    }
    let lost = found.into_iter().map(|((service, host, absence), volumes)| LostData {
        backup: backup(project, observed, &volumes),
        service,
        volumes,
        host,
        absence,
    });
    lost.collect()
}
