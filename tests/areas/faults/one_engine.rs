//! Tests failures of services on a single engine, without `x-hosts`.

use hoist_test_support::docker;

use super::project;

/// Lists the service and state of each container of a project, sorted by service.
fn containers(project: &str) -> String {
    let filter = format!("label=com.docker.compose.project={project}");
    let listed = docker(&[
        "ps",
        "--all",
        "--filter",
        &filter,
        "--format",
        "{{.Label \"com.docker.compose.service\"}} {{.State}}",
    ]);
    let mut lines: Vec<&str> = listed.lines().collect();
    lines.sort_unstable();
    lines.join(", ")
}

const RUNS: &str = "{image: busybox, init: true, command: [sleep, '1000']}";

#[test]
fn exited_container_shows_logs_and_blocks_dependents() {
    let project = project("exits");
    let waits = "  web: {image: busybox, init: true, command: [sleep, '1000'], depends_on: [db]}\n";
    project.compose(&format!(
        "services:\n  db: {{image: busybox, command: [sh, -c, 'echo opening the data; echo no such disk >&2; exit 3']}}\n{waits}"
    ));
    let result = project.run(&["up"]);
    result.fails(
        32,
        &[
            "error: service `db`: its container exited with code 3",
            "| opening the data",
            "| no such disk",
            "hint: see `hoist logs db`",
            "skipped, because a required step failed: service `web`",
        ],
    );
    assert!(!result.stdout.contains("opening"), "{}", result.stdout);
    assert_eq!(containers(&project.name), "db exited");
    // The error shows the log lines once, and the progress output does not repeat them.
    assert_eq!(result.stderr.matches("no such disk").count(), 1, "{}", result.stderr);

    project.compose(&format!("services:\n  db: {RUNS}\n{waits}"));
    project.run(&["up"]).succeeds();
    assert_eq!(containers(&project.name), "db running, web running");
}

#[test]
fn restart_loop_is_reported_as_error() {
    let project = project("restarts");
    project.compose("services:\n  db: {image: busybox, restart: always, command: [sh, -c, 'exit 5']}\n");
    let result = project.run(&["up"]);
    result.fails(32, &["service `db`: its container keeps restarting (exit code 5)"]);
    project.run(&["down"]).succeeds();
    assert_eq!(containers(&project.name), "");
}

#[test]
fn missing_program_in_image_is_reported() {
    let project = project("program");
    project.compose("services:\n  db: {image: busybox, command: [nosuchprogram]}\n");
    let result = project.run(&["up"]);
    result.fails(
        32,
        &[
            "service `db`: its container cannot start",
            "\"nosuchprogram\"",
            "hint: ",
        ],
    );
    assert!(!result.error().contains("OCI runtime"), "{}", result.stderr);
    project.compose(&format!("services:\n  db: {RUNS}\n"));
    project.run(&["up"]).succeeds();
    assert_eq!(containers(&project.name), "db running");
}

#[test]
fn failing_healthcheck_shows_probe_output() {
    let project = project("health");
    let text = |probe: &str| {
        format!(
            "services:\n  db:\n    image: busybox\n    init: true\n    command: [sleep, '1000']\n    \
             healthcheck: {{test: '{probe}', interval: 300ms, retries: 2}}\n"
        )
    };
    project.compose(&text("echo the port is closed; exit 7"));
    let result = project.run(&["up"]);
    result.fails(
        34,
        &[
            "error: service `db` is not healthy",
            "healthcheck: exit code 7: the port is closed",
            "hint: ",
        ],
    );
    project.compose(&text("true"));
    project.run(&["up"]).succeeds();
    assert_eq!(containers(&project.name), "db running");
}

#[test]
fn image_pull_error_contains_registry_message() {
    let project = project("image");
    project.compose(&format!(
        "services:\n  db: {{image: 'localhost:1/no/such:1'}}\n  web: {RUNS}\n"
    ));
    let result = project.run(&["up"]);
    result.fails(
        30,
        &[
            "error: the image `localhost:1/no/such:1` of service `db` cannot be pulled: ",
            "connection refused",
            "hint: check the name",
        ],
    );
    // Services with other images are started.
    assert_eq!(containers(&project.name), "web running");
    project.compose(&format!("services:\n  db: {RUNS}\n  web: {RUNS}\n"));
    project.run(&["up"]).succeeds();
    assert_eq!(containers(&project.name), "db running, web running");
}

#[test]
fn failed_build_shows_last_output_lines() {
    let project = project("build");
    project.cleanup.image(&format!("{}-web", project.name));
    project.compose("services:\n  web: {build: ., init: true, command: [sleep, '1000']}\n");
    project.write(
        "Dockerfile",
        "FROM busybox\nRUN echo compiling; echo no such header >&2; exit 5\n",
    );
    let result = project.run(&["up"]);
    result.fails(31, &["| compiling", "| no such header", "hint: "]);
    assert!(result.stderr.contains("code: 5"), "{}", result.stderr);
    assert_eq!(containers(&project.name), "");

    project.write("Dockerfile", "FROM busybox\nRUN true\n");
    project.run(&["up"]).succeeds();
    assert_eq!(containers(&project.name), "web running");
}

#[test]
fn port_in_use_is_reported_without_internal_ids() {
    let project = project("port");
    let listener = std::net::TcpListener::bind("0.0.0.0:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    project.compose(&format!(
        "services:\n  web: {{image: busybox, init: true, command: [sleep, '1000'], ports: ['{port}:80']}}\n"
    ));
    let result = project.run(&["up"]);
    result.fails(
        33,
        &[
            "error: service `web`: a published port is already in use: ",
            &format!(":{port}: bind: address already in use"),
            "hint: stop the program that uses the port",
        ],
    );
    assert!(!result.error().contains("endpoint"), "{}", result.stderr);
    drop(listener);
    project.run(&["up"]).succeeds();
    let other = format!("{}-other", project.name);
    let holder = format!("already in use by container `{}-web-1`", project.name);
    project.run(&["-p", &other, "plan"]).fails(33, &[&holder]);
    assert_eq!(containers(&project.name), "web running");
}

#[test]
fn plan_rejects_replicas_with_same_host_port() {
    let project = project("ports");
    project.compose("services:\n  web: {image: busybox, ports: ['18099:80'], deploy: {replicas: 2}}\n");
    let result = project.run(&["up"]);
    result.fails(
        12,
        &[
            "service `web`: each of its 2 replicas publishes host port 18099",
            "compose.yaml:2:25",
            "hint: lower `deploy.replicas`",
        ],
    );
    assert_eq!(containers(&project.name), "");
}

#[test]
fn missing_external_network_fails_before_changes() {
    let project = project("external");
    let network = format!("{}-front", project.name);
    project.compose(&format!(
        "services:\n  web: {{image: busybox, init: true, command: [sleep, '1000'], networks: [front]}}\n\
         networks: {{front: {{external: true, name: {network}}}}}\n"
    ));
    let result = project.run(&["up"]);
    result.fails(
        12,
        &[
            &format!("network {network} declared as external"),
            "compose.yaml:3:12",
            "hint: create it first",
        ],
    );
    assert_eq!(containers(&project.name), "");

    let label = format!("com.docker.compose.project={}", project.name);
    docker(&["network", "create", "--label", &label, &network]);
    project.run(&["up"]).succeeds();
    assert_eq!(containers(&project.name), "web running");
}

#[test]
fn failed_one_shot_service_blocks_only_dependents() {
    let project = project("oneshot");
    let rest = format!(
        "  web:\n    image: busybox\n    init: true\n    command: [sleep, '1000']\n    \
         depends_on: {{migrate: {{condition: service_completed_successfully}}}}\n  other: {RUNS}\n"
    );
    project.compose(&format!(
        "services:\n  migrate: {{image: busybox, command: [sh, -c, 'echo no table; exit 4']}}\n{rest}"
    ));
    let result = project.run(&["up"]);
    result.fails(
        32,
        &[
            "service `migrate` did not complete: its container exited with code 4",
            "| no table",
            "skipped, because a required step failed: service `web`",
        ],
    );
    assert_eq!(containers(&project.name), "migrate exited, other running");

    project.compose(&format!(
        "services:\n  migrate: {{image: busybox, command: ['true']}}\n{rest}"
    ));
    project.run(&["up"]).succeeds();
    assert_eq!(containers(&project.name), "migrate exited, other running, web running");
}

#[test]
fn completed_jobs_run_again_only_if_changed() {
    let project = project("jobs");
    let write = |word: &str| {
        project.compose(&format!(
            "services:\n  import: {{image: busybox, command: [echo, {word}], deploy: {{mode: replicated-job, replicas: 2}}}}\n  \
             seed: {{image: busybox, command: [echo, {word}], restart: on-failure}}\n"
        ));
    };
    let start_times = || {
        let filter = format!("label=com.docker.compose.project={}", project.name);
        let ids = docker(&["ps", "--all", "--quiet", "--filter", &filter]);
        let inspect = ["inspect", "--format", "{{.Id}} {{.State.StartedAt}}"];
        let inspected = docker(&[&inspect[..], &ids.lines().collect::<Vec<_>>()].concat());
        let mut lines: Vec<String> = inspected.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    write("one");
    project.run(&["up"]).succeeds();
    let first = start_times();
    assert_eq!(containers(&project.name), "import exited, import exited, seed exited");
    let again = project.run(&["up"]);
    assert!(again.stderr.contains("nothing to change"), "{}", again.stderr);
    project.run(&["scale", "import=3"]).fails(
        12,
        &[
            "`import` is a job and cannot be scaled",
            "hint: run `hoist up --scale import=N`",
        ],
    );
    assert_eq!(start_times(), first);

    write("two");
    project.run(&["up"]).succeeds();
    let second = start_times();
    assert!(second.len() == 3 && second.iter().all(|run| !first.contains(run)));
}

#[test]
fn secret_value_appears_in_no_output() {
    let mut project = project("secret");
    project.compose(
        "services:\n  web: {image: busybox, command: [sh, -c, 'exit 3'], secrets: [token]}\n\
         secrets:\n  token: {environment: HOIST_TEST_TOKEN}\n",
    );
    project.set("HOIST_TEST_TOKEN", "hush-3f9c1");
    for arguments in [&["--progress", "json", "up"][..], &["up"], &["plan"], &["config"]] {
        let result = project.run(arguments);
        assert!(!result.stderr.contains("hush-3f9c1"), "{}", result.stderr);
        assert!(!result.stdout.contains("hush-3f9c1"), "{}", result.stdout);
    }
}

#[test]
fn interrupted_commands_list_unfinished_steps() {
    let project = project("interrupt");
    project.cleanup.image(&format!("{}-web", project.name));
    let compose = |probe: &str| {
        project.compose(&format!(
            "services:\n  db:\n    image: busybox\n    init: true\n    command: [sleep, '1000']\n    \
             healthcheck: {{test: '{probe}', interval: 300ms, retries: 100}}\n  web:\n    build: .\n    init: true\n    \
             command: [sleep, '1000']\n    depends_on: {{db: {{condition: service_healthy}}}}\n"
        ));
    };
    compose("false");
    // Interrupt an image build.
    project.write("Dockerfile", "FROM busybox\nRUN echo compiling; sleep 60\n");
    let mut building = hoist_test_support::Running::reading_stdout(&mut project.command(&["up"]));
    assert!(building.read_until(|line| line.contains("RUN echo")));
    building.signal("-INT");
    let result = building.wait();
    result.fails(
        130,
        &[
            "error: interrupted; unfinished: image `",
            "hint: run the same command again",
        ],
    );
    assert_eq!(containers(&project.name), "");

    // Interrupt the wait for a healthy service.
    project.write("Dockerfile", "FROM busybox\n");
    let result = project.signal_when("health: starting", "-INT", &["up"]);
    result.fails(130, &["interrupted; unfinished: ", "service `db`", "service `web`"]);
    assert_eq!(containers(&project.name), "db running");

    // Service managers stop processes with `SIGTERM`.
    let result = project.signal_when("service db", "-TERM", &["up"]);
    result.fails(130, &["interrupted; unfinished: "]);

    compose("true");
    project.run(&["up"]).succeeds();
    assert_eq!(containers(&project.name), "db running, web running");
    let again = project.run(&["up"]);
    assert!(
        again.succeeds().stderr.contains("nothing to change"),
        "{}",
        again.stderr
    );

    // Interrupt `down`.
    compose("true");
    let slow = project.path("compose.yaml");
    let text = std::fs::read_to_string(&slow).unwrap();
    project.compose(&text.replace("init: true", "init: false\n    stop_grace_period: 4s"));
    project.run(&["up"]).succeeds();
    let result = project.signal_when("removing", "-INT", &["down"]);
    result.fails(130, &["interrupted; unfinished: "]);
    project.run(&["down"]).succeeds();
    assert_eq!(containers(&project.name), "");
    let filter = format!("label=com.docker.compose.project={}", project.name);
    assert_eq!(docker(&["network", "ls", "--quiet", "--filter", &filter]), "");
}

#[test]
fn local_hosts_fail_at_once_if_their_network_is_elsewhere() {
    let project = project("elsewhere");
    project.compose("x-hosts: {lab: {count: 2, local: {}}}\nservices: {web: {image: busybox}}");
    let hoist = project.command(&["up"]);
    let mut apart = std::process::Command::new("unshare");
    apart.args([
        "--map-root-user",
        "--net",
        "--uts",
        "sh",
        "-c",
        r#"hostname laptop && exec "$0" "$@""#,
    ]);
    apart
        .arg(hoist.get_program())
        .args(hoist.get_args())
        .current_dir(project.folder());
    apart
        .env_clear()
        .envs(hoist.get_envs().filter_map(|(name, value)| Some((name, value?))));
    hoist_test_support::run(&mut apart).fails(27, &["cannot reach their addresses", "use `ssh:`"]);
    assert_eq!(hoist_test_support::pool_resources(project.pool()), [""; 0]);
}
