//! Lists the changes of one pass over the balancer, and sends them to Octavia one at a time.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::openstack::cloud_spec::CloudSpec;
use crate::openstack::request::CloudRequest;
use crate::openstack::request::CloudService::LoadBalancer as Octavia;
use crate::openstack::resource_creator::{ResourceCreator, fields};
use crate::openstack::{CloudError, mark};
use crate::{OnChange, ResourceAction, ResourceChange};

const INTERVAL: Duration = Duration::from_millis(500);

/// A resource type of Octavia: its keys in JSON, and its name in messages.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    one: &'static str,
    pub many: &'static str,
    words: &'static str,
}

const fn kind(one: &'static str, many: &'static str, words: &'static str) -> Kind {
    Kind { one, many, words }
}

pub(super) const BALANCER: Kind = kind("loadbalancer", "loadbalancers", "load balancer");
pub(super) const LISTENER: Kind = kind("listener", "listeners", "balancer listener");
pub(super) const POOL: Kind = kind("pool", "pools", "balancer pool");
pub(super) const MONITOR: Kind = kind("healthmonitor", "healthmonitors", "health monitor");
pub(super) const MEMBER: Kind = kind("member", "members", "balancer member");
pub(super) const PROVIDER: Kind = kind("provider", "providers", "balancer provider");

pub(super) fn text<'a>(resource: &'a Value, key: &str) -> &'a str {
    resource[key].as_str().unwrap_or_default()
}

/// A resource as it should be.
pub(super) struct Wanted<'a> {
    pub kind: Kind,
    /// The path of its list.
    pub path: &'a str,
    pub name: &'a str,
    /// The fields that only its creation can set.
    pub fixed: Value,
    pub settings: Value,
}

pub(super) struct Pass<'a> {
    pub creator: &'a ResourceCreator,
    pub cloud_spec: &'a CloudSpec,
    /// `None`: the pass changes nothing, and the resources that it would create are `Null`.
    done: Option<OnChange<'a>>,
    pub changes: Vec<ResourceChange>,
    /// `Null` while there is none.
    pub balancer: Value,
}

impl<'a> Pass<'a> {
    pub fn new(creator: &'a ResourceCreator, cloud_spec: &'a CloudSpec, done: Option<OnChange<'a>>) -> Self {
        Pass {
            creator,
            cloud_spec,
            done,
            changes: Vec::new(),
            balancer: Value::Null,
        }
    }

    pub fn is_real(&self) -> bool {
        self.done.is_some()
    }

    /// Records a change that is made, or would be.
    pub fn note(&mut self, change: ResourceAction, kind: &'static str, name: &str, why: &str) {
        let change = ResourceChange {
            kind,
            name: name.to_owned(),
            change,
            why: why.into(),
        };
        self.done.inspect(|done| done(change.clone()));
        self.changes.push(change);
    }

    /// Lists the resources of the login's project.
    pub async fn list(&self, kind: Kind, path: &str) -> Result<Vec<Value>, CloudError> {
        let session = &self.creator.session;
        let request = CloudRequest::get(Octavia, format!("lbaas/{path}"), format!("list {}s", kind.words));
        let mut all = session.list(&request, kind.many).await?;
        all.retain(|own| {
            own["project_id"]
                .as_str()
                .zip(session.project_id.as_deref())
                .is_none_or(|(its, ours)| its == ours)
        });
        Ok(all)
    }

    /// Lists the pool's balancers, the one in use first. Only a lost answer can leave a second one.
    pub async fn balancers(&self) -> Result<Vec<Value>, CloudError> {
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

    /// Waits until no change of the balancer is pending, because Octavia refuses another one until then. Returns
    /// whether it is in the state `ERROR`.
    pub async fn settle(&self) -> Result<bool, CloudError> {
        let (session, limit, began) = (&self.creator.session, self.cloud_spec.first().timeout, Instant::now());
        let Some(id) = self.balancer["id"].as_str() else {
            return Ok(false);
        };
        let request = CloudRequest::get(Octavia, format!("lbaas/loadbalancers/{id}"), "read the load balancer");
        let waiting = async {
            loop {
                let found = match session.call(&request).await {
                    Err(error) if error.is_not_found() => return Ok(false),
                    outcome => outcome?,
                };
                let status = text(&found[BALANCER.one], "provisioning_status");
                if !status.starts_with("PENDING") {
                    return Ok(status == "ERROR");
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
        session.caller.wait("change the load balancer", waiting).await
    }

    async fn until_active(&self) -> Result<(), CloudError> {
        if !self.settle().await? {
            return Ok(());
        }
        Err(CloudError::Configuration {
            message: "the load balancer is in state ERROR, and accepts no change".into(),
            hint: format!(
                "ask the cloud's operator for a failover; or run `openstack loadbalancer delete --cascade {}` and \
                 `hoist up`, which creates another one with the same address",
                text(&self.balancer, "id")
            ),
        })
    }

    /// Sends a change once the balancer accepts one, and waits for its effect.
    async fn send(&self, request: &CloudRequest, wanted: &Wanted<'_>) -> Result<Value, CloudError> {
        let (session, began) = (&self.creator.session, Instant::now());
        let find = || async {
            let all = self.list(wanted.kind, wanted.path).await?;
            let is_it = |own: &Value| {
                own["name"] == wanted.name
                    && own
                        .get("description")
                        .is_none_or(|mark| *mark == wanted.fixed["description"])
            };
            Ok(all.into_iter().find(is_it).map(|own| json!({wanted.kind.one: own})))
        };
        loop {
            self.until_active().await?;
            let outcome = match request.method {
                http::Method::POST if self.balancer.is_null() => session.create_billed(request, find).await,
                http::Method::POST => session.create(request, find).await,
                _ => session.call(request).await,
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
                outcome => {
                    let resource = outcome?[wanted.kind.one].take();
                    return self.until_active().await.map(|()| resource);
                }
            }
        }
    }

    /// Creates a resource, or corrects the one that was `found`. Returns it.
    pub async fn ensure(&mut self, found: Option<&Value>, wanted: Wanted<'_>) -> Result<Value, CloudError> {
        let Wanted { kind, path, name, .. } = wanted;
        let mut body = fields(wanted.settings.clone());
        body.entry("admin_state_up").or_insert(true.into());
        let (change, why, request) = if let Some(found) = found {
            body.retain(|key, value| !is_same(&found[key], value));
            if body.is_empty() {
                return Ok(found.clone());
            }
            let why = Vec::from_iter(
                body.iter()
                    .map(|(key, value)| format!("{key}: {} → {value}", found[key])),
            );
            let (path, action) = (
                format!("lbaas/{path}/{}", text(found, "id")),
                format!("update {} `{name}`", kind.words),
            );
            (
                ResourceAction::Change,
                why.join(", "),
                CloudRequest::put(Octavia, path, json!({kind.one: body}), action),
            )
        } else {
            body.retain(|_, value| !value.is_null());
            body.extend(fields(wanted.fixed.clone()));
            body.insert("name".into(), name.into());
            let (path, action) = (format!("lbaas/{path}"), format!("create {} `{name}`", kind.words));
            (
                ResourceAction::Create,
                "missing".into(),
                CloudRequest::post(Octavia, path, json!({kind.one: body}), action),
            )
        };
        let resource = match self.is_real() {
            true => Box::pin(self.send(&request, &wanted)).await?,
            false => found.cloned().unwrap_or_default(),
        };
        self.note(change, kind.words, name, &why);
        Ok(resource)
    }

    /// Removes the resources for which `why` has a reason, and those that have failed. Returns the others.
    pub async fn prune(
        &mut self,
        kind: Kind,
        path: &str,
        all: Vec<Value>,
        why: impl Fn(&Value) -> Option<&'static str>,
    ) -> Result<Vec<Value>, CloudError> {
        let mut kept = Vec::new();
        for one in all {
            match why(&one).or((one["provisioning_status"] == "ERROR").then_some("in state ERROR")) {
                Some(why) => self.remove(kind, path, &one, why).await?,
                None => kept.push(one),
            }
        }
        Ok(kept)
    }

    pub async fn remove(&mut self, kind: Kind, path: &str, found: &Value, why: &str) -> Result<(), CloudError> {
        let name = text(found, "name");
        if self.is_real() {
            let path = format!("lbaas/{path}/{}", text(found, "id"));
            let mut request = CloudRequest::delete(Octavia, path, format!("remove {} `{name}`", kind.words));
            if kind.one == BALANCER.one {
                request = request.query("cascade", "true");
            }
            self.settle().await?;
            self.creator.session.remove(&request).await?;
            self.until_active().await?;
        }
        self.note(ResourceAction::Remove, kind.words, name, why);
        Ok(())
    }
}

/// Octavia keeps no order of lists.
fn is_same(one: &Value, other: &Value) -> bool {
    match (one.as_array(), other.as_array()) {
        (Some(one), Some(other)) => {
            one.iter().all(|item| other.contains(item)) && other.iter().all(|item| one.contains(item))
        }
        _ => one == other,
    }
}
