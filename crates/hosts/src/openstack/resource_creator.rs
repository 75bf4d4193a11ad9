//! Creates and removes Neutron resources with the pool's ownership mark.
//!
//! The call that creates a resource sets the mark as its description. Neutron needs a separate call
//! for tags, so the tag follows right after.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Map, Value, json};

use super::error::CloudError;
use super::mark;
use super::observed::Tagged;
use super::ownership::Ownership;
use super::request::{CloudRequest, CloudService};
use super::session::CloudSession;
use super::watch::LastServers;

/// A resource type of Neutron: its keys in JSON bodies for one resource and for lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NeutronType {
    pub one: &'static str,
    pub many: &'static str,
    /// The URL path of the resource, also used for its tags.
    pub path: &'static str,
    /// The name of the type in messages.
    pub words: &'static str,
}

const fn kind(one: &'static str, many: &'static str, path: &'static str, words: &'static str) -> NeutronType {
    NeutronType { one, many, path, words }
}

pub const NETWORK: NeutronType = kind("network", "networks", "networks", "network");
pub const SUBNET: NeutronType = kind("subnet", "subnets", "subnets", "subnet");
pub const ROUTER: NeutronType = kind("router", "routers", "routers", "router");
pub const PORT: NeutronType = kind("port", "ports", "ports", "port");
pub const FLOATING_IP: NeutronType = kind("floatingip", "floatingips", "floatingips", "floating IP");
pub const SECURITY_GROUP: NeutronType = kind("security_group", "security_groups", "security-groups", "security group");
pub const RULE: NeutronType = kind(
    "security_group_rule",
    "security_group_rules",
    "security-group-rules",
    "rule",
);

/// Creates and removes resources for one pool.
#[derive(Debug)]
pub struct ResourceCreator {
    pub session: CloudSession,
    pub pool: String,
    pub ownership: Ownership,
    pub last_servers: LastServers,
    /// Neutron has refused a tag. Tags are an extension, and Hoist does not depend on them.
    lacks_tags: AtomicBool,
}

impl ResourceCreator {
    pub fn new(session: CloudSession, pool: &str, ownership: Ownership) -> ResourceCreator {
        ResourceCreator {
            session,
            pool: pool.to_owned(),
            ownership,
            last_servers: LastServers::default(),
            lacks_tags: AtomicBool::new(false),
        }
    }

    /// Creates a resource with the ownership mark, or returns the pool's existing one that matches
    /// `found_by`. `name` is for messages.
    ///
    /// # Errors
    ///
    /// The cloud refuses a call or does not answer.
    pub async fn create(
        &self,
        kind: NeutronType,
        name: &str,
        mut body: Map<String, Value>,
        found_by: &[(&'static str, String)],
    ) -> Result<Value, CloudError> {
        let action = format!("create {} `{name}`", kind.words);
        let mark = body.entry("description").or_insert(mark::of_pool(&self.pool).into());
        let mark = mark.as_str().unwrap_or_default().to_owned();
        let find = || async {
            let mut request =
                CloudRequest::get(CloudService::Network, kind.path, action.clone()).query("description", mark.clone());
            request.query.extend(found_by.iter().cloned());
            request
                .query
                .extend(self.session.project_id.clone().map(|id| ("project_id", id)));
            Ok(self.session.list(&request, kind.many).await?.into_iter().next())
        };
        let request = CloudRequest::post(
            CloudService::Network,
            kind.path,
            json!({kind.one: body}),
            action.clone(),
        );
        let created = inner(self.session.create(&request, find).await?, kind);
        if created["description"] != mark {
            // No later run would find it, and each would create another.
            self.remove(kind, id(&created, &action)?).await?;
            return Err(CloudError::Configuration {
                message: format!(
                    "cannot {action}: the cloud drops the description by which Hoist finds it, so it was removed again"
                ),
                hint: "create the servers with the provider's tools, and list them under `ssh:` in `x-hosts`".into(),
            });
        }
        self.tag(kind, id(&created, &action)?).await?;
        Ok(created)
    }

    /// Adds missing tags to the pool's resources. An interrupted run may have created them without
    /// tags.
    ///
    /// # Errors
    ///
    /// The cloud refuses a call or does not answer.
    pub async fn tag_rest(&self, kind: NeutronType, resources: &[impl Tagged]) -> Result<(), CloudError> {
        let tag = mark::of_pool(&self.pool);
        let own = resources
            .iter()
            .filter(|resource| mark::is_of_pool(*resource, &self.pool));
        for resource in own.filter(|resource| !resource.tags().contains(&tag)) {
            self.tag(kind, resource.id()).await?;
        }
        Ok(())
    }

    /// Adds the pool's tag to a resource. An existing tag stays.
    ///
    /// # Errors
    ///
    /// The cloud refuses the call or does not answer.
    pub async fn tag(&self, kind: NeutronType, id: &str) -> Result<(), CloudError> {
        let tag = mark::of_pool(&self.pool).replace('=', "%3D");
        let request = CloudRequest::put(
            CloudService::Network,
            format!("{}/{id}/tags/{tag}", kind.path),
            Value::Null,
            format!("tag {} {id}", kind.words),
        );
        let request = CloudRequest { body: None, ..request };
        if !self.lacks_tags.load(Ordering::Relaxed) {
            match self.session.call(&request).await {
                Err(error) if error.is_not_offered() => self.lacks_tags.store(true, Ordering::Relaxed),
                outcome => drop(outcome?),
            }
        }
        Ok(())
    }

    /// Sets fields of a resource. `name` is for messages.
    ///
    /// # Errors
    ///
    /// The cloud refuses the call or does not answer.
    pub async fn update(&self, kind: NeutronType, id: &str, name: &str, fields: &Value) -> Result<(), CloudError> {
        let (path, action) = (format!("{}/{id}", kind.path), format!("update {} `{name}`", kind.words));
        let request = CloudRequest::put(CloudService::Network, path, json!({kind.one: fields}), action);
        self.session.call(&request).await.map(drop)
    }

    /// Removes a router's port in a network. Succeeds if it does not exist.
    ///
    /// # Errors
    ///
    /// The cloud refuses the call or does not answer.
    pub async fn disconnect_router(&self, router: &str, port: &str) -> Result<(), CloudError> {
        let path = format!("routers/{router}/remove_router_interface");
        let request = CloudRequest::put(
            CloudService::Network,
            path,
            json!({"port_id": port}),
            "disconnect the router from the network",
        );
        self.session.remove(&request).await
    }

    /// Removes a resource. Succeeds if it does not exist.
    ///
    /// # Errors
    ///
    /// The cloud refuses the call. If the resource is still in use, the call is retried first.
    pub async fn remove(&self, kind: NeutronType, id: &str) -> Result<(), CloudError> {
        let action = format!("remove {} {id}", kind.words);
        self.session
            .delete(CloudService::Network, format!("{}/{id}", kind.path), action)
            .await
    }
}

/// Returns the created resource from the answer. An existing resource, returned by a list, is not
/// nested.
fn inner(mut created: Value, kind: NeutronType) -> Value {
    match created.get_mut(kind.one) {
        Some(inner) => inner.take(),
        None => created,
    }
}

/// Returns the id in an answer.
///
/// # Errors
///
/// [`CloudError::Answer`] if there is none.
pub fn id<'a>(created: &'a Value, action: &str) -> Result<&'a str, CloudError> {
    created["id"]
        .as_str()
        .ok_or_else(|| CloudError::answer(action, "missing field `id`"))
}

/// Returns the fields of a JSON object.
pub fn fields(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(map) => map,
        _ => Map::new(),
    }
}
