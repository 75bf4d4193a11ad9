//! Changes many attributes at once on real engines: the plan must show exactly these, and nothing
//! afterwards. `tests/simulation` does the same for every single attribute on simulated engines.

use std::collections::BTreeSet;
use std::time::Duration;

use hoist_test_support::{Project, docker, wait_for};
use serde_json::Value;

use crate::shared::projects::project;

/// `<A|B>` stands for A before the change, and for B afterwards.
const ONE_ENGINE: &str = "
services:
  web:
    image: busybox:latest
    command: [sleep, '<1000|1001>']
    environment: {MODE: '<1|2>', PASSWORD: '<one|two>'}
    hostname: <one|two>
    domainname: <one|two>.example
    user: '<0|root>'
    working_dir: </tmp|/var>
    labels: {tier: <front|back>}
    cap_add: [<NET_ADMIN|NET_RAW>]
    cap_drop: [<MKNOD|CHOWN>]
    cpus: <0.5|0.6>
    cpu_shares: <512|513>
    mem_limit: <64m|65m>
    mem_reservation: <32m|33m>
    pids_limit: <100|101>
    dns: [<1.1.1.1|1.1.1.2>]
    dns_search: [<one|two>.example]
    dns_opt: ['ndots:<1|2>']
    devices: ['/dev/null:/dev/<one|two>']
    extra_hosts: ['other:10.1.2.<3|4>']
    expose: ['<9000|9001>']
    group_add: ['<100|101>']
    healthcheck: {test: [CMD, 'true'], interval: <1s|2s>, timeout: <5s|6s>, retries: <3|4>, start_period: <1s|2s>}
    init: <true|false>
    logging: {driver: json-file, options: {max-size: <1m|2m>}}
    networks: {front: {aliases: [<www|web2>], ipv4_address: 10.213.77.<9|10>}}
    oom_score_adj: <100|101>
    ports: ['127.0.0.1:<18090|18091>:80']
    restart: <unless-stopped|always>
    security_opt: ['no-new-privileges:<true|false>']
    shm_size: <32m|33m>
    stdin_open: <true|false>
    tty: <true|false>
    stop_grace_period: <1s|2s>
    stop_signal: <SIGKILL|SIGTERM>
    sysctls: {net.ipv4.ip_forward: '<1|0>'}
    ulimits: {nofile: {soft: <1000|1001>, hard: <2000|2001>}}
    volumes: ['data:/<one|two>']
    configs: [{source: app, target: /etc/app.conf, mode: <0440|0400>}]
    post_start: [{command: ['true', '<1|2>']}]
networks:
  front: {ipam: {config: [{subnet: 10.213.77.0/24}]}, labels: {tier: <front|back>}}
volumes:
  data: {labels: {tier: <front|back>}}
configs: {app: {content: <one|two>}}
";

const ONE_ENGINE_CHANGES: &str = "
    cap_add cap_drop command configs[/etc/app.conf].content configs[/etc/app.conf].mode cpu_shares cpus devices
    dns dns_opt dns_search domainname environment.MODE environment.PASSWORD expose extra_hosts group_add
    healthcheck.interval healthcheck.retries healthcheck.start_period healthcheck.timeout hostname init
    labels.tier logging.options.max-size mem_limit mem_reservation networks.front.aliases
    networks.front.ipv4_address oom_score_adj pids_limit ports[80/tcp].published post_start restart security_opt
    shm_size stdin_open stop_grace_period stop_signal sysctls.net.ipv4.ip_forward tty ulimits[nofile].hard
    ulimits[nofile].soft user volumes[/one] volumes[/two] working_dir";

const POOL: &str = "
x-hosts: {lab: {count: 1, local: {image: hoist-test-host}}}
services:
  web:
    image: busybox:latest
    command: [sleep, '<1000|1001>']
    environment: {MODE: '<1|2>'}
    hostname: <one|two>
    labels: {tier: <front|back>}
    cap_add: [<NET_ADMIN|NET_RAW>]
    dns: [<1.1.1.1|1.1.1.2>]
    extra_hosts: ['other:10.1.2.<3|4>']
    group_add: ['<100|101>']
    healthcheck: {test: [CMD, 'true'], interval: <1s|2s>, retries: <3|4>}
    init: <true|false>
    logging: {driver: json-file, options: {max-size: <1m|2m>}}
    networks: {front: {aliases: [<www|web2>]}}
    ports: ['<18090|18091>:80']
    read_only: <true|false>
    shm_size: <32m|33m>
    stop_grace_period: <1s|2s>
    sysctls: {net.ipv4.ip_forward: '<1|0>'}
    ulimits: {nofile: {soft: <1000|1001>, hard: 2000}}
    volumes: ['data:/data', '/srv:/<one|two>:ro']
    configs: [{source: app, target: /etc/app.conf, mode: <0440|0400>}]
    deploy:
      labels: {tier: <front|back>}
      resources: {limits: {cpus: '<0.5|0.6>', memory: <64m|65m>, pids: <100|101>}, reservations: {memory: <32m|33m>}}
      restart_policy: {delay: <1s|2s>, max_attempts: <5|6>, window: <10s|11s>}
      update_config: {parallelism: <2|3>, monitor: <1s|2s>}
      rollback_config: {delay: <1s|2s>}
      placement: {constraints: [node.role == <manager|manager>], preferences: [{spread: node.labels.<a|b>}]}
  agent:
    image: busybox:latest
    command: [sleep, '1000']
    stop_grace_period: 1s
    deploy: {mode: <replicated|global>}
networks:
  front: {labels: {tier: front}}
volumes:
  data: {labels: {tier: front}}
configs: {app: {content: <one|two>, labels: {tier: front}}}
";

const POOL_CHANGES: &str = "
    cap_add command configs[/etc/app.conf].content configs[/etc/app.conf].mode deploy.labels.tier deploy.mode
    deploy.placement.preferences deploy.resources.limits.cpus deploy.resources.limits.memory
    deploy.resources.limits.pids deploy.resources.reservations.memory deploy.restart_policy.delay
    deploy.restart_policy.max_attempts deploy.restart_policy.window deploy.rollback_config.delay
    deploy.update_config.monitor deploy.update_config.parallelism dns environment.MODE extra_hosts group_add
    healthcheck.interval healthcheck.retries hostname init labels.tier logging.options.max-size
    networks.front.aliases ports[80/tcp].published read_only shm_size stop_grace_period
    sysctls.net.ipv4.ip_forward ulimits[nofile].soft volumes[/one] volumes[/two]";

/// Returns the file before or after the change.
fn side(template: &str, after: bool) -> String {
    let mut text = String::new();
    let mut rest = template;
    while let Some((plain, marked)) = rest.split_once('<') {
        let (values, next) = marked.split_once('>').unwrap();
        let (old, new) = values.split_once('|').unwrap();
        text.push_str(plain);
        text.push_str(if after { new } else { old });
        rest = next;
    }
    text + rest
}

/// Returns the attributes that differ, according to the plan.
pub fn shown(project: &Project) -> BTreeSet<String> {
    let plan = project.hoist_json(&["plan", "--format", "json"]);
    let of = |list: &str| plan[list].as_array().unwrap().clone();
    let objects = of("steps").into_iter().chain(of("notes"));
    let differences = objects.flat_map(|object| object["differences"].as_array().cloned().unwrap_or_default());
    differences
        .map(|difference| difference["path"].as_str().unwrap().to_owned())
        .collect()
}

fn change_all(project: &Project, template: &str, expected: &str) {
    project.hoist(&["up"]);
    assert_eq!(shown(project), BTreeSet::new());
    project.compose(&side(template, true));
    let expected: BTreeSet<String> = expected.split_whitespace().map(str::to_owned).collect();
    assert_eq!(shown(project), expected);
    let output = project.run(&["up", "--recreate-volumes"]).succeeds().output();
    assert!(!output.contains("did not apply"), "{output}");
    let left: Value = project.hoist_json(&["plan", "--format", "json"]);
    assert_eq!(left["steps"], serde_json::json!([]), "{left:#}");
}

#[test]
fn changed_attributes_on_one_engine_are_shown_and_applied() {
    let project = project("changes-one", &side(ONE_ENGINE, false));
    change_all(&project, ONE_ENGINE, ONE_ENGINE_CHANGES);
    // Someone changes the container and its networks.
    let container = &project.local_containers("web")[0];
    let name = container["Name"].as_str().unwrap().trim_start_matches('/');
    docker(&["update", "--cpu-shares", "99", name]);
    let network = container["NetworkSettings"]["Networks"]
        .as_object()
        .unwrap()
        .keys()
        .next()
        .unwrap();
    docker(&["network", "disconnect", network, name]);
    assert_eq!(
        shown(&project),
        ["cpu_shares", "networks.front"].map(str::to_owned).into()
    );
    project.hoist(&["up"]);
    assert_eq!(shown(&project), BTreeSet::new());
}

#[test]
fn changed_attributes_on_a_pool_are_shown_and_applied() {
    let project = project("changes-pool", &side(POOL, false));
    change_all(&project, POOL, POOL_CHANGES);
    let manager = &project.hosts()[0];
    let service = manager.docker(&[
        "service",
        "ls",
        "--quiet",
        "--filter",
        "label=com.docker.compose.service=web",
    ]);
    // The end of the update changes the service's version, and `docker service update` tries only once.
    wait_for("the end of the update", Duration::from_secs(60), || {
        let status = manager.docker(&[
            "service",
            "inspect",
            "--format",
            "{{json .UpdateStatus}}",
            service.trim(),
        ]);
        if status.contains(r#""State":"updating""#) {
            Err(status)
        } else {
            Ok(())
        }
    });
    let change = [
        "service",
        "update",
        "--quiet",
        "--env-add",
        "EXTRA=1",
        "--label-add",
        "tier=other",
        service.trim(),
    ];
    manager.docker(&change);
    assert_eq!(
        shown(&project),
        ["deploy.labels.tier", "environment.EXTRA"].map(str::to_owned).into()
    );
    project.hoist(&["up"]);
    assert_eq!(shown(&project), BTreeSet::new());
    // A changed network stops its users, and a changed volume needs consent.
    let changed = side(POOL, true).replace("  front: {labels: {tier: front}}", "  front: {labels: {tier: back}}");
    project.compose(&changed.replace("  data: {labels: {tier: front}}", "  data: {labels: {tier: back}}"));
    assert_eq!(shown(&project), ["labels.tier".to_owned()].into());
    project.hoist(&["up"]);
    let left = project.hoist_json(&["plan", "--format", "json"]);
    assert_eq!(
        (&left["steps"], left["notes"].as_array().unwrap().len()),
        (&serde_json::json!([]), 1),
        "{left:#}"
    );
    project.hoist(&["up", "--recreate-volumes"]);
    assert_eq!(shown(&project), BTreeSet::new());
}
