//! Runs sequences of commands and faults on services with data. Each replica that starts must find
//! the marker of its predecessor, unless the operator has asked for the loss.

mod access;
mod cases;
mod causes;
mod certificates;
mod image_stores;
mod markers;
mod removals;
mod session;
mod slow_stops;
mod status;
mod unattended;

pub use session::EMPTY_POOL;

use std::sync::OnceLock;

use self::session::{Session, Step};
use super::run::{contradiction, faults};
use super::scenarios::Start;
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::Ending;
use crate::seeds::files::HOSTS;
use crate::seeds::invariants::Invariant;
use crate::seeds::run::Report;
use crate::seeds::whole_change::Calls;

/// The number of steps that a seed chooses.
const STEPS: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataScenario {
    /// A Swarm service writes to `./data`, and another one reads it.
    ProjectFolder,
    /// A container has a path of the host and a volume.
    Containers,
    /// A third service connects a volume and a path outside the project folder.
    Chain,
    /// Two replicas have a volume each.
    VolumeOnEachHost,
}

impl DataScenario {
    const ALL: [DataScenario; 4] = [
        Self::ProjectFolder,
        Self::Containers,
        Self::Chain,
        Self::VolumeOnEachHost,
    ];

    pub fn of(seed: u64) -> DataScenario {
        Self::ALL[usize::try_from(seed).unwrap() % Self::ALL.len()]
    }

    fn services(self) -> &'static str {
        match self {
            Self::ProjectFolder => {
                "db: {<<: *all, volumes: ['./data:/one']}, reader: {<<: *all, volumes: ['./data:/one:ro']}"
            }
            Self::Containers => "db: {<<: *all, x-runtime: container, volumes: ['/srv/db:/one', 'data:/two']}",
            Self::Chain => {
                "db: {<<: *all, volumes: ['../rows:/one']}, files: {<<: *all, volumes: ['data:/two']},
  backup: {<<: *all, volumes: ['../rows:/one:ro', 'data:/two:ro']}"
            }
            Self::VolumeOnEachHost => {
                "db: {<<: *all, volumes: ['data:/two'], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}"
            }
        }
    }

    fn volumes(self) -> &'static [&'static str] {
        match self {
            Self::ProjectFolder => &["./data"],
            Self::Containers => &["/srv/db", "data"],
            Self::Chain => &["../rows", "data"],
            Self::VolumeOnEachHost => &["data"],
        }
    }

    /// Returns three hosts on which the services run, and an operator who has saved them.
    fn start(self) -> &'static Start {
        static ALL: [OnceLock<Start>; DataScenario::ALL.len()] = [const { OnceLock::new() }; _];
        ALL[self as usize].get_or_init(|| Session::after(&session::EMPTY_POOL, self, &[Step::Up, Step::Save]))
    }
}

pub fn run(seed: u64) -> Report<DataScenario> {
    let scenario = DataScenario::of(seed);
    in_virtual_time(Box::pin(run_steps(seed, scenario, scenario.start())))
}

async fn run_steps(seed: u64, scenario: DataScenario, start: &Start) -> Report<DataScenario> {
    let (mut random, mut session) = (fastrand::Rng::with_seed(seed), Session::new(start, scenario, seed));
    let pool = session.machines.pool.clone();
    let mut violations = Vec::new();
    for _ in 0..STEPS {
        let step = choose(&session, &mut random);
        if random.u8(..8) == 0 {
            session.power_off(session.host_of_db()).await;
        } else if random.bool() {
            let mut faults = faults(
                if matches!(step, Step::Move(..) | Step::Restore) {
                    120
                } else {
                    20
                },
                &mut random,
            );
            (faults.after, faults.limit) = (faults.after + pool.changes(), faults.limit + pool.injected().len());
            pool.inject(faults);
        }
        let (calls, injected) = (Calls::of(&pool), pool.injected().len());
        if session.run(step).await == Ending::Hung {
            violations.push((Invariant::Ends, format!("{step:?}")));
        }
        // A fault can cost a command its lock.
        let unlocked = calls.without_lock().filter(|_| pool.injected().len() == injected);
        violations.extend(unlocked.map(|found| (Invariant::WholeChange, format!("{step:?}: {found}"))));
    }
    // After a partition, Swarm alone starts the next replica.
    if !pool.injected().contains(&hoist_simulated_engine::Fault::Partition) {
        let written = pool.with(|state| state.second_writers());
        violations.extend(written.into_iter().map(|source| (Invariant::OneWriter, source)));
    }
    let (after_faults, project) = (Start::of(&session.machines, session.state.path()), session.project());
    let way_on = if random.bool() { Step::Restore } else { Step::StartEmpty };
    violations.extend(
        follow_hints(&mut session, way_on)
            .await
            .err()
            .map(|error| (Invariant::Converges, error)),
    );
    violations.extend(
        session
            .markers
            .problems
            .iter()
            .map(|problem| (Invariant::KeepsData, problem.clone())),
    );
    violations.extend(
        contradiction(&after_faults, &project)
            .await
            .map(|found| (Invariant::OneVerdict, found)),
    );
    Report {
        seed,
        scenario,
        faults: pool.injected(),
        outcomes: Vec::new(),
        calls: pool.calls(),
        checks: pool.with(|state| state.marker_reads().len() as u64),
        violations,
        trace: pool.trace(),
    }
}

fn choose(session: &Session, random: &mut fastrand::Rng) -> Step {
    let (any, own) = (random.choice(HOSTS).unwrap(), session.host_of_db());
    let host = if random.u8(..3) == 0 { any } else { own };
    let volume = *random.choice(session.scenario.volumes()).unwrap();
    match random.u8(..16) {
        0..=2 => Step::Up,
        3..=8 if session.has_erased && random.bool() => random.choice([Step::Restore, Step::StartEmpty]).unwrap(),
        3..=6 => Step::Move(volume, any),
        7 | 8 => Step::Drain(host),
        9 => Step::Rebalance,
        10 => Step::Down,
        11 => random.choice([Step::DownWithVolumes, Step::Scale(0)]).unwrap(),
        12 | 13 => random.choice([Step::Remove(host), Step::UpWithout(host)]).unwrap(),
        _ => Step::Erase(host),
    }
}

/// Does what the errors of `up` advise, until all replicas have started once more.
async fn follow_hints(session: &mut Session, way_on: Step) -> Result<(), String> {
    let mut last = String::new();
    for _ in 0..STEPS + 3 {
        let Ending::Failed(error) = session.run(Step::Up).await else {
            return Ok(());
        };
        let named = |before: &str| {
            HOSTS
                .into_iter()
                .find(|host| error.contains(&format!("{before}`{host}`")))
        };
        let drained = HOSTS.into_iter().find(|host| session.is_drained(host));
        let step = match (drained, named("` to ")) {
            (Some(host), _) => Step::Activate(host),
            (_, Some(host)) if error != last => Step::Move(session.scenario.volumes()[0], host),
            _ if error.contains("a restore has not finished") => Step::Restore,
            // `down --volumes` was interrupted.
            _ if error.contains("was deleted on") && error != last => Step::DownWithVolumes,
            _ if error.contains("which is gone") && session.has_erased => {
                if error == last {
                    Step::StartEmpty
                } else {
                    way_on
                }
            }
            _ => return Err(error),
        };
        session.run(step).await;
        if drained.is_none() {
            last = error;
        }
    }
    Err(last)
}
