//! Begins and ends the faults of hosts, which last longer than the call that they meet.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::VirtualPool;
use crate::fault::Fault;

/// A fault of a host that has not ended yet.
pub(super) struct Incident {
    fault: Fault,
    host: usize,
    end: Instant,
}

impl VirtualPool {
    /// Lets a fault hit a host. Returns `false` if it cannot: only one host fails at a time, so that
    /// the cluster keeps its quorum.
    pub(super) fn begin_incident(&self, fault: Fault, random: &mut fastrand::Rng) -> bool {
        let host = random.usize(..self.0.hosts.len());
        let excludes = |other: &Incident| match fault {
            Fault::ClockSkew => other.fault == fault,
            _ => other.fault != Fault::ClockSkew,
        };
        let needs_other_hosts = matches!(fault, Fault::Partition | Fault::LeaderChange);
        if self.run().incidents.iter().any(excludes) || (needs_other_hosts && self.0.hosts.len() == 1) {
            return false;
        }
        let skew = random.i64(-600..=600);
        self.hit(host, fault, skew, Duration::from_secs(random.u64(2..60)));
        true
    }

    /// Cuts the power of a host until [`VirtualPool::repair`], for an hour at most.
    ///
    /// # Panics
    ///
    /// There is no such host.
    pub fn kill_host(&self, host: &str) {
        let host = self.0.hosts.iter().position(|name| name == host);
        self.hit(
            host.expect("the pool has this host"),
            Fault::HostDeath,
            0,
            Duration::from_secs(3600),
        );
        self.run().injected.push(Fault::HostDeath);
    }

    fn hit(&self, host: usize, fault: Fault, skew: i64, duration: Duration) {
        let name = self.0.hosts[host].as_str();
        self.with(|state| {
            state.note_change();
            match fault {
                Fault::HostDeath => state.stop_host(name),
                Fault::Partition => state.isolate_host(name, true),
                Fault::DiskFull => state.fill_disk(name, true),
                Fault::ClockSkew => state.skew_clock(name, skew),
                _ => state.elect_leader(name),
            }
        });
        match fault {
            Fault::ClockSkew => self.note(format_args!("{name}: {fault:?} of {skew} s begins")),
            _ => self.note(format_args!("{name}: {fault:?} begins")),
        }
        if fault != Fault::LeaderChange {
            let end = Instant::now() + duration;
            self.run().incidents.push(Incident { fault, host, end });
            let pool = self.clone();
            tokio::spawn(async move {
                sleep_until(end).await;
                pool.end_incidents(|incident| incident.end <= end);
            });
        }
    }

    pub(super) fn end_incidents(&self, which: impl Fn(&Incident) -> bool) {
        let ended: Vec<Incident> = self.run().incidents.extract_if(.., |one| which(one)).collect();
        for Incident { fault, host, .. } in ended {
            let name = self.0.hosts[host].as_str();
            self.with(|state| {
                state.note_change();
                match fault {
                    Fault::HostDeath => state.start_host(name),
                    Fault::Partition => state.isolate_host(name, false),
                    Fault::DiskFull => state.fill_disk(name, false),
                    _ => state.skew_clock(name, 0),
                }
            });
            self.note(format_args!("{name}: {fault:?} ends"));
        }
    }
}
