//! Compares the cloud with the file, and checks everything that can be known before a change.

use std::collections::BTreeMap;

use super::change::CloudChange;
use super::difference::{self, CloudDifference};
use super::group_inputs::{self, GroupInputs};
use super::login_key::login_key;
use super::observed::{ObservedCloud, Server};
use super::quota::{self, AddedUsage};
use super::{CloudError, OpenstackProvider, lookup, mark, server_settings, survey};
use crate::{HostChanges, ResourceAction, ResourceChange};

/// The checked changes of one run.
#[derive(Debug)]
pub struct CloudPlan {
    pub cloud: ObservedCloud,
    pub difference: CloudDifference,
    pub group_inputs: BTreeMap<String, GroupInputs>,
    pub keypair: Option<String>,
    /// Nova creates them with their servers.
    boot_volumes: Vec<ResourceChange>,
    pub balancer: Vec<ResourceChange>,
}

impl CloudPlan {
    pub fn shown(&self) -> Vec<ResourceChange> {
        self.difference
            .all()
            .map(CloudChange::shown)
            .chain(self.boot_volumes.clone())
            .chain(self.balancer.clone())
            .collect()
    }

    /// Returns whether ports or floating IPs of existing servers change.
    pub fn changes_addresses(&self) -> bool {
        let existing = self
            .difference
            .hosts
            .iter()
            .filter(|(host, _)| Server::of_host(&self.cloud.servers, host).is_some());
        let mut changes = existing
            .flat_map(|(_, changes)| changes)
            .chain(&self.difference.detached);
        changes.any(|change| change.shown().kind != "server")
    }
}

impl OpenstackProvider {
    pub(super) async fn plan(&self, hosts: &HostChanges) -> Result<CloudPlan, CloudError> {
        let (cloud_spec, session) = (&self.cloud_spec, &self.creator().await?.session);
        // Without the file, a changed `user_data` would go unnoticed.
        cloud_spec
            .groups
            .values()
            .try_for_each(|settings| group_inputs::read_user_data(settings).map(drop))?;
        let cloud = self.with_security_groups(self.observe().await?).await?;
        self.check_differing(&cloud).await?;
        let unlisted = survey::unlisted(self.creator().await?, &cloud).await?;
        if let Some((host, reason)) = unlisted
            .iter()
            .find(|(host, _)| Server::of_host(&cloud.servers, host).is_none())
        {
            return Err(CloudError::Configuration {
                message: format!("cannot tell whether host `{host}` exists: {reason}"),
                hint: format!(
                    "try again when the cloud has recovered; if the server has lost its tag `{}`, set it again",
                    mark::of_pool(&cloud_spec.pool)
                ),
            });
        }
        let new = difference::new_servers(cloud_spec, &cloud, hosts);
        let key = (!new.is_empty()).then(|| login_key(cloud_spec.first(), &cloud_spec.pool, self.inputs.home()));
        let key = key.transpose()?;
        let difference = difference::compare(cloud_spec, &cloud, hosts, key.as_ref())?;
        let mut demand = AddedUsage::of(&difference);
        let mut group_inputs = BTreeMap::new();
        let mut boot_volumes = Vec::new();
        for request in &new {
            let group = &request.group;
            if !group_inputs.contains_key(group) {
                group_inputs.insert(group.clone(), group_inputs::find(session, cloud_spec, group).await?);
            }
            demand.add_server(&group_inputs[group], Server::of_host(&cloud.servers, &request.name));
            boot_volumes.extend(group_inputs[group].volume_size.map(|size| ResourceChange {
                kind: "boot volume",
                name: request.name.clone(),
                change: ResourceAction::Create,
                why: format!("{size} GiB").into(),
            }));
            if cloud_spec.groups[group].server_group.is_some() {
                let members =
                    lookup::server_group_of(cloud_spec, &cloud, group)?.map_or(&[][..], |found| &found.members);
                let is_member =
                    |host: &str| Server::of_host(&cloud.servers, host).is_some_and(|old| members.contains(&old.id));
                let joining = new
                    .iter()
                    .filter(|other| other.group == *group && !is_member(&other.name));
                demand.add_members((members.len() + joining.count()) as u64);
            }
        }
        demand.check(session).await?;
        let balancer = Box::pin(self.plan_balancer(&cloud, &difference)).await?;
        for warning in &difference.warnings {
            self.caller.warn.show(warning.clone());
        }
        let is_unchanged = difference.all().next().is_none();
        *self.unchanged_groups.lock().await = is_unchanged.then(|| cloud.security_groups.clone());
        Ok(CloudPlan {
            cloud,
            difference,
            group_inputs,
            boot_volumes,
            balancer,
            keypair: key.map(|key| key.name),
        })
    }

    /// Adds to an observation what only some files need to know about security groups.
    async fn with_security_groups(&self, mut cloud: ObservedCloud) -> Result<ObservedCloud, CloudError> {
        let session = &self.creator().await?.session;
        if lookup::own_security_group(&self.cloud_spec, &cloud).is_none() {
            cloud.refuses_security_groups |= quota::of_network(session).await?["quota"]["security_group"]["limit"] == 0;
        }
        let is_own = |text: &String| {
            cloud
                .security_groups
                .iter()
                .any(|own| [&own.id, &own.name].contains(&text))
        };
        let mut named = self
            .cloud_spec
            .groups
            .values()
            .flat_map(|settings| &settings.security_groups);
        if !named.all(|name| is_own(&name.text)) {
            let mut shared = survey::shared_security_groups(session).await?;
            shared.retain(|group| !is_own(&group.name));
            cloud.security_groups.extend(shared);
        }
        Ok(cloud)
    }

    /// Fails if existing servers differ from a zone or a keypair that does not exist.
    async fn check_differing(&self, cloud: &ObservedCloud) -> Result<(), CloudError> {
        for (group, settings) in &self.cloud_spec.groups {
            let own = cloud
                .servers
                .iter()
                .filter(|server| server.recorded(mark::GROUP) == Some(group));
            let outdated: BTreeMap<_, _> = own
                .flat_map(|server| server_settings::outdated(&self.cloud_spec, group, server))
                .collect();
            if outdated.contains_key("availability_zone") {
                group_inputs::check_zones(&self.creator().await?.session, settings).await?;
            }
            if let Some(name) = settings.keypair.clone()
                && outdated.contains_key("keypair")
                && !cloud.keypairs.contains(&name)
            {
                return Err(CloudError::Missing {
                    kind: "keypair",
                    name,
                    known: cloud.keypairs.clone(),
                });
            }
        }
        Ok(())
    }

    /// Names the cloud, and the servers that were created with another key than that of this machine.
    pub(super) async fn plan_notes(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.creator.get().map(|creator| creator.session.describe()));
        let key = login_key(self.cloud_spec.first(), &self.cloud_spec.pool, self.inputs.home());
        if let Some(key) = key.ok().filter(|key| key.public.is_some()) {
            let listed = self.listed.lock().await;
            let others = listed
                .iter()
                .filter(|server| server.key_name.as_ref() != Some(&key.name));
            let hosts = Vec::from_iter(others.filter_map(|server| server.recorded(mark::HOST))).join(", ");
            notes.extend((!hosts.is_empty()).then(|| {
                format!(
                    "created with another SSH key than yours: {hosts}; unless yours was added there, set \
                 `private_key_file` to the former one"
                )
            }));
        }
        notes
    }
}
