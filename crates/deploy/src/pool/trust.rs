//! Keeps this machine's trust record and certificate up to date, and decides whether it may use a
//! pool.

use futures_util::future::join_all;
use tracing::Instrument;

use crate::error::DeployError;
use crate::event::Event;
use crate::operator::Operator;
use hoist_bootstrap::BootstrapError;
use hoist_bootstrap::pki::{self, CertificateStore, HostLogin, HostTrust, NodeTrust, Trust, TrustError};
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Quorum, labels};
use hoist_hosts::Host;

/// Commands warn this long before the CA expires, or a certificate that they cannot renew.
const WARN_BEFORE: i64 = 180 * pki::DAY;

/// Returns a function that converts an error about this pool.
pub fn of_pool(pool: &str) -> impl Fn(TrustError) -> DeployError + Copy {
    move |error| DeployError::Cluster(error.of_pool(pool))
}

/// SSH connections to the hosts of a pool, and the errors of the others.
#[derive(Default)]
pub(crate) struct HostSessions {
    pub open: Vec<HostLogin>,
    pub failed: Vec<BootstrapError>,
}

impl HostSessions {
    /// Logs in to the running hosts. Takes a newer record and new certificates from them, if this
    /// machine knows the pool.
    pub async fn refresh(
        hosts: &[Host],
        store: &CertificateStore,
        operator: &Operator,
    ) -> Result<HostSessions, DeployError> {
        let running = hosts.iter().filter(|host| host.running);
        let opened = running.map(|host| {
            HostLogin::open(host, &operator.runtime, operator.ssh_timeout)
                .instrument(tracing::debug_span!("host", name = %host.name))
        });
        let outcomes = operator.unless_interrupted("the hosts", join_all(opened)).await?;
        let mut logins = HostSessions::default();
        for outcome in outcomes {
            match outcome {
                Ok(login) => logins.open.push(login),
                Err(error) => logins.failed.push(error),
            }
        }
        if store.trust().map_err(of_pool(store.pool()))?.is_some() {
            store.refresh(&logins.reports()).map_err(of_pool(store.pool()))?;
        }
        Ok(logins)
    }

    pub fn reports(&self) -> Vec<&HostTrust> {
        self.open.iter().map(|login| &login.report).collect()
    }

    /// Fails if no host answers, and otherwise warns about those that do not.
    pub fn require_one(mut self, operator: &Operator) -> Result<HostSessions, DeployError> {
        if self.open.is_empty() && !self.failed.is_empty() {
            return Err(DeployError::Cluster(self.failed.swap_remove(0)));
        }
        self.failed.iter().for_each(|error| warn(operator, error));
        Ok(self)
    }
}

/// Returns whether the answers of the engines suggest that hosts have another record than `trust`.
pub(crate) fn may_be_outdated(trust: &Trust, quorum: &Quorum) -> bool {
    let record = trust.record();
    let differs = |node: NodeTrust| node.pool_id != record.pool_id || node.generation > record.ca.number;
    let labels: Vec<_> = nodes(quorum).iter().filter_map(NodeTrust::of).collect();
    record.is_rotating_ca()
        || record.migrating
        || !quorum.tls_failures().is_empty()
        || (quorum.leading().is_some() && labels.is_empty())
        || labels.into_iter().any(differs)
}

fn nodes(quorum: &Quorum) -> &[ObservedNode] {
    quorum.leading().map_or(&[], |(_, nodes)| nodes)
}

/// Checks that this machine may use the pool. `reports` is empty if there was no reason to log in.
pub(crate) fn check(
    store: &CertificateStore,
    reports: &[&HostTrust],
    quorum: &Quorum,
    tls: bool,
    adopt: bool,
) -> Result<(), TrustError> {
    let pool = store.pool();
    let is_own = |node: &&ObservedNode| node.labels.get(labels::POOL).is_some_and(|name| name == pool);
    // Without TLS, the engines of another pool also answer, so check who owns the host.
    if let Some((host, _)) = quorum.leading()
        && let Some(report) = reports.iter().find(|report| report.host == host)
        && !nodes(quorum).iter().any(|node| is_own(&node))
    {
        report.check_owner(store, adopt)?;
    }
    let members: Vec<_> = reports.iter().filter(|host| host.is_member_of(pool)).collect();
    let Some(trust) = store.trust()? else {
        let has_former_ca = store.unmigrated_ca()?.is_some();
        if let Some((host, signed)) = members.iter().find_map(|host| Some((host, host.signed.as_ref()?))) {
            return Err(match has_former_ca {
                true => TrustError::OtherCa {
                    host: host.host.clone(),
                    own: 0,
                    other: signed.record.ca.number,
                },
                false => TrustError::NotEnrolled,
            });
        }
        let node = nodes(quorum).iter().find(is_own);
        let is_unmigrated = |host: &&HostTrust| host.cluster.is_some() && host.unmigrated_ca(pool).is_some();
        return match node.and_then(NodeTrust::of) {
            Some(_) => Err(TrustError::NotEnrolled),
            None if has_former_ca || node.is_some() || reports.iter().any(is_unmigrated) => {
                Err(TrustError::NotMigrated)
            }
            None => Ok(()),
        };
    };
    // One host with a forged record must not stop the work with the others.
    let checked: Vec<_> = members.iter().map(|host| host.check_owner(store, adopt)).collect();
    if checked.iter().all(Result::is_err) {
        checked.into_iter().collect::<Result<(), _>>()?;
    }
    if tls {
        trust.current_identity()?;
    }
    match trust.record().migrating {
        true => Err(TrustError::NotMigrated),
        false => Ok(()),
    }
}

/// Warns about certificates that expire soon, and that this machine does not renew.
pub(crate) fn warn_of_expiries(
    nodes: &[ObservedNode],
    store: &CertificateStore,
    operator: &Operator,
) -> Result<(), DeployError> {
    let Some(trust) = store.trust().map_err(of_pool(store.pool()))? else {
        return Ok(());
    };
    let report_progress = |message: String, command: &str| {
        let hint = Some(format!("run `{command}` on a machine that has the CA key"));
        operator.events.emit(Event::Warning { message, hint });
    };
    let (record, soon) = (trust.record(), pki::now() + WARN_BEFORE);
    if record.is_rotating_ca() {
        let message = "the rotation of the CA is unfinished: hosts may still accept revoked operators";
        report_progress(message.to_owned(), "hoist pki rotate --ca");
    } else if record.ca.certificate.expires < soon {
        let date = pki::date(record.ca.certificate.expires);
        report_progress(format!("the CA of the pool expires on {date}"), "hoist pki rotate --ca");
    }
    let first = nodes.iter().filter_map(|node| NodeTrust::of(node)?.expires).min();
    if let Some(expires) = first.filter(|expires| trust.ca_key.is_none() && *expires < soon) {
        report_progress(
            format!("the certificate of a host expires on {}", pki::date(expires)),
            "hoist up",
        );
    }
    Ok(())
}

pub(crate) fn warn(operator: &Operator, error: &BootstrapError) {
    operator.events.emit(Event::Warning {
        message: error.to_string(),
        hint: error.hint(),
    });
}
