//! Collects the changes that give the balancer what it should have. Makes no call.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::ResourceAction::{self, Change, Create, Remove};
use crate::ResourceChange;
use crate::openstack::cloud_spec::CloudSpec;
use crate::openstack::observed::Server;
use crate::openstack::resource_creator::{NeutronType, fields};

/// This provider translates packets. The others that Hoist knows are names of the amphora provider, which is a proxy.
pub(super) const OVN: &str = "ovn";

/// A resource type of Octavia: its keys in JSON, and its name in messages.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Kind {
    pub one: &'static str,
    pub many: &'static str,
    pub words: &'static str,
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
pub(super) const FLAVOR: Kind = kind("flavor", "flavors", "balancer flavor");

pub(super) fn text<'a>(resource: &'a Value, key: &str) -> &'a str {
    resource[key].as_str().unwrap_or_default()
}

pub(super) fn has_failed(resource: &Value) -> bool {
    resource["provisioning_status"] == "ERROR"
}

/// Stands for a field of the resource that the change with this index creates.
pub(super) fn placeholder(index: usize, field: &str) -> String {
    format!("<{field} of change {index}>")
}

/// The pool's resources in Octavia.
#[derive(Default)]
pub(super) struct ObservedBalancer {
    /// `None` while there is none.
    pub balancer: Option<Value>,
    pub listeners: Vec<Value>,
    pub pools: Vec<Value>,
    pub monitors: Vec<Value>,
    /// By the id of their pool.
    pub members: BTreeMap<String, Vec<Value>>,
    pub servers: Vec<Server>,
}

/// What a change belongs to.
#[derive(Debug)]
pub(super) enum Service {
    /// With the id of the balancer, which accepts one change at a time.
    Octavia(Kind, String),
    Neutron(NeutronType),
    RouterInterface,
}

#[derive(Debug)]
pub(in crate::openstack) struct BalancerChange {
    pub shown: ResourceChange,
    pub(super) service: Service,
    /// In Octavia, that of the list or of the resource. In Neutron, an id.
    pub(super) path: String,
    pub(super) body: Value,
}

/// A resource of Octavia as it should be.
pub(super) struct Wanted<'a> {
    pub kind: Kind,
    /// The path of its list.
    pub path: &'a str,
    pub name: &'a str,
    /// The fields that only its creation can set.
    pub fixed: Value,
    pub settings: Value,
}

pub(super) struct BalancerPlanBuilder<'a> {
    pub cloud_spec: &'a CloudSpec,
    pub changes: Vec<BalancerChange>,
    /// `Null` while there is none.
    pub balancer: Value,
}

impl<'a> BalancerPlanBuilder<'a> {
    pub fn new(cloud_spec: &'a CloudSpec) -> Self {
        BalancerPlanBuilder {
            cloud_spec,
            changes: Vec::new(),
            balancer: Value::Null,
        }
    }

    /// Adds a change. Returns its resource as far as later changes can name it.
    pub fn add(
        &mut self,
        change: ResourceAction,
        service: Service,
        [name, path, why]: [&str; 3],
        body: Value,
    ) -> Value {
        let kind = match service {
            Service::Octavia(kind, _) => kind.words,
            Service::Neutron(kind) => kind.words,
            Service::RouterInterface => "router interface",
        };
        let index = self.changes.len();
        self.changes.push(BalancerChange {
            shown: ResourceChange {
                kind,
                name: name.to_owned(),
                change,
                why: why.into(),
            },
            service,
            path: path.to_owned(),
            body,
        });
        json!({"id": placeholder(index, "id"), "vip_port_id": placeholder(index, "vip_port_id")})
    }

    fn octavia(&self, kind: Kind) -> Service {
        Service::Octavia(kind, text(&self.balancer, "id").to_owned())
    }

    /// Creates a resource, or corrects the one that was `found`. Returns it.
    ///
    /// One that has failed gets its settings again. It may still serve: an amphora that misses one change keeps
    /// running, but Octavia marks all its listeners.
    pub fn ensure(&mut self, found: Option<&Value>, wanted: Wanted<'_>) -> Value {
        let Wanted { kind, path, name, .. } = wanted;
        let mut body = fields(wanted.settings);
        body.entry("admin_state_up").or_insert(true.into());
        let Some(found) = found else {
            body.extend(fields(wanted.fixed));
            body.retain(|_, value| !value.is_null());
            body.insert("name".into(), name.into());
            return self.add(Create, self.octavia(kind), [name, path, "missing"], body.into());
        };
        let differing = body.iter().filter(|(key, value)| !is_same(&found[key], value));
        let mut why = Vec::from_iter(differing.map(|(key, value)| format!("{key}: {} → {value}", found[key])));
        if has_failed(found) && kind != BALANCER {
            why.push("in state ERROR".to_owned());
        } else {
            body.retain(|key, value| !is_same(&found[key], value));
        }
        if !why.is_empty() {
            let path = format!("{path}/{}", text(found, "id"));
            self.add(Change, self.octavia(kind), [name, &path, &why.join(", ")], body.into());
        }
        found.clone()
    }

    /// Removes the resources for which `why` has a reason. Returns the others.
    pub fn prune<'v>(
        &mut self,
        kind: Kind,
        path: &str,
        all: &'v [Value],
        why: impl Fn(&Value) -> Option<&'static str>,
    ) -> Vec<&'v Value> {
        let mut kept = Vec::new();
        for one in all {
            let Some(why) = why(one) else {
                kept.push(one);
                continue;
            };
            if kind == BALANCER {
                self.balancer = one.clone();
            }
            let path = format!("{path}/{}", text(one, "id"));
            self.add(Remove, self.octavia(kind), [text(one, "name"), &path, why], Value::Null);
        }
        kept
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
