//! Runs `compose-examples/openstack-mysql/` unchanged, from an empty cloud to a web page and back
//! to an empty cloud.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use hoist_test_support::{docker, run};
use serde_json::Value;

use crate::shared::cloud::{Cloud, OUTSIDER, assert_tagged, inside};
use crate::shared::lab::{Lab, name_server, page, repository};

const POOL: &str = "openstack-mysql";
/// Gateway of the subnet, and the address that the example's `allow` setting includes. Connections
/// from outside the cloud come from it.
const OPERATOR: &str = "10.0.3.1";

/// Another project on the same pool.
const OTHER_PROJECT: &str = "
x-pool: {name: openstack-mysql}
services:
  quiet:
    image: busybox:latest
    command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
    ports: ['8081:81']
";

/// Prepares the example with locally built images, so that it needs no registry, and a second
/// project on the same pool.
fn lab() -> Lab {
    let mut lab = Lab::new();
    let example = repository("compose-examples/openstack-mysql");
    let compose = fs::read_to_string(example.join("compose.yaml")).unwrap();
    lab.write_file("project/compose.yaml", &compose);
    let cloud = compose.split_once("\nservices:").unwrap().0;
    let cloud = cloud.replace("name: openstack-mysql\n", "name: intranet\n");
    lab.write_file("intranet/compose.yaml", &format!("{cloud}\n{OTHER_PROJECT}"));
    for image in ["mysql", "wordpress"] {
        let tag = format!("hoist-test-{image}");
        let folder = repository("tests/areas/openstack/images").join(image);
        docker(&["build", "--quiet", "--tag", &tag, folder.to_str().unwrap()]);
        lab.set(&format!("{}_IMAGE", image.to_uppercase()), &tag);
    }
    for (name, value) in [
        ("OS_CLOUD", "lab"),
        ("OPERATOR", &format!("{OPERATOR}/32")),
        ("MYSQL_PASSWORD", "correct horse"),
        ("NAME_SERVER", &name_server()),
    ] {
        lab.set(name, value);
    }
    lab
}

/// Kills the first `up` while it installs Docker.
fn kill_up_during_docker_installation(lab: &Lab) {
    let mut running = lab.begin(&["up"]);
    running.read_until(|line| line.contains("installing Docker"));
    std::thread::sleep(Duration::from_secs(2));
    assert!(running.is_running(), "{:#?}", running.lines());
    running.kill();
}

/// Asserts that the cloud has the same resources as after the corresponding Heat template. Returns
/// the floating addresses of the servers.
#[track_caller]
fn assert_resources(cloud: &Cloud) -> [String; 2] {
    assert_tagged(&cloud.inventory(), POOL);
    let [
        network,
        subnets,
        router,
        public,
        ports,
        keypairs,
        addresses,
        database,
        front,
    ] = cloud.ask_all([
        "network show mysql",
        "subnet list --network mysql --long",
        "router show openstack-mysql",
        "network show public",
        "port list --network mysql",
        "keypair list",
        "floating ip list --long",
        "server show openstack-mysql-database-1",
        "server show openstack-mysql-front-1",
    ]);
    let rows = |list: Value| match list {
        Value::Array(rows) => rows,
        other => panic!("{other}"),
    };
    let subnet = &subnets[0];
    assert_eq!(
        [&subnet["Subnet"], &subnet["DHCP"]],
        [&Value::from("10.0.3.0/24"), &Value::from(true)],
        "{subnet:#}"
    );
    assert_eq!(network["subnets"], Value::from(vec![subnet["ID"].clone()]));
    assert_eq!(
        router["external_gateway_info"]["network_id"], public["id"],
        "{router:#}"
    );
    assert_eq!(router["interfaces_info"][0]["subnet_id"], subnet["ID"], "{router:#}");
    assert_eq!(router["interfaces_info"][0]["ip_address"], OPERATOR);

    let ports = rows(ports);
    let names: BTreeSet<&str> = ports.iter().map(|port| port["Name"].as_str().unwrap()).collect();
    let of_hosts = ["openstack-mysql-database-1", "openstack-mysql-front-1"];
    assert_eq!(
        names,
        BTreeSet::from([of_hosts[0], of_hosts[1], "openstack-mysql-router"])
    );
    assert!(
        ports
            .iter()
            .all(|port| port["Status"] == "ACTIVE" || port["Name"] == "openstack-mysql-router"),
        "{ports:#?}"
    );
    let addresses = rows(addresses);
    assert_eq!(addresses.len(), 2, "{addresses:#?}");
    [database, front].map(|server| {
        let host = &server["name"];
        assert_eq!(
            [&server["status"], &server["key_name"]],
            [&Value::from("ACTIVE"), &keypairs[0]["Name"]],
            "{server:#}"
        );
        assert_eq!(
            server["security_groups"][0]["name"], "hoist-openstack-mysql",
            "{server:#}"
        );
        let port = ports.iter().find(|port| port["Name"] == *host).unwrap();
        let address = addresses.iter().find(|address| address["Port"] == port["ID"]).unwrap();
        assert_eq!(
            [&address["Status"], &address["Router"]],
            [&Value::from("ACTIVE"), &router["id"]]
        );
        address["Floating IP Address"].as_str().unwrap().to_owned()
    })
}

/// Returns the ingress rules of the security group as `PORT/PROTOCOL from SOURCE`.
fn rules(cloud: &Cloud) -> BTreeSet<String> {
    let list = [
        "security",
        "group",
        "rule",
        "list",
        "hoist-openstack-mysql",
        "--ingress",
        "--long",
    ];
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let rows = cloud.ask(&list);
    rows.as_array()
        .unwrap()
        .iter()
        .map(|rule| {
            let from = match rule["Remote Security Group"].as_str() {
                Some(_) => "the hosts".to_owned(),
                None => text(&rule["IP Range"]),
            };
            let port = text(&rule["Port Range"]).split(':').next().unwrap().to_owned();
            format!("{port}/{} from {from}", text(&rule["IP Protocol"]))
        })
        .collect()
}

/// Returns the ports of a server that respond to a client address. A refused connection counts as a
/// response.
fn responding_ports(from: &str, server: &str, ports: &BTreeSet<u16>) -> BTreeSet<u16> {
    let script = "
import concurrent.futures, socket, sys
def answers(port):
    try:
        socket.create_connection((sys.argv[2], port), 2, (sys.argv[1], 0)).close()
    except ConnectionError:
        pass
    except OSError:
        return None
    return port
with concurrent.futures.ThreadPoolExecutor(200) as pool:
    print(*[port for port in pool.map(answers, map(int, sys.argv[3:])) if port])
";
    let mut python = inside("/usr/bin/python3");
    python
        .args(["-c", script, from, server])
        .args(ports.iter().map(u16::to_string));
    let answers = run(&mut python);
    let ports = answers.succeeds().stdout.split_whitespace();
    ports.map(|port| port.parse().unwrap()).collect()
}

#[track_caller]
fn assert_only_published_ports_respond(lab: &Lab, servers: &[String; 2]) {
    for (server, published) in servers.iter().zip([None, Some(80)]) {
        let listening = lab.on(server, "ss -Hltn | awk '{print $4}' | sed 's/.*://'");
        let listening: BTreeSet<u16> = listening.lines().map(|port| port.parse().unwrap()).collect();
        assert!(
            listening.is_superset(&BTreeSet::from([22, 2376, 7946])),
            "{listening:?}"
        );
        let mut asked: BTreeSet<u16> = (1..1024).chain([2375, 2376, 2377, 3306, 4789, 7946, 8080]).collect();
        asked.extend(&listening);
        let answers = responding_ports(OUTSIDER, server, &asked);
        // Port 80 may answer only on the server that runs the replica.
        assert!(answers.iter().all(|port| *port == 80), "{answers:?} of {listening:?}");
        assert!(published.is_none_or(|port| answers.contains(&port)), "{answers:?}");
        let answers = responding_ports(OPERATOR, server, &listening);
        assert!(answers.is_superset(&BTreeSet::from([22, 2376])), "{answers:?}");
        assert!(answers.is_subset(&BTreeSet::from([22, 80, 2376])), "{answers:?}");
    }
}

/// Checks the lab: servers with the same control groups sometimes fail to start a unit.
#[track_caller]
fn assert_servers_share_no_control_group(lab: &Lab, [one, other]: &[String; 2]) {
    lab.on(one, "sudo systemd-run --quiet --unit marker sleep 60");
    let find = "find /sys/fs/cgroup -name marker.service 2>/dev/null || true";
    assert_ne!(lab.on(one, find), "");
    assert_eq!(lab.on(other, find), "");
}

#[test]
fn example_is_deployed_to_empty_cloud_and_removed() {
    let lab = lab();
    let cloud = &lab.cloud;
    kill_up_during_docker_installation(&lab);
    lab.succeed(&["up"]);
    let servers = assert_resources(cloud);
    assert_servers_share_no_control_group(&lab, &servers);
    let expected = [
        "22/tcp from 10.0.3.1/32",
        "2376/tcp from 10.0.3.1/32",
        "2377/tcp from the hosts",
        "7946/tcp from the hosts",
        "7946/udp from the hosts",
        "4789/udp from the hosts",
        "80/tcp from 0.0.0.0/0",
        "80/tcp from ::/0",
    ];
    let expected = BTreeSet::from(expected.map(str::to_owned));
    assert_eq!(rules(cloud), expected);
    assert_only_published_ports_respond(&lab, &servers);
    super::attacks::assert_metadata_is_blocked(&lab, &servers[1]);

    let first = page(&servers[1]);
    let replica = first
        .trim()
        .strip_prefix("visit 1, served by ")
        .unwrap_or_else(|| panic!("{first}"));
    let running = lab.on(
        &servers[1],
        "sudo docker ps --quiet --filter label=com.docker.compose.service=wordpress",
    );
    assert_eq!(running.trim(), replica, "the replica that answered runs on this server");
    assert!(
        page(&servers[1]).starts_with("visit 2, "),
        "the database stores the number of visits"
    );

    // An `up` without changes makes at most 11 API calls, including the login.
    let existing = cloud.inventory();
    let calls = cloud.watch();
    let messages = lab.succeed(&["up"]);
    let asked = calls.of_hoist();
    assert!(asked.len() <= 11, "{} calls: {asked:#?} {messages}", asked.len());
    assert_eq!(cloud.inventory(), existing);

    // A second project opens its own port. It prevents the removal of the hosts, and its port is
    // closed when it is removed.
    run(&mut lab.command_in("intranet", &["up"])).succeeds();
    let mut with_other_project = expected.clone();
    with_other_project.extend(["8081/tcp from 0.0.0.0/0".to_owned(), "8081/tcp from ::/0".to_owned()]);
    assert_eq!(rules(cloud), with_other_project);
    let messages = lab.fail(&["down", "-v", "--hosts"]);
    assert!(
        messages.contains("intranet") && messages.contains("--force"),
        "{messages}"
    );
    assert!(
        page(&servers[1]).starts_with("visit 3, "),
        "a rejected command stops nothing"
    );
    assert_eq!(cloud.inventory()["servers"], existing["servers"]);
    run(&mut lab.command_in("intranet", &["down"])).succeeds();
    assert_eq!(rules(cloud), expected);

    lab.remove_all();
    let lists = [
        "server",
        "network",
        "subnet",
        "router",
        "port",
        "floating ip",
        "keypair",
    ];
    let left = cloud.ask_all(lists.map(|kind| format!("{kind} list")).each_ref().map(String::as_str));
    for (kind, left) in lists.iter().zip(left) {
        // The external network existed before. Its subnet is not visible to the project.
        let left = left
            .as_array()
            .unwrap()
            .iter()
            .filter(|resource| resource["Name"] != "public")
            .count();
        assert_eq!(left, 0, "{kind}");
    }
}
