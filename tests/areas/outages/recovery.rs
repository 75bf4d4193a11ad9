//! Tests `recover` for a cluster without a majority, without any manager, and with an expired
//! manager certificate. Afterwards, all services run with their data.

use std::time::{Duration, SystemTime};

use hoist_test_support::{LocalHost, Project, docker, inside, wait_for};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

use crate::shared::managers::lengthen_log;
use crate::shared::projects::project;
use crate::shared::replicas::running;

pub const COMPOSE: &str = "
x-pool: {managers: 3}
x-hosts:
  lab: {count: 3, local: {image: hoist-test-host}}
x-tiny: &tiny
  image: busybox:latest
  stop_grace_period: 2s
services:
  store:
    <<: *tiny
    command: [sh, -c, \"trap 'exit 0' TERM; echo started >> /data/log; tail -f /dev/null & wait\"]
    volumes: [data:/data]
    secrets: [token]
    deploy: {placement: {constraints: [node.hostname == lab-1]}}
  page:
    <<: *tiny
    command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
    deploy: {replicas: 3}
volumes: {data: {}}
secrets: {token: {file: ./token}}
";

#[test]
fn recover_restores_services_and_data() {
    let project = project("recovery", COMPOSE);
    project.write("token", "secret");
    project.hoist(&["up"]);
    let starts = assert_all_services_run(&project, 0);
    let hosts = project.hosts();
    lengthen_log(&hosts[0], project.folder());
    assert!(project.run(&["recover", "--yes"]).stderr.contains("nothing to recover"));

    // Two of three managers are lost.
    delete_hosts(&hosts[1..]);
    let shown = recover_output(&project, "lab-1 (manager");
    assert!(shown.contains("lab-1: become the only manager"), "{shown}");
    project.run(&["up"]).exits(35);
    project.hoist(&["recover", "--yes"]);
    let starts = assert_all_services_run(&project, starts);
    assert_eq!(managers(&project), 3);
    assert!(project.hoist(&["history"]).contains("applied"));

    // The only manager was off for so long that its certificate expired.
    let one_manager = COMPOSE.replace("managers: 3", "managers: 1");
    project.compose(&one_manager);
    project.hoist(&["up"]);
    assert_eq!(managers(&project), 1);
    expire_certificate(&project, &project.hosts()[0]);
    assert!(project.hoist(&["hosts", "ls"]).contains("certificate expired"));
    project.run(&["up"]).exits(35);
    let shown = recover_output(&project, "lab-1 (its cluster certificate has expired)");
    assert!(shown.contains("restart the engine"), "{shown}");
    project.hoist(&["recover", "--yes"]);
    let starts = assert_all_services_run(&project, starts);

    // The only manager is lost with the cluster's state. The volume is on another host.
    project.compose(&one_manager.replace("== lab-1", "== lab-2"));
    project.hoist(&["volumes", "move", "data", "lab-2"]);
    delete_hosts(&project.hosts()[..1]);
    let shown = recover_output(&project, "lab-2 (worker)");
    assert!(shown.contains("create a new cluster"), "{shown}");
    project.run(&["up"]).exits(35);
    project.hoist(&["recover", "--yes"]);
    assert_all_services_run(&project, starts);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
}

fn delete_hosts(hosts: &[LocalHost]) {
    for host in hosts {
        docker(&["rm", "--force", "--volumes", &host.id]);
    }
}

/// Returns the output of `recover` as soon as it contains `expected`. The remaining managers need
/// time to notice the loss.
fn recover_output(project: &Project, expected: &str) -> String {
    let attempt = || {
        let shown = project.hoist(&["recover"]);
        if shown.contains(expected) {
            Ok(shown)
        } else {
            // Each attempt is printed, and the managers need 10 to 20 s.
            std::thread::sleep(Duration::from_secs(2));
            Err(shown)
        }
    };
    wait_for("the steps", Duration::from_secs(60), attempt).0
}

/// Asserts that all services run, and that `store` started again on the same volume. Returns how
/// often it has started.
pub fn assert_all_services_run(project: &Project, starts_before: usize) -> usize {
    let hosts = project.hosts();
    assert_eq!(hosts.len(), 3);
    // While a host does not answer, the cluster starts its replicas elsewhere, and stops the surplus
    // when the host is back. A pinned replica gets its successor then, on the same host.
    let surplus = || match (running(&hosts, "page"), running(&hosts, "store")) {
        (3, 1) => Ok(()),
        counts => Err(format!("{counts:?} replicas run")),
    };
    assert!(running(&hosts, "page") >= 3 && running(&hosts, "store") >= 1);
    wait_for("surplus replicas to stop", Duration::from_secs(30), surplus);
    let stores = hosts.iter().flat_map(|host| {
        let found = host.running("store");
        found
            .into_iter()
            .map(|id| host.docker(&["exec", &id, "sh", "-c", "cat /run/secrets/token /data/log"]))
    });
    let stores: Vec<String> = stores.collect();
    let [log] = &stores[..] else { panic!("{stores:?}") };
    assert!(log.starts_with("secret"), "{log}");
    let starts = log.matches("started").count();
    assert!(starts > starts_before, "{log}");
    starts
}

fn managers(project: &Project) -> usize {
    let listed = project.hoist_json(&["hosts", "ls", "--format", "json"]);
    let roles = listed.as_array().unwrap().iter().map(|row| row["role"].to_string());
    roles.filter(|role| role.contains("manager")).count()
}

/// Gives the engine of the only manager an expired cluster certificate, as if it had been off for
/// months.
fn expire_certificate(project: &Project, host: &LocalHost) {
    let day = Duration::from_secs(24 * 60 * 60);
    let valid = |from: u32, until: i32| {
        let mut parameters = CertificateParams::default();
        parameters.not_before = (SystemTime::now() - day * from).into();
        parameters.not_after = match u32::try_from(until) {
            Ok(days) => SystemTime::now() + day * days,
            Err(_) => SystemTime::now() - day * until.unsigned_abs(),
        }
        .into();
        parameters
    };
    let ca_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut ca = valid(900, 900);
    ca.distinguished_name.push(DnType::CommonName, "swarm-ca");
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let ca_certificate = ca.self_signed(&ca_key).unwrap().pem();
    project.write("ca.pem", &ca_certificate);
    project.write("ca-key.pem", &ca_key.serialize_pem());
    let file = |name: &str| project.folder().join(name).to_str().unwrap().to_owned();
    let (certificate, key) = (file("ca.pem"), file("ca-key.pem"));
    host.docker(&[
        "swarm",
        "ca",
        "--rotate",
        "--quiet",
        "--ca-cert",
        &certificate,
        "--ca-key",
        &key,
    ]);

    let info = host.docker(&["info", "--format", "{{.Swarm.Cluster.ID}} {{.Swarm.NodeID}}"]);
    let (cluster, node) = info.split_once(' ').unwrap();
    let mut expired = valid(100, -10);
    for (part, value) in [
        (DnType::OrganizationName, cluster),
        (DnType::OrganizationalUnitName, "swarm-manager"),
        (DnType::CommonName, node),
    ] {
        expired.distinguished_name.push(part, value);
    }
    let names = ["swarm-manager", node, "swarm-ca"].map(|name| rcgen::SanType::DnsName(name.try_into().unwrap()));
    expired.subject_alt_names = names.to_vec();
    let node_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let issuer = Issuer::from_params(&ca, &ca_key);
    let certificate = expired.signed_by(&node_key, &issuer).unwrap().pem() + &ca_certificate;
    project.write("node.pem", &certificate);
    project.write("node-key.pem", &node_key.serialize_pem());
    for name in ["node.pem", "node-key.pem"] {
        docker(&["cp", &file(name), &format!("{}:/root/{name}", host.id)]);
    }
    // Keep the PEM headers of the former key: one of them contains the key that encrypts the Raft
    // log.
    let script = "
set -e
systemctl stop docker.socket docker-tcp.socket docker.service
cd /var/lib/docker/swarm/certificates
{
  head -n 1 /root/node-key.pem
  sed -n '/^[a-z-]*: /p' swarm-node.key
  echo
  tail -n +2 /root/node-key.pem
} >/root/key
cat /root/key >swarm-node.key
cat /root/node.pem >swarm-node.crt
systemctl reset-failed docker.service
systemctl start docker.socket docker-tcp.socket docker.service
";
    inside(&host.id, script);
}
