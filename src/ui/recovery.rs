//! Renders the steps that restore a cluster without a leader.

use super::words;
use crate::bootstrap::recovery::Recovery;
use hoist_deploy::commands::recover::LeaderlessCluster;

/// Returns the state of the hosts, the steps in their order, and notes about the risks.
pub fn steps(leaderless: &LeaderlessCluster) -> String {
    let steps = match &leaderless.recovery {
        Recovery::RestoreFrom { host, expired } => {
            let restarted = if *expired { " and restart the engine" } else { "" };
            vec![
                format!("{host}: back up the cluster state{restarted}"),
                format!(
                    "{host}: become the only manager, keep its services, configs, secrets and history, and restart its replicas"
                ),
            ]
        }
        Recovery::CreateCluster { leave } => {
            let leave = leave
                .iter()
                .map(|host| format!("{host}: leave the former cluster and keep its volumes"));
            let anew =
                "create a new cluster, with an empty history: no host has the state of the former one".to_owned();
            leave.chain([anew]).collect()
        }
    };
    let last = "`hoist up`: add the other hosts again, and start missing services on the hosts that have their volumes"
        .to_owned();
    let mut text = format!("{}\n\n", leaderless.situation);
    for (number, step) in steps.into_iter().chain([last]).enumerate() {
        text.push_str(&format!("{}. {step}\n", number + 1));
    }
    text.push('\n');
    let mut note = |message: &str| text.push_str(&format!("{}\n", words::note(message, None)));
    match &leaderless.recovery {
        Recovery::RestoreFrom { .. } if !leaderless.away.is_empty() => note(&format!(
            "no answer from {}. If you can start missing hosts, do that instead (`hoist up` starts stopped ones): when more than \
             half of the managers answer, the cluster has a leader again and loses nothing. A recovery loses the changes that \
             only the missing hosts have.",
            leaderless.away.join(", "),
        )),
        Recovery::RestoreFrom { .. } => {}
        Recovery::CreateCluster { .. } => note("run `hoist up` for every other project of the pool, too."),
    }
    text.push_str("Run `hoist recover --yes` to carry out these steps.\n");
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_deploy::DeployError;
    use hoist_deploy::error::LeaderLoss;

    fn leaderless(recovery: Recovery, away: &[&str]) -> LeaderlessCluster {
        let host_state = |host: &str, state: &str| (host.to_owned(), state.to_owned());
        LeaderlessCluster {
            situation: DeployError::NoLeader {
                pool: "shop".to_owned(),
                hosts: vec![
                    host_state("lab-1", "manager without a leader"),
                    host_state("lab-2", "stopped"),
                ],
                loss: LeaderLoss::HostsUnreachable,
            },
            recovery,
            away: away.iter().map(ToString::to_string).collect(),
        }
    }

    #[test]
    fn recovery_plan_lists_steps_and_missing_hosts() {
        let host = "lab-1".to_owned();
        let one = leaderless(Recovery::RestoreFrom { host, expired: false }, &["lab-2"]);
        assert_eq!(
            anstream::adapter::strip_str(&steps(&one)).to_string(),
            "\
the cluster of pool `shop` has no leader: lab-1 (manager without a leader), lab-2 (stopped)

1. lab-1: back up the cluster state
2. lab-1: become the only manager, keep its services, configs, secrets and history, and restart its replicas
3. `hoist up`: add the other hosts again, and start missing services on the hosts that have their volumes

note: no answer from lab-2. If you can start missing hosts, do that instead (`hoist up` starts stopped ones): when more than half of \
the managers answer, the cluster has a leader again and loses nothing. A recovery loses the changes that only the missing hosts have.
Run `hoist recover --yes` to carry out these steps.
"
        );
        let leave = vec!["lab-1".to_owned()];
        let new_cluster = steps(&leaderless(Recovery::CreateCluster { leave }, &[]));
        assert!(
            new_cluster.contains("1. lab-1: leave the former cluster and keep its volumes\n2. create a new cluster"),
            "{new_cluster}"
        );
    }
}
