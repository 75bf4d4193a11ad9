//! Tests the checks of subnets: their size, and overlaps.

use super::preflight::errors;
use super::*;

fn file(replicas: u64, pool: &str) -> String {
    format!(
        "services: {{web: {{image: web, scale: {replicas}}}}}\nnetworks: {{default: {{ipam: {{config: [{{{pool}}}]}}}}}}"
    )
}

#[test]
fn subnet_must_fit_replicas_and_load_balancers() {
    let small = "subnet: 10.9.0.0/29";
    let mut with_ipvs = cluster(1);
    with_ipvs.cluster.as_mut().unwrap().nodes[0].labels.remove(labels::IPVS);
    for (observed, pool, most, uses) in [
        (one_engine(), small, 5, "(6 for replicas), but has only 5"),
        (
            one_engine(),
            "subnet: 10.9.0.0/24, ip_range: 10.9.0.8/30",
            4,
            "but has only 4",
        ),
        (
            cluster(2),
            small,
            3,
            "(4 for replicas, 2 for the load balancers of hosts)",
        ),
        (with_ipvs, small, 3, "(4 for replicas, 1 for virtual IPs, 1 for"),
    ] {
        // Only a port on the routing mesh leads to a virtual IP.
        let ports = if uses.contains("virtual IPs") {
            "ports: ['80'], "
        } else {
            ""
        };
        let file = |replicas| file(replicas, pool).replace("scale", &format!("{ports}scale"));
        up(&project(&file(most)), &observed);
        let found = errors(&file(most + 1), &observed).concat();
        assert!(
            found.starts_with("2:47 network `default` needs") && found.contains(uses),
            "{found}"
        );
    }
}

#[test]
fn scaling_counts_the_replicas_of_other_services() {
    let project = project("services: {web: {image: web}, api: {image: api, scale: 200}}");
    let mut running = carried_out(cluster(3), &up(&project, &cluster(3)));
    running.subnet_size = Some(24);
    try_up(&project, &running, scale("web", 50)).unwrap();
    let error = try_up(&project, &running, scale("web", 51)).unwrap_err()[0].to_string();
    assert!(error.contains("needs 254 addresses"), "{error}");
}

#[test]
fn new_subnet_overlaps_no_network_and_no_host() {
    let other = up(&project(&file(1, "subnet: 172.17.0.0/16")), &one_engine());
    let mut observed = carried_out(cluster(2), &other);
    observed.containers.clear();
    let bridge = &mut observed.networks[0];
    (bridge.name, bridge.host) = ("bridge".to_owned(), Some("lab-2".to_owned()));
    let inside = file(1, "subnet: 172.17.5.0/24");
    assert_eq!(
        errors(&inside, &observed),
        ["2:47 network `default`: its subnet 172.17.5.0/24 overlaps network `bridge` on lab-2 (172.17.0.0/16)"]
    );
    let elsewhere = inside.replace(
        "scale: 1",
        "deploy: {placement: {constraints: [node.hostname == lab-1]}}",
    );
    up(&project(&elsewhere), &observed);
    let found = errors(&file(1, "subnet: 10.0.0.0/16"), &observed).concat();
    assert!(found.ends_with("the address of lab-1 (10.0.0.1)"), "{found}");
}

#[test]
fn recreated_network_may_overlap_its_former_subnet() {
    let running = carried_out(cluster(1), &up(&project(&file(1, "subnet: 10.9.0.0/24")), &cluster(1)));
    up(&project(&file(1, "subnet: 10.9.0.0/16")), &running);
}

#[test]
fn address_range_of_a_cluster_cannot_change() {
    let text = "x-pool: {networks: 10.64.0.0/16}\nservices: {web: {image: web}}";
    let mut observed = cluster(1);
    observed.address_ranges = vec!["10.64.0.0/16".to_owned()];
    up(&project(text), &observed);
    assert_eq!(
        errors(&text.replace("64", "65"), &observed),
        ["1:20 `x-pool.networks` is 10.65.0.0/16, but the cluster was created with 10.64.0.0/16 and cannot change it"]
    );
}
