//! Defines what a pool remembers of a project's backups, also after `down`, and the exit codes of
//! their steps.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::acme::digest;
use super::jobs::{BACKUP, JobState, Run};

/// The storage format of a pool with backups: their state has [`Generation`]s, and outlives the job.
pub const WITH_GENERATIONS: u32 = 5;
/// The storage format of a pool whose backups hold one moment. An older controller would copy files while they change.
pub const WITH_MOMENTS: u32 = 13;

/// The first argument of the controller's program in the step that fixes a moment.
pub const CAPTURE: &str = "capture";
/// Where the steps of a moment have the [`dump_volume`].
pub const SCRATCH: &str = "/scratch";
/// The folder in it with a [`moment_folder`] for each volume.
pub const MOMENT: &str = "/scratch/moment";
/// How often a backup tries to save data as it is at one moment.
pub const ATTEMPTS: u32 = 3;
/// The time after which paused writers continue in any case.
pub const PAUSE_LIMIT: Duration = Duration::from_secs(60);

/// The exit code if the data has changed while it was read.
pub const CHANGED: i64 = 95;
/// The exit code if a pause has reached [`PAUSE_LIMIT`].
pub const PAUSE_TOO_LONG: i64 = 96;
/// The exit code if a dump has filled the disk.
pub const DISK_FULL: i64 = 97;
/// The exit code if there is no repository.
pub const NO_REPOSITORY: i64 = 10;
/// What to do if a repository is gone.
pub const REPOSITORY_HINT: &str =
    "check `x-backup.repository` and its server, or start a new one with `hoist run --rm hoist-backup init`";

/// The data that a volume has had since it last started empty. Each has a retention of its own.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Generation {
    /// The value of the tag `generation`. The first one has 0.
    pub number: u64,
    /// The start of the last backup of any earlier generation.
    pub saved_before: Option<i64>,
}

/// Returns what is wrong with a complete snapshot, by the exit code that has judged it.
pub fn warning(code: i64) -> Option<&'static str> {
    match code {
        90 => Some("is empty"),
        91 => Some("has less than a tenth of the size of the one before"),
        92 => Some("has a dump of less than a tenth of the one before"),
        93 => Some("has an empty dump"),
        _ => None,
    }
}

/// Returns the name of the volume that passes a project's dumps and copies on to restic.
pub fn dump_volume(project: &str) -> String {
    format!("hoist-dump-{project}")
}

/// Returns the hostname of the steps on a node. They never overlap, and by this name restic knows at once that a
/// lock is that of a killed one.
pub fn machine_name(project: &str, node: &str) -> String {
    format!("{node}-{}", digest(project))
}

/// Returns the name of the folder in [`MOMENT`] for a volume or path.
pub fn moment_folder(name: &str) -> String {
    digest(name)
}

/// Returns where the step [`CAPTURE`] has a volume or path.
pub fn captured_mount(name: &str) -> String {
    format!("/live/{}", moment_folder(name))
}

impl Run {
    /// Returns which of its snapshots may lack data.
    pub fn warning(&self) -> Option<String> {
        let all = self.steps.iter().filter(|step| !step.dumps).filter_map(|step| {
            let (key, what) = (&step.copy.as_ref()?.key, warning(step.exit_code?)?);
            Some(format!("the snapshot of volume `{key}` {what}"))
        });
        all.reduce(|all, next| format!("{all}; {next}"))
    }
}

impl JobState {
    /// Returns the state of a project's backups.
    pub fn of_backups<'a>(all: &'a [JobState], project: &str) -> Option<&'a JobState> {
        all.iter().find(|state| state.project == project && state.job == BACKUP)
    }

    /// Returns whether a missing repository is a loss or a mistake, and not one that is yet to be made.
    pub fn expects_repository(&self) -> bool {
        self.had_repository || !self.saved.is_empty()
    }

    /// Returns the start of the last backup of a volume, in whichever generation.
    pub fn ever_saved(&self, key: &str) -> Option<i64> {
        self.saved
            .get(key)
            .copied()
            .or_else(|| self.generations.get(key)?.saved_before)
    }

    /// Records that a volume starts empty.
    pub fn begin_generation(&mut self, key: &str) {
        self.had_repository = self.expects_repository();
        let generation = self.generations.entry(key.to_owned()).or_default();
        generation.number += 1;
        generation.saved_before = self.saved.remove(key).or(generation.saved_before);
    }

    /// Returns what stays when the job is removed, as its snapshots do.
    pub fn without_job(&self) -> Option<JobState> {
        (self.job == BACKUP).then(|| JobState {
            schedule: String::new(),
            due: None,
            requested: false,
            current: None,
            last: None,
            missed: None,
            ..self.clone()
        })
    }
}
