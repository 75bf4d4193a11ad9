//! The scenarios, each with the state before it and its result without faults.

use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

use hoist_simulated_engine::{Snapshot, State};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::aged_pool::{self, REVISIONS, WITH_SHOP, WITHOUT_SHOP};
use super::backups;
use super::commands::{Command, Invocation};
use super::dry_runs::DryRun;
use super::files::{Addition, File, HOSTS, Health, Shop, WEB, WORKERS};
use super::observed::{self, Summary};
use super::whole_change::Calls;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scenario {
    FirstUp,
    UpStartFirst,
    UpStopFirst,
    ScaleUp,
    ScaleDown,
    Upgrade,
    UpUpgrade,
    Confirm,
    Rollback,
    RollbackTo,
    Drain,
    Rebalance,
    MoveVolume,
    Down,
    TwoOperators,
    TwentyOperators,
    UpHealthy,
    UpUnhealthy,
    Stop,
    Start,
    OneEngineFirstUp,
    OneEngineUp,
    OneEngineUnhealthy,
    OneEngineDown,
    Resume,
    RollbackCancelled,
    RollbackPaused,
    UpAfterPause,
    UpWithHooks,
    UpWithJobs,
    Restart,
    Remove,
    FirstRoute,
    ChangedRoutes,
    RemovedRoute,
    UpgradeWithRoute,
    RollbackOfRoutes,
    DownWithRoute,
    DownWithImages,
    Activate,
    Save,
    Restore,
    UpWithRoute,
    UpFailingRoute,
    RollbackAfterFailure,
    UpSlowRoute,
}

/// What a scenario needs, computed once for all its seeds.
pub struct Prepared {
    pub before: Snapshot,
    pub file: File,
    pub command: Command,
    pub revisions_before: BTreeMap<u64, Value>,
    /// The result without faults.
    pub after: Summary,
    /// The number of calls that are no queries.
    pub changes: u64,
    /// How the changes without faults differ from their dry run.
    pub unplanned: Option<String>,
    /// The same for its calls.
    pub outside_plan: Option<String>,
    pub running_after: BTreeMap<String, usize>,
    pub revisions_after: BTreeMap<u64, Value>,
}

const OLD: Shop = Shop {
    version: 0,
    release: 0,
    stops_first: false,
    has_next: false,
    health: Health::Unchecked,
    addition: Addition::Nothing,
    on_one_engine: false,
};
const NEW: Shop = Shop { version: 1, ..OLD };
const ON_ONE_ENGINE: Shop = Shop {
    health: Health::Passes,
    on_one_engine: true,
    ..OLD
};

impl Scenario {
    /// Returns the scenario of a seed. Those that share much of their preparation have seeds with the
    /// same remainder by 4, so that one test runs them.
    pub fn of(seed: u64) -> Scenario {
        use Scenario::*;
        let all = [
            [FirstUp, UpUpgrade, Drain, Upgrade],
            [UpStartFirst, Confirm, Rebalance, ScaleDown],
            [UpStopFirst, Rollback, MoveVolume, Down],
            [ScaleUp, RollbackTo, TwoOperators, TwoOperators],
        ];
        let further = [
            [OneEngineFirstUp, UpHealthy, UpUnhealthy, Stop],
            [OneEngineUp, OneEngineUnhealthy, OneEngineDown, Start],
        ];
        let rarest = [
            [UpWithHooks, Resume, RollbackPaused, Restart],
            [UpWithJobs, RollbackCancelled, UpAfterPause, Remove],
        ];
        let published = [
            [FirstRoute, ChangedRoutes, Activate, UpgradeWithRoute],
            [RemovedRoute, RollbackOfRoutes, DownWithImages, DownWithRoute],
        ];
        let released = [UpWithRoute, UpFailingRoute, RollbackAfterFailure, UpSlowRoute];
        match seed % 128 {
            // This one costs as much as twenty others.
            15 => TwentyOperators,
            50 | 82 => Save,
            54 | 90 => Restore,
            32..40 | 64..72 | 96..104 => further.as_flattened()[(seed % 8) as usize],
            40..48 | 104..112 => rarest.as_flattened()[(seed % 8) as usize],
            72..80 | 120..128 => published.as_flattened()[(seed % 8) as usize],
            20..24 | 112..116 => released[(seed % 4) as usize],
            _ => all.as_flattened()[(seed % 16) as usize],
        }
    }

    /// Returns the commands that other operators run at the same time.
    pub fn rivals(self, random: &mut fastrand::Rng) -> Vec<(File, Command)> {
        let release = |release| (File::Shop(Shop { release, ..OLD }), Command::Up);
        match self {
            Scenario::TwoOperators => match random.u8(..3) {
                0 => vec![release(101)],
                1 => vec![(File::Shop(OLD), Command::Scale(WEB + 1, WORKERS + 1))],
                _ => vec![(File::Shop(Shop { version: 2, ..OLD }), Command::Up)],
            },
            Scenario::TwentyOperators => (101..120).map(release).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the fewest replicas of `web` (with `next`) and of `worker` that may run at any moment.
    pub fn fewest_replicas(self) -> (u64, u64) {
        match self {
            Scenario::FirstUp | Scenario::Down | Scenario::Remove => (0, 0),
            Scenario::Stop | Scenario::Start | Scenario::OneEngineFirstUp | Scenario::OneEngineDown => (0, 0),
            Scenario::DownWithRoute | Scenario::DownWithImages | Scenario::Restore => (0, 0),
            Scenario::FirstRoute | Scenario::ChangedRoutes | Scenario::RemovedRoute => (WEB, WORKERS),
            Scenario::UpgradeWithRoute | Scenario::Activate | Scenario::Save => (WEB, WORKERS),
            Scenario::ScaleDown => (1, 1),
            // One replica at a time stops before its successor starts.
            Scenario::UpStopFirst | Scenario::OneEngineUnhealthy => (WEB - 1, WORKERS - 1),
            // A fault can start a rollback, in which containers always stop first.
            Scenario::OneEngineUp => (WEB - 1, WORKERS - 1),
            Scenario::ScaleUp | Scenario::Upgrade | Scenario::Confirm | Scenario::Drain => (WEB, WORKERS),
            Scenario::Resume | Scenario::RollbackCancelled | Scenario::RollbackPaused => (WEB, WORKERS),
            Scenario::Rebalance | Scenario::MoveVolume | Scenario::TwentyOperators => (WEB, WORKERS),
            // A container in a network of the pool stops first in any case:
            // docs/manual/services.md.
            _ => (WEB, WORKERS - 1),
        }
    }

    pub fn prepared(self) -> &'static Prepared {
        static ALL: [OnceLock<Prepared>; 46] = [const { OnceLock::new() }; _];
        ALL[self as usize].get_or_init(|| self.prepare())
    }

    fn prepare(self) -> Prepared {
        if let Scenario::Save | Scenario::Restore = self {
            // It needs a runtime of its own, so a command must not be the first to use it.
            LazyLock::force(&backups::REFERENCE);
        }
        let start = match self {
            Scenario::Restore => {
                &aged_pool::prepare(&Snapshot::of_new_cluster(&HOSTS), aged_pool::label_as_bootstrapped)
            }
            Scenario::FirstUp => &*WITHOUT_SHOP,
            _ if self.commands(HOSTS[0])[0].0.is_on_one_engine() => &Snapshot::of_new_engine(HOSTS[0]),
            _ => &*WITH_SHOP,
        };
        let (mut commands, mut revisions_before) = (Vec::new(), BTreeMap::new());
        let before = aged_pool::prepare(start, async |pool| {
            commands = self.commands(pool.with(host_to_change));
            aged_pool::run_all(pool, &commands[..commands.len() - 1]).await;
            revisions_before = pool.with(observed::revisions);
        });
        let (file, command) = commands[commands.len() - 1];
        let (mut result, mut changes, mut unplanned, mut outside_plan) = (None, 0, None, None);
        aged_pool::prepare(&before, async |pool| {
            let summary_before = pool.with(observed::summary);
            let containers_before = pool.with(|state| observed::containers(state, "shop"));
            let invocation = Invocation {
                user: "planner".to_owned(),
                file,
                command,
                waits_for_lock: false,
            };
            let dry_run = DryRun::of(&invocation, pool, aged_pool::state_directory().path()).await;
            let (of_dry_run, calls) = (pool.changes(), Calls::of(pool));
            aged_pool::run_all(pool, &[(file, command)]).await;
            changes = pool.changes() - of_dry_run;
            outside_plan = dry_run.as_ref().and_then(DryRun::outside_plan).or(calls.without_lock());
            unplanned = dry_run
                .filter(|_| !file.is_never_healthy())
                .and_then(|dry_run| dry_run.difference(pool));
            let ids = |all: Vec<observed::Container>| all.into_iter().map(|found| found.id).collect::<Vec<_>>();
            let after = pool.with(observed::summary);
            let has_moved = ids(containers_before) != ids(pool.with(|state| observed::containers(state, "shop")));
            assert!(
                has_moved || after != summary_before || file.is_never_healthy() || self == Scenario::Save,
                "{self:?} changes nothing"
            );
            result = Some(pool.with(|state| (after, observed::running(state, "shop"), observed::revisions(state))));
        });
        let (after, running_after, revisions_after) = result.unwrap();
        Prepared {
            before,
            file,
            command,
            revisions_before,
            after,
            changes,
            unplanned,
            outside_plan,
            running_after,
            revisions_after,
        }
    }

    /// Returns the commands that prepare the scenario, and last its own. `host` comes from
    /// [`host_to_change`].
    pub fn commands(self, host: &'static str) -> Vec<(File, Command)> {
        let with = |addition, shop| Shop { addition, ..shop };
        let pauses = Shop {
            health: Health::FailsAndPauses,
            ..NEW
        };
        let routed = (with(Addition::Route, OLD), Command::Up);
        let commands = match self {
            Scenario::FirstUp => vec![(OLD, Command::Up)],
            Scenario::UpStartFirst | Scenario::TwoOperators => vec![(NEW, Command::Up)],
            Scenario::UpStopFirst => vec![(
                Shop {
                    stops_first: true,
                    ..NEW
                },
                Command::Up,
            )],
            Scenario::ScaleUp => vec![(OLD, Command::Scale(WEB + 2, WORKERS + 1))],
            Scenario::ScaleDown => vec![(OLD, Command::Scale(1, 1))],
            Scenario::Upgrade => vec![(Shop { has_next: true, ..NEW }, Command::Upgrade)],
            Scenario::UpUpgrade => vec![(NEW, Command::UpUpgrade)],
            Scenario::Confirm => vec![(NEW, Command::UpUpgrade), (NEW, Command::Confirm)],
            Scenario::Rollback => vec![(NEW, Command::UpUpgrade), (NEW, Command::Rollback)],
            Scenario::RollbackTo => vec![(NEW, Command::Up), (NEW, Command::RollbackTo(REVISIONS.into()))],
            Scenario::Drain => vec![(OLD, Command::Drain(host))],
            Scenario::Rebalance => vec![
                (OLD, Command::Scale(WEB, WORKERS + 1)),
                (OLD, Command::Drain(host)),
                (OLD, Command::Activate(host)),
                (OLD, Command::Rebalance),
            ],
            Scenario::MoveVolume => vec![(OLD, Command::MoveVolume(host))],
            Scenario::Down => vec![(OLD, Command::Down)],
            Scenario::TwentyOperators => vec![(Shop { release: 100, ..OLD }, Command::Up)],
            Scenario::UpHealthy => vec![(
                Shop {
                    health: Health::Passes,
                    ..NEW
                },
                Command::Up,
            )],
            Scenario::UpUnhealthy => vec![(
                Shop {
                    health: Health::Fails,
                    ..NEW
                },
                Command::Up,
            )],
            Scenario::Stop => vec![(OLD, Command::Stop)],
            Scenario::Start => vec![(OLD, Command::Stop), (OLD, Command::Start)],
            Scenario::OneEngineFirstUp => vec![(ON_ONE_ENGINE, Command::UpDetached)],
            Scenario::OneEngineUp => vec![
                (ON_ONE_ENGINE, Command::Up),
                (
                    Shop {
                        version: 1,
                        ..ON_ONE_ENGINE
                    },
                    Command::Up,
                ),
            ],
            Scenario::OneEngineUnhealthy => {
                let broken = Shop {
                    version: 1,
                    stops_first: true,
                    health: Health::Fails,
                    ..ON_ONE_ENGINE
                };
                vec![(ON_ONE_ENGINE, Command::Up), (broken, Command::Up)]
            }
            Scenario::OneEngineDown => vec![(ON_ONE_ENGINE, Command::Up), (ON_ONE_ENGINE, Command::Down)],
            Scenario::Resume => vec![(NEW, Command::CancelledUpgrade), (NEW, Command::Resume)],
            Scenario::RollbackCancelled => vec![(NEW, Command::CancelledUpgrade), (NEW, Command::Rollback)],
            Scenario::RollbackPaused => vec![(pauses, Command::PausedUpgrade), (pauses, Command::Rollback)],
            Scenario::UpAfterPause => vec![(pauses, Command::PausedUpgrade), (NEW, Command::Up)],
            Scenario::UpWithHooks => vec![
                (with(Addition::Hooks, OLD), Command::Up),
                (with(Addition::Hooks, NEW), Command::Up),
            ],
            Scenario::UpWithJobs => vec![(with(Addition::Jobs, NEW), Command::Up)],
            Scenario::Restart => vec![(OLD, Command::Restart)],
            Scenario::Remove => vec![(OLD, Command::Stop), (OLD, Command::Remove)],
            Scenario::FirstRoute => vec![routed],
            Scenario::ChangedRoutes => vec![routed, (with(Addition::OtherRoutes, OLD), Command::Up)],
            Scenario::RemovedRoute => vec![routed, (OLD, Command::Up)],
            Scenario::UpgradeWithRoute => {
                let next = with(Addition::Route, Shop { has_next: true, ..NEW });
                vec![routed, (next, Command::UpgradeAndCleanUp)]
            }
            Scenario::RollbackOfRoutes => {
                let other = with(Addition::OtherRoutes, NEW);
                vec![routed, (other, Command::UpUpgrade), (other, Command::Rollback)]
            }
            Scenario::UpWithRoute => vec![routed, (with(Addition::Route, NEW), Command::Up)],
            Scenario::UpFailingRoute => vec![routed, (with(Addition::FailingRoute, OLD), Command::Up)],
            Scenario::UpSlowRoute => vec![routed, (with(Addition::SlowRoute, NEW), Command::Up)],
            Scenario::RollbackAfterFailure => vec![(pauses, Command::FailedUp), (pauses, Command::Rollback)],
            Scenario::DownWithRoute => vec![routed, (routed.0, Command::Down)],
            Scenario::DownWithImages => vec![(OLD, Command::DownWithImages)],
            Scenario::Save => vec![(OLD, Command::Save)],
            Scenario::Restore => vec![(OLD, Command::Restore)],
            Scenario::Activate => [Command::Up, Command::Drain(host), Command::Activate(host)]
                .map(|command| (with(Addition::Agent, OLD), command))
                .into(),
        };
        commands
            .into_iter()
            .map(|(shop, command)| (File::Shop(shop), command))
            .collect()
    }
}

/// Returns a host that has a replica of `worker`, and not the volume.
pub fn host_to_change(state: &mut State) -> &'static str {
    let containers = observed::containers(state, "shop");
    let has = |service, host| (containers.iter()).any(|found| found.service == service && found.host == host);
    let mut hosts = HOSTS.into_iter();
    let found = hosts.find(|host| has("worker", *host) && !has("db", *host));
    found.unwrap_or(HOSTS[0])
}
