//! Continues the work of earlier versions of Hoist.
//!
//! `recorded_versions/` has the changes that each recorded version sent in the scenarios. A part of
//! them gives the pool that this version leaves when it is killed. See
//! docs/internals/simulation.md.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use hoist::deploy::commands::{audit, history};
use hoist_engine::labels;
use hoist_simulated_engine::{Snapshot, State, VirtualPool};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::TempDir;

use super::aged_pool::{self, in_virtual_time, prepare, run_all_in, state_directory};
use super::commands::{self, Command};
use super::files::{File, HOSTS};
use super::observed::{self, Summary};
use super::scenarios::{Scenario, host_to_change};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/simulation/seeds/recorded_versions");

/// What one version of Hoist did.
#[derive(Serialize, Deserialize)]
pub struct Recording {
    /// The ids of the nodes.
    nodes: Vec<String>,
    /// The calls that deployed `blog`, and then all revisions of `shop`.
    pub deployments: Vec<Value>,
    /// The last Compose file of these.
    file: String,
    /// The files that these added to the state directory.
    state: BTreeMap<PathBuf, String>,
    /// The host that the commands about hosts name.
    host: usize,
    scenarios: Vec<RecordedScenario>,
}

#[derive(Serialize, Deserialize)]
struct RecordedScenario {
    scenario: Scenario,
    file: String,
    /// The calls of the commands that prepare it.
    before: Vec<Value>,
    calls: Vec<Value>,
}

/// Returns a recorded file for these engines, whose hosts have no SSH to get rules.
fn without_firewall(file: &str) -> File {
    File::Text(
        file.replace("encrypt: false, docker", "encrypt: false, firewall: false, docker")
            .leak(),
    )
}

impl Recording {
    /// Reads the recordings, the oldest first.
    pub fn all() -> Vec<Recording> {
        let files = std::fs::read_dir(FOLDER).unwrap().map(|file| file.unwrap().path());
        let mut files: Vec<PathBuf> = files.collect();
        files.sort();
        assert!(!files.is_empty());
        let read = |path| std::io::read_to_string(GzDecoder::new(std::fs::File::open(path).unwrap())).unwrap();
        (files.iter().map(|path| serde_json::from_str(&read(path)).unwrap())).collect()
    }

    /// Returns the pool after [`Recording::deployments`].
    pub fn pool(&self) -> Snapshot {
        prepare(&Snapshot::of_new_cluster(&HOSTS), async |pool| {
            assert_eq!(pool.with(node_ids), self.nodes, "recorded calls name these ids");
            replay(pool, &self.deployments).await;
            aged_pool::write_data(pool).await;
        })
    }

    /// Returns the Compose file of [`Recording::pool`].
    pub fn file(&self) -> File {
        without_firewall(&self.file)
    }

    /// Returns the state directory that belongs to [`Recording::pool`].
    pub fn state_directory(&self) -> TempDir {
        let state = state_directory();
        for (path, content) in &self.state {
            let path = state.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        state
    }

    /// Lets the current version repeat a command of which the recorded one has sent `sent` calls.
    fn check(&self, recorded: &RecordedScenario, before: &Snapshot, after: &Objects, sent: usize) {
        let (scenario, state) = (recorded.scenario, self.state_directory());
        let (_, command) = scenario.commands(HOSTS[self.host]).pop().unwrap();
        let file = without_firewall(&recorded.file);
        let context = format!("{scenario:?} after {sent} of {} calls", recorded.calls.len());
        println!("{context}");
        prepare(before, async |pool| {
            replay(pool, &recorded.calls[..sent]).await;
            observed::settle(pool).await;
            let left = pool.with(Objects::of);
            run_all_in(pool, state.path(), &[(file, command)]).await;
            let mut found = pool.with(Objects::of);
            // A later version may add labels and settings to the services that it changes, and
            // records of data.
            let is_known = |title: &String| left.summary.contains_key(title) || after.summary.contains_key(title);
            let may_be_new = |title: &str| title.starts_with("service ") || title.starts_with("config hoist-data-");
            (found.summary).retain(|title, _| !may_be_new(title) || is_known(title));
            assert_eq!(observed::difference(&found.summary, &after.summary), None, "{context}");
            assert_eq!(found.revisions, after.revisions, "{context}");
            let (kept, needless) = (found.kept_of(&left), after.kept_of(&left));
            let is_kept = |(service, count): (&&str, &usize)| kept.get(service) >= Some(count);
            assert!(needless.iter().all(is_kept), "{context}: kept {kept:?} of {needless:?}");
            assert_eq!(audit_faults(pool, file, state.path()).await, [""; 0], "{context}");
        });
    }
}

/// What a pool has at one time.
pub struct Objects {
    summary: Summary,
    revisions: Vec<u64>,
    /// The service of each running container, by its id.
    pub running: BTreeMap<String, String>,
}

impl Objects {
    pub fn of(state: &mut State) -> Objects {
        let all = ["shop", "blog"].map(|project| observed::containers(state, project));
        let running = all.into_iter().flatten().filter(|found| found.is_running);
        Objects {
            running: running.map(|found| (found.id, found.service)).collect(),
            revisions: observed::revisions(state).into_keys().collect(),
            summary: observed::summary(state),
        }
    }

    /// Counts for each service the containers that ran at an earlier time too.
    fn kept_of(&self, earlier: &Objects) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        for (_, service) in self.running.iter().filter(|(id, _)| earlier.running.contains_key(*id)) {
            *counts.entry(service.as_str()).or_default() += 1;
        }
        counts
    }
}

/// Returns what `hoist audit` finds wrong.
pub async fn audit_faults(pool: &VirtualPool, file: File, state: &Path) -> Vec<String> {
    let (project, operator) = (commands::project(file), commands::operator(state));
    let log = pool.client("auditor").run(audit::read(&project, &operator)).await;
    log.unwrap().unwrap().faults
}

/// Returns what `hoist history` shows.
pub async fn read_history(pool: &VirtualPool, file: File, state: &Path) -> history::History {
    let (project, operator) = (commands::project(file), commands::operator(state));
    let read = pool.client("reader").run(history::history(&project, &operator)).await;
    read.unwrap().unwrap()
}

async fn replay(pool: &VirtualPool, calls: &[Value]) {
    let mut calls = calls.to_vec();
    for own in calls.iter_mut().filter_map(|call| call.pointer_mut("/body/Labels")) {
        // The copy of a volume names the time at which its original was created.
        if let Some(host) = own[labels::COPIED_FROM].as_str() {
            let original = pool.with(|state| state.send(host, "GET", "/volumes/shop_data", &Value::Null));
            own[labels::COPIED_FROM_CREATED] = original.unwrap()["CreatedAt"].take();
        }
    }
    pool.replay(&calls).await.unwrap();
    // A version with other templates bootstraps the hosts again, which needs SSH.
    aged_pool::label_as_bootstrapped(pool).await;
}

fn node_ids(state: &mut State) -> Vec<String> {
    let id = |host| observed::of_cluster(state, &format!("/nodes/{host}")).unwrap()["ID"].to_string();
    HOSTS.map(id).into()
}

/// Kills each recorded command in its middle, and lets it finish. With `EVERY_CALL=1`, kills it after
/// each of its calls.
#[test]
fn commands_continue_the_work_of_recorded_versions() {
    for recording in Recording::all() {
        let deployed = recording.pool();
        for recorded in &recording.scenarios {
            let before = prepare(&deployed, async |pool| replay(pool, &recorded.before).await);
            let after = prepare(&before, async |pool| replay(pool, &recorded.calls).await);
            let after = in_virtual_time(async { VirtualPool::new(&after, 0, 0..=0).with(Objects::of) });
            let all = recorded.calls.len();
            let moments = match super::variable("EVERY_CALL") {
                Some(_) => (0..=all).collect(),
                None => vec![all / 2, all],
            };
            for sent in moments {
                recording.check(recorded, &before, &after, sent);
            }
        }
    }
}

#[test]
fn oldest_revision_of_a_recorded_version_is_restored() {
    for recording in Recording::all() {
        let (file, state) = (recording.file(), recording.state_directory());
        prepare(&recording.pool(), async |pool| {
            let oldest = read_history(pool, file, state.path()).await.revisions.remove(0);
            run_all_in(pool, state.path(), &[(file, Command::RollbackTo(oldest.number))]).await;
            let running = pool.with(|state| observed::running(state, "shop"));
            let expected = [
                ("db of postgres:17", 1),
                ("web of nginx:1.9", 3),
                ("worker of worker:1.9", 2),
            ];
            assert_eq!(running, expected.map(|(title, count)| (title.to_owned(), count)).into());
            let containers = pool.with(|state| observed::containers(state, "shop"));
            let mut workers = containers.into_iter().filter(|found| found.service == "worker");
            assert!(workers.all(|found| Some(found.image) == oldest.applied.services["worker"].image));
            let web = pool
                .with(|state| observed::of_cluster(state, "/services/shop_web"))
                .unwrap();
            let config = &web["Spec"]["TaskTemplate"]["ContainerSpec"]["Configs"][0]["ConfigName"];
            assert_eq!(*config, oldest.applied.configs["page"]);
        });
    }
}

#[test]
#[ignore = "writes a file for a release: make record-version"]
fn record_this_version() {
    let recording = record();
    let path = Path::new(FOLDER).join(concat!(env!("CARGO_PKG_VERSION"), ".json.gz"));
    let mut file = GzEncoder::new(std::fs::File::create(path).unwrap(), Compression::best());
    std::io::Write::write_all(&mut file, &serde_json::to_vec_pretty(&recording).unwrap()).unwrap();
    file.finish().unwrap();
}

fn record() -> Recording {
    use Scenario::*;
    let mut commands = aged_pool::deployments();
    commands.insert(0, (File::Blog, Command::Up));
    let state = state_directory();
    let enrolled = files_below(state.path());
    let (mut nodes, mut deployments, mut host) = (Vec::new(), Vec::new(), HOSTS[0]);
    let deployed = prepare(&Snapshot::of_new_cluster(&HOSTS), async |pool| {
        aged_pool::label_as_bootstrapped(pool).await;
        ((), deployments) = pool.record(run_all_in(pool, state.path(), &commands)).await;
        aged_pool::write_data(pool).await;
        (nodes, host) = pool.with(|state| (node_ids(state), host_to_change(state)));
    });
    let record = |scenario: Scenario| {
        let commands = scenario.commands(host);
        let (before, own) = commands.split_at(commands.len() - 1);
        in_virtual_time(async {
            let pool = VirtualPool::new(&deployed, 0, 200..=400);
            RecordedScenario {
                scenario,
                file: own[0].0.text(),
                before: pool.record(aged_pool::run_all(&pool, before)).await.1,
                calls: pool.record(aged_pool::run_all(&pool, own)).await.1,
            }
        })
    };
    let scenarios = [
        UpStartFirst,
        ScaleUp,
        Upgrade,
        UpUpgrade,
        Confirm,
        Rollback,
        RollbackTo,
        Drain,
        Rebalance,
        MoveVolume,
        Down,
    ];
    let added = files_below(state.path())
        .into_iter()
        .filter(|path| !enrolled.contains(path));
    let read = |path: PathBuf| {
        let content = std::fs::read_to_string(&path).unwrap();
        (path.strip_prefix(state.path()).unwrap().to_owned(), content)
    };
    Recording {
        nodes,
        deployments,
        file: commands[commands.len() - 1].0.text(),
        state: added.map(read).collect(),
        host: HOSTS.iter().position(|name| *name == host).unwrap(),
        scenarios: scenarios.map(record).into(),
    }
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files_below(&entry.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}
