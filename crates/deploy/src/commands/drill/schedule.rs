//! Chooses the faults of a drill from a seed.
//!
//! Swarm decides where replicas run, and may decide differently in each run. So that the verdict
//! does not depend on this, every host gets a fault, and every service loses a replica. The seed
//! chooses the order, the fault of each host, and the replica.

use std::fmt;

/// One fault of a drill.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// Kills the main process of a replica. `choice` selects it among the running ones.
    KillReplica {
        service: String,
        choice: u8,
    },
    Host {
        host: String,
        kind: HostFault,
    },
}

/// A fault that lasts for a while, and is then ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostFault {
    /// Kills the host, and starts it again.
    Kill,
    /// Stops the engine, and starts it again.
    RestartEngine,
    /// Drops all packets from and to the host.
    CutOff,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::KillReplica { service, .. } => write!(f, "kill a replica of `{service}`"),
            Fault::Host { host, kind } => match kind {
                HostFault::Kill => write!(f, "kill and restart host {host}"),
                HostFault::RestartEngine => write!(f, "restart the engine of {host}"),
                HostFault::CutOff => write!(f, "cut off host {host}"),
            },
        }
    }
}

/// Returns the faults for a seed. The order of `hosts` and `services` does not matter.
pub fn schedule(seed: u64, hosts: &[String], services: &[String]) -> Vec<Fault> {
    let mut random = fastrand::Rng::with_seed(seed);
    let (mut hosts, mut services) = (hosts.to_vec(), services.to_vec());
    hosts.sort();
    services.sort();
    let mut kinds = [HostFault::Kill, HostFault::RestartEngine, HostFault::CutOff];
    random.shuffle(&mut hosts);
    random.shuffle(&mut kinds);
    let pairs = hosts.iter().cycle().zip(kinds.into_iter().cycle());
    let mut faults: Vec<Fault> = (pairs.take(hosts.len().max(kinds.len())))
        .map(|(host, kind)| Fault::Host {
            host: host.clone(),
            kind,
        })
        .collect();
    faults.extend(services.into_iter().map(|service| Fault::KillReplica {
        service,
        choice: random.u8(..),
    }));
    random.shuffle(&mut faults);
    faults
}
