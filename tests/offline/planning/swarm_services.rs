//! Tests the definitions of Swarm services and of their networks.

use super::*;

#[test]
fn services_without_ipvs_use_dnsrr_and_host_ports() {
    let plan = up(&project(SHOP), &cluster(3));
    let endpoint = spec_of(&plan, "web").endpoint_spec.as_ref().unwrap();
    assert_eq!(endpoint.mode, Some(models::EndpointSpecModeEnum::DNSRR));
    let port = &endpoint.ports.as_ref().unwrap()[0];
    assert_eq!(port.publish_mode, Some(models::EndpointPortConfigPublishModeEnum::HOST));
    assert!(
        plan.notes.iter().any(|note| note.message.contains("no IPVS")),
        "{:?}",
        plan.notes
    );

    let mut with_ipvs = cluster(3);
    for node in &mut with_ipvs.cluster.as_mut().unwrap().nodes {
        node.labels.insert(labels::IPVS.to_owned(), "true".to_owned());
    }
    let plan = up(&project(SHOP), &with_ipvs);
    let endpoint = spec_of(&plan, "web").endpoint_spec.as_ref().unwrap();
    assert_eq!(endpoint.mode, Some(models::EndpointSpecModeEnum::VIP));
    let port = &endpoint.ports.as_ref().unwrap()[0];
    assert_eq!(
        port.publish_mode,
        Some(models::EndpointPortConfigPublishModeEnum::INGRESS)
    );
}

fn with_esp(esp: &str) -> Observation {
    let mut observed = cluster(3);
    for node in &mut observed.cluster.as_mut().unwrap().nodes {
        node.labels.insert(labels::ESP.to_owned(), esp.to_owned());
    }
    observed
}

fn shop_on(group: &str, pool: &str) -> Project {
    project(&format!("{SHOP}x-hosts: {{lab: {{{group}}}}}\nx-pool: {{{pool}}}\n"))
}

#[test]
fn encryption_depends_on_file_network_and_kernel() {
    let (local, shared) = ("count: 3, local: {}", "ssh: [a, b, c]");
    for (group, pool, esp, expected) in [
        (local, "encrypt: true", "true", Some(true)),
        (local, "encrypt: true", "false", None),
        (local, "", "true", Some(false)),
        (shared, "", "true", Some(true)),
        (shared, "", "false", Some(false)),
        (shared, "encrypt: false", "true", Some(false)),
    ] {
        let plan = try_up(&shop_on(group, pool), &with_esp(esp), &plan::UpOptions::default());
        let encrypted = plan.ok().map(|plan| match &plan.steps[0].action {
            Action::CreateNetwork { network } => {
                network.request.options.iter().any(|all| all.contains_key("encrypted"))
            }
            _ => panic!("no network is created"),
        });
        assert_eq!(encrypted, expected, "{group}; {pool}; ESP: {esp}");
    }
}

#[test]
fn default_encryption_recreates_no_network() {
    let shop = |pool| shop_on("ssh: [a, b, c]", pool);
    let observed = carried_out(with_esp("true"), &up(&shop("encrypt: false"), &with_esp("true")));
    let recreates = |plan: &Plan| lines(plan).iter().any(|line| line.contains("remove network"));
    let plan = up(&shop(""), &observed);
    assert!(!recreates(&plan));
    assert!(plan.notes.iter().any(|note| note.message.contains("NOT encrypted")));
    assert!(recreates(&up(&shop("encrypt: true"), &observed)));
}

#[test]
fn attributes_ignored_by_swarm_are_noted() {
    let text = "services:\n  web:\n    image: web\n    domainname: page\n    platform: linux/amd64\n";
    let plan = up(&project(text), &cluster(2));
    for (attribute, line_column) in [("domainname", (4, 17)), ("platform", (5, 15))] {
        let note = plan.notes.iter().find(|note| note.message.contains(attribute));
        let place = note.and_then(|note| note.place.as_ref());
        assert_eq!(
            place.map(hoist_compose::Place::line_column),
            Some(line_column),
            "{:?}",
            plan.notes
        );
    }
}

#[test]
fn generic_resources_and_network_options_are_passed() {
    let text = "
services:
  train:
    image: train
    networks: {default: {driver_opts: {com.example.speed: fast}}}
    deploy:
      resources: {reservations: {generic_resources: [{discrete_resource_spec: {kind: gpu, value: 2}}]}}
";
    let plan = up(&project(text), &cluster(2));
    let task = serde_json::json!(spec_of(&plan, "train").task_template);
    assert_eq!(
        task["Resources"]["Reservations"]["GenericResources"],
        serde_json::json!([{"DiscreteResourceSpec": {"Kind": "gpu", "Value": 2}}])
    );
    assert_eq!(task["Networks"][0]["DriverOpts"]["com.example.speed"], "fast");
}

#[test]
fn network_uses_ipam_settings_of_file() {
    let text = "
services: {web: {image: web}}
networks:
  default:
    enable_ipv4: false
    ipam:
      driver: dhcp
      config: [{subnet: 10.9.0.0/24, aux_addresses: {router: 10.9.0.5}}]
";
    let plan = up(&project(text), &one_engine());
    let Action::CreateNetwork { network } = &plan.steps[0].action else {
        panic!("{:?}", lines(&plan));
    };
    let request = serde_json::json!(network.request);
    assert_eq!(request["EnableIPv4"], false);
    assert_eq!(request["IPAM"]["Driver"], "dhcp");
    assert_eq!(
        request["IPAM"]["Config"],
        serde_json::json!([{"Subnet": "10.9.0.0/24", "AuxiliaryAddresses": {"router": "10.9.0.5"}}])
    );
}

const START_FIRST: &str = "
services:
  web:
    image: web:1
    ports: ['8080:80']
    deploy: {replicas: 2, update_config: {order: start-first}, rollback_config: {order: start-first}}
";

#[test]
fn start_first_becomes_stop_first_without_free_port() {
    use models::{
        ServiceSpecRollbackConfigOrderEnum as RollbackOrder, ServiceSpecUpdateConfigOrderEnum as UpdateOrder,
    };
    let project = project(START_FIRST);
    let orders = |plan: &Plan| {
        let spec = spec_of(plan, "web");
        (
            spec.update_config.as_ref().unwrap().order,
            spec.rollback_config.as_ref().unwrap().order,
        )
    };
    let is_noted = |plan: &Plan| {
        plan.notes
            .iter()
            .any(|note| note.message.contains("although the file sets `start-first`"))
    };
    let with_free_host = up(&project, &cluster(3));
    assert_eq!(
        orders(&with_free_host),
        (Some(UpdateOrder::START_FIRST), Some(RollbackOrder::START_FIRST))
    );
    assert!(!is_noted(&with_free_host));
    let without_free_host = up(&project, &cluster(2));
    assert_eq!(
        orders(&without_free_host),
        (Some(UpdateOrder::STOP_FIRST), Some(RollbackOrder::STOP_FIRST))
    );
    assert_eq!(
        without_free_host.notes.last().unwrap().message,
        "service `web` is updated with `stop-first`, although the file sets `start-first`: each replica publishes \
         host port 8080, and no host has it free"
    );
    // An additional host does not change the service.
    let mut observed = carried_out(cluster(2), &without_free_host);
    observed.cluster = cluster(3).cluster;
    assert_eq!(lines(&up(&project, &observed)), Vec::<String>::new());
}

#[test]
fn pinned_service_is_updated_with_stop_first() {
    let text = START_FIRST.replace("ports: ['8080:80']", "volumes: ['data:/data']") + "volumes: {data: {}}\n";
    let plan = up(&project(&text), &cluster(3));
    assert_eq!(
        spec_of(&plan, "web").update_config.as_ref().unwrap().order,
        Some(models::ServiceSpecUpdateConfigOrderEnum::STOP_FIRST)
    );
}

#[test]
fn volume_options_apply_without_a_driver() {
    let planned = |options: &str| {
        let text = format!(
            "services: {{web: {{image: web, volumes: ['site:/www']}}}}\nvolumes: {{site: {{driver_opts: {options}}}}}"
        );
        let plan = up(&project(&text), &cluster(2));
        let spec = spec_of(&plan, "web");
        let pinned_to = spec.labels.as_ref().unwrap().get(labels::PINNED_TO).cloned();
        let mount = serde_json::json!(spec.task_template)["ContainerSpec"]["Mounts"][0].clone();
        (mount["VolumeOptions"]["DriverConfig"].clone(), pinned_to)
    };
    let options = "{type: nfs, o: addr=10.0.0.9, device: ':/site'}";
    let driver = serde_json::json!({
        "Name": "local",
        "Options": {"type": "nfs", "o": "addr=10.0.0.9", "device": ":/site"},
    });
    assert_eq!(planned(options), (driver, None));
    let (_, pinned_to) = planned("{type: none, o: bind, device: /srv/site}");
    assert_eq!(pinned_to.as_deref(), Some("lab-1"));
}
