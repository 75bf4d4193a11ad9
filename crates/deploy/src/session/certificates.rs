//! Waits for the first certificates of `tls: auto`, and reports the names that have none.
//!
//! A missing certificate fails `up`, but the release stays: DNS often changes after it, and the pool keeps trying.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::join_all;

use super::Session;
use crate::error::DeployError;
use crate::wait::routers;
use hoist_engine::Observation;
use hoist_engine::acme::Certificate;
use hoist_engine::dns::Zone;
use hoist_engine::models::{ServiceSpec, TaskSpec};
use hoist_plan::controller;
use hoist_plan::ingress::NAME;
use hoist_plan::ingress::automatic::{self, CertificateState, CertificateStatus};

const LIMIT: Duration = Duration::from_secs(60);
const INTERVAL: Duration = Duration::from_secs(1);

fn statuses(observed: &Observation) -> Vec<CertificateStatus> {
    automatic::statuses(
        &observed.services,
        &observed.ingress,
        jiff::Timestamp::now().as_second(),
    )
}

/// Fails if clients refuse a name of these services.
pub(crate) fn require(observed: &Observation, services: &BTreeSet<String>) -> Result<(), DeployError> {
    let deployed: Vec<_> = services
        .iter()
        .filter_map(|name| observed.service(name))
        .cloned()
        .collect();
    let mut all = automatic::statuses(&deployed, &observed.ingress, jiff::Timestamp::now().as_second());
    all.retain(|status| match status.state {
        CertificateState::Expired => true,
        CertificateState::Pending => status.expires.is_none(),
        CertificateState::Valid | CertificateState::Overdue | CertificateState::SelfSigned => false,
    });
    if all.is_empty() {
        return Ok(());
    }
    let names = all.into_iter().map(|status| status.name).collect();
    Err(DeployError::NoCertificate { names })
}

fn is_ordering(observed: &Observation) -> bool {
    let is_open = |one: &CertificateStatus| {
        matches!(one.state, CertificateState::Pending | CertificateState::Expired) && one.error.is_none()
    };
    controller::runs(&observed.ingress) && statuses(observed).iter().any(is_open)
}

/// Returns whether a router that takes new connections lacks the first certificate of one of the project's names.
fn replaces_routers(observed: &Observation) -> bool {
    let routers = observed.ingress.system.iter().find(|found| found.name == NAME);
    let is_ready = |id: &String| observed.nodes().iter().any(|node| node.id == *id && node.ready);
    let issuers = |task_template: Option<TaskSpec>| {
        let spec = ServiceSpec {
            task_template,
            ..ServiceSpec::default()
        };
        let mounted = |one: &CertificateStatus| observed.ingress.acme.mounted(&one.name, &spec);
        let is_valid = |own: &&Certificate| own.expires > jiff::Timestamp::now().as_second();
        Vec::from_iter(
            statuses(observed)
                .iter()
                .map(|one| mounted(one).filter(is_valid)?.directory.clone()),
        )
    };
    routers.is_some_and(|own| {
        observed.ingress.tasks.iter().any(|task| {
            task.service_id == own.id
                && task.is_left_over(own)
                && task.node_id.as_ref().is_some_and(is_ready)
                && issuers(task.spec.as_deref().cloned()) != issuers(own.spec.task_template.clone())
        })
    })
}

impl Session {
    /// Waits until each name has a certificate on all routers, or an error. Returns the state then.
    pub(crate) async fn await_certificates(&self, mut observed: Observation) -> Result<Observation, DeployError> {
        let wait = self.operator.wait(LIMIT.min(self.operator.service_timeout), INTERVAL);
        let is_pending = |observed: &Observation| {
            !statuses(observed).is_empty() && (is_ordering(observed) || replaces_routers(observed))
        };
        if !is_pending(&observed) {
            return Ok(observed);
        }
        self.operator.events.note("waiting for certificates".to_owned());
        while is_pending(&observed)
            && wait
                .again()
                .await
                .map_err(|stop| stop.during("waiting for certificates"))?
        {
            observed = self.observe().await?;
        }
        if let Some(found) = observed.ingress.system.iter().find(|found| found.name == NAME) {
            let bypassed = routers::until_old_are_bypassed(&self.step_context(), &found.id).await;
            bypassed.map_err(|error| error.of_service(NAME))?;
        }
        Ok(observed)
    }

    pub(crate) async fn report_certificates(&self, observed: &Observation) {
        let all = statuses(observed);
        for problem in automatic::problems(&all, &observed.ingress, observed.nodes()) {
            let own = all.iter().find(|one| one.name == problem.subject);
            let has_zone = Zone::of(&Zone::all(&observed.unattended.receivers), &problem.subject).is_some();
            let hint = match (
                own.and_then(CertificateStatus::advice),
                own.is_some_and(|one| one.needs_dns),
            ) {
                (Some(advice), _) => advice,
                (None, true) if has_zone => {
                    "check `x-pool.dns` and any warning about it; the pool keeps trying".to_owned()
                }
                (None, true) => format!(
                    "{}, remove records that lead to no running host, and keep port 80 open; the pool keeps trying",
                    self.missing_records(&problem.subject).await
                ),
                (None, false) => format!("run `{}`", problem.command),
            };
            let message = format!("{}: {}", problem.subject, problem.cause);
            self.operator.events.warn_with(message, hint);
        }
    }

    async fn missing_records(&self, name: &str) -> String {
        if let Some(address) = crate::pool::address::of(&self.pool.nodes) {
            return format!("add the DNS record `{name}. A {address}`");
        }
        if !self.project.pool.ingress.trusted_proxies.is_empty() {
            return "point the name at your load balancer".to_owned();
        }
        let public = self.pool.hosts.iter().filter(|host| host.login.jump.is_none());
        let record = |address: String| match address.parse() {
            Ok(IpAddr::V4(_)) => format!("`{name}. A {address}`"),
            Ok(IpAddr::V6(_)) => format!("`{name}. AAAA {address}`"),
            Err(_) => format!("`{name}. CNAME {address}.`"),
        };
        let records = join_all(public.map(hoist_bootstrap::real_address))
            .await
            .into_iter()
            .map(record);
        format!("add the DNS record {}", Vec::from_iter(records).join(" or "))
    }
}
