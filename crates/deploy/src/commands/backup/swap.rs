//! Exchanges one copy of live data for a snapshot, with `provision/swap.sh`.

#[cfg(test)]
mod tests;

use super::Snapshot;
use super::isolated::PendingLoad;
use crate::error::{DeployError, UnattendedError};
use crate::session::Session;
use crate::session::repository::scratch::{Scratch, Tail, mount};
use hoist_compose::Service;
use hoist_engine::jobs::{self, BACKUP};
use hoist_engine::models;
use hoist_plan::backups::isolation;
use hoist_plan::data::DataSource;

const SCRIPT: &str = include_str!("../../../../../provision/swap.sh");
/// `provision/backup.sh` leaves out the folders whose names end like this.
const WORK: &str = ".hoist-restore";

/// A snapshot, and the data that it becomes.
#[derive(Debug, Clone)]
pub struct RestoredCopy {
    pub source: DataSource,
    pub snapshot: Snapshot,
    pub host: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SwapState {
    NotBegun,
    Swapping,
    /// The host still has the replaced data.
    Swapped,
}

pub(super) struct Swap<'a> {
    pub scratch: Scratch<'a>,
    pub copy: &'a RestoredCopy,
    /// Runs the steps, which so outlive this process. It also keeps the device of a volume mounted.
    container: String,
    /// The script's `DATA` and `WORK`.
    paths: [String; 2],
    work_on_host: String,
}

impl<'a> Swap<'a> {
    pub(super) async fn open(session: &'a Session, copy: &'a RestoredCopy) -> Result<Self, DeployError> {
        let (scratch, source) = (Scratch::on(session, &copy.host)?, &copy.source);
        let (engine, mut path, mut is_device) = (&scratch.engine, source.name.clone(), false);
        if !source.is_path() {
            // An engine knows a Cinder volume only after its first use.
            if engine.volume(&source.name).await?.is_none() {
                let request = isolation::volume_request(&session.project, &source.key);
                engine.create_volume(request).await?;
            }
            is_device = engine
                .volume(&source.name)
                .await?
                .is_some_and(|own| !own.options.is_empty());
            path = engine.volume_location(&source.name).await?.0;
        }
        let (parent, name) = path.rsplit_once('/').unwrap_or_default();
        let mut mounts = Vec::from_iter((!is_device).then(|| mount(&format!("{parent}/"), "/parent")));
        // In the middle of a swap, the path is missing.
        if is_device || engine.has_path(&path).await? {
            mounts.push(mount(&source.name, "/live"));
        }
        let idle = Service {
            entrypoint: Some(vec!["sleep".to_owned()]),
            command: Some(vec!["365d".to_owned()]),
            stop_signal: Some("SIGKILL".to_owned()),
            secrets: Vec::new(),
            ..session.project.services[BACKUP].clone()
        };
        let container = Box::pin(scratch.create(&idle, mounts, "none")).await?;
        engine.start_container(&container).await?;
        let mut swap = Swap {
            scratch,
            copy,
            container,
            paths: [format!("/parent/{name}"), format!("/parent/.{name}{WORK}")],
            work_on_host: format!("{parent}/.{name}{WORK}"),
        };
        if is_device || swap.step("can-rename", &[]).await?.is_empty() {
            swap.paths = ["/live".to_owned(), format!("/live/{WORK}")];
            swap.work_on_host = format!("{path}/{WORK}");
        }
        Ok(swap)
    }

    /// Runs a step of the script, and returns what it prints.
    async fn step(&self, step: &str, arguments: &[&str]) -> Result<String, DeployError> {
        let words = ["sh", "-c", SCRIPT, "swap", step, &self.paths[0], &self.paths[1]];
        let command = models::ExecConfig {
            cmd: Some(words.iter().chain(arguments).map(|&word| word.to_owned()).collect()),
            ..Default::default()
        };
        let mut output = Tail::default();
        let running = self
            .scratch
            .engine
            .exec(&self.container, command, |part| output.push(&part.bytes));
        match running.await? {
            0 => Ok(output.lines().concat()),
            _ => Err(self.copy.refusal(output.lines().join("; "))),
        }
    }

    /// Removes a restored copy unless its swap has begun. Fails if that of another snapshot has.
    pub(super) async fn reset(&self) -> Result<SwapState, DeployError> {
        match self.step("reset", &[]).await?.split_once(' ') {
            None => Ok(SwapState::NotBegun),
            Some((_, id)) if id != self.copy.snapshot.id => {
                let (volume, id) = (self.copy.source.key.clone(), format!("{id:.8}"));
                Err(UnattendedError::OtherSwap { volume, id }.into())
            }
            Some(("swapped", _)) => Ok(SwapState::Swapped),
            Some(_) => Ok(SwapState::Swapping),
        }
    }

    /// Writes the snapshot next to the live data. Returns the volume or path that shows it.
    pub(super) async fn fetch(&self) -> Result<(String, Option<PendingLoad>), DeployError> {
        let RestoredCopy { source, snapshot, .. } = self.copy;
        self.step(
            "prepare",
            &[&snapshot.id, &snapshot.bytes.unwrap_or_default().to_string()],
        )
        .await?;
        let mut place = format!("{}/new", self.work_on_host);
        if !source.is_path() {
            // Only an empty volume gets the files of the image that loads the dump.
            self.scratch.engine.make_folder(&place).await?;
            place = self.scratch.volume(&source.name, Some(&place)).await?;
        }
        let load = self.scratch.fetch(snapshot, source, &place).await?;
        Ok((place, load))
    }

    /// Brings the copy to the disk, while the services still run.
    pub(super) async fn flush(&self) -> Result<(), DeployError> {
        self.step("flush", &[]).await.map(drop)
    }

    pub(super) async fn swap(&self) -> Result<(), DeployError> {
        self.step("swap", &[]).await?;
        Ok(self.scratch.record_as_copied(&self.copy.source).await?)
    }

    /// Moves the replaced data to the repository of a session, and says how to get it back. Without one, deletes it.
    pub(super) async fn keep_replaced(&self, keeper: Option<&Session>) -> Result<(), DeployError> {
        let (Some(session), RestoredCopy { source, snapshot, host }) = (keeper, self.copy) else {
            return self.step("drop", &[]).await.map(drop);
        };
        let (key, old) = (&source.key, format!("{}/old", self.work_on_host));
        session.note(format!(
            "saving the replaced data of `{key}`, which is in {old} on {host} until then"
        ));
        let mut tags = vec![
            jobs::tag("project", &session.project.name),
            jobs::tag("volume", key),
            jobs::tag("pool", &session.project.pool.name),
            jobs::tag("cluster", &self.scratch.context.manager()?.cluster_id().await?),
        ];
        tags.extend(snapshot.is_one_of_several.then(|| jobs::tag("copy", host)));
        let action =
            format!("save the replaced data of `{key}`; the restore is done, and the same command tries this again");
        let words = ["hoist-keep", host, &tags.join(",")];
        let printed = Scratch::on(session, host)?
            .restic(&action, &words, vec![mount(&old, "/backup/data")])
            .await?;
        let id = String::from_utf8_lossy(printed.trim_ascii());
        let key = shlex::try_quote(key).unwrap_or_default();
        session.note(format!(
            "the replaced data is snapshot {id}; `hoist backup restore {key} --replace --snapshot {id}` returns to it, \
             and `hoist run --rm {BACKUP} forget --prune {id}` drops it"
        ));
        self.step("drop", &[]).await.map(drop)
    }
}

impl RestoredCopy {
    pub(super) fn refusal(&self, reason: String) -> DeployError {
        let (volume, host) = (self.source.key.clone(), self.host.clone());
        UnattendedError::NotReplaced { volume, host, reason }.into()
    }
}
