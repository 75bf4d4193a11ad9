//! Connects to the engines of a pool's hosts and asks them about their cluster.
//!
//! Read-only commands use short time limits: they report silent hosts instead of waiting for them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use indexmap::IndexMap;
use tokio::time::Instant;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::trust::{self, HostSessions};
use hoist_bootstrap::pki::TrustError;
use hoist_bootstrap::{self as bootstrap, BootstrapError, CertificateStore, Tunnel};
use hoist_compose::Project;
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedNode;
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::{Engine, Engines, Quorum, gather};
use hoist_hosts::{Host, HostDifference, Providers, difference};

/// Time limit for an engine's answer about its cluster.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// The same limit for read-only commands.
const QUERY_LIMIT: Duration = Duration::from_secs(2);
/// How long read-only commands wait for SSH to further hosts after one host has answered. If that
/// answer took longer than this, the others get the same time again.
pub(super) const SSH_GRACE: Duration = Duration::from_millis(1500);

/// The hosts of a pool, and the answers of their engines.
pub(super) struct Contact {
    pub providers: Arc<Providers>,
    pub existing: Vec<Host>,
    pub difference: HostDifference,
    pub certificate_store: Arc<CertificateStore>,
    pub access: Result<(), TrustError>,
    pub engines: Engines,
    pub quorum: Quorum,
    pub tunnels: Vec<Arc<Tunnel>>,
}

/// Lists the hosts, connects to their engines and asks them about their cluster.
pub(super) async fn contact(
    project: &Project,
    operator: &Operator,
    providers: Providers,
) -> Result<Contact, DeployError> {
    let existing = providers.list().await.map_err(DeployError::Provider)?;
    let difference = difference(&project.hosts, &project.pool, &existing);
    let settings = super::settings(project, operator);
    let certificate_store = Arc::new(operator.certificate_store(&project.pool.name));
    // Include hosts that will be removed: one of them may be the only manager, and they may hold
    // data.
    let present: Vec<&Host> = (difference.keep.iter())
        .chain(difference.remove.iter().filter(|host| host.running))
        .collect();
    let all_run = existing.iter().all(|host| host.running);
    let tls = settings.api == bootstrap::Api::Tls;
    let known = certificate_store.trust().map_err(trust::of_pool(&settings.pool))?;
    let current = known.filter(|known| !(tls && known.certificate_is_due()));
    let connect = async || {
        let (hosts, tunnels) = reach(&present, &settings, &certificate_store, operator).await?;
        operator.read_ahead.start(hosts.values());
        let quorum = ask(&hosts, all_run, operator).await;
        Ok::<_, DeployError>((hosts, tunnels, quorum))
    };
    let mut connected = None;
    if let Some(current) = current {
        connected = Some(connect().await?).filter(|(_, _, quorum)| !trust::may_be_outdated(&current, quorum));
    }
    let (logins, (hosts, tunnels, quorum)) = match connected {
        Some(connected) => (HostSessions::default(), connected),
        None => (
            HostSessions::refresh(&existing, &certificate_store, operator).await?,
            connect().await?,
        ),
    };
    let access = trust::check(&certificate_store, &logins.reports(), &quorum, tls, operator.adopt);
    // Commands that prepare hosts report failed logins themselves.
    if operator.read_only && hosts.is_empty() {
        let refused = logins
            .failed
            .iter()
            .find(|error| !matches!(error, BootstrapError::NoSsh { .. }));
        refused.inspect(|error| trust::warn(operator, error));
    }
    let engines = Engines::led_by(hosts, &quorum);
    Ok(Contact {
        providers: Arc::new(providers),
        existing,
        difference,
        certificate_store,
        access,
        engines,
        quorum,
        tunnels,
    })
}

/// Returns the id of an engine's node; `None` if it has none or does not answer.
pub(super) async fn node_id(engine: &Engine) -> Option<String> {
    Some(
        engine
            .with_timeout(QUERY_LIMIT)
            .swarm_state()
            .await
            .logged()?
            .node_id()?
            .to_owned(),
    )
}

/// Returns the engines of these hosts by name, and the forwarded sockets that carry them.
async fn reach(
    hosts: &[&Host],
    settings: &bootstrap::BootstrapSettings,
    certificate_store: &CertificateStore,
    operator: &Operator,
) -> Result<(IndexMap<String, Engine>, Vec<Arc<Tunnel>>), DeployError> {
    let reach = (hosts.iter()).map(|host| bootstrap::reach(host, settings, certificate_store, &operator.runtime));
    let grace = if operator.read_only {
        SSH_GRACE
    } else {
        settings.ssh_timeout
    };
    let reached = gather(reach, grace, |outcome| matches!(outcome, Ok(Some(_)))).await;
    let (mut engines, mut tunnels) = (IndexMap::new(), Vec::new());
    for (host, outcome) in hosts.iter().zip(reached) {
        match outcome {
            Some(Ok(Some((engine, tunnel)))) => {
                engines.insert(host.name.clone(), engine);
                tunnels.extend(tunnel);
            }
            // This machine has no keys of the pool yet, or SSH does not answer. Bootstrap tries
            // again and reports the reason.
            None | Some(Ok(None) | Err(BootstrapError::NoSsh { .. })) => {}
            Some(Err(error)) => return Err(DeployError::Cluster(error)),
        }
    }
    Ok((engines, tunnels))
}

/// Asks the engines about their cluster.
///
/// Commands that change something wait while managers elect a leader. They do not wait if hosts are
/// stopped, because those are started first.
pub(super) async fn ask(hosts: &IndexMap<String, Engine>, all_run: bool, operator: &Operator) -> Quorum {
    if operator.read_only {
        return Quorum::ask_briefly(hosts, QUERY_LIMIT, !all_run).await;
    }
    let (started, wait) = (
        Instant::now(),
        operator.wait_for("the managers to elect a leader", Duration::MAX, Duration::from_secs(1)),
    );
    loop {
        let quorum = Quorum::ask(hosts, ANSWER_LIMIT).await;
        let waits = quorum.is_leaderless() && all_run && started.elapsed() < quorum.election();
        if !waits || wait.again().await != Ok(true) {
            return quorum;
        }
    }
}

/// Fails if the cluster knows the machine of one of these hosts by another name.
///
/// Hosts that are ready need no check, because their bootstrap digest includes their name.
///
/// # Errors
///
/// [`BootstrapError::OtherName`].
pub(super) async fn check_names(
    hosts: impl Iterator<Item = &Host>,
    engines: &Engines,
    quorum: &Quorum,
    nodes: &[ObservedNode],
) -> Result<(), DeployError> {
    // Without a leader, there is nothing to compare with, and managers are slow to answer.
    if nodes.is_empty() {
        return Ok(());
    }
    let members = hosts.filter(|host| quorum.answers.get(&host.name).is_some_and(QuorumAnswer::is_member));
    let checked = members.map(|host| async {
        let Some(engine) = engines.hosts.get(&host.name) else {
            return Ok(());
        };
        // If an engine stops answering now, the name is still checked before its node is labelled.
        let id = node_id(engine).await;
        match nodes.iter().find(|node| Some(&node.id) == id.as_ref()) {
            Some(node) => bootstrap::check_name(host, node),
            None => Ok(()),
        }
    });
    let checked = join_all(checked).await;
    checked
        .into_iter()
        .collect::<Result<(), _>>()
        .map_err(DeployError::Cluster)
}
