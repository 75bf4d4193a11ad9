//! Faults of whole hosts: power, network, clock and disk.

use jiff::{SignedDuration, Timestamp};

use super::State;
use super::machines::Machine;
use crate::call::Refusal;
use crate::fields::Fields;

/// The exit code that an engine records for containers that ran when its host died.
const LOST: i64 = 255;

/// What is wrong with a host.
#[derive(Debug, Default, Clone)]
pub(super) struct Condition {
    pub machine: Machine,
    /// Its engine does not run.
    pub is_stopped: bool,
    is_isolated: bool,
    has_full_disk: bool,
    /// How far its clock is ahead.
    pub skew: SignedDuration,
    /// The containers that ran when it stopped.
    interrupted: Vec<String>,
}

impl State {
    /// Cuts the power of a host: its containers end, and its engine answers no call. The cluster
    /// notices this when heartbeats are overdue.
    pub fn stop_host(&mut self, host: &str) {
        self.stop_engine(host);
        if let Some(host) = self.hosts.get_mut(host) {
            host.condition.machine.is_off = true;
            host.condition.machine.shutdowns += 1;
        }
    }

    /// Stops the engine of a host, with the same effects. The host keeps its power.
    pub fn stop_engine(&mut self, host: &str) {
        let Some(host) = self.hosts.get_index_of(host).filter(|_| self.is_running(host)) else {
            return;
        };
        self.hosts[host].condition.is_stopped = true;
        self.hosts[host].condition.machine.stopped_at = self.now;
        let running = self.hosts[host].containers.values().filter(|found| found.is_running());
        let running: Vec<String> = running.map(|container| container.id.clone()).collect();
        for id in &running {
            self.end(host, id, Some(LOST));
        }
        self.hosts[host].condition.interrupted = running;
        self.check_connections();
        self.note_change();
    }

    /// Starts a stopped host. Its engine starts containers by their restart policies, and its node
    /// returns to the cluster.
    pub fn start_host(&mut self, host: &str) {
        let Some(machine) = self.hosts.get_mut(host).map(|host| &mut host.condition.machine) else {
            return;
        };
        if std::mem::take(&mut machine.is_off) && !machine.is_disabled {
            self.start_engine(host);
        }
    }

    /// Starts the stopped engine of a host that has power.
    pub fn start_engine(&mut self, host: &str) {
        let Some(host) = self.hosts.get_index_of(host).filter(|_| !self.is_running(host)) else {
            return;
        };
        self.hosts[host].condition.is_stopped = false;
        self.check_connections();
        let interrupted = std::mem::take(&mut self.hosts[host].condition.interrupted);
        let starting = self.hosts[host].containers.values().filter(|container| {
            match container.host_config["RestartPolicy"].text("Name") {
                "always" => container.has_started(),
                "unless-stopped" | "on-failure" => interrupted.contains(&container.id),
                _ => false,
            }
        });
        let starting: Vec<String> = starting.map(|container| container.id.clone()).collect();
        for id in starting {
            // The container records why it cannot start.
            let _ = self.run(host, &id);
        }
        self.note_change();
    }

    /// Returns whether a host exists and its engine runs.
    pub fn is_running(&self, host: &str) -> bool {
        self.hosts.get(host).is_some_and(|host| !host.condition.is_stopped)
    }

    /// Cuts a host from all other hosts, or connects it again. Its containers continue to run, and
    /// clients still reach its engine.
    pub fn isolate_host(&mut self, host: &str, is_isolated: bool) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.condition.is_isolated = is_isolated;
            self.check_connections();
            self.note_change();
        }
    }

    /// Sets the clock of a host this many seconds ahead; behind if the number is negative. The
    /// times of the cluster's objects come from the clock of the leader.
    pub fn skew_clock(&mut self, host: &str, seconds: i64) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.condition.skew = SignedDuration::from_secs(seconds);
        }
    }

    /// Fills or frees the disk of a host. An engine with a full disk stores no new image, container,
    /// volume or file.
    pub fn fill_disk(&mut self, host: &str, is_full: bool) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.condition.has_full_disk = is_full;
        }
    }

    /// Fails if the disk is full. `operation` names the system call and its path.
    pub(super) fn check_space(&self, host: usize, operation: &str) -> Result<(), Refusal> {
        match self.hosts[host].condition.has_full_disk {
            true => Err(Refusal::failed(format!("{operation}: no space left on device"))),
            false => Ok(()),
        }
    }

    /// Returns whether two hosts can exchange packets.
    pub(super) fn reaches(&self, one: usize, other: usize) -> bool {
        [one, other].into_iter().all(|host| {
            let condition = &self.hosts[host].condition;
            !condition.is_stopped && (one == other || !condition.is_isolated)
        })
    }

    /// Returns the time on the clock of a host.
    pub(super) fn clock(&self, host: usize) -> Timestamp {
        self.now + self.hosts[host].condition.skew
    }

    /// Like [`State::tick`], on the clock of a host.
    pub(super) fn tick_on(&mut self, host: usize) -> Timestamp {
        self.tick();
        self.clock(host)
    }
}
