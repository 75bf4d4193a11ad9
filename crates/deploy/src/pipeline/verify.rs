//! The stage that decides whether a change has succeeded.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use super::planner::Sequence;
use super::{Planned, Run};
use crate::error::{DeployError, StepError};
use crate::session::Session;
use crate::step_context::StepContext;
use crate::steps::images::private;
use crate::wait::address_probe::ProbeOutcome;
use crate::wait::{failure_log, failures, lifetime, routers, routes, running};
use hoist_engine::{Observation, labels};
use hoist_plan::Intent;

/// A state in which the services of a command serve.
pub(super) struct Verified {
    pub observed: Observation,
    /// The services that are known to serve.
    pub services: BTreeSet<String>,
    /// What the published addresses answer to this machine, by service.
    pub addresses: Vec<(String, ProbeOutcome)>,
}

/// Returns whether a command waits for its services. Otherwise they may still be starting.
pub(super) fn waits(intent: Option<&Intent>, observed: &Observation) -> bool {
    !intent.is_some_and(|intent| intent.has(|options| options.no_start) || intent.detaches(observed))
}

impl Run<'_> {
    pub(super) async fn verify(
        &self,
        session: &Session,
        planned: &Planned<Sequence>,
        mut observed: Observation,
    ) -> Result<Verified, DeployError> {
        let (events, context) = (&self.operator.events, session.step_context());
        let mut services = planned.touched();
        let (mut addresses, mut unverified) = (Vec::new(), BTreeSet::new());
        if self.so_far.waits {
            if self.description.reports_addresses {
                Box::pin(super::address::verify(session, &observed)).await?;
                observed = Box::pin(session.await_certificates(observed)).await?;
            }
            // An earlier command may have deployed these and failed here.
            if !planned.covered.is_empty() {
                unverified = &session.unrecorded(&observed).await & &planned.covered;
                services.extend(unverified.iter().cloned());
            }
            let verifying = all_serve(&context, &observed, &services, &planned.routes);
            events.phase("verify", verifying).await?;
        }
        if !services.is_empty() || session.pool.changed > 0 {
            let pulling = Box::pin(private::pull_on_eligible_hosts(&context, &observed));
            // The change is complete, so an interruption must not keep it from being recorded.
            let _interrupted = context.unless_interrupted(pulling).await;
        }
        if self.so_far.waits && self.description.reports_addresses {
            addresses = events
                .phase("probe addresses", session.probe_addresses(&observed))
                .await;
            let unserved = addresses.iter().filter(|(_, outcome)| outcome.lacks_replicas());
            let unserved: BTreeSet<String> = unserved.map(|(service, _)| service.clone()).collect();
            let unserved = &(&unserved & &planned.covered) - &services;
            all_serve(&context, &observed, &unserved, &BTreeSet::new()).await?;
        }
        if self.so_far.waits {
            let of_steps = self.so_far.context.as_ref().unwrap_or(&context);
            let watching = Box::pin(lifetime::watch(of_steps, &observed, &unverified));
            events.phase("watch new replicas", watching).await?;
        }
        services.extend(planned.covered.iter().cloned());
        Ok(Verified {
            observed,
            services,
            addresses,
        })
    }
}

/// Waits until these services of the project run and their routes answer, and also the routes of
/// the Swarm services with the ids in `others`.
async fn all_serve(
    context: &StepContext,
    observed: &Observation,
    services: &BTreeSet<String>,
    others: &BTreeSet<String>,
) -> Result<(), DeployError> {
    let own = services.iter().map(async |name| {
        let serves = async {
            match observed.service(name) {
                Some(found) => {
                    running::replicas(context, name, found, observed).await?;
                    routes::until_served(context, name, found).await
                }
                None => match running::failed_container(name, observed) {
                    Some((found, reason)) => Err(StepError::ServiceFailed {
                        service: name.clone(),
                        reason,
                        log: failure_log::of_observed(context, found).await,
                    }),
                    None => Ok(()),
                },
            }
        };
        (name.as_str(), serves.await)
    });
    let others = observed
        .ingress
        .services
        .iter()
        .filter(|found| others.contains(&found.id));
    let all = services
        .iter()
        .filter_map(|name| observed.service(name))
        .chain(others.clone());
    let routed = all.filter(|found| found.replicas != Some(0) && found.labels.contains_key(labels::INGRESS));
    let routed = Vec::from_iter(routed.map(|found| found.name.as_str()));
    let others = others.map(async |found| {
        let name = found.labels.get(labels::SERVICE).unwrap_or(&found.name);
        (name.as_str(), routes::until_served(context, name, found).await)
    });
    let (own, others) = tokio::join!(join_all(own), join_all(others));
    failures::report(context, own.into_iter().chain(others))?;
    let routing = Box::pin(routers::until_all_route(context, &routed)).await;
    routing.map_err(|error| error.of_service(hoist_plan::ingress::NAME))
}
