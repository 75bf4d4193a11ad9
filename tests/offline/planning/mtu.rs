//! Tests the MTU of overlay networks.

use super::*;
use hoist_engine::networks::MTU_OPTION;

const WEB: &str = "services: {web: {image: web}}\n";

fn with_mtus(mut observed: Observation, mtus: &[u32]) -> Observation {
    for (node, mtu) in observed.cluster.as_mut().unwrap().nodes.iter_mut().zip(mtus) {
        node.labels.insert(labels::MTU.to_owned(), mtu.to_string());
    }
    observed
}

fn notes(plan: &Plan) -> Vec<&str> {
    let mut notes = super::preflight::notes(plan);
    notes.retain(|note| note.contains("MTU"));
    notes
}

fn deployed(text: &str, mtus: &[u32]) -> Observation {
    let empty = with_mtus(cluster(mtus.len()), mtus);
    carried_out(empty.clone(), &up(&project(text), &empty))
}

/// Returns the MTU option of each network that the plan creates.
fn created(plan: &Plan) -> Vec<&str> {
    let requests = plan.steps.iter().filter_map(|step| match &step.action {
        Action::CreateNetwork { network } => Some(&network.request),
        _ => None,
    });
    let options = requests.map(|request| request.options.as_ref()?.get(MTU_OPTION));
    options.map(|mtu| mtu.map_or("none", String::as_str)).collect()
}

#[test]
fn new_networks_get_the_least_mtu_of_the_hosts() {
    let own = format!("networks: {{default: {{driver_opts: {{{MTU_OPTION}: 1300}}}}}}");
    for (more, mtus, expected) in [
        ("", [1500, 1450], "1450"),
        ("", [1500, 1500], "none"),
        ("", [9000, 9000], "none"),
        ("x-pool: {networks: {mtu: 9000}}", [9000, 9000], "9000"),
        ("x-pool: {networks: {mtu: 1380}}", [1500, 1450], "1380"),
        (&own, [1500, 1450], "1300"),
    ] {
        let text = format!("{WEB}{more}");
        let plan = up(&project(&text), &with_mtus(cluster(2), &mtus));
        assert_eq!((created(&plan), notes(&plan)), (vec![expected], vec![]), "{more}");
        assert!(up(&project(&text), &deployed(&text, &mtus)).is_empty(), "{more}");
    }
}

#[test]
fn networks_of_the_ingress_and_the_mirror_get_the_mtu() {
    let text = "x-pool: {registry_mirror: true}\nx-hosts: {lab: {local: {}}}\n\
                services: {web: {image: web, x-ingress: {port: 80}}}";
    let plan = up(&project(text), &with_mtus(cluster(1), &[1450]));
    assert_eq!(created(&plan), ["1450"; 3]);
}

#[test]
fn changed_hosts_never_recreate_a_network() {
    for (before, after, is_noted) in [(1500, 1450, true), (1450, 1400, true), (1450, 1500, false)] {
        let plan = up(&project(WEB), &with_mtus(deployed(WEB, &[before]), &[after]));
        assert!(plan.is_empty(), "{:?}", lines(&plan));
        let note = format!("packets of {before} bytes, but host lab-1 has an MTU of {after}");
        assert_eq!(notes(&plan).concat().contains(&note), is_noted, "{:?}", notes(&plan));
    }
}

#[test]
fn mtu_in_the_file_recreates_a_network() {
    let running = with_mtus(deployed(WEB, &[1500]), &[1450]);
    let plan = up(&project(&format!("{WEB}x-pool: {{networks: {{mtu: 1450}}}}")), &running);
    assert_eq!((created(&plan), notes(&plan)), (vec!["1450"], vec![]));

    let own = format!("{WEB}networks: {{default: {{driver_opts: {{{MTU_OPTION}: 1500}}}}}}");
    let running = deployed(&own, &[1450]);
    assert!(notes(&up(&project(&own), &running))[0].ends_with("from its `driver_opts`"));
    assert_eq!(created(&up(&project(WEB), &running)), ["1450"]);
}

#[test]
fn oversized_gateway_bridge_is_noted() {
    let mut running = deployed(WEB, &[1500, 1450]);
    running.networks.extend(["lab-1", "lab-2"].map(|host| ObservedNetwork {
        name: "docker_gwbridge".to_owned(),
        host: Some(host.to_owned()),
        ..ObservedNetwork::default()
    }));
    let plan = up(&project(WEB), &running);
    assert!(notes(&plan)[0].contains("than its host on lab-2 (1450),"), "{plan:?}");
}
