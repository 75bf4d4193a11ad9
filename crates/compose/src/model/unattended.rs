//! Defines what a pool does by itself: jobs, backups and alerts.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::FileSource;

/// The `triggers` of an entry of `jobs`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Job {
    /// A cron expression. `None`: only `hoist run` starts the job.
    pub schedule: Option<String>,
    /// The zone of the expression; by default `UTC`.
    pub timezone: String,
    /// `x-timeout`: the time after which a run is stopped.
    pub timeout: Option<Duration>,
    /// `missed_fires: one`, or `x-catch-up`: whether one run makes up for the missed ones.
    pub catch_up: bool,
    /// `None` for a `schedule` that is a string: a run then waits a few minutes for the one before.
    pub concurrency: Option<Concurrency>,
    /// `manual: false`: whether `hoist run` must not start the job.
    pub is_only_scheduled: bool,
}

/// What happens to a run that becomes due while the one before is in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Concurrency {
    /// It is skipped.
    Forbid,
    /// It starts when that one has ended.
    Queue,
}

/// The settings of `x-backup` that are no attributes of the job [`BACKUP`](crate::jobs::BACKUP).
/// They also cover inactive services. Data has the name of its volume, or the source of its mount.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Backup {
    /// As restic names it. It has no password.
    pub repository: String,
    /// The numbers of backups to keep, by period. Empty: all stay.
    pub keep: BTreeMap<String, u64>,
    /// The extended options of restic, as in its `--option`.
    pub options: BTreeMap<String, String>,
    /// Whether writers may be paused, so that files are saved as they are at one moment.
    pub pause: bool,
    /// The data with `x-backup: false`.
    pub skipped: Vec<String>,
    /// Sorted by service.
    pub dumps: Vec<Dump>,
}

/// The `x-backup` of a service.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Dump {
    /// The service in whose container both commands run, through `sh`.
    pub service: String,
    /// The data that the dump belongs to.
    pub volume: String,
    /// `dump`: runs before the files are copied. The backup has its output.
    pub command: String,
    /// `load`: reads that output into a service without data. `None`: a restore writes the files.
    pub load: Option<String>,
}

impl Dump {
    /// Returns the variable of the backup job that has [`Self::command`].
    pub fn variable(&self) -> String {
        format!("DUMP_{}", self.service)
    }
}

/// What `x-pool` gives the controller in a secret: `notify`, `heartbeat`, `metrics`, `dns` and
/// `acme.external_account`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Notify {
    /// Where each URL comes from, with its `format`.
    pub webhooks: Vec<(FileSource, String)>,
    /// Where the URL comes from that is called every minute.
    pub heartbeat: Option<FileSource>,
    /// Where the token for the metrics comes from.
    pub metrics: Option<FileSource>,
    /// The zones whose records the pool keeps.
    pub zones: Vec<DnsZone>,
    /// The id of the key that the CA has given, and where the key comes from.
    pub external_account: Option<(String, FileSource)>,
}

impl Notify {
    /// Returns where all of its secrets come from.
    pub fn sources(&mut self) -> impl Iterator<Item = &mut FileSource> {
        let urls = self.webhooks.iter_mut().map(|(own, _)| own).chain(&mut self.heartbeat);
        urls.chain(&mut self.metrics)
            .chain(self.zones.iter_mut().flat_map(|zone| &mut zone.secret))
            .chain(self.external_account.iter_mut().map(|(_, key)| key))
    }
}

/// An entry of `x-pool.dns`.
#[derive(Debug, Clone, PartialEq)]
pub struct DnsZone {
    /// In lower case, without a final dot.
    pub name: String,
    /// `rfc2136`, `cloudflare` or `designate`.
    pub provider: String,
    /// The primary name server for `rfc2136`, with a port.
    pub server: Option<String>,
    /// `None` for `designate`, which uses the cloud's login.
    pub secret: Option<FileSource>,
}
