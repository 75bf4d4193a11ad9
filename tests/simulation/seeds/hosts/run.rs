//! Runs one seed: a change of hosts with faults, then the same command without, then the checks.

use std::sync::Arc;
use std::time::Duration;

use hoist_engine::labels;
use hoist_simulated_engine::{Fault, Faults, PlannedFault, State, VirtualPool};
use tokio::sync::Notify;

use super::connections::run_as;
use super::machine::{Machines, POOL_KEY, RULES};
use super::scenarios::{HostCommand, HostScenario, MOVABLE, Prepared, Start, machine_summary, removed_hosts, summary};
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::{Ending, operator};
use crate::seeds::files::HOSTS;
use crate::seeds::invariants::{Invariant, Violation};
use crate::seeds::run::Report;
use crate::seeds::whole_change::{Calls, Printed};
use crate::seeds::{observed, verdicts};

/// What happens to a scenario in place of the choices of a seed.
pub struct Planned {
    pub command: HostCommand,
    pub faults: Vec<PlannedFault>,
    /// This host dies when the command first changes a node, and is off until the repetition.
    pub dying_host: Option<&'static str>,
    /// The repetition begins while scripts may still run and hosts may still boot.
    pub repeats_at_once: bool,
}

pub fn run(seed: u64) -> Report<HostScenario> {
    run_scenario(seed, HostScenario::of(seed), None).0
}

/// Runs a scenario. Also returns how the command that met the faults has ended.
pub fn run_scenario(seed: u64, scenario: HostScenario, planned: Option<Planned>) -> (Report<HostScenario>, Ending) {
    in_virtual_time(run_prepared(seed, scenario, scenario.prepared(), planned))
}

async fn run_prepared(
    seed: u64,
    scenario: HostScenario,
    prepared: &Prepared,
    planned: Option<Planned>,
) -> (Report<HostScenario>, Ending) {
    let mut random = fastrand::Rng::with_seed(seed);
    // Waits poll more often with fast calls, which costs processor time.
    let latency = random.choice([30..=300, 100..=400, 200..=500]).unwrap();
    let machines = Machines::new(&prepared.before.hosts, seed, latency);
    let (pool, state) = (&machines.pool, prepared.before.state_directory());
    pool.with(|state| state.reset_lowest_ready());
    let repeats_at_once = planned
        .as_ref()
        .map_or_else(|| random.bool(), |planned| planned.repeats_at_once);
    let (command, faults) = match planned {
        Some(Planned {
            command,
            faults,
            dying_host,
            ..
        }) => {
            if let Some(host) = dying_host {
                kill_at_change_of_node(pool, host);
            }
            let faults = Faults {
                planned: faults,
                ..Faults::default()
            };
            (command, faults)
        }
        None => (
            *random.choice(scenario.commands()).unwrap(),
            faults(prepared.changes, &mut random),
        ),
    };
    pool.note(format_args!("seed {seed}: {scenario:?}, {faults:?}"));
    let unchanged = machine_summary(&machines);
    pool.inject(faults);
    let mut checks = Vec::new();

    let rival = random.choice([HostCommand::HostsUp, HostCommand::Reboot]);
    let rival = rival.filter(|_| scenario == HostScenario::TwoHostOperators);
    let run_rival = async |user, delay| {
        let (rival, state) = (rival?, prepared.before.state_directory());
        tokio::time::sleep(delay).await;
        Some(rival.run(user, &prepared.project, &machines, state.path()).await.0)
    };
    let ((ending, warnings), of_rival) = tokio::join!(
        command.run("op1", &prepared.project, &machines, state.path()),
        run_rival("op2", Duration::from_secs(random.u64(..90)))
    );
    follow_hints(&machines, &warnings);
    let were_healthy = !pool.injected().iter().any(|fault| fault.harms_replicas());
    let unless = |holds: bool, ending: &Ending| (!holds).then(|| format!("{ending:?}"));
    checks.push((Invariant::Ends, unless(ending != Ending::Hung, &ending)));
    if pool.injected().is_empty() {
        for ending in of_rival.iter().chain([&ending]) {
            checks.push((Invariant::Survives, unless(*ending == Ending::Succeeded, ending)));
        }
    }
    let rival_has_failed = of_rival.is_some_and(|ending| ending != Ending::Succeeded);
    if ending == Ending::Succeeded && were_healthy && !rival_has_failed {
        let (found, mut expected) = (machine_summary(&machines), prepared.after.clone());
        let keeps_host = |warning: &String| warning.contains("is kept: its volumes cannot be listed");
        if !pool.injected().is_empty() && warnings.iter().any(keeps_host) {
            expected = unchanged;
        }
        expected.retain(|title, _| title.starts_with("lab-"));
        checks.push((Invariant::TrueSuccess, observed::difference(&found, &expected)));
    }

    machines.repair();
    let after_faults = Start::of(&machines, state.path());
    match repeats_at_once {
        true => pool.with(remove_locks),
        false => observed::settle(pool).await,
    }
    if rival_has_failed && let Some(repeated) = run_rival("op2-again", Duration::ZERO).await {
        checks.push((Invariant::Converges, unless(repeated == Ending::Succeeded, &repeated)));
    }
    let members = || {
        Vec::from_iter(
            HOSTS
                .into_iter()
                .filter(|host| pool.with(|state| state.cluster_of(host).is_some())),
        )
    };
    let of_dry_run = Calls::of(pool);
    let dry_run = match repeats_at_once {
        true => None,
        false => Some((
            members(),
            command.planned(&prepared.project, &machines, state.path()).await,
        )),
    };
    let (in_dry_run, calls) = (of_dry_run.in_dry_run(), Calls::of(pool));
    let (repeated, _) = command.run("again", &prepared.project, &machines, state.path()).await;
    observed::settle(pool).await;
    checks.push((Invariant::Converges, unless(repeated == Ending::Succeeded, &repeated)));
    if repeated == Ending::Succeeded {
        let difference = observed::difference(&summary(&machines), &prepared.after);
        checks.push((Invariant::Converges, difference));
        // A dry run cannot repair an engine in order to ask it.
        if let Some((before, Ok(plan))) = dry_run {
            let outside = in_dry_run
                .or(calls.without_lock())
                .or(calls.outside(&Printed::of(&plan)));
            checks.push((Invariant::WholeChange, outside));
            let removed = removed_hosts(&plan);
            let wrong = before
                .iter()
                .find(|host| members().contains(host) == removed.contains(**host));
            checks.push((
                Invariant::AsPlanned,
                wrong.map(|host| format!("{host}: the dry run removes {removed:?}")),
            ));
        }
    }
    if scenario == HostScenario::Reboot {
        let skipped = machines.list().into_iter().find(|machine| machine.boot == 0);
        let problem = skipped.map(|machine| format!("{} has not rebooted", machine.name));
        checks.push((Invariant::Converges, problem));
    }
    let harmful_stop = machines.list().into_iter().find_map(|machine| machine.harmful_stop);
    checks.push((Invariant::KeepsQuorum, harmful_stop));
    let shared = pool.with(|state| state.volumes_used_on_two_hosts());
    checks.push((Invariant::VolumeOnOneHost, shared.into_iter().next()));
    if were_healthy && !matches!(scenario, HostScenario::FirstHosts | HostScenario::RemoveAllHosts) {
        for (service, replicas) in MOVABLE {
            let fewest = pool.with(|state| state.lowest_ready(service));
            let problem = format!("only {fewest} of {replicas} replicas of `{service}` were ready");
            checks.push((Invariant::EnoughReplicas, (fewest < replicas).then_some(problem)));
        }
    }
    let trace = pool.trace();
    // Hoist may get over such a refusal, but real engines would have done something else.
    let unknown = trace.iter().find(|line| line.contains("(501)"));
    checks.push((Invariant::Converges, unknown.cloned()));
    checks.push((
        Invariant::OneVerdict,
        contradiction(&after_faults, &prepared.project).await,
    ));
    let report = Report {
        seed,
        scenario,
        faults: pool.injected(),
        outcomes: Vec::new(),
        calls: pool.calls(),
        checks: checks.len() as u64,
        violations: violations(checks),
        trace,
    };
    (report, ending)
}

/// Compares the [verdicts] on a copy of the hosts.
pub async fn contradiction(of: &Start, project: &hoist_compose::Project) -> Option<String> {
    let (machines, state) = (Machines::new(&of.hosts, 0, 1..=1), of.state_directory());
    let asking = verdicts::on_copy(&machines.pool, project, operator(state.path()));
    run_as("judges", &machines, Box::pin(asking)).await.unwrap()
}

/// On the machine of a killed command, the next one takes over its locks at once. Here all commands
/// share one process, so it would wait for their lease.
pub fn remove_locks(state: &mut State) {
    for name in ["shop", labels::LOCK_OF_POOL] {
        let lock = format!("/configs/hoist-lock-{name}");
        for host in HOSTS {
            // Only managers answer, and most commands leave no lock.
            let _ = state.send(host, "DELETE", &lock, &serde_json::Value::Null);
        }
    }
}

fn kill_at_change_of_node(pool: &VirtualPool, host: &'static str) {
    let changed = Arc::new(Notify::new());
    let (waiting, own) = (Arc::clone(&changed), pool.clone());
    pool.observe(move |_, change| {
        if change.call.starts_with("POST /nodes/") {
            changed.notify_one();
        }
    });
    tokio::spawn(async move {
        waiting.notified().await;
        own.kill_host(host);
    });
}

/// Deletes the pool key or the rules on the removed machine if a warning asks the operator to do so. Runs the timers.
fn follow_hints(machines: &Machines, warnings: &[String]) {
    for host in 0..HOSTS.len() {
        machines.with(host, |machine, state| {
            if machine.closes_later && machine.read(POOL_KEY).is_none() && state.cluster_of(machine.name).is_none() {
                machine.close(state);
            }
        });
    }
    for warning in warnings {
        let host = || HOSTS.iter().position(|host| warning.contains(host)).unwrap();
        if warning.contains(&format!("delete {POOL_KEY}")) {
            machines.with(host(), |machine, state| {
                machine.release();
                machine.close(state);
            });
        } else if warning.contains("nft delete table") {
            machines.with(host(), |machine, _| machine.files.remove(RULES));
        }
    }
}

fn violations(checks: Vec<(Invariant, Option<String>)>) -> Vec<Violation> {
    let violated = |(invariant, problem): (Invariant, Option<String>)| Some((invariant, problem?));
    checks.into_iter().filter_map(violated).collect()
}

/// Chooses the faults of a seed. Each seed has only some kinds, so that frequent early failures do
/// not hide what the other kinds cause.
pub fn faults(changes: u64, random: &mut fastrand::Rng) -> Faults {
    // These decide most about the state that a repetition finds.
    let kinds = || Fault::ALL.into_iter().chain([Fault::Kill, Fault::HostDeath]);
    Faults {
        kinds: (0..random.u8(1..=3))
            .filter_map(|_| random.choice(kinds().collect::<Vec<_>>()))
            .collect(),
        one_in: random.u32(1..6),
        after: random.u64(..changes),
        limit: random.usize(1..=4),
        ..Faults::default()
    }
}
