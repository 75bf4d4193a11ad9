//! Tests plans for what newer engines refuse, add or get wrong.

use super::*;

#[test]
fn ranges_of_exposed_ports_are_listed_one_by_one() {
    let shop = project("services: {web: {image: web, expose: [8000-8002, 53-54/udp, '5432:5432']}}");
    let observed = carried_out(one_engine(), &up(&shop, &one_engine()));
    let mut ports = observed.containers[0]
        .definition
        .as_ref()
        .unwrap()
        .config
        .exposed_ports
        .clone()
        .unwrap();
    ports.sort();
    assert_eq!(
        ports,
        ["53/udp", "54/udp", "5432/tcp", "8000/tcp", "8001/tcp", "8002/tcp"]
    );
}

#[test]
fn options_of_the_engine_are_no_difference_of_a_network() {
    let shop = |options: &str| {
        project(&format!(
            "services: {{web: {{image: web}}}}\nnetworks: {{default: {{driver_opts: {{{options}}}}}}}"
        ))
    };
    let mut observed = carried_out(one_engine(), &up(&shop("own: one"), &one_engine()));
    let added = [
        ("com.docker.network.enable_ipv4", "true"),
        ("com.docker.network.driver.mtu", "1400"),
    ];
    let options = observed.networks[0].definition.options.as_mut().unwrap();
    options.extend(added.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let recreates = |options| {
        lines(&up(&shop(options), &observed))
            .concat()
            .contains("create network")
    };
    assert_eq!(["own: one", "own: two", ""].map(recreates), [false, true, true]);
}

#[test]
fn no_network_is_encrypted_between_engines_that_disagree() {
    let mut observed = cluster(2);
    for (node, version) in observed
        .cluster
        .as_mut()
        .unwrap()
        .nodes
        .iter_mut()
        .zip(["29.9.0", "29.1.3"])
    {
        node.engine_version = version.to_owned();
        node.labels.insert(labels::ESP.to_owned(), "true".to_owned());
    }
    let plan = |encrypt: bool| {
        let text = format!(
            "x-hosts: {{lab: {{ssh: [a, b]}}}}\nx-pool: {{encrypt: {encrypt}}}\nservices: {{web: {{image: web}}}}"
        );
        try_up(&project(&text), &observed, &UpOptions::default())
    };
    plan(false).unwrap();
    assert_eq!(
        plan(true).unwrap_err()[0].to_string(),
        "overlay networks cannot be encrypted: Docker 29.1.3 on lab-2 exchanges no encrypted traffic with 29.9.0 on lab-1"
    );
}
