//! Runs `hosts trust`: leaves a signing request on the hosts, or approves one.

use super::{known, log_in, refused};
use crate::error::DeployError;
use crate::lock;
use crate::operator::Operator;
use crate::pool::trust::of_pool;
use hoist_bootstrap::pki::{CertificateStore, Enrolment, TrustError};
use hoist_compose::Project;
use hoist_compose::model::DockerApi;

/// The result of [`request`].
#[derive(Debug)]
pub struct EnrolmentResult {
    pub generation: u64,
    pub ca_fingerprint: String,
    /// The request, if this machine cannot use the pool until it is approved.
    pub waiting: Option<Enrolment>,
}

/// Enrols this machine. `name` replaces `user@machine`. With the CA key, it approves its own
/// request.
///
/// # Errors
///
/// No host of the pool answers, or the hosts have another CA than this machine or than each other.
pub async fn request(
    project: &Project,
    operator: &Operator,
    name: Option<&str>,
) -> Result<EnrolmentResult, DeployError> {
    let (pool, failed) = (&project.pool.name, of_pool(&project.pool.name));
    let (survey, logins) = log_in(project, operator).await?;
    let store = match name {
        Some(name) => CertificateStore::new(&operator.state, pool, name, operator.ca_access.clone()),
        None => operator.certificate_store(pool),
    };
    let trust = match (store.trust().map_err(failed)?, survey.access) {
        (_, Err(error @ TrustError::NotMigrated)) => Err(error),
        (_, Err(_)) if operator.adopt => store.enrol(&logins.reports()),
        (None, _) => store.enrol(&logins.reports()),
        (_, Err(error @ (TrustError::OtherCa { .. } | TrustError::ForeignHost { .. }))) => Err(error),
        (Some(trust), _) => Ok(trust),
    };
    let trust = trust.map_err(failed)?;
    let mut waiting = None;
    if project.pool.docker.api == DockerApi::Tls && trust.enrolment().is_none() {
        let request = store.request().map_err(failed)?;
        for login in logins.open.iter().filter(|login| login.report.is_member_of(pool)) {
            login.leave_request(&request).await.map_err(DeployError::Cluster)?;
        }
        match trust.ca_key {
            Some(_) => drop(approve(project, operator, &request.fingerprint()).await?),
            None => waiting = Some(request),
        }
    }
    let ca = &trust.record().ca;
    Ok(EnrolmentResult {
        generation: ca.number,
        ca_fingerprint: ca.certificate.key.fingerprint(),
        waiting,
    })
}

/// Approves a request and returns the operator's name. It takes a fingerprint, because root on any
/// host can leave a request with any name.
///
/// # Errors
///
/// No host has the request, or this machine does not have the CA key.
pub async fn approve(project: &Project, operator: &Operator, fingerprint: &str) -> Result<String, DeployError> {
    let command = format!("hosts trust --approve {fingerprint}");
    lock::while_holding(&project.name, operator, &command, async |lock, operator| {
        let (survey, logins) = log_in(project, operator).await?;
        let trust = known(&survey)?;
        let record = trust.record();
        let requests = logins.open.iter().flat_map(|login| &login.report.requests);
        let request = requests
            .chain(&record.operators)
            .find(|one| one.fingerprint() == fingerprint);
        let Some(request) = request.filter(|one| record.revoked.iter().all(|revoked| revoked.key != one.key)) else {
            let reason = format!("no host has a request with the fingerprint `{fingerprint}`");
            return Err(refused(
                project,
                reason,
                "use the fingerprint that `hoist hosts trust` printed on the other machine",
            ));
        };
        let (held, _) = lock.take_if_led(&survey.engines, &survey.tunnels).await?;
        let store = &survey.certificate_store;
        let updated = store.update(|record| {
            record.operators.retain(|other| other.key != request.key);
            record.operators.push(request.clone());
        });
        updated.map_err(of_pool(&project.pool.name))?;
        logins.publish(held, store, operator).await?;
        if survey.engines.manager.is_none() {
            // A machine that has approved its own request could not write its audit record earlier.
            let survey = survey.again(project, operator).await?;
            lock.take_if_led(&survey.engines, &survey.tunnels).await?;
        }
        Ok(request.name.clone())
    })
    .await
}
