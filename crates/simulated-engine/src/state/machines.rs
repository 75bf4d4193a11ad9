//! The machines below the engines, for tests that install Docker and stop engines.

use jiff::{SignedDuration, Timestamp};

use super::State;

/// The power of a host, and what its boot does.
#[derive(Debug, Default, Clone)]
pub(super) struct Machine {
    pub is_off: bool,
    /// The engine does not start at a boot.
    pub is_disabled: bool,
    /// How often the host has lost its power.
    pub shutdowns: u64,
    /// When the engine stopped last.
    pub stopped_at: Timestamp,
}

impl State {
    /// Decides whether the engine of a host starts at its boot, as it does by default.
    pub fn enable_engine(&mut self, host: &str, is_enabled: bool) {
        if let Some(host) = self.hosts.get_mut(host) {
            host.condition.machine.is_disabled = !is_enabled;
        }
    }

    /// Returns a number that is another one after each boot of a host; `None` while it is off.
    pub fn boot(&self, host: &str) -> Option<u64> {
        let machine = &self.hosts.get(host)?.condition.machine;
        (!machine.is_off).then_some(machine.shutdowns)
    }

    /// Returns how long the engine of a host has been stopped; `None` if it runs.
    pub fn stopped_for(&self, host: &str) -> Option<SignedDuration> {
        let condition = &self.hosts.get(host)?.condition;
        (condition.is_stopped).then(|| self.now.duration_since(condition.machine.stopped_at))
    }

    /// Returns whether [`State::fill_disk`] has filled the disk of a host.
    pub fn has_full_disk(&self, host: &str) -> bool {
        (self.hosts.get_index_of(host)).is_some_and(|host| self.check_space(host, "write").is_err())
    }

    /// Returns the id of the cluster that a host has stored, also while its engine is stopped.
    pub fn cluster_of(&self, host: &str) -> Option<&str> {
        self.cluster.as_ref()?.id_on(self.hosts.get_index_of(host)?)
    }

    /// Returns the hosts of the managers, also while they have no leader.
    pub fn managers(&self) -> Vec<&str> {
        let hosts = self.cluster.iter().flat_map(|cluster| cluster.managing_hosts());
        let named = hosts.filter_map(|host| self.hosts.get_index(host));
        named.map(|(name, _)| name.as_str()).collect()
    }
}
