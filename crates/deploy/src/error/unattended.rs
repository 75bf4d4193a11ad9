//! Defines the errors of the commands for jobs, backups and alerts.

use hoist_engine::jobs::title;

#[derive(Debug, thiserror::Error)]
pub enum UnattendedError {
    /// `key` is that of the file.
    #[error("project `{project}` has no `{key}` on a pool")]
    NotSetUp { project: String, key: &'static str },
    #[error("the pool has no controller, or no active manager for it")]
    NoController,
    #[error("the controller has not {what} in time")]
    NoAnswer { what: String },
    #[error("{} has failed: {reason}", title(job))]
    RunFailed { job: String, reason: String },
    #[error("the message has not arrived: {}", failures.join("; "))]
    NotDelivered { failures: Vec<String> },
    #[error("restic cannot {action}:\n{output}")]
    Restic { action: String, output: String },
    #[error(
        "the repository has no backup of volume `{volume}`{}",
        at.as_ref().map(|at| format!(" from {at} or before")).unwrap_or_default()
    )]
    NoSnapshot { volume: String, at: Option<String> },
    /// `is_expected`: the pool has made backups.
    #[error("there is no repository at {repository}")]
    NoRepository { repository: String, is_expected: bool },
    #[error("`{id}` is not the id of one snapshot of these volumes")]
    UnknownSnapshot { id: String },
    /// `choices`: the descriptions of snapshots.
    #[error("it is unclear which backup of volume `{volume}` you want:\n{}", choices.join("\n"))]
    UnclearSnapshot { volume: String, choices: Vec<String> },
    #[error("`{volume}` is no volume or writable path of an active service")]
    NotLocal { volume: String, known: Vec<String> },
    #[error("volume `{volume}` is not on the disk of one host, so it is restored in place")]
    OnlyInPlace { volume: String },
    #[error("no host that answers has the copy of volume `{volume}` that the snapshot is of")]
    NothingToReplace { volume: String },
    #[error("cannot replace volume `{volume}` on {host}: {reason}")]
    NotReplaced {
        volume: String,
        host: String,
        reason: String,
    },
    #[error("the restore of snapshot {id} to volume `{volume}` has not finished")]
    OtherSwap { volume: String, id: String },
    #[error("snapshot {id} has no {part}")]
    NotInSnapshot { id: String, part: String },
    /// `all`: the arguments of a command that restores it too.
    #[error("the services also need volume `{volume}`, and would start without it")]
    AlsoMissing { volume: String, all: String },
    #[error("the data must go to host `{host}`, which has other data of its services, or a restore that has begun")]
    OtherHost { host: String },
    /// `log`: the last lines of the service or of its `load`.
    #[error(
        "service `{service}` does not work with the backup: {reason}{}",
        String::from_iter(log.iter().map(|line| format!("\n{line}")))
    )]
    Unusable {
        service: String,
        reason: String,
        log: Vec<String>,
    },
}

impl UnattendedError {
    /// Returns a hint about how to solve the problem.
    pub fn hint(&self) -> String {
        match self {
            Self::NotSetUp { key, .. } => format!("the file needs `{key}` and `x-hosts`; then run `hoist up`"),
            Self::NoAnswer { .. } => {
                "`hoist status` shows whether it runs, and whether a change holds it back".to_owned()
            }
            Self::NoController => "run `hoist up`; `hoist hosts ls` shows drained managers".to_owned(),
            Self::RunFailed { job, .. } => format!("see `hoist status` and `hoist logs {job}`"),
            Self::NotDelivered { .. } => {
                "correct `x-pool.notify` and run `hoist up`; the managers must reach the URL".to_owned()
            }
            Self::Restic { .. } => {
                "check `x-backup` and its server; `hoist run --rm hoist-backup COMMAND` runs any command of restic"
                    .to_owned()
            }
            Self::NoSnapshot { at: Some(_), .. } => {
                "`hoist backup ls` lists the backups; those of another pool need `--snapshot ID`".to_owned()
            }
            Self::NoSnapshot { .. } => {
                "`hoist backup ls` lists the backups, and `hoist backup now` makes one".to_owned()
            }
            Self::NoRepository { is_expected: true, .. } => hoist_engine::backups::REPOSITORY_HINT.to_owned(),
            Self::NoRepository { .. } => {
                "check `x-backup.repository`; the first backup, such as `hoist backup now`, creates it".to_owned()
            }
            Self::UnknownSnapshot { .. } => "`hoist backup ls` shows the ids".to_owned(),
            Self::UnclearSnapshot { .. } => "choose one with `--snapshot ID`".to_owned(),
            Self::NotLocal { known, .. } if known.is_empty() => "`--profile` includes further services".to_owned(),
            Self::NotLocal { known, .. } => format!("use one of: {}", known.join(", ")),
            Self::OnlyInPlace { .. } => {
                "add `--replace`; if the volume is gone, first run `hoist up --no-start`".to_owned()
            }
            Self::NothingToReplace { .. } => {
                "leave out `--replace` for the lost data of a host; `hoist up --no-start` creates a Cinder volume"
                    .to_owned()
            }
            Self::NotReplaced { .. } => "correct that, and run the same command again; no data is lost".to_owned(),
            Self::OtherSwap { volume, id } => {
                format!(
                    "first run `hoist backup restore {volume} --replace --snapshot {id}`, with `--from` if it had that"
                )
            }
            Self::NotInSnapshot { id, .. } => format!(
                "paths start at the top of the volume; `hoist run --rm hoist-backup ls {id}:/backup/data` lists them"
            ),
            Self::AlsoMissing { all, .. } => format!("run `hoist backup restore {all}`"),
            Self::OtherHost { .. } => "leave out `--to`; `hoist volumes move` can move the data afterwards".to_owned(),
            Self::Unusable { .. } => {
                "check its `x-backup`, and that `depends_on` has all that it needs; `--at` restores an earlier backup"
                    .to_owned()
            }
        }
    }
}
