//! A cloud in memory. It stores what it gets, and its servers are the simulated machines.
//!
//! It shows which calls a command sends. What real services accept is a matter for the OpenStack lab.

use std::collections::BTreeMap;
use std::sync::Arc;

use hoist::hosts::openstack::in_memory;
use hoist_simulated_engine::{Client, VirtualPool};
use hyper::{Request, Response};
use serde_json::{Value, json};

use super::machine::Machines;
use crate::seeds::files::HOSTS;
use crate::seeds::observed::text;

pub const ZONE: &str = "shop.test";
/// It leads to the first host.
pub const FLOATING_IP: &str = "198.51.100.7";
const SERVICES: [&str; 6] = ["compute", "network", "image", "load-balancer", "dns", "block-storage"];

/// The resources, by the last part of the path of their list.
#[derive(Clone)]
pub struct Cloud {
    all: BTreeMap<String, Vec<Value>>,
    created: usize,
}

impl Default for Cloud {
    fn default() -> Cloud {
        let all = json!({
            "networks": [{"id": "public", "name": "public", "router:external": true}],
            "images": [{"id": "debian", "name": "debian", "status": "active"}],
            "flavors": [{"id": "small", "name": "small", "vcpus": 2, "ram": 4096, "disk": 20}],
            "os-keypairs": [{"keypair": {"name": "own"}}],
            "providers": [{"name": "amphora"}, {"name": "ovn"}],
            "zones": [{"id": "zone", "name": format!("{ZONE}.")}],
        });
        Cloud {
            all: serde_json::from_value(all).unwrap(),
            created: 0,
        }
    }
}

/// Returns the cloud as a client reaches it. The pool's observers see each change as `CLOUD METHOD LIST`.
pub fn of_client(client: Client, machines: Machines) -> in_memory::Cloud {
    Arc::new(move |request: Request<Vec<u8>>| {
        let (client, machines) = (client.clone(), machines.clone());
        Box::pin(async move {
            let body = serde_json::from_slice(request.body()).unwrap_or_default();
            let path = request.uri().path().split('/').skip(3);
            let path = Vec::from_iter(path.filter(|part| !["lbaas", "detail"].contains(part)));
            let mut cloud = machines.cloud.lock().unwrap();
            let answer = match (request.method().as_str(), &path[..]) {
                (_, ["auth", "tokens"]) => Some(token()),
                ("GET", _) => cloud.read(&path, request.uri().query().unwrap_or_default()),
                (method, _) => {
                    let (list, name) = cloud.subject(&path, &body);
                    client.announce(&format!("CLOUD {method} {list}"), &name);
                    cloud.change(method, &path, body, &machines.pool)
                }
            };
            Response::builder()
                .status(if answer.is_some() { 200 } else { 404 })
                .header("X-Subject-Token", "token")
                .body(answer.unwrap_or_default().to_string().into_bytes())
                .unwrap()
        })
    })
}

fn token() -> Value {
    let catalog = SERVICES.map(|kind| {
        let endpoint = json!({"interface": "public", "region": "one", "url": format!("https://cloud.test/{kind}")});
        json!({"type": kind, "endpoints": [endpoint]})
    });
    json!({"token": {"project": {"id": "demo"}, "user": {"id": "ann"}, "catalog": catalog}})
}

/// Returns the key of a list in an answer.
fn key(list: &str) -> String {
    list.trim_start_matches("os-").replace('-', "_")
}

/// Returns a resource in the body of a call. Only Designate has no key around it.
fn inner(list: &str, body: &Value) -> Value {
    body.get(key(list).trim_end_matches('s')).unwrap_or(body).clone()
}

impl Cloud {
    pub fn list(&mut self, list: &str) -> &mut Vec<Value> {
        self.all.entry(list.to_owned()).or_default()
    }

    fn find(&mut self, list: &str, id: &str) -> Option<&mut Value> {
        self.list(list).iter_mut().find(|own| own["id"] == id)
    }

    /// Returns the list and the name of the resource that a call changes.
    fn subject(&mut self, path: &[&str], body: &Value) -> (String, String) {
        let (list, found) = match *path {
            ["servers", _, "os-volume_attachments"] => ("volumes", body["volumeAttachment"]["volumeId"].as_str()),
            ["servers", _, "os-volume_attachments", id] => ("volumes", Some(id)),
            ["routers", _, "add_router_interface" | "remove_router_interface"] => ("interfaces", None),
            ["pools" | "zones", _, list, ref id @ ..] | [list, ref id @ ..] => (list, id.first().copied()),
            [] => unreachable!(),
        };
        let resource = found.and_then(|id| self.find(list, id).cloned());
        let name = text(&resource.unwrap_or_else(|| inner(list, body))["name"]);
        (list.to_owned(), name.trim_end_matches('.').to_owned())
    }

    fn read(&mut self, path: &[&str], query: &str) -> Option<Value> {
        let (list, parent, id) = match *path {
            ["limits" | "os-availability-zone"] | ["quotas", ..] | ["servers", _, _, _] => return None,
            [_, parent, list, ref id @ ..] => (list, Some(parent), id.first()),
            [list, ref id @ ..] => (list, None, id.first()),
            [] => unreachable!(),
        };
        let mut all = self.list(list).clone();
        all.iter_mut().for_each(|own| self.add_relations(list, own));
        if let Some(id) = id {
            return Some(json!({key(list).trim_end_matches('s'): all.iter().find(|own| own["id"] == *id)?}));
        }
        let url = reqwest::Url::parse(&format!("https://cloud.test/?{query}")).unwrap();
        for (field, value) in url.query_pairs() {
            all.retain(|own| own[&*field].as_str().is_none_or(|own| own == value));
        }
        all.retain(|own| parent.is_none_or(|parent| own["parent"] == parent));
        Some(json!({key(list): all}))
    }

    fn add_relations(&mut self, list: &str, own: &mut Value) {
        let id = own["id"].clone();
        let mut related = |list, field| Vec::from_iter(self.list(list).iter().filter(|one| one[field] == id).cloned());
        let first = |all: Vec<Value>| all.first().map_or(Value::Null, |one| one["id"].clone());
        match list {
            "security-groups" => {
                own["security_group_rules"] = related("security-group-rules", "security_group_id").into()
            }
            "loadbalancers" => own["listeners"] = related("listeners", "loadbalancer_id").into(),
            "listeners" => own["default_pool_id"] = first(related("pools", "listener_id")),
            "pools" => own["healthmonitor_id"] = first(related("healthmonitors", "pool_id")),
            _ => {}
        }
    }

    fn change(&mut self, method: &str, path: &[&str], body: Value, pool: &VirtualPool) -> Option<Value> {
        match (method, path) {
            ("PUT", [list, id, "tags", tag]) => self.find(list, id)?["tags"] = json!([tag.replace("%3D", "=")]),
            ("PUT", ["routers", router, "add_router_interface"]) => {
                let port = match body["port_id"].as_str() {
                    Some(port) => port.to_owned(),
                    None => {
                        let network = self.find("subnets", &text(&body["subnet_id"]))?["network_id"].clone();
                        text(&self.create("ports", json!({"network_id": network}))["id"])
                    }
                };
                let port = self.find("ports", &port)?;
                (port["device_id"], port["device_owner"]) = (json!(router), json!("network:router_interface"));
            }
            ("PUT", ["routers", _, _]) => self.list("ports").retain(|own| own["id"] != body["port_id"]),
            ("POST", [list, id, "metadata"]) => merge(&mut self.find(list, id)?["metadata"], &body["metadata"]),
            ("DELETE", [list, id, "metadata", key]) => {
                self.find(list, id)?["metadata"].as_object_mut()?.remove(*key);
            }
            ("POST", ["servers", server, "os-volume_attachments"]) => {
                let volume = self.find("volumes", &text(&body["volumeAttachment"]["volumeId"]))?;
                (volume["status"], volume["attachments"]) = (json!("in-use"), json!([{"server_id": server}]));
            }
            ("DELETE", ["servers", _, "os-volume_attachments", id]) => {
                let volume = self.find("volumes", id)?;
                (volume["status"], volume["attachments"]) = (json!("available"), json!([]));
            }
            ("POST", [list] | ["pools" | "zones", _, list]) => {
                let mut own = inner(list, &body);
                own["parent"] = json!(path.get(1));
                return Some(json!({key(list).trim_end_matches('s'): self.create(list, own)}));
            }
            ("PUT", [list, id] | [_, _, list, id]) => {
                merge(self.find(list, id)?, &inner(list, &body));
                return self.read(path, "");
            }
            ("DELETE", [list, id] | [_, _, list, id]) => self.remove(list, id, pool)?,
            _ => panic!("the simulated cloud does not know {method} {path:?}"),
        }
        Some(Value::Null)
    }

    fn create(&mut self, list: &str, fields: Value) -> Value {
        self.created += 1;
        let id = format!("{list}-{}", self.created);
        let mut own = json!({
            "id": id, "name": "", "status": "ACTIVE", "provisioning_status": "ACTIVE", "operating_status": "ONLINE",
        });
        merge(&mut own, &fields);
        let added = match list {
            "subnets" => json!({"gateway_ip": "192.0.2.254"}),
            "volumes" => json!({"status": "available"}),
            "floatingips" => json!({"floating_ip_address": FLOATING_IP}),
            "ports" if own["fixed_ips"].is_null() => {
                let host = HOSTS.iter().position(|host| text(&own["name"]).ends_with(host));
                let mut subnets = self.list("subnets").iter();
                let subnet = subnets.find(|one| one["network_id"] == own["network_id"]).unwrap();
                json!({"fixed_ips": [{"subnet_id": subnet["id"], "ip_address": VirtualPool::address(host.unwrap_or(99))}]})
            }
            "servers" => {
                let port = self.find("ports", &text(&own["networks"][0]["port"])).unwrap();
                (port["device_id"], port["device_owner"]) = (json!(id), json!("compute:nova"));
                let address = json!({"addr": port["fixed_ips"][0]["ip_address"], "version": 4});
                json!({"user_id": "ann", "addresses": {"app": [address]}, "flavor": {"original_name": "small"}})
            }
            "loadbalancers" => {
                let provider = own["provider"].as_str().unwrap_or("amphora");
                json!({"vip_port_id": format!("port-of-{id}"), "provider": provider})
            }
            "listeners" => json!({"loadbalancers": [{"id": own["loadbalancer_id"]}]}),
            "pools" => {
                json!({"loadbalancers": self.find("listeners", &text(&own["listener_id"])).unwrap()["loadbalancers"]})
            }
            _ => json!({}),
        };
        merge(&mut own, &added);
        self.list(list).push(own.clone());
        own
    }

    fn remove(&mut self, list: &str, id: &str, pool: &VirtualPool) -> Option<()> {
        let own = self.find(list, id)?.clone();
        self.list(list).retain(|one| one["id"] != id);
        if list == "servers" {
            pool.with(|state| state.stop_host(&text(&own["metadata"]["hoist-host"])));
        }
        let is_part = |one: &Value| {
            let parents = ["parent", "network_id", "pool_id", "security_group_id"].map(|field| &one[field]);
            parents.contains(&&own["id"]) || one["loadbalancers"][0]["id"] == id
        };
        for (list, all) in self.all.clone() {
            for part in all.iter().filter(|one| is_part(one)) {
                self.remove(&list, &text(&part["id"]), pool);
            }
        }
        Some(())
    }
}

fn merge(resource: &mut Value, fields: &Value) {
    for (key, value) in fields.as_object().into_iter().flatten() {
        resource[key] = value.clone();
    }
}
