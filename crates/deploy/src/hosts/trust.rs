//! Changes the keys and the trust record on hosts.

use futures_util::future::join_all;

use crate::error::{DeployError, HostFailureCause};
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pool::PoolSurvey;
use crate::pool::protection::connect;
use crate::pool::trust::HostSessions;
pub use crate::pool::trust::of_pool;
use hoist_bootstrap::pki::{self, CertificateStore};
use hoist_bootstrap::{esp, host_key};
use hoist_compose::Project;
use hoist_hosts::{Host, HostKey, Providers};

impl HostSessions {
    /// Gives the current record to the hosts that were prepared before.
    pub async fn publish(&self, _: &Held, store: &CertificateStore, operator: &Operator) -> Result<(), DeployError> {
        let prepared = self.open.iter().filter(|login| login.report.has_files);
        let outcomes = join_all(prepared.map(|login| login.publish(store, operator.adopt))).await;
        outcomes
            .into_iter()
            .try_for_each(|outcome| outcome.map_err(DeployError::Cluster))
    }
}

/// Signs further certificates for the operators. A failure is only a warning, because theirs are still valid.
pub(crate) async fn renew(held: &Held, survey: &PoolSurvey, operator: &Operator) -> usize {
    let store = &survey.certificate_store;
    let signed = async {
        let logins = HostSessions::refresh(&survey.existing, store, operator)
            .await?
            .require_one(operator)?;
        store.update(|_| ()).map_err(of_pool(store.pool()))?;
        logins.publish(held, store, operator).await
    };
    let Err(error) = signed.await else { return 1 };
    let message = format!("the certificates of the operators were not renewed: {error}");
    operator
        .events
        .warn_with(message, "run `hoist up` on a machine that has the CA key");
    0
}

/// Replaces an exposed host key and checks the kernel, before the host gets any secret. Returns the
/// host with its current key.
pub(super) async fn before_bootstrap(
    project: &Project,
    operator: &Operator,
    providers: &Providers,
    mut host: Host,
) -> Result<Host, HostFailureCause> {
    let provider = providers.of_host(&host)?;
    if let Some(exposed) = provider.exposed_host_key(&host) {
        let session = connect(&host, operator).await?;
        let next = host_key::prepare(&session, &exposed).await?;
        // Both keys are valid meanwhile, so an interruption locks no one out.
        provider.pin_host_keys(&host, &exposed, &next).await?;
        host_key::activate(&session, &exposed).await?;
        host.login.host_key = HostKey::Pinned(next.clone());
        connect(&host, operator).await?;
        provider.pin_host_keys(&host, &next, &next).await?;
    }
    if project.pool.encrypt == Some(true) {
        esp::check(&connect(&host, operator).await?).await?;
    }
    Ok(host)
}

/// Deletes the pool key on a machine, or warns that it stays.
pub(super) async fn delete_pool_key(host: &Host, operator: &Operator) {
    if let Err(error) = pki::release(host, &operator.runtime).await {
        warn_of_pool_key(operator, error.to_string());
    }
}

pub(super) fn warn_of_pool_key(operator: &Operator, message: String) {
    operator.events.warn_with(
        message,
        "delete /etc/hoist/pool-key on the machine; \"Remove Hoist from a machine\" in the manual has all steps",
    );
}
