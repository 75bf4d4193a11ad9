//! Tells a host whose engine hangs from one that is gone. Only the data of the second may be lost.

use std::time::Duration;

use futures_util::future::join_all;

use super::Session;
use hoist_bootstrap::SshSession;
use hoist_engine::Observation;
use hoist_engine::error::Logged;

const LOGIN_LIMIT: Duration = Duration::from_secs(3);

impl Session {
    /// Logs in to the hosts with data that the cluster has lost, and notes those that answer.
    pub(super) async fn observe_hung_engines(&self, observed: &mut Observation) {
        let has_data = |name: &str| {
            observed
                .data_records
                .iter()
                .any(|record| record.holders.contains_key(name))
        };
        let is_down = |name: &str| {
            observed
                .nodes()
                .iter()
                .any(|node| node.host_name() == name && !node.ready)
        };
        let suspects =
            (self.pool.hosts.iter()).filter(|host| host.running && has_data(&host.name) && is_down(&host.name));
        let logins = suspects.map(async |host| {
            let login = SshSession::connect(host, &self.operator.runtime, LOGIN_LIMIT, &|_| ());
            let ran = async { login.await?.run_as_root("checking that the host runs", "true").await };
            let answer = tokio::time::timeout(LOGIN_LIMIT * 2, ran).await.logged()?;
            answer.logged().map(|_| host.name.clone())
        });
        let answering = join_all(logins).await;
        observed.running_machines = answering.into_iter().flatten().collect();
    }
}
