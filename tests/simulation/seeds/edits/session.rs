//! Runs the steps of one operator. After each command, the replicas write a row and read all rows.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hoist::deploy::commands::down::{DownOptions, down};
use hoist::deploy::commands::{history, lifecycle, manage_hosts, up};
use hoist::deploy::{DeployError, Operator};
use hoist::plan::{Intent, PlanError, UpOptions};
use hoist_compose::Project;
use hoist_plan::hazard::{Acceptance, Hazard};
use hoist_simulated_engine::{Snapshot, State, VirtualPool};
use serde_json::Value;
use tempfile::TempDir;

use super::file::{ComposeFile, Edit, Storage};
use crate::deploy::{self, Failure};
use crate::seeds::aged_pool::state_directory;
use crate::seeds::commands::{all_services, operator};
use crate::seeds::invariants::{Invariant, Violation};
use crate::seeds::observed::{self, Container, Summary, items, text};

/// A command that runs longer than this, in virtual time, counts as one that never ends.
const LONGEST: Duration = Duration::from_secs(1800);
/// A file that only the first checkout has in `./uploads`.
const UPLOAD: &str = "photo";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Up,
    /// An edit and `up`. After a refusal, the operator takes the edit back.
    Edit(Edit),
    /// `up` from now on in another folder, whose `./uploads` has only `.gitkeep`.
    UpFromClone,
    /// The command with which the last refusal has offered to accept its loss.
    Accept,
    Scale(u64),
    Restart,
    /// `rollback --to` the previous revision.
    Rollback,
    /// `hosts drain` for the host of a replica, and then `hosts activate`.
    Drain,
    /// `stop`, `start`, which has the outcome, and `up`.
    StopAndStart,
    DownAndUp,
    /// The same, with a `docker volume rm` between them.
    DeleteVolume,
    /// No command: the process of a replica is killed.
    Crash,
    /// No command: the file loses `x-shared`, so a replica has data in an anonymous volume.
    Unshare,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Done,
    Refused,
}

/// An `up` that was refused.
struct Refusal {
    file: ComposeFile,
    /// The options that its hazards name; `None` if one names none.
    accepting: Option<UpOptions>,
}

pub struct Session {
    pub pool: VirtualPool,
    pub file: ComposeFile,
    /// The number of rows that replicas have read.
    pub reads: u64,
    state: TempDir,
    checkouts: TempDir,
    folder: PathBuf,
    /// The files that the service must have. Each contains its name.
    rows: Vec<String>,
    written: usize,
    refusal: Option<Refusal>,
    /// Earlier revisions belong to data that the operator has given up.
    first_revision: u64,
    steps: Vec<Step>,
    commands: usize,
}

impl Session {
    pub fn new(start: &Snapshot, file: ComposeFile, seed: u64) -> Session {
        // Calls name the random folder of the checkouts, so their latency must not depend on them.
        let pool = VirtualPool::new(start, seed, 300..=300);
        pool.note(format_args!("the file is\n{}", file.text()));
        let mut session = Session {
            pool,
            file,
            reads: 0,
            state: state_directory(),
            checkouts: TempDir::new().unwrap(),
            folder: PathBuf::new(),
            rows: Vec::new(),
            written: 0,
            refusal: None,
            first_revision: 0,
            steps: Vec::new(),
            commands: 0,
        };
        session.check_out();
        if file.storage == Storage::Folder {
            std::fs::write(session.folder.join("uploads").join(UPLOAD), UPLOAD).unwrap();
            session.rows.push(UPLOAD.to_owned());
        }
        session
    }

    pub fn can_accept(&self) -> bool {
        // Simulated hosts share no files of an NFS server, so no further step could find them.
        let is_possible = |refusal: &Refusal| refusal.accepting.is_some() && !refusal.file.on_nfs;
        self.refusal.as_ref().is_some_and(is_possible)
    }

    pub fn has_volume(&self) -> bool {
        !self.volumes().is_empty()
    }

    pub fn previous_revision(&self) -> Option<u64> {
        let previous = self.revisions().into_iter().nth_back(1)?;
        (previous >= self.first_revision).then_some(previous)
    }

    /// Runs a step that must have this outcome.
    pub async fn expect(&mut self, step: Step, expected: Outcome) -> Result<(), Violation> {
        let outcome = self.run(step).await?;
        if outcome != expected {
            return Err(self.violation(Invariant::DoneOrRefused, &format!("{outcome:?}, not {expected:?}")));
        }
        Ok(())
    }

    pub async fn run(&mut self, step: Step) -> Result<Outcome, Violation> {
        self.steps.push(step);
        self.pool.note(format_args!("step {step:?}"));
        let refusal = self.refusal.take();
        let outcome = match step {
            Step::Up => self.up(self.file, &UpOptions::default()).await?,
            Step::Edit(edit) => self.up(self.file.after(edit), &UpOptions::default()).await?,
            Step::UpFromClone => {
                self.check_out();
                self.up(self.file, &UpOptions::default()).await?
            }
            Step::Accept => self.accept(refusal).await?,
            Step::Scale(count) => self.scale(count).await?,
            Step::Restart => {
                let options = lifecycle::RestartOptions::default();
                self.command(async |project, operator| {
                    lifecycle::restart(&all_services(project), operator, &options).await
                })
                .await?
            }
            Step::Rollback => {
                let number = self.previous_revision().expect("the project has two revisions");
                self.command(async |project, operator| history::roll_back_to(project, operator, number.into()).await)
                    .await?
            }
            Step::Drain => self.drain().await?,
            Step::StopAndStart => self.stop_and_start().await?,
            Step::Unshare => {
                self.file.is_shared = false;
                Outcome::Done
            }
            Step::DownAndUp => self.down_and_up(BTreeSet::new()).await?,
            Step::DeleteVolume => self.down_and_up(self.volumes()).await?,
            Step::Crash => {
                let replica = &self.replicas()[0];
                let killed = self.pool.with(|state| state.kill_process(replica.host, &replica.id));
                killed.unwrap();
                observed::settle(&self.pool).await;
                self.check_data()?;
                Outcome::Done
            }
        };
        if outcome == Outcome::Done && self.replicas().is_empty() {
            return Err(self.violation(Invariant::TrueSuccess, "no replica runs"));
        }
        Ok(outcome)
    }

    /// Continues in a new clone of the project's repository.
    fn check_out(&mut self) {
        self.folder = self.checkouts.path().join(format!("{}/shop", self.steps.len()));
        std::fs::create_dir_all(self.folder.join("uploads")).unwrap();
        std::fs::write(self.folder.join("uploads/.gitkeep"), "").unwrap();
    }

    async fn up(&mut self, file: ComposeFile, options: &UpOptions) -> Result<Outcome, Violation> {
        let before = std::mem::replace(&mut self.file, file);
        let outcome = self
            .command(async |project, operator| up::up(project, operator, options).await)
            .await?;
        match outcome {
            Outcome::Done => self.check_replicas(file.replicas)?,
            Outcome::Refused => self.file = before,
        }
        Ok(outcome)
    }

    async fn accept(&mut self, refusal: Option<Refusal>) -> Result<Outcome, Violation> {
        let Some(Refusal {
            file,
            accepting: Some(options),
        }) = refusal
        else {
            return Err(self.violation(Invariant::DoneOrRefused, "no refusal has named an option"));
        };
        self.rows.clear();
        let outcome = self.up(file, &options).await?;
        self.first_revision = self.revisions().pop().unwrap_or_default();
        Ok(outcome)
    }

    async fn scale(&mut self, count: u64) -> Result<Outcome, Violation> {
        let replicas = BTreeMap::from([(self.file.service(), count)]);
        let intent = Intent::Scale {
            replicas: replicas.clone(),
            no_deps: false,
        };
        let outcome = self
            .command(async |project, operator| up::scale(project, operator, &replicas, &intent).await)
            .await?;
        if outcome == Outcome::Done {
            self.check_replicas(count)?;
        }
        Ok(outcome)
    }

    async fn drain(&mut self) -> Result<Outcome, Violation> {
        let hosts = [self.replicas()[0].host.to_owned()];
        let outcome = self
            .command(async |project, operator| manage_hosts::drain(&project, operator, &hosts).await)
            .await?;
        self.command(async |project, operator| manage_hosts::activate(&project, operator, &hosts).await)
            .await?;
        Ok(outcome)
    }

    async fn stop_and_start(&mut self) -> Result<Outcome, Violation> {
        let options = lifecycle::StopOptions::default();
        self.command(async |project, operator| lifecycle::stop(&all_services(project), operator, &options).await)
            .await?;
        let outcome = self
            .command(async |project, operator| lifecycle::start(&all_services(project), operator, false).await)
            .await?;
        self.up(self.file, &UpOptions::default()).await?;
        Ok(outcome)
    }

    async fn down_and_up(&mut self, deleted: BTreeSet<(&str, String)>) -> Result<Outcome, Violation> {
        self.command(async |project, operator| down(project, operator, DownOptions::default()).await)
            .await?;
        for (host, volume) in deleted {
            let target = format!("/volumes/{volume}?force=1");
            let removed = self
                .pool
                .with(|state| state.send(host, "DELETE", &target, &Value::Null));
            removed.unwrap();
        }
        self.up(self.file, &UpOptions::default()).await
    }

    /// Runs a command with the current file, and checks the invariants after it.
    async fn command(
        &mut self,
        work: impl AsyncFnOnce(Arc<Project>, &Operator) -> Result<(), DeployError>,
    ) -> Result<Outcome, Violation> {
        let path = self.folder.join("compose.yaml");
        let project = deploy::load_from(&self.folder, &path, &self.file.project(), &self.file.text());
        self.commands += 1;
        let operator = Operator {
            user: format!("op{}", self.commands),
            ..operator(self.state.path())
        };
        let before = self.pool.with(everything);
        let work = tokio::time::timeout(LONGEST, Box::pin(work(Arc::new(project), &operator)));
        let ending = self.pool.client(&operator.user).run(work).await;
        operator.interrupt.cancel();
        observed::settle(&self.pool).await;
        let outcome = match ending {
            Some(Ok(Ok(()))) => Outcome::Done,
            Some(Ok(Err(error))) => {
                self.check_refusal(error, &before)?;
                Outcome::Refused
            }
            _ => return Err(self.violation(Invariant::Ends, "the command does not end")),
        };
        self.check_data()?;
        Ok(outcome)
    }

    fn check_refusal(&mut self, error: DeployError, before: &Summary) -> Result<(), Violation> {
        let Some(hazards) = hazards(&error) else {
            return Err(self.violation(Invariant::DoneOrRefused, &Failure::Execute(error).to_string()));
        };
        for hazard in &hazards {
            self.pool.note(format_args!("refused: {hazard}; {}", hazard.hint()));
        }
        if let Some(changes) = observed::difference(&self.pool.with(everything), before) {
            return Err(self.violation(Invariant::DoneOrRefused, &format!("refused after changes: {changes}")));
        }
        self.refusal = Some(Refusal {
            file: self.file,
            accepting: accepting(&hazards),
        });
        Ok(())
    }

    fn check_replicas(&self, expected: u64) -> Result<(), Violation> {
        let service = self.file.service();
        let replicas = self.replicas();
        let running = replicas.iter().filter(|replica| replica.service == service).count();
        if running as u64 != expected {
            return Err(self.violation(Invariant::TrueSuccess, &format!("{running} of {expected} replicas run")));
        }
        Ok(())
    }

    /// Lets each replica write a row, and then read all rows.
    fn check_data(&mut self) -> Result<(), Violation> {
        let shared = self.pool.with(|state| state.shared_writes().clone());
        if let Some(write) = shared
            .iter()
            .find(|write| self.file.is_database || write.first != write.second)
        {
            return Err(self.violation(Invariant::OneServer, &format!("{write:?}")));
        }
        let target = self.file.target();
        let mut replicas = self.replicas();
        // A rollback can lead to a version that has no data yet. The rows must be back with the mount.
        replicas.retain(|replica| self.mount(replica).is_some());
        for replica in &replicas {
            self.written += 1;
            let row = format!("row-{}", self.written);
            let path = format!("{target}/{row}");
            self.pool
                .with(|state| state.write_in_container(replica.host, &replica.id, &path, &row));
            self.rows.push(row);
            self.write_version(replica);
        }
        for Container { id, host, service, .. } in &replicas {
            self.reads += self.rows.len() as u64;
            let missing: Vec<&String> = self.pool.with(|state| {
                let reads = |row: &str| state.read_in_container(host, id, &format!("{target}/{row}"));
                let rows = self.rows.iter();
                rows.filter(|row| reads(row) != Some(row.as_bytes())).collect()
            });
            if !missing.is_empty() {
                return Err(self.violation(
                    Invariant::KeepsWrites,
                    &format!("`{service}` on {host} lacks {missing:?}"),
                ));
            }
        }
        Ok(())
    }

    /// PostgreSQL writes its major version to a new folder of data.
    fn write_version(&self, replica: &Container) {
        if !self.file.is_database {
            return;
        }
        let major = self.file.major;
        let path = format!("{}/PG_VERSION", self.file.target());
        self.pool.with(|state| {
            if state.read_in_container(replica.host, &replica.id, &path).is_none() {
                state.write_in_container(replica.host, &replica.id, &path, &format!("{major}\n"));
            }
        });
    }

    /// Returns the running replicas of the project, also those of a former name of its service.
    fn replicas(&self) -> Vec<Container> {
        let mut all = self
            .pool
            .with(|state| observed::containers(state, &self.file.project()));
        all.retain(|container| container.is_running);
        all
    }

    /// Returns the *MountPoint* with the data of a replica.
    fn mount(&self, replica: &Container) -> Option<Value> {
        let target = format!("/containers/{}/json", replica.id);
        let report = self
            .pool
            .with(|state| state.send(replica.host, "GET", &target, &Value::Null));
        let mut mounts = items(report.unwrap()["Mounts"].take()).into_iter();
        mounts.find(|mount| mount["Destination"] == self.file.target())
    }

    /// Returns the hosts and names of the volumes with the data.
    fn volumes(&self) -> BTreeSet<(&'static str, String)> {
        let volume = |replica: &Container| {
            let mount = self.mount(replica).filter(|mount| mount["Type"] == "volume")?;
            Some((replica.host, text(&mount["Name"])))
        };
        self.replicas().iter().filter_map(volume).collect()
    }

    fn revisions(&self) -> Vec<u64> {
        let all = self
            .pool
            .with(|state| observed::revisions_of(state, &self.file.project()));
        all.into_keys().collect()
    }

    fn violation(&self, invariant: Invariant, problem: &str) -> Violation {
        (invariant, format!("after {:?}: {}", self.steps, problem.trim_end()))
    }
}

/// Describes what a refused command must leave as it is.
fn everything(state: &mut State) -> Summary {
    let mut all = observed::summary(state);
    for task in items(observed::of_cluster(state, "/tasks").unwrap()) {
        all.insert(format!("task {}", text(&task["ID"])), task["DesiredState"].clone());
    }
    all
}

/// Returns `None` if the error is more than a refusal for hazards.
fn hazards(error: &DeployError) -> Option<Vec<&Hazard>> {
    let DeployError::Plan(errors) = error else {
        return None;
    };
    let hazards = errors.iter().map(|located| match &located.error {
        PlanError::Hazard(hazard) => Some(&**hazard),
        _ => None,
    });
    hazards.collect()
}

/// Reads the options of `up` from the commands that hazards offer.
fn accepting(hazards: &[&Hazard]) -> Option<UpOptions> {
    let mut options = UpOptions::default();
    for hazard in hazards {
        let Some(Acceptance::Option { command, .. }) = &hazard.acceptance else {
            return None;
        };
        let words = shlex::split(command).unwrap();
        let mut words = words.iter().map(String::as_str);
        while let Some(word) = words.next() {
            match word {
                "hoist" | "up" => {}
                "--start-empty" => options.start_empty.push(words.next().unwrap().to_owned()),
                "--recreate-volumes" => options.recreate_volumes = true,
                "-V" | "--renew-anon-volumes" => options.renew_volumes = true,
                _ => panic!("what does `{word}` accept in `{command}`?"),
            }
        }
    }
    Some(options)
}
