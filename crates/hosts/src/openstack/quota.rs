//! Checks before the first change that the quotas of the cloud's project allow all changes.
//!
//! A quota that the cloud does not report to this user is not checked.

use std::collections::BTreeMap;

use serde_json::Value;

use super::difference::CloudDifference;
use super::error::CloudError;
use super::group_inputs::GroupInputs;
use super::observed::Server;
use super::request::{CloudRequest, CloudService};
use super::session::CloudSession;
use crate::ResourceAction;

const MEMBERS: &str = "members of a server group";

/// Quotas in `GET /limits`: the name in messages, and the fields of the limit and the usage.
const LIMITS: [(CloudService, &str, &str, &str); 7] = [
    // Counted as a whole, for the largest group.
    (CloudService::Compute, MEMBERS, "maxServerGroupMembers", ""),
    (
        CloudService::Compute,
        "instances",
        "maxTotalInstances",
        "totalInstancesUsed",
    ),
    (CloudService::Compute, "cores", "maxTotalCores", "totalCoresUsed"),
    (CloudService::Compute, "RAM in MiB", "maxTotalRAMSize", "totalRAMUsed"),
    (
        CloudService::Compute,
        "server groups",
        "maxServerGroups",
        "totalServerGroupsUsed",
    ),
    (CloudService::Volume, "volumes", "maxTotalVolumes", "totalVolumesUsed"),
    (
        CloudService::Volume,
        "volume space in GiB",
        "maxTotalVolumeGigabytes",
        "totalGigabytesUsed",
    ),
];

/// Quotas of Neutron: the name in messages, and that in the API.
const NETWORK_QUOTAS: [(&str, &str); 7] = [
    ("networks", "network"),
    ("subnets", "subnet"),
    ("routers", "router"),
    ("ports", "port"),
    ("floating IPs", "floatingip"),
    ("security groups", "security_group"),
    ("rules", "security_group_rule"),
];

/// The additional usage that the changes cause, by quota name.
#[derive(Debug, Default)]
pub struct AddedUsage(BTreeMap<String, u64>);

impl AddedUsage {
    pub fn of(difference: &CloudDifference) -> AddedUsage {
        let mut demand = AddedUsage::default();
        for shown in difference
            .all()
            .map(|change| change.shown())
            .filter(|shown| shown.change == ResourceAction::Create)
        {
            demand.add(&format!("{}s", shown.kind), 1);
            match shown.kind {
                "router interface" => demand.add("ports", 1),
                // Neutron adds rules for outgoing traffic.
                "security group" => demand.add("rules", 2),
                _ => {}
            }
        }
        demand
    }

    /// Adds a new server. `replaced` is removed before it is created.
    pub fn add_server(&mut self, inputs: &GroupInputs, replaced: Option<&Server>) {
        let freed = replaced.map(|server| server.flavor.clone()).unwrap_or_default();
        self.add("cores", inputs.size.vcpus.saturating_sub(freed.vcpus));
        self.add("RAM in MiB", inputs.size.ram.saturating_sub(freed.ram));
        if replaced.is_none() {
            self.add("instances", 1);
            self.add_volumes(inputs.volume_size.is_some().into(), inputs.volume_size.unwrap_or(0));
        }
    }

    pub fn add_volumes(&mut self, count: u64, size: u64) {
        self.add("volumes", count);
        self.add("volume space in GiB", size);
    }

    /// Adds a server group that has this many members afterwards.
    pub fn add_members(&mut self, count: u64) {
        let most = self.0.entry(MEMBERS.to_owned()).or_default();
        *most = count.max(*most);
    }

    fn add(&mut self, quota: &str, amount: u64) {
        if amount > 0 {
            *self.0.entry(quota.to_owned()).or_default() += amount;
        }
    }

    /// Describes the shortage of one quota. A negative limit means that there is none.
    fn shortage(&self, quota: &str, limit: &Value, used: &Value) -> Option<String> {
        let (needed, limit) = (*self.0.get(quota)?, limit.as_u64()?);
        let free = limit.saturating_sub(used.as_u64().unwrap_or(0));
        (needed > free).then(|| format!("{quota}: {needed} needed, {free} of {limit} free"))
    }

    /// Compares the demand with the quotas. Calls only services from which something is needed.
    ///
    /// # Errors
    ///
    /// [`CloudError::Quota`] with all shortages.
    pub async fn check(&self, session: &CloudSession) -> Result<(), CloudError> {
        let mut shortages = Vec::new();
        for service in [CloudService::Compute, CloudService::Volume] {
            let needed: Vec<_> = LIMITS
                .iter()
                .filter(|(of, quota, ..)| *of == service && self.0.contains_key(*quota))
                .collect();
            if !needed.is_empty() {
                let answer = session
                    .call_if_offered(&CloudRequest::get(service, "limits", "read quotas"))
                    .await?;
                let limits = &answer["limits"]["absolute"];
                shortages.extend(
                    needed
                        .iter()
                        .filter_map(|(_, quota, limit, used)| self.shortage(quota, &limits[limit], &limits[used])),
                );
            }
        }
        if NETWORK_QUOTAS.iter().any(|(quota, _)| self.0.contains_key(*quota)) {
            let answer = of_network(session).await?;
            for (quota, key) in NETWORK_QUOTAS {
                let numbers = &answer["quota"][key];
                shortages.extend(self.shortage(quota, &numbers["limit"], &numbers["used"]));
            }
        }
        match shortages.is_empty() {
            true => Ok(()),
            false => Err(CloudError::Quota { shortages }),
        }
    }
}

/// Returns Neutron's limits and usage; `Null` if it does not tell them.
///
/// # Errors
///
/// The cloud does not answer.
pub async fn of_network(session: &CloudSession) -> Result<Value, CloudError> {
    let Some(project) = &session.project_id else {
        return Ok(Value::Null);
    };
    let request = CloudRequest::get(
        CloudService::Network,
        format!("quotas/{project}/details"),
        "read quotas",
    );
    session.call_if_offered(&request).await
}
