//! Reads the balancer, and sends planned changes one at a time.

use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::plan_builder::{
    BALANCER, BalancerChange, Kind, LISTENER, MEMBER, MONITOR, ObservedBalancer, POOL, Service, has_failed,
    placeholder, text,
};
use crate::OnChange;
use crate::ResourceAction::{Change, Create, Remove};
use crate::openstack::cloud_spec::CloudSpec;
use crate::openstack::request::CloudRequest;
use crate::openstack::request::CloudService::{LoadBalancer, Network};
use crate::openstack::resource_creator::{ResourceCreator, fields};
use crate::openstack::{CloudError, mark, survey};

const INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
pub(in crate::openstack) struct Octavia<'a> {
    pub creator: &'a ResourceCreator,
    pub cloud_spec: &'a CloudSpec,
}

impl Octavia<'_> {
    pub(super) fn exists(self) -> bool {
        self.creator.session.endpoint(LoadBalancer).is_ok()
    }

    /// Lists the resources of the login's project.
    pub(super) async fn list(self, kind: Kind, path: &str) -> Result<Vec<Value>, CloudError> {
        let session = &self.creator.session;
        let request = CloudRequest::get(LoadBalancer, format!("lbaas/{path}"), format!("list {}s", kind.words));
        let mut all = session.list(&request, kind.many).await?;
        all.retain(|own| !survey::is_foreign(session, own["project_id"].as_str()));
        Ok(all)
    }

    /// Lists the pool's balancers, the one in use first. Only a lost answer can leave a second one.
    pub(super) async fn balancers(self) -> Result<Vec<Value>, CloudError> {
        let mut all = self.list(BALANCER, BALANCER.many).await?;
        all.retain(|own| own["description"] == mark::of_balancer(&self.cloud_spec.pool));
        all.sort_by_key(|own| {
            (
                own["listeners"][0].is_null(),
                [text(own, "created_at"), text(own, "id")].concat(),
            )
        });
        Ok(all)
    }

    /// With `at_rest`, it first waits for a pending change.
    pub(super) async fn observe(self, at_rest: bool) -> Result<ObservedBalancer, CloudError> {
        let Some(balancer) = self.balancers().await?.into_iter().next() else {
            return Ok(ObservedBalancer::default());
        };
        if at_rest && balancer["provisioning_status"] != "ACTIVE" {
            self.settle(text(&balancer, "id")).await?;
        }
        let (mut listeners, mut pools, monitors, servers) = tokio::try_join!(
            self.list(LISTENER, LISTENER.many),
            self.list(POOL, POOL.many),
            self.list(MONITOR, MONITOR.many),
            survey::servers(self.creator)
        )?;
        for all in [&mut listeners, &mut pools] {
            all.retain(|own| {
                own["loadbalancers"][0]["id"] == balancer["id"] && own["description"] == balancer["description"]
            });
        }
        let ids = Vec::from_iter(pools.iter().map(|pool| text(pool, "id").to_owned()));
        let paths = Vec::from_iter(ids.iter().map(|id| format!("pools/{id}/members")));
        let members = try_join_all(paths.iter().map(|path| self.list(MEMBER, path))).await?;
        Ok(ObservedBalancer {
            balancer: Some(balancer),
            listeners,
            pools,
            monitors,
            members: ids.into_iter().zip(members).collect(),
            servers,
        })
    }

    /// Returns `Null` for a resource that is gone.
    async fn read(self, kind: Kind, path: &str) -> Result<Value, CloudError> {
        let request = CloudRequest::get(
            LoadBalancer,
            format!("lbaas/{path}"),
            format!("read the {}", kind.words),
        );
        match self.creator.session.call(&request).await {
            Err(error) if error.is_not_found() => Ok(Value::Null),
            outcome => Ok(outcome?[kind.one].take()),
        }
    }

    /// Waits until no change of the balancer is pending, because Octavia refuses another one until then. Returns
    /// whether it is in the state `ERROR`.
    async fn settle(self, id: &str) -> Result<bool, CloudError> {
        let (limit, began) = (self.cloud_spec.first().timeout, Instant::now());
        let waiting = async {
            loop {
                let found = self.read(BALANCER, &format!("loadbalancers/{id}")).await?;
                let status = text(&found, "provisioning_status");
                if !status.starts_with("PENDING") {
                    return Ok(has_failed(&found));
                }
                if began.elapsed() > limit {
                    return Err(CloudError::Configuration {
                        message: format!("the load balancer is still {status} after {} s", limit.as_secs()),
                        hint:
                            "run the same command again to continue waiting; `timeout` in `x-openstack` sets the limit"
                                .into(),
                    });
                }
                sleep(INTERVAL).await;
            }
        };
        self.creator
            .session
            .caller
            .wait("change the load balancer", waiting)
            .await
    }

    async fn until_active(self, id: &str) -> Result<(), CloudError> {
        if !self.settle(id).await? {
            return Ok(());
        }
        Err(CloudError::Configuration {
            message: "the load balancer is in state ERROR, and accepts no change".into(),
            hint: format!(
                "ask the cloud's operator for a failover; or run `openstack loadbalancer delete --cascade {id}` and \
                 `hoist up`, which creates another one with the same address"
            ),
        })
    }

    /// Makes the changes in their order.
    pub async fn apply(self, changes: &[BalancerChange], done: OnChange<'_>) -> Result<(), CloudError> {
        let (creator, mut made) = (self.creator, Vec::<Value>::new());
        for BalancerChange {
            shown,
            service,
            path,
            body,
        } in changes
        {
            let resolved = |mut own: String| {
                for (index, resource) in made.iter().enumerate() {
                    for field in ["id", "vip_port_id"] {
                        own = own.replace(&placeholder(index, field), text(resource, field));
                    }
                }
                own
            };
            let (name, path) = (&shown.name, &resolved(path.clone()));
            let mut body = fields(body.clone());
            for value in body.values_mut() {
                *value = value
                    .as_str()
                    .map_or(value.clone(), |own| resolved(own.to_owned()).into());
            }
            let body = Value::Object(body);
            let mut resource = Value::Null;
            match (service, shown.change) {
                (Service::Octavia(kind, id), change) => {
                    let verb = match change {
                        Create => "create",
                        Change => "update",
                        Remove => "remove",
                    };
                    let (path, action) = (format!("lbaas/{path}"), format!("{verb} {} `{name}`", kind.words));
                    let request = match change {
                        Create => CloudRequest::post(LoadBalancer, path, json!({kind.one: body}), action),
                        Change => CloudRequest::put(LoadBalancer, path, json!({kind.one: body}), action),
                        Remove => CloudRequest::delete(LoadBalancer, path, action),
                    };
                    resource = Box::pin(self.send(request, *kind, &resolved(id.clone()))).await?;
                }
                (Service::Neutron(kind), Create) => resource = creator.create(*kind, name, fields(body), &[]).await?,
                (Service::Neutron(kind), Change) => creator.update(*kind, path, name, &body).await?,
                (Service::Neutron(kind), Remove) => creator.remove(*kind, path).await?,
                (Service::RouterInterface, Remove) => creator.disconnect_router(path, text(&body, "port_id")).await?,
                (Service::RouterInterface, _) => {
                    let path = format!("routers/{path}/add_router_interface");
                    let request = CloudRequest::put(Network, path, body, format!("connect network `{name}`"));
                    match creator.session.call(&request).await {
                        // The answer to an earlier attempt was lost.
                        Err(CloudError::Refused { message, .. }) if message.contains("already") => {}
                        outcome => drop(outcome?),
                    }
                }
            }
            made.push(resource);
            done(shown.clone());
        }
        Ok(())
    }

    /// Sends a change once the balancer accepts one, and waits for its effect. Returns the resource.
    async fn send(self, request: CloudRequest, kind: Kind, balancer: &str) -> Result<Value, CloudError> {
        let (session, began) = (&self.creator.session, Instant::now());
        let (path, wanted) = (
            request.path.trim_start_matches("lbaas/"),
            request.body.clone().unwrap_or_default(),
        );
        let find = || async {
            let is_it = |own: &Value| {
                let mark = own.get("description");
                own["name"] == wanted[kind.one]["name"]
                    && mark.is_none_or(|mark| *mark == wanted[kind.one]["description"])
            };
            let found = self.list(kind, path).await?.into_iter().find(is_it);
            Ok(found.map(|own| json!({kind.one: own})))
        };
        let resource = loop {
            let outcome = match request.method {
                // Its port exists at once. The balancer itself boots along with the hosts.
                http::Method::POST if kind == BALANCER => {
                    return Ok(session.create_billed(&request, find).await?[kind.one].take());
                }
                http::Method::DELETE => {
                    self.settle(balancer).await?;
                    let request = if kind == BALANCER {
                        request.clone().query("cascade", "true")
                    } else {
                        request.clone()
                    };
                    session.remove(&request).await.map(|()| Value::Null)
                }
                http::Method::POST => {
                    self.until_active(balancer).await?;
                    session.create(&request, find).await
                }
                _ => {
                    self.until_active(balancer).await?;
                    session.call(&request).await
                }
            };
            match outcome {
                // Another command was faster.
                Err(CloudError::Refused {
                    status: 409, message, ..
                }) if !message.contains("already")
                    && !message.contains("Duplicate")
                    && began.elapsed() < self.cloud_spec.first().timeout =>
                {
                    sleep(INTERVAL).await
                }
                outcome => break outcome?[kind.one].take(),
            }
        };
        self.until_active(balancer).await?;
        // After a failure, the balancer is active again, and the resource shows the values that it does not have.
        let id = (request.method == http::Method::POST).then(|| format!("/{}", text(&resource, "id")));
        if has_failed(&self.read(kind, &format!("{path}{}", id.unwrap_or_default())).await?) {
            return Err(CloudError::Configuration {
                message: format!("cannot {}: Octavia has left it in state ERROR", request.action),
                hint:
                    "run the same command again; if it fails again, check the project's quota of security group rules, \
                       or ask the cloud's operator"
                        .into(),
            });
        }
        Ok(resource)
    }
}
