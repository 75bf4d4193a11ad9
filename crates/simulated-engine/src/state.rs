//! The state of all engines and their cluster, and the rules by which calls change it.
//!
//! Nothing here does I/O or waits. The time comes from outside. By default each call takes effect at
//! once: containers run, tasks have their final state, and replaced ones have ended. After
//! [`State::run_in_time`], this work proceeds as the time advances.

mod cluster;
mod containers;
mod engine_29;
mod events;
mod faults;
mod identity;
mod images;
mod machines;
mod measurements;
mod networks;
mod objects;
mod outages;
mod reported;
mod routes;
mod system;
mod timeline;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use indexmap::IndexMap;
use jiff::Timestamp;
use serde_json::Value;

use crate::call::{ApiCall, Refusal, SimulatedResponse};
use crate::version::ApiVersion;
use cluster::SimulatedCluster;
use containers::SimulatedContainer;
use identity::Ids;
use images::{SimulatedImage, SimulatedRegistry};
use networks::SimulatedNetwork;
use reported::Reported;
use volumes::SimulatedVolume;

pub use containers::markers::MarkerRead;
pub use images::ImageConfig;
pub use measurements::SharedWrite;

/// Folders and files that exist on every host.
const USUAL_PATHS: [&str; 21] = [
    "/",
    "/bin",
    "/dev",
    "/etc",
    "/etc/hoist/pool-key",
    "/etc/hosts",
    "/etc/localtime",
    "/etc/timezone",
    "/home",
    "/lib",
    "/lib/modules",
    "/opt",
    "/proc",
    "/root",
    "/run",
    "/srv",
    "/sys",
    "/tmp",
    "/usr",
    "/var/log",
    "/var/run/docker.sock",
];

/// The engines of a simulation and the cluster that they form.
#[derive(Debug, Clone)]
pub struct State {
    hosts: IndexMap<String, SimulatedHost>,
    cluster: Option<SimulatedCluster>,
    ids: Ids,
    registry: SimulatedRegistry,
    now: Timestamp,
    /// The number of calls so far that may have changed something.
    changes: u64,
    /// Whether containers with a healthcheck stay `starting`.
    holds_health: bool,
    has_streams: bool,
    /// The host whose router knows no replica.
    blind_router: Option<String>,
    loses_scale_down: bool,
    timeline: Option<timeline::Timeline>,
    measurements: measurements::Measurements,
}

/// One host with its engine.
#[derive(Debug, Clone)]
struct SimulatedHost {
    api: ApiVersion,
    has_containerd_store: bool,
    condition: outages::Condition,
    events: events::Events,
    /// The output of `uname -m`.
    architecture: String,
    containers: IndexMap<String, Reported<SimulatedContainer>>,
    /// Exit codes of removed containers, with the change that removed them.
    removed: BTreeMap<String, (u64, i64)>,
    images: Vec<SimulatedImage>,
    networks: IndexMap<String, SimulatedNetwork>,
    volumes: IndexMap<String, SimulatedVolume>,
    /// Volume drivers other than `local`.
    volume_drivers: BTreeSet<String>,
    /// Generic resources that the host offers, by kind.
    resources: BTreeMap<String, i64>,
    /// Networks whose endpoints the engine does not release.
    held_networks: BTreeSet<String>,
    /// Whether the kernel has the real-time scheduler for control groups.
    real_time: bool,
    /// Fields of `HostConfig` that the kernel does not support.
    discarded: Vec<String>,
    faults: Vec<faults::InjectedFault>,
    /// Existing paths on the host.
    paths: BTreeSet<String>,
    /// Files that clients wrote to the host through bind mounts.
    files: containers::StoredFiles,
    /// Commands in containers, with their exit codes.
    commands: BTreeMap<String, Value>,
}

impl State {
    /// Creates engines without a cluster.
    pub(crate) fn new(hosts: &[&str], now: Timestamp) -> State {
        let mut state = State {
            hosts: IndexMap::new(),
            cluster: None,
            ids: Ids::default(),
            registry: SimulatedRegistry::default(),
            now,
            changes: 0,
            holds_health: false,
            has_streams: false,
            blind_router: None,
            loses_scale_down: false,
            timeline: None,
            measurements: measurements::Measurements::default(),
        };
        for name in hosts {
            let host = SimulatedHost {
                api: ApiVersion::DEFAULT,
                has_containerd_store: false,
                condition: outages::Condition::default(),
                events: events::Events::new(),
                architecture: "x86_64".to_owned(),
                containers: IndexMap::new(),
                removed: BTreeMap::new(),
                images: Vec::new(),
                networks: state.predefined_networks(),
                volumes: IndexMap::new(),
                volume_drivers: BTreeSet::new(),
                resources: BTreeMap::new(),
                held_networks: BTreeSet::new(),
                real_time: false,
                discarded: Vec::new(),
                faults: Vec::new(),
                paths: USUAL_PATHS.map(str::to_owned).into(),
                files: containers::StoredFiles::new(),
                commands: BTreeMap::new(),
            };
            state.hosts.insert((*name).to_owned(), host);
        }
        state
    }

    /// Returns the answer of a host's engine to a call.
    pub(crate) fn answer(&mut self, host: usize, call: &ApiCall) -> Result<SimulatedResponse, Refusal> {
        let outcome = self.route(host, call);
        let outcome = outcome.map_err(|refusal| self.hosts[host].reworded(refusal));
        if call.method != "GET" && !matches!(outcome, Ok(SimulatedResponse::Later)) {
            self.note_change();
        }
        outcome
    }

    /// Sends a call to a host's engine as an operator would, such as `DELETE` to `/networks/front`,
    /// and returns the JSON answer. Events are a list, and a log is a text.
    ///
    /// # Errors
    ///
    /// The engine refuses the call, or there is no such host.
    pub fn send(&mut self, host: &str, method: &str, target: &str, body: &Value) -> Result<Value, Refusal> {
        let index = self.hosts.get_index_of(host);
        let index = index.ok_or_else(|| Refusal::not_found(format!("no host `{host}`")))?;
        let body = match body {
            Value::Null => Bytes::new(),
            body => Bytes::from(body.to_string()),
        };
        let call = ApiCall::new(method, target, body, self.changes);
        match self.answer(index, &call)? {
            SimulatedResponse::Json(_, value) => Ok(value),
            SimulatedResponse::Report(text) => {
                serde_json::from_slice(&text).map_err(|error| Refusal::failed(error.to_string()))
            }
            SimulatedResponse::Stream(lines) | SimulatedResponse::Events { lines, .. }
                if target.starts_with("/events") =>
            {
                Ok(serde_json::Deserializer::from_slice(&lines)
                    .into_iter::<Value>()
                    .flatten()
                    .collect())
            }
            SimulatedResponse::Stream(bytes) if target.contains("/logs") => Ok(String::from_utf8_lossy(&bytes).into()),
            _ => Ok(Value::Null),
        }
    }

    /// Makes the API of a host that of an older or newer engine, such as `1.41`.
    ///
    /// # Errors
    ///
    /// There is no such host, or no engine is known for this version.
    pub fn set_api_version(&mut self, host: &str, version: &str) -> Result<(), Refusal> {
        let version: ApiVersion = version.parse().map_err(Refusal::invalid)?;
        if version.engine().is_none() {
            return Err(Refusal::not_simulated(format!("an engine with API {version}")));
        }
        let host = self
            .hosts
            .get_mut(host)
            .ok_or_else(|| Refusal::not_found("no such host"))?;
        host.api = version;
        Ok(())
    }

    /// Gives a host the containerd image store, as a new engine 29 has. As on a real engine, the
    /// images of the other store are then hidden.
    pub fn use_containerd_store(&mut self, host: &str) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.has_containerd_store = true;
            host.images.clear();
        }
    }

    /// Makes containers with a healthcheck stay `starting` when they start. With `false`, the checks
    /// of those that wait end.
    pub fn hold_health(&mut self, holds: bool) {
        self.holds_health = holds;
        if !holds {
            self.check_waiting();
            self.finish_starting();
        }
    }

    /// Adds a path to a host, like an operator who creates it there.
    pub fn make_path(&mut self, host: &str, path: &str) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.paths.insert(path.to_owned());
        }
    }

    /// Makes an engine refuse to remove a network, like a real engine that keeps the endpoint of a
    /// removed container.
    pub fn hold_network(&mut self, host: &str, network: &str) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.held_networks.insert(network.to_owned());
        }
    }

    /// Lets a host report another processor, such as `aarch64`. Images remain for `linux/amd64`.
    pub fn set_architecture(&mut self, host: &str, architecture: &str) {
        if let Some(host) = self.hosts.get_mut(host) {
            architecture.clone_into(&mut host.architecture);
        }
    }

    /// Lets a host discard a field of `HostConfig`, as engines do if their kernel lacks a limit.
    pub fn discard_setting(&mut self, host: &str, field: &str) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.discarded.push(field.to_owned());
        }
    }

    /// Gives a host a kernel with the real-time scheduler for control groups, which most kernels lack.
    pub fn support_real_time(&mut self, host: &str) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.real_time = true;
        }
    }

    /// Installs a driver for volumes on a host.
    pub fn install_volume_driver(&mut self, host: &str, driver: &str) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.volume_drivers.insert(driver.to_owned());
        }
    }

    /// Makes a host offer this number of a generic resource (`node-generic-resources`).
    pub fn offer_resource(&mut self, host: &str, kind: &str, number: i64) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.resources.insert(kind.to_owned(), number);
        }
    }

    /// Returns the time, each time a little later, so that the order of events is known.
    fn tick(&mut self) -> Timestamp {
        self.now += jiff::SignedDuration::from_nanos(1000);
        self.now
    }

    /// Gives this id to the next new object.
    pub(crate) fn reserve_id(&mut self, id: Option<&str>) {
        self.ids.reserve(id);
    }

    pub(crate) fn note_change(&mut self) {
        self.changes += 1;
    }

    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    pub(crate) fn host_names(&self) -> impl Iterator<Item = &String> {
        self.hosts.keys()
    }
}
