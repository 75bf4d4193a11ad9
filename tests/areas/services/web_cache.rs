//! Runs `compose-examples/web-cache` on three local hosts, from the first `up` to the removal
//! of the hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use hoist::bootstrap::CertificateStore;
use hoist_engine::{ClientIdentity, Endpoint, Engine};
use hoist_test_support::{LocalHost, Project, Running, docker, get, json, pool_resources, wait_for};
use serde_json::Value;

use crate::shared::projects::empty_project;
use crate::shared::replicas;

const SERVICES: [&str; 3] = ["memcached", "redis", "web"];

/// The state of a service: its version in the cluster, and its containers on all hosts.
#[derive(Debug, Clone, PartialEq)]
struct ServiceState {
    version: u64,
    containers: BTreeSet<String>,
}

fn services(project: &Project) -> BTreeMap<String, ServiceState> {
    let hosts = project.hosts();
    let one = |service: &str| {
        let inspected = hosts[0].inspect("service", &format!("{}_{service}", project.name));
        let state = ServiceState {
            version: inspected["Version"]["Index"].as_u64().unwrap(),
            containers: hosts.iter().flat_map(|host| host.running(service)).collect(),
        };
        (service.to_owned(), state)
    };
    SERVICES.into_iter().map(one).collect()
}

/// Number of answered page requests since the last [`Follower`] ended.
static ANSWERED: AtomicUsize = AtomicUsize::new(0);

/// Requests the page from each host. Hosts without a replica do not answer and are omitted.
fn answers(project: &Project) -> BTreeMap<String, Value> {
    let asked = project.hosts().into_iter().filter_map(|host| {
        let body = get(&format!("{}:8080", host.address), "/counter").ok()?;
        ANSWERED.fetch_add(1, Ordering::Relaxed);
        Some((host.name, json(&body)))
    });
    asked.collect()
}

fn visits(answers: &BTreeMap<String, Value>) -> u64 {
    answers
        .values()
        .map(|answer| answer["visits"].as_u64().unwrap())
        .max()
        .unwrap()
}

fn host_of(project: &Project, service: &str) -> String {
    let mut hosts = project.hosts();
    hosts.retain(|host| !host.running(service).is_empty());
    assert_eq!(hosts.len(), 1, "{service} runs on {hosts:?}");
    hosts[0].name.clone()
}

#[test]
fn up_deploys_example_to_three_local_hosts() {
    let project = empty_project("web");
    project.copy_folder(&Path::new(env!("CARGO_MANIFEST_DIR")).join("compose-examples/web-cache"));

    // A dry run prints the plan and changes nothing.
    let plan = project.hoist(&["up", "--dry-run"]);
    for part in ["lab-1", "lab-3", "redis", "to create"] {
        assert!(plan.contains(part), "{plan}");
    }
    assert_eq!(pool_resources(&project.name), [""; 0]);
    assert!(!project.keys().exists());

    let began = Instant::now();
    project.hoist(&["up"]);
    println!("first up: {:.1?}", began.elapsed());
    replicas_run_on_three_joined_hosts(&project);
    engines_reject_clients_without_certificate(&project);
    commands_list_running_replicas(&project);

    // Both replicas use the same counter.
    let first = answers(&project);
    let names: BTreeSet<&str> = first.values().filter_map(|answer| answer["replica"].as_str()).collect();
    assert_eq!((first.len(), names.len()), (2, 2), "{first:?}");
    assert!(first.values().all(|answer| answer["version"] == "1"), "{first:?}");
    let second = answers(&project);
    assert!(visits(&second) > visits(&first), "{first:?} {second:?}");
    logs_contain_requests(&project);

    let follower = Follower::start(&project);
    second_up_changes_nothing(&project);
    changed_image_updates_only_its_service(&project);
    scale_adds_and_removes_replicas(&project);
    data_survives_down_and_up(&project, follower);
    let follower = Follower::start(&project);
    replicas_of_lost_host_run_elsewhere(&project);

    project.hoist(&["down", "-v", "--hosts"]);
    follower.assert_all_requests_logged();
    assert_eq!(pool_resources(&project.name), [""; 0]);
}

fn replicas_run_on_three_joined_hosts(project: &Project) {
    let hosts = project.hosts();
    assert_eq!(hosts.len(), 3);
    assert_eq!(SERVICES.map(|service| replicas::running(&hosts, service)), [1, 1, 2]);
    for (host, service) in hosts.iter().flat_map(|host| SERVICES.map(|service| (host, service))) {
        for container in host.containers(service) {
            assert_eq!(container["State"]["Health"]["Status"], "healthy");
            let labels = &container["Config"]["Labels"];
            assert_eq!(labels["com.docker.compose.project"], project.name.as_str());
            assert_eq!(labels["com.docker.stack.namespace"], project.name.as_str());
            assert_eq!(labels["com.docker.compose.service"], service);
        }
    }

    let nodes = hosts[0].docker(&["node", "ls", "--format", "{{json .}}"]);
    let nodes: Vec<Value> = nodes.lines().map(json).collect();
    assert_eq!(nodes.len(), 3);
    for node in &nodes {
        assert_eq!(
            (&node["Status"], &node["Availability"]),
            (&"Ready".into(), &"Active".into()),
            "{node}"
        );
        let name = node["Hostname"].as_str().unwrap();
        let labels = hosts[0].inspect("node", name)["Spec"]["Labels"].clone();
        assert_eq!(labels["dev.hoist.host"], name);
        assert_eq!(labels["dev.hoist.pool"], project.name.as_str());
        assert_eq!(labels["dev.hoist.group"], "lab");
    }
    let heartbeat = hosts[1].docker(&["info", "--format", "{{.Swarm.Cluster.Spec.Dispatcher.HeartbeatPeriod}}"]);
    assert_eq!(heartbeat, "2s");
    let service = hosts[0].inspect("service", &format!("{}_web", project.name));
    assert_eq!(
        service["Spec"]["Labels"]["com.docker.stack.namespace"],
        project.name.as_str()
    );
}

fn engines_reject_clients_without_certificate(project: &Project) {
    let read = |name: &str| std::fs::read_to_string(project.keys().join(name)).unwrap();
    let own = ClientIdentity {
        ca: read("ca.pem"),
        certificate: read("cert.pem"),
        key: read("key.pem"),
    };
    let (foreign, no_certificate) = (foreign_identity(), (String::new(), String::new()));
    let pings = |endpoint: Endpoint| {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async { Engine::new("x", &endpoint).unwrap().ping().await.is_ok() })
    };
    for host in project.hosts() {
        let tls = |(certificate, key): (String, String)| Endpoint::Tls {
            address: host.address.clone(),
            port: 2376,
            identity: Arc::new(ClientIdentity {
                ca: own.ca.clone(),
                certificate,
                key,
            }),
        };
        let plain = |port| Endpoint::Tcp {
            address: host.address.clone(),
            port,
        };
        assert!(pings(tls((own.certificate.clone(), own.key.clone()))));
        assert!(
            !pings(tls(no_certificate.clone())),
            "{}: without a certificate",
            host.name
        );
        assert!(!pings(tls(foreign.clone())), "{}: certificate of another CA", host.name);
        assert!(!pings(plain(2376)) && !pings(plain(2375)), "{}: plaintext", host.name);
    }
}

/// Returns the certificate and key of a client of another pool.
fn foreign_identity() -> (String, String) {
    let state = tempfile::tempdir().unwrap();
    let certificate_store = CertificateStore::new(state.path(), "foreign", "ann", Default::default());
    let identity = certificate_store.trust_or_create().unwrap().current_identity().unwrap();
    (identity.certificate.clone(), identity.key.clone())
}

fn commands_list_running_replicas(project: &Project) {
    let hosts = project.hosts();
    let mut shown: Vec<(String, String)> = Vec::new();
    for replica in project.ps(&[]) {
        assert_eq!(
            (&replica["State"], &replica["Health"]),
            (&"running".into(), &"healthy".into()),
            "{replica}"
        );
        shown.push((
            replica["Service"].as_str().unwrap().into(),
            replica["Host"].as_str().unwrap().into(),
        ));
    }
    let mut expected: Vec<(String, String)> = Vec::new();
    for (service, host) in SERVICES
        .into_iter()
        .flat_map(|service| hosts.iter().map(move |host| (service, host)))
    {
        expected.extend(
            host.running(service)
                .iter()
                .map(|_| (service.to_owned(), host.name.clone())),
        );
    }
    shown.sort();
    assert_eq!(shown, expected);

    let listed = project.hoist_json(&["hosts", "ls", "--format", "json"]);
    let rows = listed.as_array().unwrap();
    assert_eq!(rows.len(), 3);
    for (row, host) in rows.iter().zip(&hosts) {
        assert_eq!(
            (&row["name"], &row["address"]),
            (&host.name.as_str().into(), &host.address.as_str().into())
        );
        assert_eq!(row["state"], "ready");
        assert_eq!(
            row["engine_version"],
            host.docker(&["version", "--format", "{{.Server.Version}}"])
        );
    }
    assert_eq!(project.hoist(&["hosts", "ssh", "lab-2", "--", "hostname"]), "lab-2\n");
    assert_eq!(project.hoist(&["config", "-q"]), "");
    assert!(project.hoist(&["config"]).contains("redis-data"));
    assert!(project.hoist(&["version"]).contains(env!("CARGO_PKG_VERSION")));
}

fn logs_contain_requests(project: &Project) {
    // Engines deliver log lines with a delay.
    wait_for("a line of each replica", Duration::from_secs(15), || {
        let logs = project.hoist(&["logs", "web"]);
        let with = |replica: &str| {
            logs.lines()
                .any(|line| line.contains(replica) && line.contains("GET /counter"))
        };
        if with("web.1") && with("web.2") {
            Ok(())
        } else {
            Err(logs)
        }
    });
}

fn second_up_changes_nothing(project: &Project) {
    let before = services(project);
    let began = Instant::now();
    project.hoist(&["up"]);
    println!("up with nothing to do: {:.3?}", began.elapsed());
    assert_eq!(services(project), before);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
}

fn changed_image_updates_only_its_service(project: &Project) {
    let before = services(project);
    project.run_with(&[("WEB_VERSION", "2")], &["up", "--build"]).succeeds();
    let after = services(project);
    assert_eq!(after["redis"], before["redis"]);
    assert_eq!(after["memcached"], before["memcached"]);
    assert_ne!(after["web"].version, before["web"].version);
    assert!(after["web"].containers.is_disjoint(&before["web"].containers));
    let now = answers(project);
    assert_eq!(now.len(), 2);
    assert!(now.values().all(|answer| answer["version"] == "2"), "{now:?}");

    // Return to the first image, which the hosts still have.
    project.hoist(&["up"]);
    assert!(answers(project).values().all(|answer| answer["version"] == "1"));
    assert_eq!(services(project)["redis"], before["redis"]);
}

fn scale_adds_and_removes_replicas(project: &Project) {
    let before = services(project);
    project.hoist(&["scale", "web=3"]);
    assert_eq!(answers(project).len(), 3);
    let more = services(project);
    assert!(more["web"].containers.is_superset(&before["web"].containers));
    project.hoist(&["scale", "web=2"]);
    wait_for("one replica less", Duration::from_secs(20), || {
        match answers(project).len() {
            2 => Ok(()),
            other => Err(format!("{other} answer")),
        }
    });
    let after = services(project);
    assert_eq!(
        (&after["redis"], &after["memcached"]),
        (&before["redis"], &before["memcached"])
    );
}

/// A running `hoist logs --follow`. It follows new replicas and ends when no replica is left.
struct Follower(Running);

impl Follower {
    fn start(project: &Project) -> Follower {
        Follower(Running::start(&mut project.command(&["logs", "--follow", "web"])))
    }

    /// Waits until all replicas have stopped. Asserts that the log has one line for each request,
    /// and returns the log.
    fn assert_all_requests_logged(self) -> String {
        // The logs are removed with the replicas, so the next follower starts at zero.
        let answered = ANSWERED.swap(0, Ordering::Relaxed);
        let logs = self.0.wait().succeeds().stdout.clone();
        let requests = logs
            .lines()
            .filter(|line| line.contains("GET /counter") && line.contains("\" 200 "));
        assert_eq!(requests.count(), answered, "{logs}");
        logs
    }
}

fn data_survives_down_and_up(project: &Project, follower: Follower) {
    let data_host = host_of(project, "redis");
    let before = visits(&answers(project));
    let volumes = project.hoist_json(&["volumes", "ls", "--format", "json"]);
    assert_eq!(volumes[0]["volume"], "redis-data");
    assert_eq!(volumes[0]["host"], data_host.as_str());
    assert_eq!(volumes[0]["services"], serde_json::json!(["redis"]));
    project.hoist(&["down"]);
    let logs = follower.assert_all_requests_logged();
    assert!(logs.lines().any(|line| line.starts_with("web.3 ")), "{logs}");
    let hosts = project.hosts();
    assert_eq!(hosts[0].docker(&["service", "ls", "--quiet"]), "");
    let volume = format!("{}_redis-data", project.name);
    for host in &hosts {
        let label = format!("label=com.docker.compose.project={}", project.name);
        // Each engine removes the containers of the stopped replicas after a while.
        let containers = || host.docker(&["ps", "--all", "--filter", &label, "--format", "{{.Names}} {{.Status}}"]);
        wait_for("no container", Duration::from_secs(20), || match containers() {
            none if none.is_empty() => Ok(()),
            some => Err(some),
        });
        assert_eq!(host.docker(&["network", "ls", "--quiet", "--filter", &label]), "");
        let volumes = host.docker(&["volume", "ls", "--format", "{{.Name}}", "--filter", &label]);
        assert_eq!(volumes == volume, host.name == data_host, "{}: {volumes}", host.name);
    }
    project.hoist(&["up"]);
    assert_eq!(host_of(project, "redis"), data_host);
    assert!(visits(&answers(project)) > before);
}

/// Kills a host, and prints the time until its replicas run on other hosts. This takes about 10
/// seconds, or longer on a busy machine.
///
/// If the host was the leader, the other managers first need 10 to 20 seconds to elect a new one.
/// Then they check which nodes still answer.
fn replicas_of_lost_host_run_elsewhere(project: &Project) {
    let pinned = host_of(project, "redis");
    let before = visits(&answers(project));
    let hosts = project.hosts();
    let managers = hosts[0].docker(&["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"]);
    let leads = |host: &LocalHost| managers.lines().any(|line| line == format!("{} Leader", host.name));
    let mut candidates: Vec<&LocalHost> = hosts
        .iter()
        .filter(|host| host.name != pinned && !host.running("web").is_empty())
        .collect();
    candidates.sort_by_key(|host| leads(host));
    let chosen = candidates.first().expect("a replica of web on a host without the data");
    let limit = Duration::from_secs(if leads(chosen) { 90 } else { 30 });
    println!("lost host: {}, leader: {}", chosen.name, leads(chosen));
    let name = chosen.name.clone();
    let (lost, left): (Vec<LocalHost>, Vec<LocalHost>) = hosts.into_iter().partition(|host| host.name == name);
    docker(&["kill", &lost[0].id]);
    let (_, took) = wait_for("the replicas elsewhere", limit, || {
        let counts = SERVICES.map(|service| replicas::running(&left, service));
        if counts == [1, 1, 2] {
            Ok(())
        } else {
            Err(format!("{counts:?}"))
        }
    });
    println!("a lost host's replicas run elsewhere: {took:.1?}");
    let rows = project.hoist_json(&["hosts", "ls", "--format", "json"]);
    let row = rows
        .as_array()
        .unwrap()
        .iter()
        .find(|row| row["name"] == lost[0].name.as_str())
        .unwrap();
    assert_eq!(row["state"], "stopped");

    project.hoist(&["up"]);
    let state = docker(&["inspect", "--format", "{{.State.Running}}", &lost[0].id]);
    assert_eq!(state, "true");
    let ready = left[0].docker(&["node", "ls", "--format", "{{.Status}}"]);
    assert_eq!(ready, "Ready\nReady\nReady");
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    let counts = SERVICES.map(|service| replicas::running(&project.hosts(), service));
    assert_eq!(counts, [1, 1, 2]);
    assert!(visits(&answers(project)) > before);
}
