//! Measures the load and the disk of hosts over SSH, because the Engine API has neither.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use crate::operator::Operator;
use crate::pool::Pool;
use hoist_bootstrap::SshSession;
use hoist_engine::error::Logged;
use hoist_hosts::Host;

const SCRIPT: &str = include_str!("../../../../../provision/load.sh");
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// A host that has not answered is left out of this many measurements. Frequent failed logins can
/// get this machine banned.
const PAUSE: u32 = 60;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct HostLoad {
    /// The load average of the last minute.
    pub load: f64,
    pub processors: f64,
    /// The size of the engine's disk without its reserve, and the used part, in bytes.
    pub disk: f64,
    pub disk_used: f64,
}

/// Keeps one connection to each host.
#[derive(Default)]
pub struct LoadMeter {
    /// Each with its script.
    sessions: BTreeMap<String, (SshSession, String)>,
    paused: BTreeMap<String, u32>,
}

impl LoadMeter {
    /// Returns the values of the hosts that answer.
    pub async fn measure(&mut self, pool: &Pool, operator: &Operator) -> BTreeMap<String, HostLoad> {
        self.paused.retain(|_, left| {
            *left -= 1;
            *left > 0
        });
        let mut open = std::mem::take(&mut self.sessions);
        let hosts = pool
            .hosts
            .iter()
            .filter(|host| pool.engines.hosts.contains_key(&host.name) && !self.paused.contains_key(&host.name));
        let asked = hosts.map(|host| {
            let session = open.remove(&host.name);
            let is_new = session.is_none();
            async move {
                (
                    host.name.clone(),
                    is_new,
                    tokio::time::timeout(ANSWER_LIMIT, ask(host, session, pool, operator)).await,
                )
            }
        });
        let mut all = BTreeMap::new();
        for (host, is_new, answer) in join_all(asked).await {
            match answer {
                Ok(Some((session, load))) => {
                    self.sessions.insert(host.clone(), session);
                    all.insert(host, load);
                }
                Ok(None) if is_new => drop(self.paused.insert(host, PAUSE)),
                _ => {}
            }
        }
        all
    }
}

async fn ask(
    host: &Host,
    open: Option<(SshSession, String)>,
    pool: &Pool,
    operator: &Operator,
) -> Option<((SshSession, String), HostLoad)> {
    let (session, script) = match open {
        Some(open) => open,
        None => {
            let root = pool
                .engines
                .hosts
                .get(&host.name)?
                .info()
                .await
                .logged()?
                .docker_root_dir?;
            let session = SshSession::connect(host, &operator.runtime, ANSWER_LIMIT / 2, &|_| ())
                .await
                .logged()?;
            (session, format!("root={}\n{SCRIPT}", shlex::try_quote(&root).ok()?))
        }
    };
    let output = session.run("measuring load and disk", &script).await.logged()?.stdout;
    let numbers: Vec<f64> = output.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    let [load, processors, blocks, free, available, size] = numbers.try_into().ok()?;
    Some((
        (session, script),
        HostLoad {
            load,
            processors,
            disk: (blocks - free + available) * size,
            disk_used: (blocks - free) * size,
        },
    ))
}
