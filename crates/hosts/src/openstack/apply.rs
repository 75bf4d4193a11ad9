//! Executes the changes that [`super::difference`] has determined, as API calls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Map, Value, json};

use super::change::{CloudAction, CloudChange, HostAction, PortFields};
use super::cloud_spec::CloudSpec;
use super::difference::CloudDifference;
use super::error::CloudError;
use super::lookup::{network_of, own_network, own_security_group, own_subnet, router_of, server_group_of};
use super::mark;
use super::observed::{NeutronPort, ObservedCloud, SecurityGroup};
use super::request::{CloudRequest, CloudService, TRIES};
use super::resource_creator::{
    FLOATING_IP, NETWORK, PORT, ROUTER, RULE, ResourceCreator, SECURITY_GROUP, SUBNET, fields, id,
};
use super::rules::{self, TrafficRule, TrafficSource};
use crate::OnChange;
use hoist_engine::{RetryPolicy, retry};

/// Maximum number of parallel calls for rules, and for hosts.
const AT_ONCE: usize = 4;

/// The resources that later changes and new servers refer to; `None` if one does not exist.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct References {
    network: Option<String>,
    subnet: Option<String>,
    router: Option<String>,
    security_group: Option<String>,
    /// Whether the project has any. A cloud without them refuses the field in a port.
    has_security_groups: bool,
    /// Ids by host group.
    pub server_groups: BTreeMap<String, String>,
    /// By host name.
    pub ports: BTreeMap<String, NeutronPort>,
    /// The hosts with a floating IP.
    pub floating: BTreeSet<String>,
}

impl References {
    /// Returns the existing resources, before any change.
    fn of(
        cloud_spec: &CloudSpec,
        observed: &ObservedCloud,
        difference: &CloudDifference,
    ) -> Result<References, CloudError> {
        let subnet = own_network(cloud_spec, observed).and_then(|network| own_subnet(cloud_spec, observed, network));
        let mut server_groups = BTreeMap::new();
        for group in cloud_spec.groups.keys() {
            server_groups
                .extend(server_group_of(cloud_spec, observed, group)?.map(|found| (group.clone(), found.id.clone())));
        }
        Ok(References {
            network: network_of(cloud_spec, observed)?.map(|network| network.id.clone()),
            subnet: subnet.map(|subnet| subnet.id.clone()),
            router: router_of(cloud_spec, observed)?.map(|router| router.id.clone()),
            security_group: own_security_group(cloud_spec, observed).map(|group| group.id.clone()),
            server_groups,
            ports: difference.ports.clone(),
            floating: difference.floating.clone(),
            has_security_groups: !observed.refuses_security_groups || !observed.security_groups.is_empty(),
        })
    }
}

/// Executes all changes that need not wait for the removal of a server.
///
/// # Errors
///
/// The first failed change. The next run continues from there.
pub async fn apply(
    creator: &ResourceCreator,
    cloud_spec: &CloudSpec,
    observed: &ObservedCloud,
    difference: &CloudDifference,
    done: OnChange<'_>,
) -> Result<References, CloudError> {
    tag_rest(creator, observed).await?;
    let mut known = References::of(cloud_spec, observed, difference)?;
    for changes in [&difference.detached, &difference.shared] {
        known = in_order(creator, changes, known, done).await?;
    }
    let independent = difference
        .rules
        .chunks(1)
        .chain(difference.hosts.values().map(Vec::as_slice));
    let running: Vec<_> = independent
        .map(|changes| in_order(creator, changes, known.clone(), done))
        .collect();
    let results: Vec<References> = stream::iter(running).buffer_unordered(AT_ONCE).try_collect().await?;
    known.ports.extend(results.into_iter().flat_map(|result| result.ports));
    in_order(creator, &difference.unused, known, done).await
}

/// Executes changes one after another, and adds the resources that they create to `known`.
///
/// # Errors
///
/// The first failed change.
pub async fn in_order(
    creator: &ResourceCreator,
    changes: &[CloudChange],
    mut known: References,
    done: OnChange<'_>,
) -> Result<References, CloudError> {
    for change in changes {
        Box::pin(one(creator, change, &mut known)).await?;
        done(change.shown());
    }
    Ok(known)
}

/// Adds tags that are missing after an interrupted run. Makes no call if all exist.
///
/// # Errors
///
/// The cloud refuses a call or does not answer.
async fn tag_rest(creator: &ResourceCreator, observed: &ObservedCloud) -> Result<(), CloudError> {
    creator.tag_rest(NETWORK, &observed.networks).await?;
    creator.tag_rest(SUBNET, &observed.subnets).await?;
    creator.tag_rest(ROUTER, &observed.routers).await?;
    creator.tag_rest(PORT, &observed.ports).await?;
    creator.tag_rest(SECURITY_GROUP, &observed.security_groups).await?;
    creator.tag_rest(FLOATING_IP, &observed.floating_ips).await
}

async fn one(creator: &ResourceCreator, change: &CloudChange, known: &mut References) -> Result<(), CloudError> {
    let name = &change.name;
    let create = async |kind, body: Value, found_by: (&'static str, String)| {
        let created = creator.create(kind, name, fields(body), &[found_by]).await?;
        id(&created, &format!("create {} `{name}`", kind.words)).map(|id| Some(id.to_owned()))
    };
    let by_name = ("name", name.clone());
    let delete = |path: String| {
        let action = format!("remove {} `{name}`", change.shown().kind);
        creator.session.delete(CloudService::Compute, path, action)
    };
    match &change.action {
        CloudAction::CreateNetwork => {
            known.network = create(NETWORK, json!({"name": name, "admin_state_up": true}), by_name).await?
        }
        CloudAction::CreateSubnet { cidr, dns } => {
            let network = known.network.clone().unwrap_or_default();
            let version = if cidr.contains(':') { 6 } else { 4 };
            let mut body = json!({
                "name": name, "network_id": network, "cidr": cidr, "ip_version": version,
                "dns_nameservers": dns, "enable_dhcp": true,
            });
            if version == 6 {
                // Neutron chooses the prefix, and the hosts derive their addresses from it (SLAAC).
                body["ipv6_ra_mode"] = "slaac".into();
                body["ipv6_address_mode"] = "slaac".into();
            }
            known.subnet = create(SUBNET, body, ("network_id", network)).await?;
        }
        CloudAction::CreateRouter { external } => {
            let body = json!({"name": name, "external_gateway_info": {"network_id": external}});
            known.router = create(ROUTER, body, by_name).await?;
        }
        CloudAction::ConnectRouter => connect_router(creator, name, known).await?,
        CloudAction::DisconnectRouter { router, port } => creator.disconnect_router(router, port).await?,
        CloudAction::CreateSecurityGroup => {
            known.security_group = create(SECURITY_GROUP, json!({"name": name}), by_name).await?
        }
        CloudAction::OpenPort(rule) => open(creator, known.security_group.as_deref().unwrap_or_default(), rule).await?,
        CloudAction::ImportKey { public_key } => import_key(creator, name, public_key).await?,
        CloudAction::CreateServerGroup { group, policy } => {
            let id = server_group(creator, name, policy).await?;
            known.server_groups.insert(group.clone(), id);
        }
        CloudAction::Update { kind, id, fields } => creator.update(*kind, id, name, fields).await?,
        CloudAction::Remove { kind, id } => creator.remove(*kind, id).await?,
        CloudAction::RemoveKeypair => delete(format!("os-keypairs/{name}")).await?,
        CloudAction::RemoveServerGroup { id } => delete(format!("os-server-groups/{id}")).await?,
        CloudAction::OfHost { host, action } => of_host(creator, host, action, known).await?,
    }
    Ok(())
}

async fn of_host(
    creator: &ResourceCreator,
    host: &str,
    action: &HostAction,
    known: &mut References,
) -> Result<(), CloudError> {
    let name = mark::host_resource(&creator.pool, host);
    let port = known.ports.get(host).map(|port| port.id.clone()).unwrap_or_default();
    let mut attachment = json!({"port_id": port, "description": mark::of_host(&creator.pool, host)});
    match action {
        HostAction::CreatePort(wanted) => {
            let found_by = [
                ("name", name.clone()),
                ("network_id", known.network.clone().unwrap_or_default()),
            ];
            let mut body = port_body(wanted, known);
            body.extend(found_by.clone().map(|(key, value)| (key.to_owned(), value.into())));
            let created = creator.create(PORT, &name, body, &found_by).await?;
            let created = serde_json::from_value(created)
                .map_err(|error| CloudError::answer(&format!("create port `{name}`"), error))?;
            known.ports.insert(host.to_owned(), created);
        }
        HostAction::UpdatePort(wanted) => {
            creator
                .update(PORT, &port, &name, &port_body(wanted, known).into())
                .await?
        }
        HostAction::AttachPort { server } => {
            let action = format!("attach port `{name}` to its server");
            let find = || async {
                let request = CloudRequest::get(CloudService::Network, format!("ports/{port}"), action.clone());
                let found = creator.session.call(&request).await?;
                Ok((found["port"]["device_id"] == *server).then_some(found))
            };
            let body = json!({"interfaceAttachment": {"port_id": port}});
            let request = CloudRequest::post(
                CloudService::Compute,
                format!("servers/{server}/os-interface"),
                body,
                action.clone(),
            );
            creator.session.create(&request, find).await?;
        }
        HostAction::CreateFloatingIp { network } => {
            attachment["floating_network_id"] = network.clone().into();
            creator
                .create(FLOATING_IP, host, fields(attachment), &[("port_id", port)])
                .await?;
        }
        HostAction::AttachNamedAddress { id } => {
            creator.update(FLOATING_IP, id, host, &json!({"port_id": port})).await?
        }
        HostAction::AttachFloatingIp { id } => creator.update(FLOATING_IP, id, host, &attachment).await?,
        HostAction::UpdateMetadata { server, set, remove } => {
            let (path, action) = (
                format!("servers/{server}/metadata"),
                format!("update the metadata of server `{name}`"),
            );
            for key in remove {
                creator
                    .session
                    .delete(CloudService::Compute, format!("{path}/{key}"), action.clone())
                    .await?;
            }
            // Setting the same values twice does no harm, so a call without an answer is repeated.
            let request = CloudRequest::post(CloudService::Compute, path, json!({"metadata": set}), action);
            creator.session.create(&request, || async { Ok(None) }).await?;
        }
    }
    Ok(())
}

fn port_body(wanted: &PortFields, known: &References) -> Map<String, Value> {
    let groups = wanted
        .security_groups
        .iter()
        .flat_map(|others| others.iter().chain(&known.security_group));
    let mut body = wanted.fields.clone();
    let groups: BTreeSet<_> = groups.collect();
    // Without any group, port security would let nothing through, so the default one stays.
    if !groups.is_empty() || body.get("port_security_enabled") == Some(&Value::Bool(false)) {
        body.insert("security_groups".into(), json!(groups));
    }
    body
}

/// Connects the router to the subnet. Creates the port first, because a port that Neutron creates
/// itself has no ownership mark.
async fn connect_router(creator: &ResourceCreator, name: &str, known: &References) -> Result<(), CloudError> {
    let action = format!("connect router `{name}`");
    let subnet = known.subnet.clone().unwrap_or_default();
    let request = CloudRequest::get(CloudService::Network, format!("subnets/{subnet}"), action.clone());
    let gateway = creator.session.call(&request).await?["subnet"]["gateway_ip"].clone();
    let port_name = mark::router_port(&creator.pool);
    let mut body = fields(json!({
        "name": port_name, "network_id": known.network,
        "fixed_ips": [{"subnet_id": subnet, "ip_address": gateway}],
    }));
    body.extend(
        known
            .has_security_groups
            .then(|| ("security_groups".to_owned(), json!([]))),
    );
    let port = creator
        .create(
            PORT,
            &port_name,
            body,
            &[
                ("name", port_name.clone()),
                ("network_id", known.network.clone().unwrap_or_default()),
            ],
        )
        .await?;
    let router = known.router.clone().unwrap_or_default();
    let path = format!("routers/{router}/add_router_interface");
    let body = json!({"port_id": id(&port, &action)?});
    match creator
        .session
        .call(&CloudRequest::put(CloudService::Network, path, body, action))
        .await
    {
        // The router is already connected: by an earlier call whose answer was lost, or by another
        // run.
        Err(CloudError::Refused {
            status: 400 | 409,
            message,
            ..
        }) if message.contains("already") => Ok(()),
        other => other.map(drop),
    }
}

pub async fn open(creator: &ResourceCreator, group: &str, rule: &TrafficRule) -> Result<(), CloudError> {
    let description = match &rule.project {
        None => mark::of_pool(&creator.pool),
        Some(project) => mark::of_project(&creator.pool, project),
    };
    let mut body = fields(json!({
        "security_group_id": group, "direction": "ingress", "ethertype": rule.ether_type,
        "protocol": rule.protocol, "description": description,
    }));
    if let Some(port) = rule.port {
        body.insert("port_range_min".into(), port.into());
        body.insert("port_range_max".into(), port.into());
    }
    match &rule.from {
        TrafficSource::Prefix(prefix) => body.insert("remote_ip_prefix".into(), prefix.to_string().into()),
        TrafficSource::Pool => body.insert("remote_group_id".into(), group.into()),
    };
    let request = CloudRequest::post(
        CloudService::Network,
        RULE.path,
        json!({RULE.one: body}),
        format!("open {rule}"),
    );
    // Neutron refuses duplicate rules, so the call can safely be repeated if its answer was lost.
    let policy = RetryPolicy {
        attempts: TRIES,
        limit: Duration::MAX,
        ..RetryPolicy::default()
    };
    let is_lost = |error: &CloudError| matches!(error, CloudError::NoAnswer { .. });
    match retry(policy, is_lost, || creator.session.call(&request)).await {
        Err(error) if error.status() == Some(409) && !is_quota(&error) => Ok(()),
        other => other.map(drop),
    }
}

fn is_quota(error: &CloudError) -> bool {
    error.to_string().to_lowercase().contains("quota")
}

/// Imports the operator's public key under this name.
///
/// # Errors
///
/// The cloud refuses a call or does not answer.
async fn import_key(creator: &ResourceCreator, name: &str, public_key: &str) -> Result<(), CloudError> {
    let action = format!("import keypair `{name}`");
    let body = json!({"keypair": {"name": name, "public_key": public_key, "type": "ssh"}});
    let find = || async {
        let request = CloudRequest::get(CloudService::Compute, "os-keypairs", action.clone());
        let all = creator.session.list(&request, "keypairs").await?;
        Ok(all.into_iter().find(|item| item["keypair"]["name"] == name))
    };
    let request = CloudRequest::post(CloudService::Compute, "os-keypairs", body, action.clone());
    creator.session.create(&request, find).await.map(drop)
}

/// Creates a server group and returns its id.
///
/// # Errors
///
/// The cloud refuses a call or does not answer.
async fn server_group(creator: &ResourceCreator, name: &str, policy: &str) -> Result<String, CloudError> {
    let action = format!("create server group `{name}`");
    let body = json!({"server_group": {"name": name, "policies": [policy]}});
    let find = || async {
        let request = CloudRequest::get(CloudService::Compute, "os-server-groups", action.clone());
        let all = creator.session.list(&request, "server_groups").await?;
        Ok(all
            .into_iter()
            .find(|item| item["name"] == name && item["policies"][0] == policy))
    };
    let request = CloudRequest::post(CloudService::Compute, "os-server-groups", body, action.clone());
    let created = creator.session.create(&request, find).await?;
    let created = created.get("server_group").unwrap_or(&created);
    Ok(id(created, &action)?.to_owned())
}

/// Removes the rules of one project from the pool's security groups. Returns their number.
///
/// # Errors
///
/// The cloud refuses a call or does not answer.
pub async fn withdraw(creator: &ResourceCreator, groups: &[SecurityGroup], project: &str) -> Result<usize, CloudError> {
    let own = groups.iter().filter(|group| mark::is_of_pool(*group, &creator.pool));
    let rules: Vec<String> = own
        .flat_map(|group| rules::of_project(group, &creator.pool, project))
        .map(|(id, _)| id)
        .collect();
    for rule in &rules {
        creator.remove(RULE, rule).await?;
    }
    Ok(rules.len())
}
