//! Defines and plans the pool's pull-through cache: `docs/manual/images.md`.
//!
//! Three Swarm services form it, and none publishes a port:
//!
//! ```text
//! engine --loopback--> listener --Unix socket--> relay --overlay network--> cache --> upstream
//! ```

use std::collections::{BTreeMap, HashMap};

use super::plan_builder::{PlanBuilder, StepId};
use super::resources::encryption;
use super::{Action, Intent, Plan, ServicePlan, Situation, digest, ingress};
use crate::resources::networks;
use crate::swarm::spec_parts;
use crate::swarm::stored_spec;
use hoist_compose::Project;
use hoist_engine::observation::{Cluster, ObservedService, ObservedTask, TaskState};
use hoist_engine::{labels, models};

/// The name of the cache's service, network and volume.
pub const NAME: &str = "hoist-registry-mirror";
/// Where engines reach the mirror. Only root can bind a port below 1024, so no user of a host can
/// take its place and serve other images.
pub const ADDRESS: &str = "127.0.0.1:987";
const CACHE_IMAGE: &str = "registry:3";
const LISTENER: &str = include_str!("../../../provision/registry-mirror/listener.cfg");
const RELAY: &str = include_str!("../../../provision/registry-mirror/relay.cfg");
const START_HAPROXY: &str =
    r#"printf %s "$CONFIGURATION" >/dev/shm/haproxy.cfg && exec haproxy -db -f /dev/shm/haproxy.cfg"#;

/// Returns the cache, the relay and the listener.
pub fn services(upstream: &str) -> [ServicePlan; 3] {
    let settings = [
        &format!("REGISTRY_PROXY_REMOTEURL={upstream}"),
        // Lets the cache remove expired layers.
        "REGISTRY_STORAGE_DELETE_ENABLED=true",
        "REGISTRY_LOG_LEVEL=warn",
        "REGISTRY_LOG_ACCESSLOG_DISABLED=true",
        // By default, it serves profiles without a login, and tries to send traces.
        "REGISTRY_HTTP_DEBUG_ADDR=",
        "OTEL_TRACES_EXPORTER=none",
    ];
    let cache = models::TaskSpecContainerSpec {
        env: Some(settings.map(str::to_owned).to_vec()),
        ..container(NAME, "/var/lib/registry")
    };
    let haproxy = |configuration: &str| models::TaskSpecContainerSpec {
        command: Some(["sh", "-c", START_HAPROXY].map(str::to_owned).to_vec()),
        env: Some(vec![
            format!("CONFIGURATION={configuration}"),
            format!("ADDRESS={ADDRESS}"),
        ]),
        ..container(&format!("{NAME}-socket"), "/run/mirror")
    };
    let listener = models::TaskSpecContainerSpec {
        capability_add: Some(vec!["CAP_NET_BIND_SERVICE".to_owned()]),
        ..haproxy(LISTENER)
    };
    [
        service(NAME, CACHE_IMAGE, cache, NAME, Some(1)),
        service(&format!("{NAME}-relay"), "haproxy", haproxy(RELAY), NAME, None),
        service(&format!("{NAME}-listener"), "haproxy", listener, "host", None),
    ]
}

fn own_labels() -> HashMap<String, String> {
    [(labels::SYSTEM.to_owned(), labels::SYSTEM_REGISTRY_MIRROR.to_owned())].into()
}

/// Returns whether a resource with these labels is part of the mirror.
pub fn owns(own: &BTreeMap<String, String>) -> bool {
    own.get(labels::SYSTEM).map(String::as_str) == Some(labels::SYSTEM_REGISTRY_MIRROR)
}

fn container(volume: &str, target: &str) -> models::TaskSpecContainerSpec {
    let mount = models::Mount {
        typ: Some(models::MountType::VOLUME),
        source: Some(volume.to_owned()),
        target: Some(target.to_owned()),
        volume_options: Some(models::MountVolumeOptions {
            labels: Some(own_labels()),
            ..Default::default()
        }),
        ..Default::default()
    };
    models::TaskSpecContainerSpec {
        labels: Some(own_labels()),
        // The owner of new volumes.
        user: Some("0:0".to_owned()),
        capability_drop: Some(vec!["ALL".to_owned()]),
        read_only: Some(true),
        stop_signal: Some("SIGTERM".to_owned()),
        init: Some(true),
        mounts: Some(vec![mount]),
        ..Default::default()
    }
}

/// `replicas`: `None` for one on each host.
fn service(
    name: &str,
    image: &str,
    container: models::TaskSpecContainerSpec,
    network: &str,
    replicas: Option<u32>,
) -> ServicePlan {
    let mut spec = models::ServiceSpec {
        name: Some(name.to_owned()),
        task_template: Some(models::TaskSpec {
            container_spec: Some(container),
            networks: Some(vec![spec_parts::attachment(network)]),
            ..Default::default()
        }),
        mode: Some(models::ServiceSpecMode {
            replicated: replicas.map(|number| models::ServiceSpecModeReplicated {
                replicas: Some(number.into()),
            }),
            global: replicas.is_none().then(HashMap::new),
            ..Default::default()
        }),
        // A virtual IP would need IPVS.
        endpoint_spec: Some(spec_parts::ROUND_ROBIN),
        ..Default::default()
    };
    let mut all = own_labels();
    all.insert(labels::CONFIG_HASH.to_owned(), digest::of(&stored_spec::json(&spec)));
    spec.labels = Some(all);
    crate::swarm::release::log_limit::set(&mut spec);
    ServicePlan::new(name, image, spec, replicas.map(u64::from))
}

/// Adds the steps that create, repair or remove the mirror. Returns the step that pulls wait for.
pub(crate) fn settle(builder: &mut PlanBuilder<'_>, cluster: &Cluster) -> Option<StepId> {
    builder
        .intent()
        .up()
        .filter(|_| !builder.project().environment.is_guest)?;
    let observed = builder.observed();
    let Some(upstream) = builder.project().pool.docker.registry_mirror.clone() else {
        remove(builder);
        return None;
    };
    let mut after = Vec::new();
    if !observed.networks.iter().any(|found| found.name == NAME) {
        let mtu = super::resources::mtu::of_pool(builder.project(), &cluster.nodes);
        let mut network = ingress::network(NAME, encryption::is_on(builder.project(), &cluster.nodes), mtu);
        network.request.labels = Some(own_labels());
        let network = Box::new(network);
        after.push(builder.push(Action::CreateNetwork { network }, Vec::new(), "new"));
    }
    let running = &observed.registry_mirror;
    let is_current = |planned: &ServicePlan| {
        let hash = spec_parts::label(&planned.spec, labels::CONFIG_HASH);
        running
            .iter()
            .any(|(found, _)| found.labels.get(labels::CONFIG_HASH) == hash)
    };
    let (is_new, changes) = (running.is_empty(), !services(&upstream).iter().all(is_current));
    let reason = match (is_new, changes) {
        (true, _) => "new",
        (false, true) => "settings changed",
        _ if running.iter().all(|(service, tasks)| is_up(service, tasks, cluster)) => return None,
        _ => "not all replicas run",
    };
    let step = builder.push(Action::SettleRegistryMirror { upstream, is_new }, after, reason);
    // Engines pull without a cache that is down, so its repair must not keep services from changing.
    let cache_runs = running
        .iter()
        .any(|(service, tasks)| service.name == NAME && is_up(service, tasks, cluster));
    (changes || cache_runs).then_some(step)
}

/// Plans only the mirror, if pulls must wait for it. A command pulls new images before it can plan its services.
pub fn before_pulls(project: &Project, situation: Situation<'_>, intent: &Intent) -> Option<Plan> {
    let cluster = situation.observed.cluster.as_ref()?;
    let mut builder = PlanBuilder::new(project, situation, intent);
    settle(&mut builder, cluster)?;
    Some(builder.finish())
}

fn is_up(service: &ObservedService, tasks: &[ObservedTask], cluster: &Cluster) -> bool {
    let running = || tasks.iter().filter(|task| task.state == TaskState::Running);
    let mut available = cluster.nodes.iter().filter(|node| node.ready && node.active);
    match service.replicas {
        Some(_) => running().next().is_some(),
        None => available.all(|node| running().any(|task| task.node_id.as_ref() == Some(&node.id))),
    }
}

fn remove(builder: &mut PlanBuilder<'_>) {
    let (observed, reason) = (builder.observed(), "`x-pool.registry_mirror` is not set");
    let mut services = Vec::new();
    for (found, _) in &observed.registry_mirror {
        let (service, name, id) = (found.name.clone(), found.name.clone(), found.id.clone());
        services.push(builder.push(Action::RemoveService { service, name, id }, Vec::new(), reason));
    }
    for found in observed.volumes.iter().filter(|found| owns(&found.labels)) {
        let (name, host) = (found.name.clone(), found.host.clone());
        builder.push(Action::RemoveVolume { name, host }, services.clone(), reason);
    }
    for found in observed
        .networks
        .iter()
        .filter(|found| found.host.is_none() && owns(&found.labels))
    {
        builder.push(networks::removal(found, Vec::new()), services.clone(), reason);
    }
}

/// Lets the steps that depend on pulls wait for this step. Swarm starts replicas on a new host
/// before the mirror runs there.
pub(crate) fn pull_after(builder: &mut PlanBuilder<'_>, mirror: StepId) {
    builder.before_later_steps(mirror, |action| {
        matches!(action, Action::ProvideImage { .. } | Action::AwaitService { .. })
    });
}
