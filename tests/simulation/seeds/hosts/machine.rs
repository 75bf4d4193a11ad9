//! The state of simulated Debian machines: what the scripts of `provision/` read and write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use hoist_simulated_engine::{Snapshot, State, VirtualPool};
use rcgen::KeyPair;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use serde_json::Value;
use tokio::time::Instant;

use super::cloud::Cloud;
use crate::seeds::files::HOSTS;

pub const UNFINISHED: &str = "/etc/hoist/unfinished";
pub const DAEMON_JSON: &str = "/etc/docker/daemon.json";
pub const TCP_SOCKET: &str = "/etc/systemd/system/docker-tcp.socket";
pub const CA: &str = "/etc/hoist/pki/ca.pem";
pub const CERTIFICATE: &str = "/etc/hoist/pki/server.pem";
pub const KEY: &str = "/etc/hoist/pki/server-key.pem";
pub const NEXT_KEY: &str = "/etc/hoist/server-key.next";
pub const RECORD: &str = "/etc/hoist/trust.json";
pub const POOL_KEY: &str = "/etc/hoist/pool-key";
pub const RULES: &str = "/etc/hoist/firewall.nft";
pub const OPERATORS: &str = "/etc/hoist/operators.pem";
/// The files that the engine reads when it starts.
const ENGINE_FILES: [&str; 5] = [DAEMON_JSON, TCP_SOCKET, CA, CERTIFICATE, KEY];

/// Seconds after which Hoist must have noticed that a host has died.
const NOTICED_AFTER: i64 = 30;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct File {
    pub mode: String,
    pub text: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Package {
    #[default]
    Missing,
    /// `dockerd` exists, but its units are not set up.
    Unpacked,
    Installed,
}

/// Work that one script at a time does, and that a boot ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    Installing,
    Activating,
    Rebooting,
}

#[derive(Debug, Clone, Default)]
pub struct Machine {
    pub name: &'static str,
    pub files: BTreeMap<String, File>,
    pub package: Package,
    pub enabled_units: BTreeSet<String>,
    /// The files as the engine has read them.
    pub loaded: BTreeMap<String, File>,
    pub work: BTreeSet<Work>,
    pub refuses_logins_until: Option<Instant>,
    pub mirror_fails_until: Option<Instant>,
    /// The first stop of the engine that has cost the cluster its majority.
    pub harmful_stop: Option<String>,
    /// The number of reboots and deaths so far.
    pub boot: u64,
    /// A timer will run [`Machine::close`].
    pub closes_later: bool,
}

impl Machine {
    pub fn read(&self, path: &str) -> Option<&str> {
        self.files.get(path).map(|file| file.text.as_str())
    }

    pub fn write(&mut self, path: &str, mode: &str, text: &str) {
        let (mode, text) = (mode.to_owned(), text.to_owned());
        self.files.insert(path.to_owned(), File { mode, text });
    }

    /// Deletes what a machine must not keep when it has left its pool.
    pub fn release(&mut self) {
        self.files.remove(POOL_KEY);
        self.files.remove(OPERATORS);
    }

    /// Closes the Docker API, and deletes the certificates.
    pub fn close(&mut self, state: &mut State) {
        self.files.retain(|path, _| {
            ![TCP_SOCKET, CA, CERTIFICATE, KEY].contains(&path.as_str()) && !path.ends_with("/hoist.conf")
        });
        if let Some(file) = self.files.get_mut(DAEMON_JSON) {
            let mut settings: serde_json::Map<String, Value> = serde_json::from_str(&file.text).unwrap();
            settings.retain(|key, _| !key.starts_with("tls"));
            file.text = format!("{:#}\n", Value::from(settings));
        }
        self.enabled_units.remove("docker-tcp.socket");
        (self.loaded, self.closes_later) = (self.files.clone(), false);
        self.update_boot(state);
    }

    /// Returns whether the engine has read the files as they are now.
    pub fn runs_with_its_files(&self) -> bool {
        (ENGINE_FILES.iter()).all(|path| self.loaded.get(*path) == self.files.get(*path))
    }

    /// Starts the engine, and returns whether it runs.
    pub fn start_engine(&mut self, state: &mut State) -> bool {
        if !state.is_running(self.name) && self.engine_can_start() {
            self.loaded = self.files.clone();
            state.start_engine(self.name);
        }
        state.is_running(self.name)
    }

    /// Decides whether the engine starts at the next boot, after a change of files or units.
    pub fn update_boot(&self, state: &mut State) {
        let starts = self.enabled_units.contains("docker.service") && self.engine_can_start();
        state.enable_engine(self.name, starts);
    }

    fn engine_can_start(&self) -> bool {
        let has_key_pair = || {
            let key = KeyPair::from_pem(self.read(KEY)?).ok()?;
            let certificate = CertificateDer::from_pem_slice(self.read(CERTIFICATE)?.as_bytes()).ok()?;
            let public = key.public_key_raw();
            Some(self.read(CA).is_some() && certificate.windows(public.len()).any(|part| part == public))
        };
        self.package == Package::Installed && (!has_tls(&self.files) || has_key_pair() == Some(true))
    }

    /// Catches up with a boot. The files have not changed since, because no script has run.
    fn notice_boot(&mut self, state: &State) {
        if let Some(boot) = state.boot(self.name).filter(|boot| *boot != self.boot) {
            (self.boot, self.loaded) = (boot, self.files.clone());
            self.work.clear();
        }
    }
}

/// Returns whether an engine with these files requires client certificates.
pub fn has_tls(files: &BTreeMap<String, File>) -> bool {
    let settings = files
        .get(DAEMON_JSON)
        .map(|file| serde_json::from_str::<Value>(&file.text).unwrap());
    settings.is_some_and(|settings| settings["tlsverify"] == true)
}

/// Returns the address and port of the TCP socket in these files; empty if there is none.
pub fn listen_address(files: &BTreeMap<String, File>) -> String {
    let mut lines = files.get(TCP_SOCKET).into_iter().flat_map(|file| file.text.lines());
    let address = lines.find_map(|line| line.strip_prefix("ListenStream="));
    address.unwrap_or_default().to_owned()
}

/// The machines and their engines at one time.
#[derive(Clone)]
pub struct HostsSnapshot {
    engines: Snapshot,
    machines: Vec<Machine>,
    cloud: Cloud,
}

impl HostsSnapshot {
    /// Returns machines without Docker.
    pub fn bare() -> HostsSnapshot {
        let bare = |name| Machine {
            name,
            ..Machine::default()
        };
        HostsSnapshot {
            engines: Snapshot::of_bare_hosts(&HOSTS),
            machines: HOSTS.map(bare).into(),
            cloud: Cloud::default(),
        }
    }
}

/// The machines of a pool, in the order of [`HOSTS`]. Clones are the same machines.
#[derive(Clone)]
pub struct Machines {
    pub pool: VirtualPool,
    pub cloud: Arc<Mutex<Cloud>>,
    all: Arc<Mutex<Vec<Machine>>>,
}

impl Machines {
    pub fn new(from: &HostsSnapshot, seed: u64, latency: std::ops::RangeInclusive<u64>) -> Machines {
        Machines {
            pool: VirtualPool::new(&from.engines, seed, latency),
            cloud: Arc::new(Mutex::new(from.cloud.clone())),
            all: Arc::new(Mutex::new(from.machines.clone())),
        }
    }

    pub fn snapshot(&self) -> HostsSnapshot {
        HostsSnapshot {
            engines: self.pool.snapshot(),
            machines: self.list(),
            cloud: self.cloud.lock().unwrap().clone(),
        }
    }

    pub fn list(&self) -> Vec<Machine> {
        let copy = |host| self.with(host, |machine, _| machine.clone());
        (0..HOSTS.len()).map(copy).collect()
    }

    /// Reads or changes a machine and the engines.
    pub fn with<T>(&self, host: usize, using: impl FnOnce(&mut Machine, &mut State) -> T) -> T {
        self.pool.with(|state| {
            let machine = &mut self.all.lock().unwrap()[host];
            machine.notice_boot(state);
            using(machine, state)
        })
    }

    /// Injects no further faults, and ends those that last.
    pub fn repair(&self) {
        self.pool.repair();
        for machine in self.all.lock().unwrap().iter_mut() {
            (machine.refuses_logins_until, machine.mirror_fails_until) = (None, None);
        }
    }

    /// Stops an engine for a script, and records if the cluster loses its majority by that.
    pub fn stop_engine(&self, host: usize) {
        let all = self.list();
        let is_by_script = |name: &str| all.iter().any(|other| other.name == name && !other.work.is_empty());
        self.with(host, |machine, state| {
            let managers = state.managers();
            // Hoist cannot know of a host that has died just now.
            let is_known_absent = |other: &&str| {
                let stopped = state.stopped_for(other);
                stopped.is_some_and(|stopped| is_by_script(other) || stopped.as_secs() >= NOTICED_AFTER)
            };
            let absent: Vec<&str> = managers.iter().copied().filter(is_known_absent).collect();
            let votes = state.is_running(machine.name) && managers.contains(&machine.name);
            // One or two managers have no majority during any restart.
            if votes && managers.len() > 2 && 2 * (absent.len() + 1) >= managers.len() {
                let name = machine.name;
                let problem = format!("the engine of {name} stopped while {absent:?} of {managers:?} did not run");
                machine.harmful_stop.get_or_insert(problem);
            }
            state.stop_engine(machine.name);
        });
        self.pool.note(format_args!("{}: the engine stops", HOSTS[host]));
    }
}
