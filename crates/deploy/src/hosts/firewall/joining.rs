//! Prepares the firewalls for hosts that join: the members admit them, and they close the ports of the
//! cluster before their engines listen there.

use std::net::IpAddr;

use futures_util::future::{join_all, try_join_all};

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::firewall::{CLUSTER, DesiredRules, OPEN_PORTS, has_kind};
use crate::pool::settings::settings;
use hoist_bootstrap::firewall::{self, Loaded, Rules};
use hoist_bootstrap::{BootstrapError, ReadyHost};
use hoist_compose::Project;
use hoist_engine::labels::FIREWALL;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::{Host, ProviderKind, ssh};

/// The hosts of a pool just before some of them join.
pub(crate) struct Joining<'a> {
    pub project: &'a Project,
    pub operator: &'a Operator,
    /// The members, as far as they are known.
    pub nodes: &'a [ObservedNode],
    pub ready: &'a [ReadyHost],
    /// The hosts that this command has not prepared.
    pub absent: &'a [Host],
}

/// Opens the firewalls for a changed port of the Docker API.
pub(crate) async fn admit_api(project: &Project, operator: &Operator, hosts: &[Host]) {
    if project.pool.firewall.enabled.is_some() {
        warn_of_failures(operator, admit(project, operator, hosts.iter(), &[]).await);
    }
}

impl Joining<'_> {
    /// Makes the firewalls of the members accept the ready hosts.
    ///
    /// # Errors
    ///
    /// A working member that the file does not list would drop their traffic.
    pub async fn admit(&self) -> Result<(), DeployError> {
        let Joining {
            project,
            operator,
            nodes,
            ..
        } = *self;
        let addresses = self.ready_addresses();
        let has_newcomers =
            (addresses.iter()).any(|address| nodes.iter().all(|node| node.address != address.to_string()));
        let may_be_member = |host: &&Host| {
            project.pool.firewall.enabled.is_some() || ObservedNode::of_host(nodes, &host.name).is_some()
        };
        let absent = self.absent.iter().filter(|host| has_newcomers && may_be_member(host));
        let listed = self.ready.iter().map(|ready| &ready.host).chain(absent);
        let may_have_rules =
            |host: &&Host| host.provider == ProviderKind::Ssh || project.pool.firewall.enabled.is_some();
        warn_of_failures(
            operator,
            admit(project, operator, listed.clone().filter(may_have_rules), &addresses).await,
        );
        if !has_newcomers {
            return Ok(());
        }
        let is_unlisted = |node: &&ObservedNode| listed.clone().all(|host| host.name != node.host_name());
        let unlisted = nodes
            .iter()
            .filter(is_unlisted)
            .filter(|node| node.ready && has_kind(node, CLUSTER));
        let unlisted =
            Vec::from_iter(unlisted.filter_map(|node| ssh::of_node(node, project, &operator.unknown_host_keys)));
        match admit(project, operator, unlisted.iter(), &addresses).await.pop() {
            None => Ok(()),
            Some((host, error)) => Err(DeployError::Cluster(BootstrapError::Unprotected {
                host: host.name.clone(),
                reason: format!("its firewall must admit the new hosts, but this file does not list it: {error}"),
                hint: format!("add its group `{}` to `x-hosts`, with a login that works", host.group),
            })),
        }
    }

    /// Returns whether members are about to get their first rules.
    pub fn closes_members(&self) -> bool {
        let desired = self.desired();
        self.ready.iter().any(|ReadyHost { host, .. }| {
            ObservedNode::of_host(self.nodes, &host.name)
                .is_some_and(|node| desired.begins_to_close(host.provider, node))
        })
    }

    /// Closes the ports of the cluster on the `ssh` hosts that are `joining`. With `firewall: false`,
    /// removes what an interrupted command has left of that.
    ///
    /// # Errors
    ///
    /// A host does not answer, or one with a public address cannot load the rules.
    pub async fn close(&self, joining: &[&str]) -> Result<(), DeployError> {
        let (desired, runtime) = (self.desired(), &self.operator.runtime);
        let mut members = desired.members.clone();
        members.extend(self.ready_addresses());
        let rules = Rules {
            cluster: Some(members),
            blocks_metadata: !self.project.pool.firewall.metadata_access,
            ..Rules::default()
        };
        let machines = self
            .ready
            .iter()
            .filter(|ready| ready.host.provider == ProviderKind::Ssh);
        let closed = machines.map(async |ready| {
            let host = &ready.host;
            let node = ObservedNode::of_host(self.nodes, &host.name);
            if self.project.pool.firewall.enabled == Some(false) {
                if !node.is_some_and(|node| node.labels.contains_key(FIREWALL)) {
                    firewall::remove(host, runtime).await?;
                }
            } else if joining.contains(&host.name.as_str())
                && let Loaded::Impossible(reason) = firewall::load(host, &rules, &desired.settings, runtime).await?
            {
                if desired.sources.is_some() {
                    return Err(firewall::cannot_load(host, &reason));
                }
                // For a private host, the update after the join tries again, and warns.
                if ready.is_public() {
                    return Err(open_to_the_internet(host, &reason));
                }
            }
            Ok(())
        });
        let closing = self
            .operator
            .events
            .step("cluster: closing its ports", try_join_all(closed));
        let closed = self.operator.unless_interrupted("the hosts", closing).await?;
        closed.map(drop).map_err(DeployError::Cluster)
    }

    fn desired(&self) -> DesiredRules<'_> {
        DesiredRules::new(self.project, self.operator, self.absent, self.nodes)
    }

    fn ready_addresses(&self) -> Vec<IpAddr> {
        let all = self.ready.iter().map(|ready| ready.private_address.parse());
        all.filter_map(Result::ok).collect()
    }
}

fn open_to_the_internet(host: &Host, reason: &str) -> BootstrapError {
    BootstrapError::Unprotected {
        host: host.name.clone(),
        reason: format!(
            "it has a public address and cannot load firewall rules ({reason}), so it does not join while {OPEN_PORTS}"
        ),
        hint: format!(
            "{}; if another firewall closes these ports, set `x-pool.firewall: false`",
            firewall::REQUIREMENTS
        ),
    }
}

/// Returns the hosts that have failed.
async fn admit<'a>(
    project: &Project,
    operator: &Operator,
    hosts: impl Iterator<Item = &'a Host>,
    addresses: &[IpAddr],
) -> Vec<(&'a Host, BootstrapError)> {
    let settings = settings(project, operator);
    let store = operator.certificate_store(&settings.pool);
    let hosts = Vec::from_iter(hosts.filter(|host| host.running));
    let admitting = (hosts.iter()).map(|host| firewall::admit(host, addresses, &settings, &store, &operator.runtime));
    let outcomes = join_all(admitting).await;
    let all = hosts.into_iter().zip(outcomes);
    all.filter_map(|(host, outcome)| Some((host, outcome.err()?))).collect()
}

/// One host that is down must not keep others from joining.
fn warn_of_failures(operator: &Operator, failed: Vec<(&Host, BootstrapError)>) {
    for (_, error) in failed {
        (operator.events).warn(format!("a firewall was not opened for new hosts: {error}"));
    }
}
