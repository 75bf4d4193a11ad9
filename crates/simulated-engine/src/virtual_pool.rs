//! A cluster that clients reach through memory, in virtual time, with faults from a seed.
//!
//! It needs a runtime with one thread and a paused clock.

mod incidents;
mod recording;
mod scripts;
mod transport;

use std::collections::{BTreeSet, HashMap};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hoist_engine::in_memory;
use jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::fault::{Fault, Faults};
use crate::server::SharedState;
use crate::simulation::POOL;
use crate::state::State;
use incidents::Incident;
use recording::Recording;
pub use scripts::SentScript;

/// The time at which each new cluster is formed: 2026-01-01.
const BEGINNING: Timestamp = Timestamp::constant(1_767_225_600, 0);

/// The state of a cluster at one time. Many pools can start from it.
#[derive(Debug, Clone)]
pub struct Snapshot {
    state: State,
    now: Timestamp,
}

impl Snapshot {
    /// Returns a new cluster of the pool `lab`, whose hosts are all managers.
    ///
    /// # Panics
    ///
    /// Two hosts have the same name.
    pub fn of_new_cluster(hosts: &[&str]) -> Snapshot {
        let mut state = State::new(hosts, BEGINNING);
        state.form_cluster();
        state.label_pool(POOL).expect("each host has a node");
        Snapshot { state, now: BEGINNING }
    }

    /// Returns a new engine without a cluster.
    pub fn of_new_engine(host: &str) -> Snapshot {
        let state = State::new(&[host], BEGINNING);
        Snapshot { state, now: BEGINNING }
    }

    /// Returns hosts whose engines have never run, and do not start at a boot.
    pub fn of_bare_hosts(hosts: &[&str]) -> Snapshot {
        let mut state = State::new(hosts, BEGINNING);
        for host in hosts {
            state.stop_engine(host);
            state.enable_engine(host, false);
        }
        Snapshot { state, now: BEGINNING }
    }
}

/// A call that is not a query.
#[derive(Debug, Clone, Copy)]
pub struct Change<'a> {
    /// The name of the client that sends it.
    pub client: &'a str,
    /// Such as `POST /services/create`.
    pub call: &'a str,
    /// The name of the object that the call creates; empty for other calls.
    pub name: &'a str,
    /// `false` when the client sends the call, and `true` after it has taken effect.
    pub is_done: bool,
}

type Observer = Box<dyn FnMut(&mut State, Change<'_>) + Send>;

/// Hosts with the addresses `192.0.2.1`, `192.0.2.2` and so on. Clones are the same pool.
#[derive(Clone)]
pub struct VirtualPool(Arc<Parts>);

struct Parts {
    shared: Arc<SharedState>,
    hosts: Vec<String>,
    seed: u64,
    /// The time that a call takes in each direction, in milliseconds.
    latency: RangeInclusive<u64>,
    started: Instant,
    run: Mutex<Run>,
    observers: Mutex<Vec<Observer>>,
}

#[derive(Default)]
struct Run {
    faults: Faults,
    injected: Vec<Fault>,
    /// The number of calls so far that are no queries.
    changes: u64,
    incidents: Vec<Incident>,
    /// How often each call was sent, by its hash.
    occurrences: HashMap<u64, u64>,
    /// The calls that wait for an instant, in the order in which they continue.
    queue: BTreeSet<(Instant, u64)>,
    trace: Vec<String>,
    recording: Option<Recording>,
}

impl VirtualPool {
    /// The ports that lead to the engine of a host. All others lead to its containers.
    pub const API_PORTS: RangeInclusive<u16> = 2375..=2400;

    /// Continues from a snapshot, without faults. Calls take `latency` milliseconds in each
    /// direction.
    pub fn new(from: &Snapshot, seed: u64, latency: RangeInclusive<u64>) -> VirtualPool {
        let mut state = from.state.clone();
        state.run_in_time(seed);
        // The delays between retries come from this generator.
        fastrand::seed(seed);
        VirtualPool(Arc::new(Parts {
            hosts: state.host_names().cloned().collect(),
            shared: Arc::new(SharedState::new(state, from.now)),
            seed,
            latency,
            started: Instant::now(),
            run: Mutex::default(),
            observers: Mutex::default(),
        }))
    }

    /// Returns the address of the host with this index.
    pub fn address(host: usize) -> String {
        format!("192.0.2.{}", host + 1)
    }

    /// Returns the virtual time.
    pub fn now(&self) -> Timestamp {
        self.0.shared.now()
    }

    /// Returns a copy of the current state.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            state: self.with(|state| state.clone()),
            now: self.0.shared.now(),
        }
    }

    /// Reads or changes the state directly.
    pub fn with<T>(&self, using: impl FnOnce(&mut State) -> T) -> T {
        self.0.shared.with(using)
    }

    /// Shows each change of a client to `observer`, once when it is sent and once if it succeeds.
    pub fn observe(&self, observer: impl FnMut(&mut State, Change<'_>) + Send + 'static) {
        locked(&self.0.observers).push(Box::new(observer));
    }

    /// Lets calls meet these faults from now on.
    pub fn inject(&self, faults: Faults) {
        self.run().faults = faults;
    }

    /// Injects no further faults, and ends those that last.
    pub fn repair(&self) {
        self.inject(Faults::default());
        self.end_incidents(|_| true);
    }

    /// Returns the faults so far.
    pub fn injected(&self) -> Vec<Fault> {
        self.run().injected.clone()
    }

    /// Returns the number of calls so far.
    pub fn calls(&self) -> u64 {
        self.run().occurrences.values().sum()
    }

    /// Returns the number of calls so far that are no queries.
    pub fn changes(&self) -> u64 {
        self.run().changes
    }

    /// Adds a line to the trace.
    pub fn note(&self, line: impl Display) {
        let seconds = self.0.started.elapsed().as_secs_f64();
        self.run().trace.push(format!("{seconds:8.3} {line}"));
    }

    /// Returns one line for each call, fault and note so far, with its time in seconds.
    pub fn trace(&self) -> Vec<String> {
        self.run().trace.clone()
    }

    /// Returns a new client. Its name must be unique, because its faults depend on it.
    pub fn client(&self, name: &str) -> Client {
        Client {
            name: name.into(),
            pool: self.clone(),
            killed: watch::Sender::new(false),
            offline_until: Arc::new(Mutex::new(Instant::now())),
        }
    }

    fn show(&self, change: Change<'_>) {
        self.with(|state| {
            locked(&self.0.observers)
                .iter_mut()
                .for_each(|observer| observer(state, change))
        });
    }

    fn run(&self) -> MutexGuard<'_, Run> {
        locked(&self.0.run)
    }
}

/// One process that calls the engines of a [`VirtualPool`].
#[derive(Clone)]
pub struct Client {
    name: Arc<str>,
    pool: VirtualPool,
    killed: watch::Sender<bool>,
    offline_until: Arc<Mutex<Instant>>,
}

impl Client {
    /// Shows the observers a change that this client sends to something other than an engine.
    pub fn announce(&self, call: &str, name: &str) {
        self.pool.show(Change {
            client: &self.name,
            call,
            name,
            is_done: false,
        });
    }

    /// Runs `work`, whose engines connect to the pool. Returns `None` if a fault kills the client.
    /// No further call of `work` or of its tasks then reaches a host.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let client = self.clone();
        let connect: in_memory::Connect =
            Arc::new(move |endpoint| Box::pin(client.clone().connect(endpoint.to_owned())));
        let mut killed = self.killed.subscribe();
        tokio::select! {
            biased;
            _ = killed.wait_for(|killed| *killed) => None,
            outcome = in_memory::connecting_with(connect, work) => {
                // Tasks end with their process.
                self.killed.send_replace(true);
                Some(outcome)
            }
        }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
