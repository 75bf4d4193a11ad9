//! Tests the checks of what the engines and the cluster do not support.

use super::*;
use hoist_engine::EngineVersion;
use hoist_engine::observation::ServicePort;

/// Returns a cluster whose hosts have these versions of Docker. Only the first host is a manager.
fn cluster_of(versions: &[&str]) -> Observation {
    let mut observed = cluster(versions.len());
    let nodes = &mut observed.cluster.as_mut().unwrap().nodes;
    for (node, version) in nodes.iter_mut().zip(versions) {
        node.engine_version = (*version).to_owned();
        node.manager = node.leader;
    }
    observed
}

fn engine_of(version: &str, api_version: &str) -> Observation {
    Observation {
        engine_version: Some(EngineVersion {
            version: version.to_owned(),
            api_version: api_version.to_owned(),
            operating_system: "linux".to_owned(),
            architecture: "amd64".to_owned(),
            kernel: String::new(),
        }),
        ..one_engine()
    }
}

/// Returns the errors of a plan, each after the line and column that it refers to.
#[track_caller]
pub(super) fn errors(text: &str, observed: &Observation) -> Vec<String> {
    let project = project(text);
    let errors = try_up(&project, observed, &UpOptions::default()).expect_err("the plan has errors");
    let place = |error: &PlanError| {
        let place = project.places.nearest(&error.path()?)?;
        Some(place.line_column())
    };
    let described = errors.iter().map(|error| match place(error) {
        Some((line, column)) => format!("{line}:{column} {error}"),
        None => error.to_string(),
    });
    described.collect()
}

pub(super) fn notes(plan: &Plan) -> Vec<&str> {
    plan.notes.iter().map(|note| note.message.as_str()).collect()
}

const SUBPATH: &str = "
services:
  web:
    image: web
    volumes:
      - {type: volume, source: site, target: /www, volume: {subpath: public}}
volumes:
  site: {driver_opts: {type: nfs, o: addr=10.0.0.9, device: ':/site'}}
";

#[test]
fn attribute_is_refused_if_any_eligible_host_is_too_old() {
    let observed = cluster_of(&["26.1.5+dfsg1", "26.0.2", "20.10.24+dfsg1"]);
    assert_eq!(
        errors(SUBPATH, &observed),
        [
            "6:70 service `web`: `volume.subpath` requires Docker 26.1 or later, but lab-2 has 26.0.2, lab-3 has \
          20.10.24+dfsg1; older engines mount the whole volume"
        ]
    );
    up(&project(SUBPATH), &cluster_of(&["26.1.0", "29.1.3"]));
}

#[test]
fn ignored_tuning_attribute_is_an_error_with_strict() {
    let project = project("services: {web: {image: web, oom_score_adj: 5}}");
    let strict = UpOptions {
        strict: true,
        ..UpOptions::default()
    };
    let errors = try_up(&project, &cluster_of(&["26.1.5"]), &strict).unwrap_err();
    assert_eq!(errors[0].path().as_deref(), Some("services.web.oom_score_adj"));
    try_up(&project, &cluster_of(&["27.0.0"]), &strict).unwrap();
}

#[test]
fn ipv6_without_subnet_has_a_note_on_an_older_cluster() {
    let project = project("services: {web: {image: web}}\nnetworks: {default: {enable_ipv6: true}}");
    let has_note = |version| {
        notes(&up(&project, &cluster_of(&[version])))
            .concat()
            .contains("`enable_ipv6`")
    };
    assert!(has_note("26.1.5") && !has_note("27.0.0"));
}

#[test]
fn link_local_addresses_are_refused_in_a_cluster() {
    let text = "services: {web: {image: web, networks: {default: {link_local_ips: [169.254.1.1]}}}}";
    assert!(errors(text, &cluster(1))[0].contains("cannot have `link_local_ips` in `default`"));
    up(&project(text), &one_engine());
}

#[test]
fn managers_must_know_attributes_of_swarm_services() {
    let constraints = "[node.hostname != lab-1, node.hostname != lab-3]";
    let deploy = format!("image: web\n    deploy: {{placement: {{constraints: {constraints}}}}}");
    let elsewhere = SUBPATH.replace("image: web", &deploy);
    up(&project(&elsewhere), &cluster_of(&["26.1.0", "26.1.0", "20.10.24"]));
    let found = errors(&elsewhere, &cluster_of(&["20.10.24", "26.1.0", "26.1.0"]));
    assert!(found[0].contains("but lab-1 has 20.10.24;"), "{found:?}");
}

#[test]
fn only_the_hosts_of_containers_must_know_their_attributes() {
    let text = "
services:
  web:
    image: web
    networks: {default: {interface_name: lan0}}
    deploy: {placement: {constraints: [node.hostname == HOST]}}
";
    let observed = cluster_of(&["20.10.24", "29.1.3"]);
    up(&project(&text.replace("HOST", "lab-2")), &observed);
    let found = errors(&text.replace("HOST", "lab-1"), &observed);
    assert_eq!(
        found,
        [
            "5:42 service `web`: `interface_name` requires Docker 28.1 or later, but lab-1 has 20.10.24; older engines \
          choose the name themselves"
        ]
    );
}

#[test]
fn single_engine_is_asked_for_its_api_version() {
    let text = "
services:
  web:
    image: web
    networks: {default: {}, side: {mac_address: '02:42:ac:11:00:06', gw_priority: 3}}
    volumes: [{type: bind, source: /srv, target: /srv, read_only: true, bind: {recursive: readonly}}]
    healthcheck: {test: [CMD, 'true'], start_interval: 1s}
    annotations: {com.example.a: b}
networks: {default: {}, side: {enable_ipv4: false}}
";
    let older = engine_of("20.10.24", "1.41");
    let found = errors(text, &older);
    let attributes = ["`bind.recursive`", "`mac_address`", "`gw_priority`", "`enable_ipv4`"];
    assert_eq!(found.len(), attributes.len(), "{found:?}");
    for (error, attribute) in found.iter().zip(attributes) {
        assert!(error.contains(attribute), "{error}");
        assert!(error.contains("but here has 20.10.24"), "{error}");
    }
    up(&project(text), &engine_of("built from source", "1.48"));
}

#[test]
fn attribute_that_only_tunes_is_noted_while_the_service_changes() {
    let text = "
services:
  web:
    image: web
    oom_score_adj: 5
    healthcheck: {test: [CMD, 'true'], start_interval: 1s}
";
    let observed = cluster_of(&["25.0.0", "27.0.1"]);
    let plan = up(&project(text), &observed);
    let own: Vec<_> = (plan.notes.iter())
        .filter(|note| note.message.contains("requires Docker"))
        .map(|note| {
            (
                note.path.as_deref().unwrap(),
                note.place.as_ref().unwrap().line_column(),
            )
        })
        .collect();
    let expected = [
        ("services.web.healthcheck.start_interval", (6, 56)),
        ("services.web.oom_score_adj", (5, 20)),
    ];
    assert_eq!(own, expected, "{:?}", notes(&plan));
    assert!(
        notes(&plan)
            .iter()
            .any(|note| note.contains("requires Docker 25.0.1 or later, but lab-1 has 25.0.0")),
        "{:?}",
        notes(&plan)
    );

    let again = up(&project(text), &carried_out(observed, &plan));
    assert_eq!(again.unchanged, ["web"]);
    assert!(!notes(&again).iter().any(|note| note.contains("requires Docker")));
}

#[test]
fn external_volume_must_exist_and_keeps_its_subpath() {
    let text = SUBPATH.replace(
        "{driver_opts: {type: nfs, o: addr=10.0.0.9, device: ':/site'}}",
        "{external: true}",
    );
    let mut observed = cluster_of(&["29.1.3", "29.1.3"]);
    // The volumes of silent hosts are unknown.
    up(&project(&text), &observed);
    for host in ["lab-1", "lab-2"] {
        observed.images.insert(host.to_owned(), BTreeMap::new());
    }
    assert_eq!(
        errors(&text, &observed),
        ["8:3 external volume `site` does not exist on lab-1"]
    );
    observed.volumes.push(ObservedVolume {
        name: "site".to_owned(),
        host: "lab-2".to_owned(),
        driver: "local".to_owned(),
        labels: BTreeMap::new(),
        created: String::new(),
        ..ObservedVolume::default()
    });
    let plan = up(&project(&text), &observed);
    let mount = serde_json::json!(spec_of(&plan, "web").task_template)["ContainerSpec"]["Mounts"][0].clone();
    assert_eq!(mount["VolumeOptions"], serde_json::json!({"Subpath": "public"}));

    let everywhere = text.replace("image: web", "image: web\n    deploy: {mode: global}");
    assert_eq!(
        errors(&everywhere, &observed),
        ["9:3 external volume `site` does not exist on lab-1"]
    );
}

#[test]
fn external_configs_and_secrets_must_exist_in_the_cluster() {
    let text = "
services:
  web: {image: web, configs: [site], secrets: [token]}
  other: {image: other, secrets: [token]}
configs: {site: {external: true, name: site-2}}
secrets: {token: {external: true}}
";
    let mut observed = cluster(2);
    assert_eq!(
        errors(text, &observed),
        [
            "5:11 external config `site-2` does not exist",
            "6:11 external secret `token` does not exist"
        ]
    );
    observed.external_configs.insert("site-2".to_owned());
    observed.external_secrets.insert("token".to_owned());
    up(&project(text), &observed);

    let found = errors(text, &one_engine());
    assert_eq!(found.len(), 3, "{found:?}");
    assert!(
        found[0].ends_with("service `web` runs as containers, which cannot get the external config `site-2`"),
        "{found:?}"
    );
}

#[test]
fn names_that_the_cluster_refuses_are_errors() {
    let text = format!(
        "
services:
  web.1: {{image: web}}
  {0}: {{image: web}}
  named: {{image: web, hostname: {0}{0}, networks: [my.net]}}
networks: {{my.net: {{}}}}
",
        "a".repeat(60)
    );
    let found = errors(&text, &cluster(2));
    let expected = [
        "5:33 service `named`: `hostname` has 120 characters",
        "6:12 the cluster does not accept the network name `shop_my.net`",
    ];
    assert_eq!(found.len(), expected.len(), "{found:?}");
    for (error, expected) in found.iter().zip(expected) {
        assert!(error.starts_with(expected), "{error}");
    }
    let without_hostname = text.replace(&format!("hostname: {}", "a".repeat(120)), "tty: true");
    up(&project(&without_hostname), &one_engine());
}

#[test]
fn networks_of_one_host_cannot_serve_a_cluster() {
    let text = "
services:
  web: {image: web, networks: [lan, six, left]}
  vpn: {image: vpn, privileged: true, networks: [left]}
networks: {lan: {driver: macvlan}, six: {enable_ipv4: false}, left: {}}
";
    let mut observed = cluster(2);
    observed.networks.push(ObservedNetwork {
        id: "left".to_owned(),
        name: "shop_left".to_owned(),
        host: Some("lab-2".to_owned()),
        driver: "bridge".to_owned(),
        labels: BTreeMap::new(),
        ..ObservedNetwork::default()
    });
    assert_eq!(
        errors(text, &observed),
        [
            "5:26 network `lan`: its driver `macvlan` cannot connect the hosts of a cluster",
            "5:55 network `six`: `enable_ipv4: false` is not possible in a cluster",
            "3:42 service `web` cannot use the network `shop_left`, which exists only on lab-2",
            "4:50 service `vpn` cannot use the network `shop_left`, which exists only on lab-2",
        ]
    );
    up(&project(text), &one_engine());
    let predefined = "
services: {web: {image: web, networks: [host]}}
networks: {host: {external: true, name: host}}
";
    observed.networks[0].name = "host".to_owned();
    up(&project(predefined), &observed);
}

#[test]
fn placeholders_are_refused_where_they_mean_nothing() {
    let text = "
services:
  web:
    image: web
    hostname: 'web-{{.Task.Slot}}'
    environment: {BROKER: '{{.Task.Slot}}', FORMAT: '{{.Names}}'}
    command: [serve, '{{.Node.Hostname}}']
    volumes: ['/srv/{{.Node.Hostname}}:/data']
";
    let literal = |plan: &Plan| {
        let notes = plan.notes.iter().filter(|note| note.message.contains("stays as it is"));
        notes.map(|note| note.path.clone().unwrap()).collect::<Vec<_>>()
    };
    let plan = up(&project(text), &cluster(2));
    assert_eq!(literal(&plan), ["services.web.command.1"]);
    assert!(plan.host_paths.is_empty(), "{:?}", plan.host_paths);
    assert_eq!(
        errors(text, &one_engine()),
        [
            "5:15 service `web` runs as containers, in which `{{.Task.Slot}}` has no meaning",
            "8:15 service `web` runs as containers, in which `{{.Node.Hostname}}` has no meaning",
        ]
    );
    let lines = text
        .lines()
        .filter(|line| !line.contains("hostname:") && !line.contains("volumes:"));
    let plan = up(&project(&lines.collect::<Vec<_>>().join("\n")), &one_engine());
    assert_eq!(
        literal(&plan),
        ["services.web.command.1", "services.web.environment.BROKER"]
    );
}

#[test]
fn port_of_another_project_is_refused_with_its_service() {
    let held = |published, on_every_host| ServicePort {
        published,
        protocol: "tcp".to_owned(),
        on_every_host,
        service: "blog_site".to_owned(),
    };
    let text = "services: {web: {image: web, ports: ['8080:80', '53:53/udp', '9000:9000']}}";
    let mut observed = cluster(2);
    observed.ingress.published = vec![held(8080, true), held(53, true), held(9000, false)];
    assert_eq!(
        errors(text, &observed),
        ["1:38 service `web` cannot publish port 8080/tcp: service `blog_site` of the cluster publishes it"]
    );
    // Without IPVS, each replica publishes the port on its own host.
    observed.ingress.published.remove(0);
    up(&project(text), &observed);
}

#[test]
fn one_port_of_a_replica_gets_only_one_host_port() {
    let file =
        |more| format!("services: {{web: {{image: a, {more}, ports: ['8400:8000', '8401:8000', '8402:8000/udp']}}}}");
    let found = errors(&file("deploy: {endpoint_mode: dnsrr}"), &cluster(1));
    assert!(
        found.len() == 1 && found[0].contains("port 8000 on two ports"),
        "{found:?}"
    );
    up(&project(&file("x-runtime: container")), &cluster(1));
}
