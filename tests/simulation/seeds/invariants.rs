//! The invariants of a seed. docs/internals/simulation.md explains them.

use std::collections::BTreeMap;
use std::path::Path;

use hoist_engine::labels;
use hoist_simulated_engine::{Fault, State, VirtualPool};
use serde_json::Value;

use super::commands::{Command, Ending, Invocation, Outcome};
use super::dry_runs::DryRun;
use super::each_change::Watched;
use super::files::HOSTS;
use super::scenarios::{Prepared, Scenario};
use super::{backups, observed};

/// The helper that shows the log settings of a host for `shop`. If a fault hides its host, an update continues with a
/// warning, and the next one replaces the helper.
const LOG_HELPER: &str = "hoist-folder-659ba3ab2692";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    /// Each command ends.
    Ends,
    /// A command survives a few faults of cluster calls.
    Survives,
    /// After a success, the requested replicas run.
    TrueSuccess,
    /// After a success, each route has a healthy replica behind an open port.
    RoutesAnswer,
    /// `status`, `doctor` and the alerts name the same services, and a healthy project serves its routes.
    OneVerdict,
    /// A command changes what its dry run has announced, and nothing else.
    AsPlanned,
    /// Each changing call belongs to a printed step or to the lock and the records, and is made under the lock. A dry
    /// run makes none.
    WholeChange,
    /// The same command again succeeds, and gives the state without faults.
    Converges,
    /// No object is left that the state without faults lacks.
    NoOrphan,
    NoLostRevision,
    /// Only the holder of the lock changes the project.
    OneOwner,
    /// As many replicas run as the update rules demand.
    EnoughReplicas,
    VolumeOnOneHost,
    /// No replica starts on data to which its predecessor can still write.
    OneWriter,
    /// Hoist stops no engine that the majority of the managers needs.
    KeepsQuorum,
    /// A backup that exists has the same content as without faults.
    WholeBackup,
    /// Only a killed `save` leaves containers paused.
    NothingPaused,
    /// A replica starts on the data of its predecessor, unless the operator has given that up.
    KeepsData,
    /// Each replica reads all that its service has written, unless a command has named the loss.
    KeepsWrites,
    /// Two services, or two replicas of a database, never run on the same data.
    OneServer,
    /// A command does its work, or is refused for a hazard and changes nothing.
    DoneOrRefused,
}

pub type Violation = (Invariant, String);

/// Counts the checks of one seed and collects its violations.
pub struct Checks<'a> {
    pool: &'a VirtualPool,
    scenario: Scenario,
    prepared: &'a Prepared,
    pub count: u64,
    pub violations: Vec<Violation>,
}

impl<'a> Checks<'a> {
    pub fn new(pool: &'a VirtualPool, scenario: Scenario, prepared: &'a Prepared) -> Self {
        Checks {
            pool,
            scenario,
            prepared,
            count: 0,
            violations: Vec::new(),
        }
    }

    /// Counts a check. `problem` is `None` if the invariant holds.
    pub fn check(&mut self, invariant: Invariant, problem: Option<String>) {
        self.count += 1;
        if let Some(problem) = problem {
            self.pool.note(format_args!("VIOLATED {invariant:?}: {problem}"));
            self.violations.push((invariant, problem));
        }
    }

    /// Returns whether only Hoist can have stopped replicas.
    fn hosts_were_healthy(&self) -> bool {
        !self.pool.injected().iter().any(|fault| fault.harms_replicas())
    }

    /// Checks how the commands that met faults have ended.
    pub fn after_faults(&mut self, outcomes: &[Outcome], must_survive: bool) {
        for Outcome { ending, .. } in outcomes {
            self.check(
                Invariant::Ends,
                (*ending == Ending::Hung).then(|| "a command hangs".to_owned()),
            );
            if must_survive || self.pool.injected().is_empty() {
                let survived = *ending == Ending::expected(self.prepared.file)
                    || (*ending == Ending::Locked && outcomes.len() > 1);
                self.check(Invariant::Survives, (!survived).then(|| format!("{ending:?}")));
            }
        }
    }

    /// Checks the state at the moment at which the only command has ended.
    pub fn at_the_end_of(&mut self, outcome: &Outcome) {
        let expected = Ending::expected(self.prepared.file);
        if expected != Ending::Succeeded {
            let problem = (outcome.ending == Ending::Succeeded).then(|| "the new version is not healthy".to_owned());
            self.check(Invariant::TrueSuccess, problem);
        }
        if outcome.ending == expected && self.hosts_were_healthy() {
            let running = self.pool.with(|state| observed::running(state, "shop"));
            // Surplus replicas may still be stopping.
            let mut expected = self.prepared.running_after.iter();
            let lacking = expected.find(|(title, count)| running.get(*title).is_none_or(|found| found < count));
            let problem = lacking.map(|(title, count)| format!("{count} replicas {title} should run: {running:?}"));
            self.check(Invariant::TrueSuccess, problem);
            self.check(Invariant::TrueSuccess, outcome.early_report.clone());
        }
        self.routes(outcome);
    }

    /// Checks the routes at the moment at which a command has ended.
    pub fn routes(&mut self, outcome: &Outcome) {
        // A version that fails its check must leave the previous one serving.
        if matches!(outcome.ending, Ending::Succeeded | Ending::RouteFailed) && self.hosts_were_healthy() {
            let broken = self.pool.with(observed::broken_route);
            self.check(Invariant::RoutesAnswer, broken);
        }
    }

    /// Checks the changes of the scenario without faults, and those of the repetition.
    pub fn as_planned(&mut self, dry_run: Option<&DryRun>, repeated: &Outcome) {
        self.check(Invariant::AsPlanned, self.prepared.unplanned.clone());
        self.check(Invariant::WholeChange, self.prepared.outside_plan.clone());
        if let Some(dry_run) = dry_run.filter(|_| repeated.ending == Ending::Succeeded) {
            self.check(Invariant::AsPlanned, dry_run.difference(self.pool));
            self.check(Invariant::WholeChange, dry_run.outside_plan());
        }
    }

    /// Checks the file in an operator's state directory and the containers, if the command was `save`.
    pub async fn after_save(&mut self, outcome: &Outcome, state: &Path) {
        if self.prepared.command != Command::Save {
            return;
        }
        let problem = backups::problem_of_file(state, &outcome.ending).await;
        self.check(Invariant::WholeBackup, problem);
        if outcome.ending != Ending::Killed {
            let mut all = self.pool.with(|state| observed::containers(state, "shop")).into_iter();
            let paused = all.find(|found| found.is_paused);
            self.check(Invariant::NothingPaused, paused.map(|found| found.service));
        }
    }

    /// Checks the state after the command has run again without faults.
    pub fn after_repetition(&mut self, repeated: &Outcome, watched: &Watched) {
        let failure =
            (repeated.ending != Ending::expected(self.prepared.file)).then(|| format!("{:?}", repeated.ending));
        self.check(Invariant::Converges, failure);
        let (mut found, mut expected) = (self.pool.with(observed::summary), self.prepared.after.clone());
        if matches!(self.scenario, Scenario::TwoOperators | Scenario::TwentyOperators) {
            // The revisions of the other operators keep their configs, and displace older ones.
            let needed = self.pool.with(needed_configs);
            expected.retain(|title, _| !title.starts_with("config shop_"));
            expected.extend(needed.into_iter().map(|name| (format!("config {name}"), 1.into())));
        }
        if !self.pool.injected().is_empty() {
            found.retain(|title, _| !title.contains(LOG_HELPER));
        }
        let is_surplus = |title: &String, _: &mut Value| {
            !expected.contains_key(title) && !title.starts_with("service ") && !title.starts_with("node ")
        };
        let surplus: Vec<String> = found.extract_if(.., is_surplus).map(|(title, _)| title).collect();
        self.check(Invariant::NoOrphan, (!surplus.is_empty()).then(|| surplus.join("; ")));
        self.check(Invariant::Converges, observed::difference(&found, &expected));
        let misplaced = self.pool.with(|state| misplaced(state, self.prepared.command));
        self.check(Invariant::Converges, misplaced);
        if self.prepared.command == Command::DownWithImages {
            let mut images = self.pool.with(observed::images).into_iter();
            self.check(Invariant::NoOrphan, images.find(|name| name.starts_with("postgres")));
        }

        let lock = self
            .pool
            .with(|state| observed::of_cluster(state, "/configs/hoist-lock-shop"));
        let is_left = lock.is_some_and(|lock| lock["Spec"]["Labels"][labels::LOCK_USER] == "again");
        self.check(
            Invariant::NoOrphan,
            is_left.then(|| "the lock of the repetition".to_owned()),
        );
        self.check(Invariant::OneOwner, watched.without_lock.clone());
        let shared = self.pool.with(|state| state.volumes_used_on_two_hosts());
        self.check(
            Invariant::VolumeOnOneHost,
            (!shared.is_empty()).then(|| shared.join(", ")),
        );
        if self.hosts_were_healthy() {
            self.replicas(watched);
            let written = self.pool.with(|state| state.second_writers());
            self.check(Invariant::OneWriter, written.into_iter().next());
        }
    }

    fn replicas(&mut self, watched: &Watched) {
        let (web, worker) = self.scenario.fewest_replicas();
        // A new leader continues an update without waiting for the replica that is just starting.
        let elections = self
            .pool
            .injected()
            .into_iter()
            .filter(|fault| *fault == Fault::LeaderChange)
            .count();
        let web = match self.scenario {
            // During a move, it stops both replicas of the excluded host: docs/manual/services.md.
            Scenario::Rebalance => web.saturating_sub(2 * elections as u64),
            // The unhealthy replica may fail just as the update begins: docs/manual/upgrades.md.
            Scenario::UpAfterPause => {
                web.saturating_sub(elections as u64 + self.pool.with(|state| state.adopted_restarts()))
            }
            _ => web.saturating_sub(elections as u64),
        };
        let keeps_blog = !matches!(self.scenario, Scenario::Drain | Scenario::Restore);
        let blog = u64::from(keeps_blog && !self.prepared.file.is_on_one_engine());
        let mut services = vec![("shop_web", web), ("shop_worker", worker), ("blog_blog", blog)];
        if let Scenario::ChangedRoutes
        | Scenario::UpgradeWithRoute
        | Scenario::RollbackOfRoutes
        | Scenario::UpWithRoute
        | Scenario::UpFailingRoute
        | Scenario::UpSlowRoute = self.scenario
        {
            // No host may close the port or lack a router. All three routers are in one batch of an update.
            let routers = if elections == 0 { 3 } else { 0 };
            services.extend([("hoist-ingress-80", 3), ("hoist-ingress", routers)]);
        }
        for (service, allowed) in services {
            let fewest = match (service, self.scenario) {
                ("shop_web", Scenario::Upgrade | Scenario::UpgradeWithRoute) => {
                    watched.fewest_with_next.unwrap_or(allowed)
                }
                _ => self.pool.with(|state| state.lowest_ready(service)),
            };
            let problem =
                (fewest < allowed).then(|| format!("only {fewest} of {allowed} replicas of `{service}` were ready"));
            self.check(Invariant::EnoughReplicas, problem);
        }
    }

    /// Checks that the history is complete and ends with what runs.
    pub fn revisions(&mut self, invocations: &[Invocation], outcomes: &[Outcome], watched: &Watched) {
        let (found, expected) = (self.pool.with(observed::revisions), &self.prepared.revisions_after);
        let numbers: Vec<u64> = found.keys().copied().collect();
        let has_gap = numbers.windows(2).any(|pair| pair[0] + 1 != pair[1]);
        let is_changed = |(number, old): (&u64, &Value)| found.get(number).is_some_and(|new| new != old);
        let is_damaged =
            has_gap || found.len() < expected.len() || self.prepared.revisions_before.iter().any(is_changed);
        self.check(
            Invariant::NoLostRevision,
            is_damaged.then(|| format!("revisions {numbers:?}")),
        );
        let surplus = invocations.len() == 1 && found.len() > expected.len();
        self.check(Invariant::NoOrphan, surplus.then(|| format!("revisions {numbers:?}")));

        let last = |all: &BTreeMap<u64, Value>| {
            let last = all.values().next_back().map(observed::content).unwrap_or_default();
            ["project", "services", "configs", "secrets"].map(|field| last[field].clone())
        };
        let (found, expected) = (last(&found), last(expected));
        let differing = found.iter().zip(&expected).find(|(found, expected)| found != expected);
        let problem = differing.map(|(found, expected)| describe_last(found, expected));
        self.check(Invariant::NoLostRevision, problem);

        // Each of several operators deploys something new.
        for (invocation, outcome) in invocations.iter().zip(outcomes).filter(|_| invocations.len() > 1) {
            let user = &invocation.user;
            let has_warned = outcome
                .warnings
                .iter()
                .any(|text| text.contains("cannot be stored as a revision"));
            let has_stored = watched.revisions.values().any(|users| users.contains(user));
            let is_lost = outcome.ending == Ending::Succeeded && !has_warned && !has_stored;
            self.check(
                Invariant::NoLostRevision,
                is_lost.then(|| format!("{user} stored none")),
            );
        }
    }
}

/// Returns the names of the configs that the revisions of `shop` refer to.
fn needed_configs(state: &mut State) -> Vec<String> {
    let revisions = observed::revisions(state);
    let pages = revisions
        .values()
        .map(|revision| observed::content(revision)["configs"]["page"].take());
    pages.filter_map(|name| name.as_str().map(str::to_owned)).collect()
}

/// Describes replicas that are not where a command about hosts must put them.
fn misplaced(state: &mut State, command: Command) -> Option<String> {
    let mut running = observed::containers(state, "shop");
    running.retain(|found| found.is_running);
    let is_even = |service: &str| {
        let on = |host| {
            running
                .iter()
                .filter(|found| found.service == service && found.host == host)
                .count()
        };
        let counts = HOSTS.map(on);
        counts
            .iter()
            .all(|count| counts.iter().all(|other| count.abs_diff(*other) <= 1))
    };
    let is_right = match command {
        // Containers that Hoist has placed stay until the next `up`.
        Command::Drain(host) => running
            .iter()
            .all(|found| found.host != host || found.service == "worker"),
        Command::MoveVolume(host) => running.iter().any(|found| found.service == "db" && found.host == host),
        Command::Rebalance => is_even("web") && is_even("worker"),
        _ => true,
    };
    let db = running.iter().find(|found| found.service == "db");
    let has_data = db.is_none_or(|db| state.volume_files(db.host, "shop_data").is_some());
    let places = running
        .iter()
        .map(|found| format!("{} on {}", found.service, found.host));
    (!is_right || !has_data).then(|| places.collect::<Vec<_>>().join(", "))
}

fn describe_last(found: &Value, expected: &Value) -> String {
    match found.is_string() {
        true => "the last revision has another Compose file".to_owned(),
        false => format!("the last revision has {found} instead of {expected}"),
    }
}
