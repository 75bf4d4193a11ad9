//! Tests failures of services on a pool of local hosts, and interruptions of `up` with new hosts.

use hoist_test_support::{CommandResult, Project, inside};

use super::project;

/// Writes the Compose file of one of several projects on the same pool.
fn compose(project: &mut Project, name: &str, services: &str) {
    compose_on("{image: hoist-test-host}", project, name, services);
}

/// Writes a Compose file whose hosts have these `local` settings.
fn compose_on(local: &str, project: &mut Project, name: &str, services: &str) {
    let pool = project.name.clone();
    project.set("COMPOSE_PROJECT_NAME", &format!("{pool}-{name}"));
    project.compose(&format!(
        "x-pool: {{name: {pool}, networks: 10.64.0.0/16}}\nx-hosts:\n  lab:\n    count: 2\n    local: {local}\nservices:\n{services}"
    ));
}

fn host(project: &Project, number: u32) -> String {
    format!("hoist-{}-lab-{number}", project.name)
}

/// Lists the running and desired replicas of each service of a project, according to the cluster.
fn replicas(project: &Project, name: &str) -> String {
    let list = format!(
        "docker service ls --filter label=com.docker.stack.namespace={}-{name} --format '{{{{.Name}}}} {{{{.Replicas}}}}' | sort",
        project.name
    );
    inside(&host(project, 1), &list)
        .replace(&format!("{}-{name}_", project.name), "")
        .replace('\n', ", ")
}

/// Shortens the pause between restarts, because Hoist reports a failure only after three attempts.
const QUICK: &str = "deploy: {restart_policy: {delay: 100ms}}";
const RUNS: &str = "image: busybox, init: true, command: [sleep, '1000']";

/// Runs `up` with a faulty service and checks the error. Then runs `up` with the corrected file,
/// which must succeed, and removes the project.
#[track_caller]
fn check_fault(
    project: &mut Project,
    name: &str,
    faulty: &str,
    code: i32,
    words: &[&str],
    corrected: &str,
    expected: &str,
) -> CommandResult {
    compose(project, name, faulty);
    let result = project.run(&["up"]);
    result.fails(code, words);
    compose(project, name, corrected);
    project.run(&["up"]).succeeds();
    assert_eq!(replicas(project, name), expected, "{name}");
    project.run(&["down"]).succeeds();
    assert_eq!(replicas(project, name), "", "{name}");
    result
}

#[test]
fn service_faults_are_reported_and_fixed_by_next_up() {
    let mut project = project("pool");
    let running = format!("  web: {{{RUNS}}}\n");

    // The first `up` also creates the hosts.
    let result = check_fault(
        &mut project,
        "exits",
        "  web: {image: busybox, command: [sh, -c, 'echo opening the data; echo no such disk >&2; exit 3']}\n",
        32,
        &[
            "error: service `web`: a replica on `lab-",
            "exited with code 3",
            "| opening the data",
            "| no such disk",
            "hint: see `hoist logs web`",
        ],
        &running,
        "web 1/1",
    );
    assert_eq!(result.stderr.matches("no such disk").count(), 1, "{}", result.stderr);

    check_fault(
        &mut project,
        "program",
        &format!("  web: {{image: busybox, command: [nosuchprogram], {QUICK}}}\n"),
        32,
        &[
            "error: service `web`: a replica on `lab-",
            "cannot start: ",
            "\"nosuchprogram\"",
            "hint: ",
        ],
        &running,
        "web 1/1",
    );

    check_fault(
        &mut project,
        "health",
        &format!(
            "  web: {{{RUNS}, {QUICK}, healthcheck: {{test: 'echo the port is closed; exit 7', interval: 300ms, retries: 1}}}}\n"
        ),
        34,
        &[
            "error: service `web` is not healthy",
            "healthcheck: exit code 7: the port is closed",
            "hint: ",
        ],
        &running,
        "web 1/1",
    );

    check_fault(
        &mut project,
        "image",
        &format!("  db: {{image: 'localhost:1/no/such:1'}}\n  web: {{{RUNS}}}\n"),
        30,
        &[
            "error: the image `localhost:1/no/such:1` of service `db` cannot be pulled: ",
            "hint: check the name",
        ],
        &format!("  db: {{{RUNS}}}\n  web: {{{RUNS}}}\n"),
        "db 1/1, web 1/1",
    );

    // `sshd` on the hosts already uses port 22.
    let result = check_fault(
        &mut project,
        "port",
        &format!("  web: {{{RUNS}, ports: ['22:80'], {QUICK}}}\n"),
        33,
        &[
            "error: service `web`: port 22/tcp is already in use by program `",
            " on lab-2",
            "hint: stop the program that uses the port",
        ],
        &format!("  web: {{{RUNS}, ports: ['2222:80']}}\n"),
        "web 1/1",
    );
    assert!(!result.error().contains("endpoint"), "{}", result.stderr);

    check_fault(
        &mut project,
        "oneshot",
        "  migrate: {image: busybox, restart: 'no', command: [sh, -c, 'echo no table; exit 4']}\n  \
         web: {image: busybox, init: true, command: [sleep, '1000'], depends_on: {migrate: {condition: service_completed_successfully}}}\n",
        32,
        &[
            "error: service `migrate` did not complete: a replica on `lab-",
            "exited with code 4",
            "| no table",
            "skipped, because a required step failed: service `web`",
        ],
        "  migrate: {image: busybox, restart: 'no', command: ['true']}\n  \
         web: {image: busybox, init: true, command: [sleep, '1000'], depends_on: {migrate: {condition: service_completed_successfully}}}\n",
        "migrate 0/1, web 1/1",
    );

    // The plan rejects services that no host can run, before Hoist creates anything.
    let subnet =
        |subnet: &str| format!("  web: {{{RUNS}}}\nnetworks: {{default: {{ipam: {{config: [subnet: {subnet}]}}}}}}\n");
    let pool = project.name.clone();
    for (services, words) in [
        (
            format!(
                "  web: {{{RUNS}, ports: [{{target: 80, published: 8080, mode: host}}], deploy: {{replicas: 3}}}}\n"
            ),
            &[
                "service `web`: each of its 3 replicas publishes host port 8080, but the service fits only 2 hosts",
                "hint: ",
            ][..],
        ),
        (
            format!("  web: {{{RUNS}, deploy: {{placement: {{constraints: [node.labels.disk == ssd]}}}}}}\n"),
            &[
                "service `web` fits no host: lab-1 (`node.labels.disk == ssd` is not met), lab-2",
                "compose.yaml:7:84",
                "hint: change `deploy.placement.constraints`",
            ],
        ),
        (
            format!(
                "  web: {{{RUNS}, networks: [front]}}\nnetworks: {{front: {{external: true, name: {pool}-front}}}}\n"
            ),
            &["network {pool}-front declared as external", "hint: create it first"],
        ),
        (subnet("10.64.0.0/20"), &["overlaps network `ingress` (10.64.0.0/24)"]),
    ] {
        compose(&mut project, "plan", &services);
        let words: Vec<String> = words.iter().map(|text| text.replace("{pool}", &pool)).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        project.run(&["up"]).fails(12, &words);
        assert_eq!(replicas(&project, "plan"), "");
    }

    inside(&host(&project, 2), "ip route add 10.99.0.0/16 dev lo");
    compose(&mut project, "plan", &subnet("10.99.1.0/24"));
    let plan = project.hoist(&["plan"]);
    assert!(plan.contains("overlaps the route to 10.99.0.0/16 on lab-2"), "{plan}");

    let secret = format!("  web: {{{RUNS}, secrets: [token]}}\nsecrets:\n  token: {{environment: HOIST_TEST_TOKEN}}\n");
    compose(&mut project, "secret", &secret);
    project
        .run(&["up"])
        .fails(9, &["secret `token`", "`HOIST_TEST_TOKEN` is not set", "hint: "]);
    project.set("HOIST_TEST_TOKEN", "hush-3f9c1");
    let result = project.run(&["--progress", "json", "up"]);
    result.succeeds();
    let shown = inside(
        &host(&project, 1),
        "docker service ls -q | xargs docker service inspect; docker secret ls -q | xargs docker secret inspect; \
         docker config ls -q | xargs -r docker config inspect",
    );
    for text in [&result.stderr, &result.stdout, &shown] {
        assert!(!text.contains("hush-3f9c1"), "{text}");
    }
    assert_eq!(replicas(&project, "secret"), "web 1/1");

    // The engine of one host does not answer.
    inside(
        &host(&project, 2),
        "iptables -I INPUT -p tcp --dport 2376 -j REJECT --reject-with tcp-reset",
    );
    project.run(&["ps"]).fails(35, &["lab-2", "hint: "]);
    inside(
        &host(&project, 2),
        "iptables -D INPUT -p tcp --dport 2376 -j REJECT --reject-with tcp-reset",
    );
    project.run(&["ps"]).succeeds();

    // The only manager does not answer, as after a power failure. Every command reports this, and
    // none plans a new cluster.
    let block_traffic = |action: &str| {
        for rule in ["INPUT ! -i lo", "OUTPUT ! -o lo"] {
            inside(&host(&project, 1), &format!("iptables -{action} {rule} -j DROP"));
        }
    };
    block_traffic("I");
    let leaderless = "the cluster of pool `pool` has no leader: lab-1 (no answer), lab-2 (worker)"
        .replace("`pool`", &format!("`{pool}`"));
    project.run(&["plan"]).fails(35, &[&leaderless, "hint: "]);
    project.run(&["ps"]).fails(35, &[&leaderless]);
    let result = project.run(&["hosts", "ls"]);
    result.succeeds();
    assert!(result.stderr.contains(&leaderless), "{}", result.stderr);
    assert!(
        result.stdout.contains("no answer") && !result.stdout.contains("not joined"),
        "{}",
        result.stdout
    );
    block_traffic("D");
    project.run(&["down", "--hosts"]).succeeds();
}

#[test]
fn interrupted_up_is_completed_by_next_up() {
    let mut project = project("signals");
    // These hosts have no Docker yet, because the installation is interrupted too.
    compose_on(
        "{bare: true}",
        &mut project,
        "any",
        &format!(
            "  db: {{{RUNS}, healthcheck: {{test: 'sleep 2', interval: 500ms, timeout: 10s}}}}\n  web: {{{RUNS}, depends_on: {{db: {{condition: service_healthy}}}}}}\n"
        ),
    );
    for (moment, signal, unfinished) in [
        ("creating", "-INT", "the hosts"),
        ("waiting for SSH", "-TERM", "the hosts"),
        ("installing Docker", "-INT", "the hosts"),
        ("starting Docker", "-INT", "the hosts"),
        ("joining the cluster", "-INT", "the cluster"),
        ("service db", "-INT", "service `web`"),
        ("0 of 1 running", "-INT", "service `db`"),
    ] {
        let result = project.signal_when(moment, signal, &["up"]);
        result.fails(
            130,
            &[
                "error: interrupted; unfinished: ",
                unfinished,
                "hint: run the same command again",
            ],
        );
    }
    project.run(&["up"]).succeeds();
    assert_eq!(replicas(&project, "any"), "db 1/1, web 1/1");
    assert_eq!(
        inside(&host(&project, 1), "docker node ls --format '{{.Status}}'"),
        "Ready\nReady"
    );
    let again = project.run(&["up"]);
    assert!(
        again.succeeds().stderr.contains("nothing to change"),
        "{}",
        again.stderr
    );
    project.run(&["down", "--hosts"]).succeeds();
}
