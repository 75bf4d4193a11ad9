//! Chooses how to recover a cluster that has permanently lost the majority of its managers.
//!
//! Pure: callers pass the state of each host as a [`HostClusterState`]. `stored_state` reads the
//! state from the hosts and executes the chosen recovery.

use hoist_engine::quorum::QuorumAnswer;

/// How recent the cluster state on a manager's disk is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredState {
    /// Term and index of the last log entry, which Raft itself uses to compare managers; `None` if
    /// the engine's log does not contain them.
    pub log: Option<(u64, u64)>,
    /// Time of the last write, in seconds since 1970.
    pub written: u64,
}

/// The state of one host in a pool whose cluster has no leader.
#[derive(Debug, Clone, PartialEq)]
pub struct HostClusterState {
    pub host: String,
    /// The answer of the host's engine; `None` if the host is not running or was never reached.
    pub answer: Option<QuorumAnswer>,
    /// The manager's stored state; `None` if there is none or the host did not answer.
    pub stored: Option<StoredState>,
}

impl HostClusterState {
    /// Returns whether the host may be a manager but cannot answer.
    pub fn may_be_silent_manager(&self) -> bool {
        matches!(
            self.answer,
            None | Some(QuorumAnswer::Silent(_) | QuorumAnswer::NoEngine)
        )
    }
}

/// How a cluster gets a leader again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Recovery {
    /// Make this host the only manager, with its stored state.
    RestoreFrom {
        host: String,
        /// Whether the engine's cluster certificate has expired.
        expired: bool,
    },
    /// No host has the state. The hosts in `leave` leave the old cluster, and a new one is created.
    CreateCluster { leave: Vec<String> },
}

/// Why a cluster cannot be recovered yet.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoRecovery {
    #[error("host `{host}` is locked: its engine needs the cluster's unlock key")]
    Locked { host: String },
    /// The user chose a host that has no manager's state.
    #[error("host `{host}` has no copy of the cluster's state")]
    NoState { host: String, others: Vec<String> },
    /// One of these hosts may have the state, which a new cluster would abandon.
    #[error("no reachable host has the cluster's state, but {} may have it", hosts.iter().map(|host| format!("`{host}`")).collect::<Vec<_>>().join(", "))]
    StateUnreachable { hosts: Vec<String> },
}

impl NoRecovery {
    /// Returns what the user can do about it.
    pub fn hint(&self) -> String {
        match self {
            NoRecovery::Locked { host } => {
                format!(
                    "run `hoist hosts ssh {host} sudo docker swarm unlock`; the cluster may then have a leader again"
                )
            }
            NoRecovery::NoState { others, .. } if others.is_empty() => {
                "start the other hosts: no reachable host has a copy".to_owned()
            }
            NoRecovery::NoState { others, .. } => format!("use a host that has it: {}", others.join(", ")),
            NoRecovery::StateUnreachable { .. } => {
                "start the missing hosts; remove permanently lost ones from `x-hosts` or with the provider's own tools"
                    .to_owned()
            }
        }
    }
}

/// Chooses the most recent stored state, or the state of the host `named`.
///
/// # Errors
///
/// A host must be started or unlocked first, or the host `named` has no stored state.
pub fn choose(reports: &[HostClusterState], named: Option<&str>) -> Result<Recovery, NoRecovery> {
    let name = |report: &HostClusterState| report.host.clone();
    let asked = |report: &&HostClusterState| named.is_none_or(|named| report.host == named);
    if let Some(locked) = (reports.iter().filter(asked)).find(|report| report.answer == Some(QuorumAnswer::Locked)) {
        return Err(NoRecovery::Locked { host: name(locked) });
    }
    let having = || reports.iter().filter(|report| report.stored.is_some());
    let chosen = match named {
        // If several are equally recent, choose the first host.
        None => having().rev().max_by_key(|report| report.stored),
        Some(named) => {
            let found = having().find(|report| report.host == named);
            Some(found.ok_or_else(|| NoRecovery::NoState {
                host: named.to_owned(),
                others: having().map(name).collect(),
            })?)
        }
    };
    if let Some(chosen) = chosen {
        return Ok(Recovery::RestoreFrom {
            host: name(chosen),
            expired: chosen.answer == Some(QuorumAnswer::CertificateExpired),
        });
    }
    let hosts: Vec<String> = reports
        .iter()
        .filter(|report| report.may_be_silent_manager())
        .map(name)
        .collect();
    if !hosts.is_empty() {
        return Err(NoRecovery::StateUnreachable { hosts });
    }
    let member = |report: &&HostClusterState| report.answer.as_ref().is_some_and(QuorumAnswer::is_member);
    Ok(Recovery::CreateCluster {
        leave: reports.iter().filter(member).map(name).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(host: &str, answer: Option<QuorumAnswer>, stored: Option<(Option<(u64, u64)>, u64)>) -> HostClusterState {
        HostClusterState {
            host: host.to_owned(),
            answer,
            stored: stored.map(|(log, written)| StoredState { log, written }),
        }
    }

    fn from(host: &str, expired: bool) -> Result<Recovery, NoRecovery> {
        Ok(Recovery::RestoreFrom {
            host: host.to_owned(),
            expired,
        })
    }

    #[test]
    fn newest_stored_state_is_restored() {
        let leaderless =
            |host: &str, term, index| report(host, Some(QuorumAnswer::NoLeader), Some((Some((term, index)), 7)));
        let managers = [
            leaderless("lab-1", 3, 900),
            leaderless("lab-2", 4, 10),
            leaderless("lab-3", 4, 9),
            report("lab-4", None, None),
        ];
        assert_eq!(choose(&managers, None), from("lab-2", false));
        assert_eq!(choose(&managers, Some("lab-3")), from("lab-3", false));
        let equal = [leaderless("lab-1", 3, 9), leaderless("lab-2", 3, 9)];
        assert_eq!(choose(&equal, None), from("lab-1", false));
        let others = equal.iter().map(|report| report.host.clone()).collect();
        let host = "lab-9".to_owned();
        assert_eq!(choose(&equal, Some("lab-9")), Err(NoRecovery::NoState { host, others }));
    }

    #[test]
    fn expired_manager_with_the_latest_state_is_restored() {
        let expired = |host: &str, written| report(host, Some(QuorumAnswer::CertificateExpired), Some((None, written)));
        let managers = [expired("lab-1", 100), expired("lab-2", 300)];
        assert_eq!(choose(&managers, None), from("lab-2", true));
    }

    #[test]
    fn no_cluster_is_created_if_a_host_may_have_the_state() {
        let worker = || report("lab-1", Some(QuorumAnswer::Worker), None);
        let leave = vec!["lab-1".to_owned()];
        assert_eq!(choose(&[worker()], None), Ok(Recovery::CreateCluster { leave }));
        for answer in [
            None,
            Some(QuorumAnswer::NoEngine),
            Some(QuorumAnswer::Silent(String::new())),
        ] {
            let hosts = vec!["lab-2".to_owned()];
            let away = report("lab-2", answer, None);
            assert_eq!(
                choose(&[worker(), away], None),
                Err(NoRecovery::StateUnreachable { hosts })
            );
        }
        let locked = report("lab-2", Some(QuorumAnswer::Locked), None);
        assert!(matches!(
            choose(&[worker(), locked], None),
            Err(NoRecovery::Locked { .. })
        ));
    }
}
