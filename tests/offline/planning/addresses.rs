//! Tests how plans count the addresses of a cluster's networks, and the subnets of its range.

use super::preflight::{errors, notes};
use super::*;

/// A network with 13 addresses.
const SMALL: &str = "networks: {default: {name: shared, ipam: {config: [{subnet: 10.9.0.0/28}]}}}";

fn web(attributes: &str, networks: &str) -> String {
    format!("services: {{web: {{image: web, {attributes}}}}}\n{networks}")
}

fn deployed(text: &str, observed: Observation) -> Observation {
    let plan = up(&project(text), &observed);
    carried_out(observed, &plan)
}

/// Returns the cluster as another project sees it.
fn from_outside(mut observed: Observation) -> Observation {
    observed.other_services = std::mem::take(&mut observed.services);
    observed.tasks.clear();
    observed
}

fn overlay(name: &str, subnet: &str) -> ObservedNetwork {
    let definition = serde_json::json!({
        "Name": name, "Driver": "overlay", "Ingress": name == "ingress", "IPAM": {"Config": [{"Subnet": subnet}]},
    });
    ObservedNetwork {
        id: format!("id-{name}"),
        name: name.to_owned(),
        definition: serde_json::from_value(definition).unwrap(),
        ..ObservedNetwork::default()
    }
}

fn counts(plan: &Plan) -> Vec<(usize, usize)> {
    plan.addresses.iter().map(|found| (found.used, found.left)).collect()
}

#[test]
fn new_cluster_has_subnets_of_4093_addresses() {
    for (pool, left) in [
        ("{}", 4088),
        ("{pool: 10.64.0.0/12}", 4088),
        ("{size: 22}", 1016),
        ("10.64.0.0/16", 248),
    ] {
        let text = web("scale: 3", &format!("x-pool: {{networks: {pool}}}"));
        assert_eq!(counts(&up(&project(&text), &cluster(2))), [(5, left)], "{pool}");
    }
}

#[test]
fn each_host_that_may_get_a_replica_takes_an_address() {
    let text = "services: {a: {image: a}, b: {image: b}, c: {image: c}}";
    assert_eq!(counts(&up(&project(text), &cluster(5)))[0].0, 6);
    let pinned = "deploy: {replicas: 3, placement: {constraints: [node.hostname == lab-1]}}";
    assert_eq!(counts(&up(&project(&web(pinned, "")), &cluster(5)))[0].0, 4);
}

#[test]
fn other_projects_count_on_a_shared_network() {
    let observed = from_outside(deployed(&web("scale: 8", SMALL), cluster(2)));
    let text = |replicas| web(replicas, "networks: {default: {name: shared, external: true}}");
    assert_eq!(counts(&up(&project(&text("scale: 3")), &observed)), [(13, 0)]);
    let found = errors(&text("scale: 4"), &observed).concat();
    assert!(found.ends_with("8 for other projects), but has only 13"), "{found}");
}

#[test]
fn routing_mesh_counts_all_hosts_and_all_projects() {
    let mut observed = cluster(3);
    for node in &mut observed.cluster.as_mut().unwrap().nodes {
        node.labels.remove(labels::IPVS);
    }
    observed.networks.push(overlay("ingress", "10.8.0.0/28"));
    let observed = from_outside(deployed(&web("scale: 4, ports: ['80:80']", ""), observed));
    up(&project(&web("scale: 4, ports: ['81:80']", "")), &observed);
    up(&project(&web("scale: 50", "")), &observed);
    assert_eq!(
        errors(&web("scale: 5, ports: ['81:80']", ""), &observed),
        [
            "network `ingress` needs 14 addresses (5 for replicas, 1 for virtual IPs, 3 for the load balancers of hosts, \
             5 for other projects), but has only 13"
        ]
    );
}

#[test]
fn routers_count_on_the_network_of_the_routes() {
    let text = web(
        "scale: 4, x-ingress: {port: 80}",
        "x-hosts: {lab: {count: 3, local: {}}}",
    );
    let plan = up(&project(&text), &cluster(3));
    let routes = &plan.addresses[0];
    assert_eq!(routes.network, plan::ingress::network_of("shop"));
    assert_eq!((routes.used, routes.during_updates), (10, 4));
}

#[test]
fn start_first_update_needs_free_addresses() {
    let text = |replicas: u32, order: &str, version: u32| {
        let deploy = format!("deploy: {{replicas: {replicas}, update_config: {{order: {order}, parallelism: 2}}}}");
        web(&format!("hostname: v{version}, {deploy}"), SMALL)
    };
    let running = deployed(&text(11, "start-first", 1), cluster(1));
    let plan = up(&project(&text(11, "start-first", 1)), &running);
    assert!(notes(&plan)[0].contains("has 1 of 13 addresses left"), "{plan:?}");
    let found = errors(&text(11, "start-first", 2), &running).concat();
    assert!(found.contains("2 for a start-first update"), "{found}");
    up(&project(&text(12, "stop-first", 2)), &running);
    let running = deployed(&text(10, "start-first", 1), cluster(1));
    up(&project(&text(10, "start-first", 2)), &running);
}

#[test]
fn orphans_count_unless_they_are_removed() {
    let running = deployed(&web("scale: 8", SMALL), cluster(1));
    let renamed = web("scale: 8", SMALL).replace("{web:", "{site:");
    assert!(errors(&renamed, &running)[0].contains("16 for replicas"));
    let options = UpOptions {
        remove_orphans: true,
        ..UpOptions::default()
    };
    try_up(&project(&renamed), &running, &options).unwrap();
}

#[test]
fn new_network_needs_a_free_subnet_of_the_range() {
    let mut observed = cluster(1);
    (observed.address_ranges, observed.subnet_size) = (vec!["10.64.0.0/18".to_owned()], Some(20));
    let subnets = ["10.64.0.0/19", "10.64.32.0/24", "10.64.33.0/24", "10.99.0.0/16"];
    observed.networks.extend(subnets.map(|subnet| overlay(subnet, subnet)));
    let range = up(&project(&web("scale: 1", "")), &observed).range.unwrap();
    assert_eq!((range.used, range.left), (4, 0));
    assert_eq!(
        errors(&web("networks: [a, b]", "networks: {a: {}, b: {}}"), &observed),
        ["new networks need 2 of the /20 subnets of the cluster's range 10.64.0.0/18, which has 1 left"]
    );
}

#[test]
fn subnet_size_of_a_cluster_cannot_change() {
    let mut observed = cluster(1);
    observed.subnet_size = Some(24);
    assert_eq!(counts(&up(&project(&web("scale: 1", "")), &observed)), [(2, 251)]);
    let found = errors(&web("scale: 1", "x-pool: {networks: {size: 20}}"), &observed).concat();
    assert!(found.contains("is 20, but the cluster was created with 24"), "{found}");
}

#[test]
fn networks_with_a_subnet_are_created_before_the_others() {
    let networks = "networks: {a: {}, b: {ipam: {config: [{subnet: 10.128.16.0/24}]}}}";
    let plan = up(&project(&web("networks: [a, b]", networks)), &cluster(1));
    let step = |name: &str| {
        let creates =
            |step: &plan::Step| matches!(&step.action, Action::CreateNetwork { network } if network.name == name);
        plan.steps.iter().position(creates).unwrap()
    };
    assert_eq!(plan.steps[step("shop_a")].after, [step("shop_b")]);
}
