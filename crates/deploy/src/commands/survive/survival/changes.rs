//! Defines the changes that can cure a pool, and their effect on its model.

use super::model::{PoolModel, Recovery, group_of, is_pin};

/// A change that an operator can make with the Compose file or a command of Hoist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cure {
    /// Keep a volume on a network file system, or with a volume plugin.
    ShareVolume {
        volume: String,
    },
    /// Use a restart policy other than `none`.
    Restart {
        service: String,
    },
    /// Run this number of replicas of a service that runs as containers.
    Replicas {
        service: String,
        replicas: u64,
    },
    Activate {
        host: String,
    },
    Label {
        host: String,
        key: String,
        value: String,
    },
    /// Set `x-pool.managers`.
    Managers {
        managers: usize,
    },
    /// `is_listed`: the group is a list of machines.
    AddHosts {
        group: String,
        hosts: usize,
        is_listed: bool,
    },
    /// Replace the hosts of a group with hosts of at least this size.
    Flavor {
        group: String,
        nano_cpus: i64,
        memory: i64,
    },
}

impl Cure {
    fn apply(&self, pool: &mut PoolModel) {
        match self {
            Cure::ShareVolume { volume } => {
                pool.volumes.retain(|local| local.name != *volume);
                for workload in pool.workloads.iter_mut().filter(|user| user.mounts(volume)) {
                    if !pool.volumes.iter().any(|local| workload.mounts(&local.name)) {
                        workload.constraints.retain(|constraint| !is_pin(constraint));
                    }
                }
            }
            Cure::Restart { service } => {
                let own = pool.workloads.iter_mut().filter(|own| own.name == *service);
                (own.filter(|own| own.recovery == Recovery::NotRestarted))
                    .for_each(|own| own.recovery = Recovery::Rescheduled);
            }
            Cure::Replicas { service, replicas } => {
                for own in pool
                    .workloads
                    .iter_mut()
                    .filter(|own| own.name == *service && own.can_scale)
                {
                    own.pending = replicas.saturating_sub(own.hosts.len() as u64);
                }
            }
            Cure::Activate { host } => {
                let own = pool.nodes.iter_mut().filter(|node| node.host_name() == host);
                own.for_each(|node| node.active = true);
            }
            Cure::Label { host, key, value } => {
                for node in pool.nodes.iter_mut().filter(|node| node.host_name() == host) {
                    node.labels.insert(key.clone(), value.clone());
                }
            }
            Cure::Managers { managers } => pool.rules.managers = Some(*managers),
            Cure::AddHosts { group, hosts, .. } => {
                let names = (1..).map(|number| format!("{group}-{number}"));
                let free: Vec<String> = names.filter(|name| pool.index(name).is_none()).take(*hosts).collect();
                free.into_iter().for_each(|name| pool.add_host(name, group));
            }
            Cure::Flavor {
                group,
                nano_cpus,
                memory,
            } => {
                // `up --replace-hosts` keeps hosts with data.
                let has_data = |host: usize| pool.volumes.iter().any(|volume| volume.host == host);
                for (host, node) in pool.nodes.iter_mut().enumerate() {
                    if group_of(node) == group && !has_data(host) {
                        (node.nano_cpus, node.memory_bytes) = (*nano_cpus, *memory);
                    }
                }
            }
        }
    }

    /// Returns the effort of the change, to choose among changes that help equally.
    pub(super) fn effort(&self) -> usize {
        match self {
            Cure::AddHosts { hosts, .. } => 100 * hosts,
            Cure::Managers { managers } => *managers,
            Cure::Replicas { replicas, .. } => usize::try_from(*replicas).unwrap_or(usize::MAX),
            Cure::Label { .. } => 10,
            _ => 1,
        }
    }
}

impl PoolModel {
    /// Returns the pool after these changes and an `up`.
    pub fn cured(&self, cures: &[Cure]) -> PoolModel {
        let mut pool = self.clone();
        cures.iter().for_each(|cure| cure.apply(&mut pool));
        if (cures.iter()).any(|cure| matches!(cure, Cure::Managers { .. } | Cure::AddHosts { .. })) {
            pool.settle_managers();
        }
        pool.settle();
        pool
    }
}
