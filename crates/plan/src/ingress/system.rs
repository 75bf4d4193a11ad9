//! Defines the system services of the ingress, routers and listeners, as Swarm services with their
//! configurations.
//!
//! `deploy` determines their image, because that requires a registry or an engine.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use super::claims::Claim;
use super::clash::clashes;
use super::error::IngressError;
use super::former_names::FormerNames;
use super::networks::network_of;
use super::old_routers::{self, LEAST_DRAIN};
use super::render::{self, ListenerKind, READY};
use super::{NAME, address, automatic, redirects};
use crate::engine_types::{nanoseconds, some_if_any};
use crate::swarm::spec_parts;
use crate::swarm::stored_spec;
use crate::{ServicePlan, digest};
use hoist_compose::model::Cidr;
use hoist_engine::observation::{ObservedNode, ObservedService};
use hoist_engine::{acme, labels, models};

/// Path of the configuration in a container of the ingress.
const CONFIGURATION: &str = "/etc/hoist/haproxy.cfg";
/// User and group of HAProxy: `nobody`, who owns no file in either image.
const NOBODY: &str = "65534";
/// Kernel settings of the containers. HAProxy binds low ports without a capability, and a router
/// forwards no packets between the networks of projects.
const SYSCTLS: [(&str, &str); 2] = [
    ("net.ipv4.ip_unprivileged_port_start", "0"),
    ("net.ipv4.ip_forward", "0"),
];
/// Swarm replaces this with the id of a replica's node.
const NODE: &str = "{{.Node.ID}}";

/// The services, networks and configurations of the ingress.
#[derive(Debug, Clone)]
pub struct System {
    pub configs: Vec<SystemConfig>,
    /// Names of the networks. The routers join all of them.
    pub networks: BTreeSet<String>,
    pub routers: ServicePlan,
    /// Ingress listeners by port.
    pub listeners: BTreeMap<u16, ServicePlan>,
    /// Whether the listener of port 80 serves only [`redirects`].
    pub only_redirects: bool,
}

/// A configuration, stored as a config in the cluster. The name contains a digest of the content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemConfig {
    pub name: String,
    pub content: String,
}

impl ServicePlan {
    /// Adds a variable whose value only the cluster knows. The digest of the definition stays.
    pub fn with_variable(&self, name: &str, value: &str) -> ServicePlan {
        let mut planned = self.clone();
        let container = spec_parts::container_mut(&mut planned.spec);
        container.env.get_or_insert_default().push(format!("{name}={value}"));
        planned
    }

    /// Returns a system service with the same hosts, networks and ports, which does nothing.
    #[doc(hidden)]
    pub fn idle(&self) -> ServicePlan {
        let mut idle = self.clone();
        idle.spec.labels = Some(system_labels());
        idle.spec.task_template.get_or_insert_default().container_spec = Some(models::TaskSpecContainerSpec {
            command: Some(["sleep", "infinity"].map(str::to_owned).to_vec()),
            stop_signal: Some("SIGKILL".to_owned()),
            ..unprivileged()
        });
        idle
    }

    /// Returns whether a running system service has this definition, apart from its image.
    pub fn is_met_by(&self, running: &ObservedService) -> bool {
        let wanted = self.spec.labels.as_ref().and_then(|own| own.get(labels::CONFIG_HASH));
        running.name == self.service && running.labels.get(labels::CONFIG_HASH) == wanted
    }
}

impl System {
    /// Returns the routers' service, configured to accept connections only from `subnet`. That is
    /// the subnet of the listeners, which the cluster assigns.
    pub fn routers_behind(&self, subnet: &str) -> ServicePlan {
        self.routers.with_variable("LISTENERS", subnet)
    }

    /// Leaves out the listener of port 80 if no route requires it.
    pub fn drop_redirects(&mut self) {
        if self.only_redirects
            && let Some(listener) = self.listeners.remove(&redirects::PORT)
        {
            self.configs
                .retain(|config| !config.name.starts_with(&format!("{}_", listener.service)));
        }
    }

    /// Returns an idle service that connects every host to the networks of the routers.
    ///
    /// Swarm updates a node when it gets its first replica in a network. At each update of a node,
    /// it stops the outdated replicas of global services there at once, despite `start-first`
    /// (*swarmkit*: `reconcileOneNode`). So a new router must not be that first replica.
    pub fn connector(&self) -> ServicePlan {
        let digest: String = digest::of(&self.networks).chars().take(8).collect();
        let mut connector = self.routers.idle();
        connector.service = format!("{NAME}-connect-{digest}");
        connector.spec.name = Some(connector.service.clone());
        connector
    }

    /// Returns the system services, routers first.
    pub fn services(&self) -> impl Iterator<Item = &ServicePlan> {
        std::iter::once(&self.routers).chain(self.listeners.values())
    }
}

/// Returns the system services for these claims. `None` if there are no routes. `nodes`: number of
/// hosts in the cluster.
///
/// # Errors
///
/// All conflicts between the claims.
pub fn system(claims: &[Claim], nodes: usize) -> Result<Option<System>, Vec<IngressError>> {
    behind(None, claims, nodes, &FormerNames::default())
}

/// Does the same as [`system`], with the load balancer that these nodes have, after the `running` system services.
pub fn system_on(
    claims: &[Claim],
    nodes: &[ObservedNode],
    running: &[ObservedService],
) -> Result<Option<System>, Vec<IngressError>> {
    behind(
        address::balancer(nodes),
        claims,
        nodes.len(),
        &FormerNames::of(running, claims),
    )
}

fn behind(
    balancer: Option<Cidr>,
    claims: &[Claim],
    nodes: usize,
    former: &FormerNames,
) -> Result<Option<System>, Vec<IngressError>> {
    let clashes = clashes(claims);
    if !clashes.is_empty() {
        return Err(clashes);
    }
    Ok(definitions(claims, nodes, balancer, former).map(|mut system| {
        // Both are set after the digest, so that scaling replaces no router.
        system.routers = system.routers.with_variable("IDLE", &render::idle(claims));
        let projects = BTreeSet::from_iter(claims.iter().map(|claim| &claim.project));
        let digests = Vec::from_iter(
            projects
                .iter()
                .filter_map(|project| digest_of_project(claims, project, nodes)),
        );
        let container = spec_parts::container_mut(&mut system.routers.spec);
        container.labels.get_or_insert_default().extend([
            (labels::SERVED_ROUTES.to_owned(), digests.join(",")),
            (labels::ROUTE_OWNERS.to_owned(), owners(claims)),
            (labels::NAME_OWNERS.to_owned(), former.label(claims)),
            (labels::TRAFFIC.to_owned(), "true".to_owned()),
        ]);
        system
    }))
}

/// Returns the value of [`labels::ROUTE_OWNERS`].
fn owners(claims: &[Claim]) -> String {
    let entries = claims.iter().flat_map(
        |Claim {
             project, name, routes, ..
         }| {
            let key = |route| hoist_engine::traffic::Route::new(project, "", &serde_json::json!(route)).key;
            routes
                .iter()
                .map(move |route| format!("{}/{project}/{name}", key(route)))
        },
    );
    Vec::from_iter(BTreeSet::from_iter(entries)).join(" ")
}

/// Returns the digest of the routers that a project would have alone. `None` if it has no routes.
pub(super) fn digest_of_project(claims: &[Claim], project: &str, nodes: usize) -> Option<String> {
    let own = Vec::from_iter(claims.iter().filter(|claim| claim.project == project).cloned());
    Some(format!(
        "{:.16}",
        definitions(&own, nodes, None, &FormerNames::default())?
            .routers
            .spec
            .labels?
            .get(labels::CONFIG_HASH)?
    ))
}

fn definitions(claims: &[Claim], nodes: usize, balancer: Option<Cidr>, former: &FormerNames) -> Option<System> {
    let routes = || claims.iter().flat_map(|claim| &claim.routes);
    let mut ports: BTreeSet<u16> = routes().flat_map(|route| route.required_ports()).collect();
    let only_redirects = redirects::are_possible(claims) && ports.insert(redirects::PORT);
    if ports.is_empty() {
        return None;
    }
    let listens: Vec<u16> = ports.iter().copied().collect();
    let own = routes().flat_map(|route| route.certificate.iter().chain(&route.options.users));
    let mut secrets = BTreeMap::from_iter(own.map(|name| (name.clone(), name.clone())));
    // The digest of the definition covers the placeholders, so a renewal is no change.
    secrets.extend(
        automatic::names(claims)
            .keys()
            .map(|name| (acme::file_of(name), acme::secret_of(name, None))),
    );
    let config = config(NAME, render::router(claims, nodes as u64, former));
    let of_projects = claims.iter().map(|claim| network_of(&claim.project));
    let networks: BTreeSet<String> = of_projects.chain([NAME.to_owned()]).collect();
    let routers = SystemService {
        name: NAME.to_owned(),
        config: &config,
        secrets,
        host_name: Some(format!("{NAME}-{NODE}")),
        variables: vec![format!("SOCKETS={SOCKETS}/{{{{.Task.ID}}}}")],
        networks: networks.iter().map(String::as_str).collect(),
        monitor: render::monitor(&listens),
        watches: true,
        publishes: None,
        drain: old_routers::drain(routes()).max(old_routers::LIFETIME),
    };
    let mut routers = routers.plan(nodes);
    routers.release.leaves_old = true;
    let mut configs = vec![config];
    let mut listeners = BTreeMap::new();
    for port in ports {
        let https = routes().any(|route| route.listen == port && route.is_https());
        let kind = if https {
            ListenerKind::Https
        } else {
            ListenerKind::Plain
        };
        let (mut planned, config) = listener(port, kind, claims, nodes, balancer);
        // A running listener of another kind need not close its port.
        planned.spec.labels = listener(port, ListenerKind::First, claims, nodes, balancer)
            .0
            .spec
            .labels;
        listeners.insert(port, planned);
        configs.push(config);
    }
    Some(System {
        configs,
        networks,
        routers,
        listeners,
        only_redirects,
    })
}

fn listener(
    port: u16,
    kind: ListenerKind,
    claims: &[Claim],
    nodes: usize,
    balancer: Option<Cidr>,
) -> (ServicePlan, SystemConfig) {
    let name = format!("{NAME}-{port}");
    let config = config(&name, render::listener(port, kind, claims, balancer));
    let runs = kind != ListenerKind::First;
    let listener = SystemService {
        name,
        config: &config,
        secrets: BTreeMap::new(),
        host_name: None,
        variables: Vec::from_iter(balancer.map(address::variable)),
        networks: vec![NAME],
        monitor: render::monitor(&[port]),
        watches: runs,
        publishes: Some(port),
        drain: LEAST_DRAIN,
    };
    (listener.plan(nodes), config)
}

/// Returns the labels that all resources of the ingress have.
pub(super) fn system_labels() -> HashMap<String, String> {
    HashMap::from([(labels::SYSTEM.to_owned(), labels::SYSTEM_INGRESS.to_owned())])
}

/// Returns the settings that all containers of the ingress have.
fn unprivileged() -> models::TaskSpecContainerSpec {
    models::TaskSpecContainerSpec {
        labels: Some(system_labels()),
        user: Some(format!("{NOBODY}:{NOBODY}")),
        capability_drop: Some(vec!["ALL".to_owned()]),
        read_only: Some(true),
        sysctls: Some(SYSCTLS.map(|(name, value)| (name.to_owned(), value.to_owned())).into()),
        ..Default::default()
    }
}

/// Mounts a secret as a file that only `owner` can read.
pub(crate) fn secret_reference(name: &str, file: &str, owner: &str) -> models::TaskSpecContainerSpecSecrets {
    models::TaskSpecContainerSpecSecrets {
        file: Some(models::TaskSpecContainerSpecFile {
            name: Some(file.to_owned()),
            uid: Some(owner.to_owned()),
            gid: Some(owner.to_owned()),
            mode: Some(0o400),
        }),
        secret_name: Some(name.to_owned()),
        ..Default::default()
    }
}

fn config(stem: &str, content: String) -> SystemConfig {
    let digest: String = digest::of(&content).chars().take(12).collect();
    SystemConfig {
        name: format!("{stem}_{digest}"),
        content,
    }
}

/// The volume through which the listeners of a host reach its router.
fn sockets() -> models::Mount {
    let options = [("type", "tmpfs"), ("device", "tmpfs"), ("o", "size=1m,mode=0777")];
    models::Mount {
        typ: Some(models::MountType::VOLUME),
        source: Some(NAME.to_owned()),
        target: Some(SOCKETS.to_owned()),
        volume_options: Some(models::MountVolumeOptions {
            labels: Some(system_labels()),
            driver_config: Some(models::MountVolumeOptionsDriverConfig {
                name: Some("local".to_owned()),
                options: Some(options.map(|(name, value)| (name.to_owned(), value.to_owned())).into()),
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

const SOCKETS: &str = "/run/routers";
const RUN: &str = include_str!("../../../../provision/ingress/run.sh");
const COUNT: &str = include_str!("../../../../provision/ingress/count.awk");
const WATCH: &str = include_str!("../../../../provision/ingress/watch.sh");

/// One system service, which runs on every host.
struct SystemService<'a> {
    name: String,
    config: &'a SystemConfig,
    /// The names of the secrets, by their file.
    secrets: BTreeMap<String, String>,
    /// It is also a name in the DNS of the container's networks.
    host_name: Option<String>,
    variables: Vec<String>,
    networks: Vec<&'a str>,
    monitor: u16,
    /// Whether the healthcheck begins with `watch.sh`.
    watches: bool,
    /// The host port that the service holds. Such a service must stop a replica before the next one
    /// starts.
    publishes: Option<u16>,
    drain: Duration,
}

impl SystemService<'_> {
    fn plan(&self, nodes: usize) -> ServicePlan {
        let mut spec = models::ServiceSpec {
            name: Some(self.name.clone()),
            labels: None,
            task_template: Some(self.task_template()),
            mode: Some(models::ServiceSpecMode {
                global: Some(HashMap::new()),
                ..Default::default()
            }),
            update_config: None,
            rollback_config: None,
            networks: None,
            endpoint_spec: Some(self.endpoint()),
        };
        let mut all = system_labels();
        all.insert(labels::CONFIG_HASH.to_owned(), digest::of(&stored_spec::json(&spec)));
        spec.labels = Some(all);
        crate::swarm::release::log_limit::set(&mut spec);
        spec.update_config = Some(self.update_config(nodes));
        ServicePlan::new(&self.name, "haproxy", spec, None)
    }

    fn task_template(&self) -> models::TaskSpec {
        let secrets = self
            .secrets
            .iter()
            .map(|(file, name)| secret_reference(name, file, NOBODY));
        let configs = vec![models::TaskSpecContainerSpecConfigs {
            file: Some(models::TaskSpecContainerSpecFile1 {
                name: Some(CONFIGURATION.to_owned()),
                uid: Some("0".to_owned()),
                gid: Some("0".to_owned()),
                mode: Some(0o444),
            }),
            config_name: Some(self.config.name.clone()),
            ..Default::default()
        }];
        let networks = self.networks.iter().copied().map(spec_parts::attachment);
        let seconds = |seconds| Some(nanoseconds(Duration::from_secs(seconds)));
        // A host with little free processor time answers late. Replacing the container would use even
        // more processor time.
        let (watch, limit) = if self.watches { (WATCH, 420) } else { ("", 60) };
        let script = [watch, READY].concat();
        let probe = ["CMD", "bash", "-c", &script, "ready", &self.monitor.to_string()].map(str::to_owned);
        let program: &[&str] = if self.name == NAME {
            &["bash", "-c", RUN, "router", COUNT]
        } else {
            &["haproxy", "-db", "-f"]
        };
        models::TaskSpec {
            container_spec: Some(models::TaskSpecContainerSpec {
                command: Some(
                    program
                        .iter()
                        .chain(&[CONFIGURATION])
                        .map(ToString::to_string)
                        .collect(),
                ),
                // On this signal HAProxy accepts no new connections and finishes the open ones.
                stop_signal: Some("SIGUSR1".to_owned()),
                stop_grace_period: Some(nanoseconds(self.drain)),
                healthcheck: Some(models::HealthConfig {
                    test: Some(probe.to_vec()),
                    interval: seconds(3),
                    timeout: seconds(limit),
                    retries: Some(5),
                    start_period: seconds(30),
                    start_interval: None,
                }),
                hostname: self.host_name.clone(),
                env: some_if_any(self.variables.clone()),
                mounts: self.watches.then(|| vec![sockets()]),
                configs: Some(configs),
                secrets: some_if_any(secrets.collect()),
                ..unprivileged()
            }),
            restart_policy: Some(models::TaskSpecRestartPolicy {
                condition: Some(models::TaskSpecRestartPolicyConditionEnum::ANY),
                delay: seconds(1),
                ..Default::default()
            }),
            networks: Some(networks.collect()),
            ..Default::default()
        }
    }

    fn endpoint(&self) -> models::EndpointSpec {
        let ports = self.publishes.map(|port| {
            vec![models::EndpointPortConfig {
                name: None,
                protocol: Some(models::EndpointPortConfigProtocolEnum::TCP),
                target_port: Some(i64::from(port)),
                published_port: Some(i64::from(port)),
                // Published on each host directly: this keeps the clients' addresses and does not
                // need IPVS.
                publish_mode: Some(models::EndpointPortConfigPublishModeEnum::HOST),
            }]
        });
        models::EndpointSpec {
            mode: Some(models::EndpointSpecModeEnum::DNSRR),
            ports,
        }
    }

    /// Returns the update settings: at most three batches, regardless of the number of hosts. If a
    /// replica does not become ready, the update is rolled back.
    ///
    /// Up to three routers are replaced at once, because each old one works until its successor is
    /// ready.
    fn update_config(&self, nodes: usize) -> models::ServiceSpecUpdateConfig {
        let (order, least) = match self.publishes {
            Some(_) => (models::ServiceSpecUpdateConfigOrderEnum::STOP_FIRST, 1),
            None => (models::ServiceSpecUpdateConfigOrderEnum::START_FIRST, 3),
        };
        models::ServiceSpecUpdateConfig {
            parallelism: Some(i64::try_from(nodes.div_ceil(3).max(least)).unwrap_or(1)),
            failure_action: Some(models::ServiceSpecUpdateConfigFailureActionEnum::ROLLBACK),
            order: Some(order),
            ..Default::default()
        }
    }
}
