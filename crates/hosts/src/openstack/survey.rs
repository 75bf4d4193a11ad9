//! Queries the pool's resources in the cloud. Uses lists, and never one call per server.

use super::error::CloudError;
use super::lookup::host_of_port;
use super::mark;
use super::observed::{ObservedCloud, SecurityGroup, Server};
use super::request::{CloudRequest, CloudService};
use super::resource_creator::{
    FLOATING_IP, NETWORK, NeutronType, PORT, ROUTER, ResourceCreator, SECURITY_GROUP, SUBNET,
};
use super::session::CloudSession;

/// Lists the pool's servers in any state. Fails if another server has the pool's mark.
pub async fn servers(creator: &ResourceCreator) -> Result<Vec<Server>, CloudError> {
    let ResourceCreator {
        session,
        pool,
        ownership,
        ..
    } = creator;
    let request =
        CloudRequest::get(CloudService::Compute, "servers/detail", "list servers").query("tags", mark::of_pool(pool));
    let mut servers: Vec<Server> = list(session, &request, "servers").await?;
    if servers.iter().any(|server| server.tags.is_none()) {
        return Err(CloudError::Configuration {
            message: "Nova ignores the API version that Hoist asks for, and lists servers without their tags".into(),
            hint: "set `compute_endpoint_override` in `clouds.yaml` to its address that ends with `/v2.1`".into(),
        });
    }
    servers.retain(|server| !server.is_gone() && !is_foreign(session, server.tenant_id.as_deref()));
    let unknown = ownership.confirm(&mut servers, session.user_id.as_deref())?;
    if !unknown.is_empty() {
        ownership.adopt(
            &unknown,
            &servers,
            &of_project(session, PORT).await?,
            &session.caller.warn,
        )?;
    }
    Ok(servers)
}

/// Returns the hosts whose port has a server that Nova does not list, each with the reason. Nova
/// leaves out the servers of a cell that is down, and still answers 200.
pub async fn unlisted(creator: &ResourceCreator, cloud: &ObservedCloud) -> Result<Vec<(String, String)>, CloudError> {
    let mut hosts = Vec::new();
    for port in cloud
        .ports
        .iter()
        .filter(|port| port.device_owner.starts_with("compute:"))
    {
        let (id, host) = (&port.device_id, host_of_port(cloud, &creator.pool, port));
        let is_listed = id.is_empty() || cloud.servers.iter().any(|server| server.id == *id);
        let Some(host) = host.filter(|_| !is_listed && mark::is_of_pool(port, &creator.pool)) else {
            continue;
        };
        let request = CloudRequest::get(CloudService::Compute, format!("servers/{id}"), "read a server");
        let is_gone = match creator.session.call(&request).await {
            Ok(found) => matches!(found["server"]["status"].as_str(), Some("DELETED" | "SOFT_DELETED")),
            Err(error @ CloudError::Interrupted { .. }) => return Err(error),
            Err(error) => error.is_not_found(),
        };
        // The request of an interrupted run may have arrived after the list was read.
        if !is_gone && !servers(creator).await?.iter().any(|server| server.id == *id) {
            let reason = format!("its port belongs to server {id}, which the cloud leaves out of the pool's list");
            hosts.push((host.to_owned(), reason));
        }
    }
    Ok(hosts)
}

pub fn is_foreign(session: &CloudSession, project: Option<&str>) -> bool {
    project
        .zip(session.project_id.as_deref())
        .is_some_and(|(its, own)| its != own)
}

/// Queries the resources of the cloud's project and adds `servers`. Resources without the pool's
/// mark matter too: the file may name them, or they may use resources of the pool.
pub async fn resources(session: &CloudSession, mut servers: Vec<Server>) -> Result<ObservedCloud, CloudError> {
    let [networks, subnets, routers] = [NETWORK, SUBNET, ROUTER].map(listing);
    let keypairs = CloudRequest::get(CloudService::Compute, "os-keypairs", "list keypairs");
    let groups = CloudRequest::get(CloudService::Compute, "os-server-groups", "list server groups");
    let (networks, subnets, routers, ports, security_groups, floating_ips, keypairs, server_groups) = tokio::try_join!(
        list(session, &networks, NETWORK.many),
        list(session, &subnets, SUBNET.many),
        if_offered(list(session, &routers, ROUTER.many)),
        of_project(session, PORT),
        security_groups(session),
        if_offered(of_project(session, FLOATING_IP)),
        session.list(&keypairs, "keypairs"),
        if_offered(list(session, &groups, "server_groups")),
    )?;
    let keypairs = keypairs.iter().filter_map(|item| item["keypair"]["name"].as_str());
    let keypairs = keypairs.map(str::to_owned).collect();
    servers.retain(|server| !server.is_gone());
    Ok(ObservedCloud {
        networks,
        subnets,
        routers,
        ports,
        refuses_security_groups: security_groups.is_none(),
        security_groups: security_groups.unwrap_or_default(),
        floating_ips,
        keypairs,
        server_groups,
        servers,
    })
}

/// Lists the security groups of the project; `None` if the cloud has none at all.
pub async fn security_groups(session: &CloudSession) -> Result<Option<Vec<SecurityGroup>>, CloudError> {
    match of_project(session, SECURITY_GROUP).await {
        Err(error) if error.is_not_found() => Ok(None),
        listed => listed.map(Some),
    }
}

/// Lists the security groups that other projects share with this one.
pub async fn shared_security_groups(session: &CloudSession) -> Result<Vec<SecurityGroup>, CloudError> {
    match list(
        session,
        &listing(SECURITY_GROUP).query("shared", "true"),
        SECURITY_GROUP.many,
    )
    .await
    {
        // An older Neutron does not know the filter.
        Err(error) if matches!(error.status(), Some(400 | 404)) => Ok(Vec::new()),
        listed => listed,
    }
}

fn listing(kind: NeutronType) -> CloudRequest {
    CloudRequest::get(CloudService::Network, kind.path, format!("list {}s", kind.words))
}

/// Lists the resources of the login's project. A cloud administrator would see those of all.
pub async fn of_project<T: for<'a> serde::Deserialize<'a>>(
    session: &CloudSession,
    kind: NeutronType,
) -> Result<Vec<T>, CloudError> {
    let mut request = listing(kind);
    request
        .query
        .extend(session.project_id.clone().map(|id| ("project_id", id)));
    list(session, &request, kind.many).await
}

/// Returns an empty list if the cloud has no such resources, such as routers on provider networks.
async fn if_offered<T>(listed: impl Future<Output = Result<Vec<T>, CloudError>>) -> Result<Vec<T>, CloudError> {
    match listed.await {
        Err(error) if error.is_not_offered() => Ok(Vec::new()),
        outcome => outcome,
    }
}

/// Lists resources and parses them into `T`. Fails if an item lacks a field that every version of
/// the API has.
pub async fn list<T: for<'a> serde::Deserialize<'a>>(
    session: &CloudSession,
    request: &CloudRequest,
    key: &str,
) -> Result<Vec<T>, CloudError> {
    let mut items = session.list(request, key).await?;
    for item in &mut items {
        // Other projects can share their networks with this one, with any description.
        if is_foreign(session, item["project_id"].as_str().or(item["tenant_id"].as_str())) {
            item["description"] = serde_json::Value::Null;
            item["is_foreign"] = true.into();
        }
    }
    serde_json::from_value(items.into()).map_err(|error| CloudError::answer(&request.action, error))
}
