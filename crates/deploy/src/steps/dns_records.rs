//! Runs the step for the records of `x-pool.dns`. It tells the controller about hosts and planned work, and waits until
//! that has changed the records. In Designate, it changes them itself.

mod addresses;
pub(crate) mod designate;

use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use super::resources;
use crate::error::{DeployError, HostFailureCause};
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::polling::{Interrupted, interruptible};
use crate::state::format;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::dns::{Dns, MARKS_FORMAT, Situation, TTL, is_within};
use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError};
use hoist_hosts::{HostError, Providers};
use hoist_plan::{dns_records, ingress};

/// Covers the move of the controller to another host.
const LIMIT: Duration = Duration::from_secs(90);
/// Secondary servers need a moment too.
const CACHED: Duration = Duration::from_secs(TTL as u64 + 5);
const SUBJECT: &str = "the DNS records";

/// The records of a pool that has zones.
#[derive(Clone, Copy)]
pub(crate) struct Records<'a> {
    operator: &'a Operator,
    providers: &'a Providers,
    manager: &'a Engine,
}

pub(crate) enum Failure {
    Interrupted(Interrupted),
    Other(HostError),
}

fn error(reason: impl Into<String>, hint: &str) -> HostError {
    HostError::Dns {
        reason: reason.into(),
        hint: hint.to_owned(),
    }
}

impl From<EngineError> for Failure {
    fn from(source: EngineError) -> Failure {
        Failure::Other(error(cause_chain(&source), "run the same command again"))
    }
}

impl From<Failure> for DeployError {
    fn from(failure: Failure) -> DeployError {
        match failure {
            Failure::Interrupted(stop) => stop.during("changing the DNS records"),
            Failure::Other(error) => DeployError::Provider(error),
        }
    }
}

impl From<Failure> for HostFailureCause {
    fn from(failure: Failure) -> HostFailureCause {
        match failure {
            Failure::Interrupted(stop) => stop.into(),
            Failure::Other(error) => error.into(),
        }
    }
}

/// Returns one error for the problems of the `chosen` names.
pub(crate) fn problems(found: &Situation, chosen: impl Fn(&String) -> bool) -> Option<HostError> {
    let (mut by_cause, mut hints) = (indexmap::IndexMap::<_, Vec<&str>>::new(), indexmap::IndexSet::new());
    for (name, zone) in found.names().into_iter().filter(|(name, _)| chosen(name)) {
        let Some(own) = found.stored.names.get(name) else {
            continue;
        };
        let Some(cause) = own.problem() else { continue };
        by_cause.entry(cause).or_default().push(name);
        hints.insert(match (&own.error, zone.in_cloud) {
            (Some(error), _) if error.to_lowercase().contains("quota") => {
                "the zone is full: delete records or raise its quota; with `x-pool.address`, a name needs only two"
            }
            (None, false) => "delete that record, and the pool adds its own within a minute",
            (None, true) => "delete that record, and run `hoist up`",
            (Some(_), false) => "fix the DNS server, or correct `x-pool.dns` and run `hoist up`; the pool keeps trying",
            (Some(_), true) => "check the zone with `openstack zone list`, and run the same command again",
        });
    }
    let reasons = Vec::from_iter(
        by_cause
            .iter()
            .map(|(cause, names)| format!("{}: {cause}", names.join(", "))),
    );
    (!reasons.is_empty()).then(|| error(reasons.join("; "), &Vec::from_iter(hints).join("; ")))
}

fn warn(operator: &Operator, problem: Option<HostError>) {
    if let Some(own) = problem {
        operator
            .events
            .warn_with(own.to_string(), own.hint().unwrap_or_default());
    }
}

/// Returns the number of changed names, and the error with which `up` ends after its other work: a name of the file,
/// in a zone of the file, does not lead to the pool. Other problems are warnings.
pub(crate) async fn settle(
    records: Option<Records<'_>>,
    project: &Project,
    before: &Observation,
    checks_all: bool,
) -> Result<(usize, Option<HostError>), DeployError> {
    let Some(records) = records.filter(|own| !own.operator.interrupt.is_cancelled()) else {
        return Ok((0, None));
    };
    // A preview counts on the zones of its pool.
    let (operator, is_preview) = (records.operator, project.environment.preview.is_some());
    let is_strict = checks_all && (is_preview || !project.notify.zones.is_empty());
    let found = match Box::pin(records.follow(checks_all)).await {
        Err(Failure::Other(error)) if is_strict => return Ok((0, Some(error))),
        Err(Failure::Other(error)) => {
            warn(operator, Some(error));
            return Ok((0, None));
        }
        outcome => outcome?,
    };
    let done = AtomicUsize::new(0);
    for change in dns_records::made(&before.unattended.dns, &found) {
        resources::report(operator, &done, change);
    }
    let fails = |name: &String| {
        let mut routes = project.services.values().flat_map(|own| &own.ingress);
        is_strict
            && !found.is_settled(name)
            && routes.any(|own| own.hosts.contains(name) || own.options.redirect_from.contains(name))
            && (is_preview || project.notify.zones.iter().any(|zone| is_within(name, &zone.name)))
    };
    warn(operator, problems(&found, |name| !fails(name)));
    Ok((done.into_inner(), problems(&found, fails)))
}

impl<'a> Records<'a> {
    /// Returns `None` if the pool has no zones.
    pub(crate) async fn of(
        _: &Held,
        operator: &'a Operator,
        providers: &'a Providers,
        manager: Option<&'a Engine>,
    ) -> Result<Option<Records<'a>>, EngineError> {
        let Some(manager) = manager else { return Ok(None) };
        Ok((!manager.dns_zones().await?.is_empty()).then_some(Records {
            operator,
            providers,
            manager,
        }))
    }

    async fn now(self) -> i64 {
        Engine::clock(Some(self.manager)).await
    }

    async fn situation(self) -> Result<Situation, EngineError> {
        self.manager.dns_situation(self.now().await).await
    }

    /// Makes the records follow routes and hosts. Without `checks_all`, it trusts what the cluster says of them.
    async fn follow(self, checks_all: bool) -> Result<Situation, Failure> {
        let (nodes, hosts) = (
            self.manager.nodes().await?,
            self.providers.list().await.map_err(Failure::Other)?,
        );
        let known = addresses::of_hosts(&hosts).await;
        let owner = format!(
            "hoist-{}-{:08x}",
            hosts.first().map_or("", |own| &own.pool),
            fastrand::u32(..)
        );
        let enter = |own: &mut Dns| {
            // Only their own files lead to the hosts of other projects.
            let address = |node: &ObservedNode| {
                known
                    .get(node.host_name())
                    .or(own.addresses.get(&node.id))
                    .copied()
                    .flatten()
            };
            own.addresses = nodes.iter().map(|node| (node.id.clone(), address(node))).collect();
            own.leaving.retain(|id, _| own.addresses.contains_key(id));
            own.ends = false;
            if own.owner.is_empty() {
                own.owner.clone_from(&owner);
            }
        };
        let stored = self.manager.change_dns(enter).await?;
        if checks_all && ingress::address::of(&nodes).is_none() {
            let lacks = |name: &str| {
                let mut own = nodes.iter().filter(|node| node.host_name() == name);
                !known.contains_key(name) && own.any(|node| stored.addresses.get(&node.id) == Some(&None))
            };
            for host in hosts.iter().filter(|host| lacks(&host.name)) {
                self.operator.events.warn_with(
                    format!(
                        "host `{}` gets no DNS record: `{}` has no address that clients can use",
                        host.name, host.login.address
                    ),
                    "log in to the host by an address or a name that this machine resolves, or set `x-pool.address`",
                );
            }
        }
        self.apply(checks_all).await
    }

    /// Does the same after a change of hosts. Problems are only warnings.
    pub(crate) async fn follow_hosts(self) -> Result<(), DeployError> {
        match self.follow(false).await {
            Ok(found) => warn(self.operator, problems(&found, |_| true)),
            Err(Failure::Other(error)) => warn(self.operator, Some(error)),
            Err(interrupted) => return Err(interrupted.into()),
        }
        Ok(())
    }

    async fn apply(self, checks_all: bool) -> Result<Situation, Failure> {
        let found = self.situation().await?;
        format::raise(self.manager, MARKS_FORMAT).await?;
        let in_cloud = designate::settle(self.manager, self.providers, &found, checks_all);
        interruptible(
            &self.operator.interrupt,
            self.operator.events.awaiting(SUBJECT, in_cloud),
        )
        .await
        .map_err(Failure::Interrupted)??;
        let has_work = found
            .names()
            .iter()
            .any(|(name, zone)| !zone.in_cloud && (checks_all || !found.is_settled(name)));
        if has_work || !found.stored.challenges.is_empty() && found.zones.iter().any(|zone| !zone.in_cloud) {
            let asked = self.manager.change_dns(|own| own.asked += 1).await?.asked;
            let wait = self.operator.wait_for(SUBJECT, LIMIT, Duration::from_millis(500));
            while self.manager.dns().await?.answered < asked {
                if !wait.again().await.map_err(Failure::Interrupted)? {
                    let hint = "see `hoist status` and `hoist logs hoist-controller`, and update any `x-pool.controller.image`";
                    return Err(Failure::Other(error("the controller does not answer", hint)));
                }
            }
        }
        Ok(self.situation().await?)
    }

    /// Takes a host out for at most `limit`, and waits until resolvers have forgotten it. Returns whether it was in.
    pub(crate) async fn withdraw(self, node: &ObservedNode, limit: Duration) -> Result<bool, Failure> {
        let (mut found, events, host) = (self.situation().await?, &self.operator.events, node.host_name());
        if !found.serving.contains(&node.id) || found.names().is_empty() {
            return Ok(false);
        }
        let until = self
            .now()
            .await
            .saturating_add_unsigned((limit + LIMIT + CACHED).as_secs());
        self.manager
            .change_dns(|own| own.leaving.extend([(node.id.clone(), until)]))
            .await?;
        // Hosts that this command has added may be the only others.
        found = self.follow(false).await?;
        let Some(Some(address)) = found.stored.addresses.get(&node.id) else {
            return Ok(false);
        };
        if found.targets.is_empty() {
            events.warn(format!("host `{host}` stays in DNS, because no other one serves"));
            return Ok(false);
        }
        if let Some(problem) = problems(&found, |name| {
            found
                .stored
                .names
                .get(name)
                .is_some_and(|own| own.addresses.contains(address))
        }) {
            return Err(Failure::Other(problem));
        }
        events.note(format!(
            "host `{host}` has left DNS; waiting {} s for resolvers",
            CACHED.as_secs()
        ));
        interruptible(&self.operator.interrupt, tokio::time::sleep(CACHED))
            .await
            .map_err(Failure::Interrupted)?;
        Ok(true)
    }

    /// Ends [`Self::withdraw`]. A host that is drained or being updated stays out.
    pub(crate) async fn release(self, node: &ObservedNode) {
        if let Err(error) = self
            .manager
            .change_dns(|own| own.leaving.retain(|id, _| *id != node.id))
            .await
        {
            self.operator.events.warn(format!(
                "host `{}` may stay out of DNS for a quarter of an hour: {}",
                node.host_name(),
                cause_chain(&error)
            ));
        }
    }

    /// Removes all records before the pool goes. They would lead to the next user of its addresses.
    pub(crate) async fn remove_all(self) -> Result<(), Failure> {
        self.manager.change_dns(|own| own.ends = true).await?;
        let failure = match self.apply(false).await.map(|found| problems(&found, |_| true)) {
            Ok(None) => return Ok(()),
            Ok(Some(HostError::Dns { reason, .. })) | Err(Failure::Other(HostError::Dns { reason, .. })) => {
                Failure::Other(error(
                    reason,
                    "repeat the command when DNS can be changed, or add `--force` and delete the records yourself",
                ))
            }
            Ok(Some(other)) => Failure::Other(other),
            Err(failure) => failure,
        };
        self.manager.change_dns(|own| own.ends = false).await?;
        Err(failure)
    }
}
