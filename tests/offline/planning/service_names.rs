//! Tests what the name of a Swarm service resolves to, and the defaults of its replicas that go with that.

use hoist::plan::Consequence;
use hoist::plan::swarm::endpoint_mode;
use models::EndpointSpecModeEnum::{DNSRR, VIP};

use super::*;

fn with_ipvs() -> Observation {
    let mut observed = cluster(3);
    for node in &mut observed.cluster.as_mut().unwrap().nodes {
        node.labels.insert(labels::IPVS.to_owned(), "true".to_owned());
    }
    observed
}

fn services(text: &str) -> Project {
    project(&format!(
        "services: {{{text}}}\nnetworks: {{back: {{}}, host: {{external: true}}}}"
    ))
}

fn deployed(text: &str) -> Observation {
    carried_out(with_ipvs(), &up(&services(text), &with_ipvs()))
}

fn container(spec: &models::ServiceSpec) -> &models::TaskSpecContainerSpec {
    spec.task_template.as_ref().unwrap().container_spec.as_ref().unwrap()
}

/// Returns the new mode of `app`, and whether the service is created again for it.
fn change(observed: &Observation, text: &str) -> Option<(models::EndpointSpecModeEnum, bool)> {
    let plan = up(&services(text), observed);
    plan.steps.iter().find_map(|step| match &step.action {
        Action::UpdateService { service, .. } if service.service == "app" => {
            let mut differences = step.reason.differences.iter();
            let recreates = differences.any(|difference| difference.consequence == Consequence::Recreated);
            Some((endpoint_mode::of(&service.spec), recreates))
        }
        _ => None,
    })
}

#[test]
fn only_clients_from_outside_lead_to_a_virtual_ip() {
    for (text, expected) in [
        ("app: {image: a}", DNSRR),
        ("app: {image: a, deploy: {replicas: 2}}", DNSRR),
        ("app: {image: a, x-ingress: {port: 80}}", VIP),
        (
            "app: {image: a, ports: [{target: 80, published: 80, mode: host}]}",
            DNSRR,
        ),
        ("app: {image: a, ports: ['80:80']}", VIP),
        ("app: {image: a, deploy: {endpoint_mode: vip}}", VIP),
        ("app: {image: a}, worker: {image: a, depends_on: [app]}", DNSRR),
        ("app: {image: a}, front: {image: a, ports: ['80:80']}", DNSRR),
        (
            "app: {image: a}, front: {image: a, ports: ['80:80'], depends_on: [app]}",
            VIP,
        ),
        ("app: {image: a}, front: {image: 'nginx:alpine'}", VIP),
        ("app: {image: a}, nginx: {image: own}", VIP),
        ("app: {image: a, networks: [back]}, front: {image: nginx}", DNSRR),
        (
            "app: {image: postgres}, front: {image: nginx, depends_on: [app]}",
            DNSRR,
        ),
        (
            "app: {image: a, deploy: {endpoint_mode: dnsrr}}, front: {image: nginx, depends_on: [app]}",
            DNSRR,
        ),
    ] {
        let plan = up(&services(text), &with_ipvs());
        assert_eq!(endpoint_mode::of(spec_of(&plan, "app")), expected, "{text}");
        assert_eq!(change(&deployed(text), text), None, "{text}");
    }
}

#[test]
fn virtual_ip_goes_only_with_a_replica_that_stops_first() {
    for (deploy, expected) in [
        ("", DNSRR),
        ("replicas: 2", VIP),
        ("mode: global", VIP),
        ("rollback_config: {order: start-first}", VIP),
        ("update_config: {order: start-first}", VIP),
    ] {
        let observed = deployed(&format!("app: {{image: a, deploy: {{endpoint_mode: vip, {deploy}}}}}"));
        let version = |image: &str| format!("app: {{image: {image}, deploy: {{{deploy}}}}}");
        assert_eq!(change(&observed, &version("a")), None, "{deploy}");
        assert_eq!(change(&observed, &version("b")), Some((expected, false)), "{deploy}");
    }
}

#[test]
fn required_mode_never_overlaps_with_the_former_one() {
    let single = deployed("app: {image: a}");
    assert_eq!(change(&single, "app: {image: a, ports: ['80:80']}"), Some((VIP, false)));
    let pair = "app: {image: a, deploy: {replicas: 2}}";
    let with_proxy = format!("{pair}, front: {{image: nginx, depends_on: [app]}}");
    assert_eq!(change(&deployed(pair), &with_proxy), Some((VIP, true)));
    let stated = "app: {image: a, deploy: {replicas: 2, endpoint_mode: dnsrr}}";
    assert_eq!(change(&deployed(&with_proxy), stated), Some((DNSRR, true)));
}

#[test]
fn single_replica_finds_its_own_name() {
    for (attributes, hostname, hosts) in [
        ("image: a", None, "0.0.0.0 app"),
        ("image: a, extra_hosts: ['x:10.0.0.1']", None, "10.0.0.1 x,0.0.0.0 app"),
        ("image: a, extra_hosts: ['app:10.0.0.1']", None, "10.0.0.1 app"),
        ("image: a, hostname: app", Some("app"), ""),
        ("image: a, deploy: {replicas: 2}", None, ""),
        ("image: a, deploy: {mode: replicated-job}", None, ""),
        ("image: apache/kafka", Some("app"), ""),
        ("image: apache/kafka, hostname: broker", Some("broker"), ""),
    ] {
        let plan = up(&services(&format!("app: {{{attributes}}}")), &with_ipvs());
        let replica = container(spec_of(&plan, "app"));
        assert_eq!(replica.hostname.as_deref(), hostname, "{attributes}");
        assert_eq!(
            replica.hosts.clone().unwrap_or_default().join(","),
            hosts,
            "{attributes}"
        );
    }
}

#[test]
fn keepalives_come_before_ipvs_forgets() {
    let keepalive = |attributes: &str, observed: &Observation| {
        let plan = up(&services(&format!("app: {{image: a, {attributes}}}")), observed);
        let sysctls = container(spec_of(&plan, "app")).sysctls.clone();
        sysctls?.remove("net.ipv4.tcp_keepalive_time")
    };
    assert_eq!(keepalive("", &with_ipvs()).as_deref(), Some("600"));
    let own = "sysctls: {net.ipv4.tcp_keepalive_time: 60}";
    assert_eq!(keepalive(own, &with_ipvs()).as_deref(), Some("60"));
    assert_eq!(keepalive("", &cluster(3)), None);
    let mut with_host_network = with_ipvs();
    with_host_network.networks.push(ObservedNetwork {
        name: "host".to_owned(),
        ..ObservedNetwork::default()
    });
    assert_eq!(keepalive("networks: [host]", &with_host_network), None);
}

#[test]
fn defaults_replace_no_running_replica() {
    let scaled = services("app: {image: a, deploy: {replicas: 2}}");
    let with_defaults = deployed("app: {image: a}");
    let mut without = with_defaults.clone();
    let template = without.services[0].spec.task_template.as_mut().unwrap();
    let replica = template.container_spec.as_mut().unwrap();
    replica.labels.as_mut().unwrap().remove(labels::NETWORK_DEFAULTS);
    (replica.hosts, replica.sysctls) = (None, None);
    for observed in [with_defaults, without] {
        assert_eq!(change(&observed, "app: {image: a}"), None);
        let plan = up(&scaled, &observed);
        assert_eq!(container(spec_of(&plan, "app")), container(&observed.services[0].spec));
    }
}

#[test]
fn hook_reaches_the_replicas_by_the_name_of_its_service() {
    let plan = up(
        &services("app: {image: a, pre_start: [{command: [migrate]}]}"),
        &with_ipvs(),
    );
    let hook = plan.steps.iter().find_map(|step| match &step.action {
        Action::PreStart { hook } => Some(format!("{hook:?}")),
        _ => None,
    });
    assert!(!hook.unwrap().contains("0.0.0.0"));
}
