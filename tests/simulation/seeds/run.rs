//! Runs one seed: a scenario with faults, then the same command without, then the checks.

use std::time::Duration;

use futures_util::future::join_all;
use hoist_simulated_engine::{Fault, Faults, PlannedFault, VirtualPool};

use super::aged_pool::{in_virtual_time, state_directory};
use super::commands::{self, Command, Invocation, Outcome};
use super::dry_runs::DryRun;
use super::each_change::watch;
use super::files::File;
use super::invariants::{Checks, Invariant, Violation};
use super::scenarios::{Prepared, Scenario};
use super::{observed, verdicts};

/// The faults of cluster calls that a command must survive without an error.
const SURVIVABLE: [Fault; 5] = [
    Fault::CutBefore,
    Fault::CutAfter,
    Fault::Delay,
    Fault::Truncated,
    Fault::WrongVersion,
];

/// The result of a seed.
pub struct Report<S = Scenario> {
    pub seed: u64,
    pub scenario: S,
    pub faults: Vec<Fault>,
    /// The results of the commands that met the faults.
    pub outcomes: Vec<Outcome>,
    pub calls: u64,
    pub checks: u64,
    pub violations: Vec<Violation>,
    pub trace: Vec<String>,
}

/// What happens to a scenario in place of the faults of a seed.
#[derive(Default)]
pub struct Script {
    pub faults: Vec<PlannedFault>,
    /// A host with a replica of `worker` is off from before the command until its repetition.
    pub dead_host: Option<DeadHost>,
    /// The commands of other operators. They wait for the lock.
    pub rivals: Vec<(File, Command)>,
    /// Whether to check [`Invariant::OneVerdict`], which is slow.
    pub compares_verdicts: bool,
}

/// What the cluster knows about a dead host when the command starts.
#[derive(Clone, Copy)]
pub enum DeadHost {
    /// The managers are electing a leader, which will wait for the host.
    Unknown,
    Down,
}

pub fn run(seed: u64) -> Report {
    run_scenario(seed, Scenario::of(seed), None)
}

/// Runs a scenario. With a script, the seed decides only the latencies.
pub fn run_scenario(seed: u64, scenario: Scenario, script: Option<Script>) -> Report {
    in_virtual_time(run_prepared(seed, scenario, scenario.prepared(), script))
}

async fn run_prepared(seed: u64, scenario: Scenario, prepared: &Prepared, script: Option<Script>) -> Report {
    let mut random = fastrand::Rng::with_seed(seed);
    // Waits poll more often with fast calls, which costs processor time.
    let latency = random.choice([5..=60, 30..=300, 100..=400, 200..=500]).unwrap();
    let pool = VirtualPool::new(&prepared.before, seed, latency);
    pool.with(|state| state.reset_lowest_ready());
    let watched = watch(&pool, prepared.command);
    let must_survive = random.u8(..5) == 0 && script.is_none();
    let faults = match &script {
        Some(script) => Faults {
            planned: script.faults.clone(),
            ..Faults::default()
        },
        None => faults(must_survive, prepared.changes, &mut random),
    };
    pool.note(format_args!("seed {seed}: {scenario:?}, {faults:?}"));
    pool.inject(faults);
    if let Some(dead_host) = script.as_ref().and_then(|script| script.dead_host) {
        kill_host_of_worker(&pool, dead_host).await;
    }
    let mut checks = Checks::new(&pool, scenario, prepared);

    let own = (prepared.file, prepared.command);
    let rivals = match &script {
        Some(script) => script.rivals.clone(),
        None => scenario.rivals(&mut random),
    };
    let commands = [own].into_iter().chain(rivals).enumerate();
    let invocations: Vec<Invocation> = commands
        .map(|(number, (file, command))| Invocation {
            user: format!("op{}", number + 1),
            file,
            command,
            waits_for_lock: random.u8(..4) != 0 || script.is_some(),
        })
        .collect();
    let states: Vec<_> = invocations.iter().map(|_| state_directory()).collect();
    let is_alone = invocations.len() == 1;
    let all = invocations.iter().zip(&states).map(|(invocation, state)| {
        let (pool, delay) = (&pool, Duration::from_millis(random.u64(..1500)));
        async move {
            tokio::time::sleep(delay).await;
            invocation.run(pool, state.path()).await
        }
    });
    let outcomes: Vec<Outcome> = join_all(all).await;
    checks.after_faults(&outcomes, must_survive);
    if is_alone {
        checks.at_the_end_of(&outcomes[0]);
        checks.after_save(&outcomes[0], states[0].path()).await;
    }

    pool.repair();
    let after_faults = pool.snapshot();
    // Hosts that have just returned would be bootstrapped, which needs SSH. So would those that a new
    // leader has not heard from.
    let loses_hosts = |fault: &Fault| fault.harms_replicas() || *fault == Fault::LeaderChange;
    let has_lost_host = pool.injected().iter().any(loses_hosts);
    let is_settled = has_lost_host || random.u8(..4) != 0;
    if is_settled {
        observed::settle(&pool).await;
        pool.with(observed::start_after_boot);
    }
    let again = Invocation {
        user: "again".to_owned(),
        waits_for_lock: true,
        ..invocations[0].clone()
    };
    let dry_run = match is_settled {
        true => DryRun::of(&again, &pool, states[0].path()).await,
        false => None,
    };
    let repeated = again.run(&pool, states[0].path()).await;
    checks.routes(&repeated);
    checks.after_save(&repeated, states[0].path()).await;
    observed::settle(&pool).await;
    checks.as_planned(dry_run.as_ref(), &repeated);
    let watched = std::mem::take(&mut *watched.lock().unwrap());
    checks.after_repetition(&repeated, &watched);
    checks.revisions(&invocations, &outcomes, &watched);
    if !prepared.file.is_on_one_engine() && script.as_ref().is_none_or(|script| script.compares_verdicts) {
        let (project, state) = (commands::project(prepared.file), state_directory());
        let found = verdicts::contradiction(&after_faults, &project, commands::operator(state.path())).await;
        checks.check(Invariant::OneVerdict, found);
    }
    Report {
        seed,
        scenario,
        faults: pool.injected(),
        outcomes,
        calls: pool.calls(),
        checks: checks.count + watched.checks,
        violations: checks.violations,
        trace: pool.trace(),
    }
}

async fn kill_host_of_worker(pool: &VirtualPool, dead_host: DeadHost) {
    let containers = pool.with(|state| observed::containers(state, "shop"));
    let is_worker = |found: &&observed::Container| found.service == "worker" && found.is_running;
    let host = containers.iter().find(is_worker).unwrap().host;
    pool.kill_host(host);
    match dead_host {
        DeadHost::Unknown => pool.with(|state| state.elect_leader(host)),
        DeadHost::Down => observed::settle(pool).await,
    }
}

/// Chooses the faults of a seed. Each seed has only some kinds, so that frequent early failures do
/// not hide what the other kinds cause.
fn faults(must_survive: bool, changes: u64, random: &mut fastrand::Rng) -> Faults {
    // The last three changes are the audit record and the release of the lock.
    let after = random.u64(..changes - 2);
    match must_survive {
        // With three managers, one is left after two faults of the same call.
        true => Faults {
            kinds: SURVIVABLE.to_vec(),
            one_in: random.u32(1..4),
            after,
            limit: 2,
            only_cluster_calls: true,
            planned: Vec::new(),
        },
        false => Faults {
            kinds: (0..random.u8(1..=4))
                .filter_map(|_| random.choice(Fault::ALL))
                .collect(),
            one_in: random.u32(1..6),
            after,
            limit: random.usize(1..=4),
            only_cluster_calls: false,
            planned: Vec::new(),
        },
    }
}
