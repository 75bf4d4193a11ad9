//! Executes plans for random sequences of commands and changed files on a simulated cluster or
//! engine.
//!
//! At the end, `up` must reach the state of the Compose file, and a second plan must be empty.
//! Services must answer at every moment. `PROPTEST_CASES=100000` runs more cases.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use hoist::plan::operations::rolling::{self, UpgradeRequest};
use hoist::plan::replacement;
use proptest::prelude::*;

use super::*;

const NAMES: [&str; 3] = ["web", "web-b", "web-c"];

/// The services of a Compose file: name, image version and number of replicas.
type File = BTreeMap<&'static str, (u8, Option<u64>)>;

#[derive(Debug, Clone)]
enum Command {
    Edit(File),
    Up {
        services: Vec<&'static str>,
        remove_orphans: bool,
        upgrade: bool,
    },
    Scale(&'static str, u64),
    Upgrade {
        old: &'static str,
        new: &'static str,
        cleanup: bool,
        /// Number of steps before the interruption.
        steps: usize,
    },
    /// `rollback` after `up --upgrade`.
    RollBack,
    /// `rollback --to` with an earlier revision.
    RollBackTo(prop::sample::Index),
}

fn name() -> impl Strategy<Value = &'static str> {
    prop::sample::select(&NAMES[..])
}

fn file() -> impl Strategy<Value = File> {
    let service = (1..3u8, prop::option::of(1..4u64));
    prop::collection::btree_map(name(), service, 1..=NAMES.len())
}

fn command() -> impl Strategy<Value = Command> {
    let up = (prop::collection::vec(name(), 0..2), any::<bool>(), any::<bool>());
    let upgrade = (name(), name(), any::<bool>(), 1..12usize);
    prop_oneof![
        3 => file().prop_map(Command::Edit),
        4 => up.prop_map(|(services, remove_orphans, upgrade)| Command::Up { services, remove_orphans, upgrade }),
        1 => (name(), 0..4u64).prop_map(|(service, replicas)| Command::Scale(service, replicas)),
        4 => upgrade.prop_map(|(old, new, cleanup, steps)| Command::Upgrade { old, new, cleanup, steps }),
        1 => Just(Command::RollBack),
        1 => any::<prop::sample::Index>().prop_map(Command::RollBackTo),
    ]
}

struct Simulation {
    file: File,
    observed: Observation,
    /// The definition of each service before `up --upgrade`.
    before: BTreeMap<String, models::ServiceSpec>,
    /// Each applied file with the numbers of running replicas.
    revisions: Vec<(File, BTreeMap<String, u64>)>,
}

impl Simulation {
    fn project(file: &File) -> Project {
        let services = file.iter().map(|(name, (version, replicas))| {
            let deploy = replicas.map_or_else(String::new, |replicas| format!(", deploy: {{replicas: {replicas}}}"));
            format!("  {name}: {{image: 'shop:{version}'{deploy}}}\n")
        });
        project(&format!("services:\n{}", services.collect::<String>()))
    }

    fn replicas(&self, service: &str) -> u64 {
        let own = |found: &BTreeMap<String, String>| found.get(labels::SERVICE).is_some_and(|name| name == service);
        let services = self.observed.services.iter().filter(|found| own(&found.labels));
        let containers = self.observed.containers.iter().filter(|found| own(&found.labels));
        services.filter_map(|found| found.replicas).sum::<u64>() + containers.count() as u64
    }

    fn running(&self) -> BTreeMap<String, u64> {
        let all = NAMES.iter().map(|name| ((*name).to_owned(), self.replicas(name)));
        all.filter(|(_, replicas)| *replicas > 0).collect()
    }

    /// Returns whether requests to the name of a service reach a replica.
    fn answers(&self, name: &str) -> bool {
        let services = self.observed.services.iter().filter(|found| found.replicas != Some(0));
        let labels = services.map(|found| &found.labels);
        let mut labels = labels.chain(self.observed.containers.iter().map(|found| &found.labels));
        labels
            .any(|own| own[labels::SERVICE] == name || replacement::answers_for(own).iter().any(|other| other == name))
    }

    /// Executes a plan and removes services and containers as early as its order allows. Checks
    /// after each step that services still answer.
    fn carry_out(&mut self, plan: &Plan, file: &File) -> Result<(), TestCaseError> {
        let served = !self.running().is_empty();
        let answered: Vec<&str> = file.keys().copied().filter(|name| self.answers(name)).collect();
        let mut waiting: Vec<usize> = (0..plan.steps.len()).collect();
        while !waiting.is_empty() {
            let ready = |index: &&usize| plan.steps[**index].after.iter().all(|before| !waiting.contains(before));
            let removes =
                |action: &Action| matches!(action, Action::RemoveService { .. } | Action::RemoveContainer { .. });
            let next = waiting
                .iter()
                .filter(ready)
                .min_by_key(|index| !removes(&plan.steps[**index].action));
            let next = *next.expect("no steps wait for each other");
            waiting.retain(|index| *index != next);
            let action = &plan.steps[next].action;
            if let Action::UpdateService { service, .. } = action
                && service.in_service.is_some()
            {
                let own = |found: &&ObservedService| found.labels[labels::SERVICE] == service.service;
                let before = self.observed.services.iter().find(own).unwrap().spec.clone();
                self.before.entry(service.service.clone()).or_insert(before);
            }
            carry_out(&mut self.observed, action);
            if let Action::UpdateService { service, .. } = action {
                let mark = service.in_service.is_some();
                let own = |found: &&mut ObservedService| found.labels[labels::SERVICE] == service.service;
                let found = self.observed.services.iter_mut().find(own).unwrap();
                match mark {
                    true => drop(found.labels.insert(labels::UPGRADED.to_owned(), "before".to_owned())),
                    false => drop(self.before.remove(&service.service)),
                }
            }
            prop_assert!(
                !served || !self.running().is_empty(),
                "no replica runs after {:?}",
                lines(plan)[next]
            );
            for name in &answered {
                prop_assert!(
                    self.answers(name),
                    "requests to `{name}` fail after {:?}",
                    lines(plan)[next]
                );
            }
        }
        Ok(())
    }

    fn up(&mut self, file: &File, intent: impl Into<Intent>) -> Result<(), TestCaseError> {
        let plan = try_up(&Self::project(file), &self.observed, intent).expect("the services fit the hosts");
        self.carry_out(&plan, file)
    }

    fn run(&mut self, command: &Command) -> Result<(), TestCaseError> {
        let file = self.file.clone();
        match command {
            Command::Edit(file) => self.file.clone_from(file),
            Command::Up {
                services,
                remove_orphans,
                upgrade,
            } => {
                let known = services.iter().filter(|service| file.contains_key(**service));
                let options = UpOptions {
                    services: known.map(|service| (*service).to_owned()).collect(),
                    remove_orphans: *remove_orphans,
                    in_service: upgrade.then(Default::default),
                    ..UpOptions::default()
                };
                self.up(&file, &options)?;
                self.revisions.push((file, self.running()));
            }
            Command::Scale(service, replicas) if file.contains_key(service) => {
                let others = self.running().keys().any(|name| name != service);
                // Keep one replica if no other service runs. Otherwise nothing would run, and later
                // checks would fail.
                let intent = scale(service, (*replicas).max(u64::from(!others)));
                let plan = try_up(&Self::project(&file), &self.observed, intent).expect("the services fit the hosts");
                self.observed = carried_out(std::mem::take(&mut self.observed), &plan);
            }
            Command::Upgrade {
                old,
                new,
                cleanup,
                steps,
            } if file.contains_key(new) => self.upgrade(&file, (old, new), *cleanup, *steps)?,
            Command::RollBack => {
                for (service, spec) in std::mem::take(&mut self.before) {
                    if self.replicas(&service) > 0 && spec_replicas(&spec) > 0 {
                        set_service(&mut self.observed, &service, spec);
                    }
                }
            }
            Command::RollBackTo(index) if !self.revisions.is_empty() => {
                let (file, replicas) = index.get(&self.revisions).clone();
                let restore = Intent::Restore {
                    only: [].into(),
                    reloads: [].into(),
                    replicas,
                    images: BTreeMap::new(),
                };
                self.up(&file, restore)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Simulates `deploy::commands::rolling_upgrade`.
    fn upgrade(
        &mut self,
        file: &File,
        (old, new): (&str, &str),
        cleanup: bool,
        steps: usize,
    ) -> Result<(), TestCaseError> {
        let upgrade = UpgradeRequest {
            old: old.to_owned(),
            new: new.to_owned(),
            batch: NonZeroU64::MIN,
            scale: None,
            update_links: true,
        };
        let project = Self::project(file);
        let Ok(begun) = rolling::begin(&project, &project.services[new], &self.observed, &upgrade) else {
            return Ok(());
        };
        let replace = |replicas| Intent::Replace {
            replacement: begun.replacement.clone(),
            replicas,
            dependencies: Vec::new(),
            pull: false,
        };
        if !begun.new_exists {
            self.up(file, replace(0))?;
        }
        let all: Vec<_> = begun.now.steps(begun.last, upgrade.batch).collect();
        for pair in all.windows(2).take(steps) {
            let (now, next) = (pair[0], pair[1]);
            match (next.new > now.new, next.old < now.old) {
                (true, _) => self.up(file, replace(next.new))?,
                (false, true) => self.scale_down(old, next.old, false),
                (false, false) => self.scale_down(new, next.new, true),
            }
            prop_assert!(!self.running().is_empty());
        }
        if cleanup && all.len() <= steps + 1 {
            self.observed
                .services
                .retain(|found| found.labels[labels::SERVICE] != old);
            self.observed
                .tasks
                .retain(|task| task.service_id != format!("id-{old}"));
            self.observed
                .containers
                .retain(|found| found.labels[labels::SERVICE] != old);
        }
        Ok(())
    }

    fn scale_down(&mut self, service: &str, replicas: u64, still_replaces: bool) {
        let own = |found: &&ObservedService| found.labels[labels::SERVICE] == service;
        if let Some(found) = self.observed.services.iter().find(own) {
            let spec = replacement::scaled_down(&found.spec, replicas, still_replaces);
            set_service(&mut self.observed, service, spec);
        }
        let number = |found: &ObservedContainer| found.labels[labels::CONTAINER_NUMBER].parse::<u64>().unwrap();
        let is_surplus =
            |found: &ObservedContainer| found.labels[labels::SERVICE] == service && number(found) > replicas;
        self.observed.containers.retain(|found| !is_surplus(found));
    }

    /// Asserts that the services of the file run as defined. A service may be stopped if an upgrade
    /// replaced it with another service of the file.
    fn check_state_matches_file(&self, removed_orphans: bool) -> Result<(), TestCaseError> {
        let running = self.running();
        for (name, (version, replicas)) in &self.file {
            let Some(runs) = running.get(*name) else {
                let all = Intent::Apply(UpOptions::default());
                let by = rolling::replaced_by(&Self::project(&self.file), &self.observed, &all, name);
                let by = by.ok_or_else(|| TestCaseError::fail(format!("`{name}` does not run: {running:?}")))?;
                prop_assert!(
                    self.file.contains_key(by.as_str()) && running.contains_key(&by),
                    "{running:?}"
                );
                continue;
            };
            prop_assert!(replicas.is_none_or(|replicas| replicas == *runs), "{name}: {running:?}");
            let image = format!("shop:{version}");
            let services = self.observed.services.iter();
            let images = services.map(|found| (&found.labels[labels::SERVICE], &found.labels[labels::STACK_IMAGE]));
            let containers = self.observed.containers.iter();
            let images = images.chain(containers.map(|found| (&found.labels[labels::SERVICE], &found.image)));
            for (_, found) in images.filter(|(service, _)| service == name) {
                prop_assert_eq!(found, &image);
            }
        }
        if removed_orphans {
            let known = running.keys().all(|name| self.file.contains_key(name.as_str()));
            prop_assert!(known, "{running:?}");
        }
        Ok(())
    }
}

fn spec_replicas(spec: &models::ServiceSpec) -> i64 {
    let mode = spec.mode.as_ref();
    mode.and_then(|mode| mode.replicated.as_ref()?.replicas).unwrap_or(0)
}

fn check_commands_reach_state_of_file(
    empty: Observation,
    first: File,
    commands: &[Command],
) -> Result<(), TestCaseError> {
    let mut simulation = Simulation {
        file: first,
        observed: empty,
        before: BTreeMap::new(),
        revisions: Vec::new(),
    };
    let up = |remove_orphans| Command::Up {
        services: Vec::new(),
        remove_orphans,
        upgrade: false,
    };
    simulation.run(&up(false))?;
    for command in commands {
        simulation.run(command)?;
    }
    for remove_orphans in [false, true] {
        simulation.run(&up(remove_orphans))?;
        simulation.check_state_matches_file(remove_orphans)?;
        let options = UpOptions {
            remove_orphans,
            ..UpOptions::default()
        };
        let again = try_up(&Simulation::project(&simulation.file), &simulation.observed, &options)
            .expect("the services fit the hosts");
        prop_assert!(again.is_empty(), "remaining steps: {:?}", lines(&again));
    }
    Ok(())
}

proptest! {
    #[test]
    fn random_commands_on_pool_reach_state_of_file(
        first in file(), commands in prop::collection::vec(command(), 0..8)
    ) {
        check_commands_reach_state_of_file(cluster(3), first, &commands)?;
    }

    #[test]
    fn random_commands_on_engine_reach_state_of_file(
        first in file(), commands in prop::collection::vec(command(), 0..8)
    ) {
        check_commands_reach_state_of_file(one_engine(), first, &commands)?;
    }
}

/// `web-c` replaced `web` and left the file. `web-b` ran before it replaced `web`, so it does not
/// answer for `web`.
#[test]
fn service_starts_again_if_only_an_orphan_answers_for_it() {
    let one = |names: &[&'static str]| names.iter().map(|name| (*name, (1, None))).collect::<File>();
    let mut without_c = one(&["web", "web-b"]);
    without_c.insert("web-b", (1, Some(2)));
    let upgrade = |new, steps| Command::Upgrade {
        old: "web",
        new,
        cleanup: false,
        steps,
    };
    let up = Command::Up {
        services: Vec::new(),
        remove_orphans: false,
        upgrade: false,
    };
    let commands = [
        Command::Edit(one(&["web", "web-b", "web-c"])),
        upgrade("web-c", 2),
        up,
        Command::Edit(without_c),
        upgrade("web-b", 1),
    ];
    check_commands_reach_state_of_file(cluster(3), one(&["web"]), &commands).unwrap();
}

/// The upgrade remembers that `web-b` had no replicas.
#[test]
fn service_replaced_while_scaled_to_zero_starts_again() {
    let commands = [
        Command::Scale("web-b", 0),
        Command::Edit([("web", (1, None))].into()),
        Command::Upgrade {
            old: "web-b",
            new: "web",
            cleanup: false,
            steps: 1,
        },
        Command::Edit([("web-b", (1, None))].into()),
    ];
    check_commands_reach_state_of_file(
        cluster(3),
        [("web-b", (1, None)), ("web-c", (1, None))].into(),
        &commands,
    )
    .unwrap();
}
