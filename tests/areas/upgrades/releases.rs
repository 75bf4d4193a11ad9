//! Releases versions that fail, are stale or were rolled back, on one pool of two hosts.

mod defaults;
mod whole;

use std::time::Duration;

use hoist_engine::labels::KEEPS_IMAGE;
use hoist_test_support::{Project, build_image, docker, get, inside, run, run_parts, wait_for};

use crate::shared::load::Load;
use crate::shared::projects::project;
use crate::shared::registry::Registry;
use crate::shared::terminal::Terminal;

const HOSTS: &str = "x-hosts: {lab: {count: 2, local: {image: hoist-test-host}}}";
/// It has no healthcheck, and passes the check of its route only with the page `up`.
const WEB: &str = "
  web:
    image: busybox:latest
    command:
      - sh
      - -c
      - |
        ${FIRST:-true}
        mkdir /www
        echo ${VERSION:-1} | tee /www/index.html >/www/${PAGE:-up}
        trap 'sleep 4; exit 0' TERM
        httpd -f -p 8000 -h /www & wait
    x-ingress: {port: 8000, health: /up}";
const IDLE: &str = "command: [sleep, 1d], stop_signal: SIGKILL";

#[test]
fn failed_and_stale_releases_are_noticed() {
    let project = project("releases", &format!("{HOSTS}\nservices:{WEB}"));
    project.hoist(&["up"]);
    run_parts(
        &project,
        &[
            ("route", version_that_fails_its_route_replaces_nothing),
            ("slow", slow_version_loses_no_request),
            ("back", failed_release_undoes_itself),
            ("question", outage_needs_a_yes_on_a_terminal),
            ("ps", ps_shows_a_replica_that_is_not_replaced),
            ("run", run_keeps_what_was_rolled_back),
            ("braces", braces_arrive_as_written),
            ("build", changed_context_is_built),
            ("pushed", image_that_was_pushed_under_another_name_is_sent),
            ("ingress", down_restores_the_ingress_of_another_project),
            ("host", hints_replace_a_lost_host),
        ],
    );
}

/// Writes a file with `web` and more services.
fn write(project: &Project, more: &str) {
    project.compose(&format!("{HOSTS}\nservices:{WEB}\n{more}"));
}

fn addresses(project: &Project) -> Vec<String> {
    let hosts = project.hosts().into_iter();
    hosts.map(|host| format!("{}:80", host.address)).collect()
}

fn serves(project: &Project, version: &str) -> bool {
    let page = Ok(format!("{version}\n"));
    addresses(project).iter().all(|address| get(address, "/") == page)
}

fn version_that_fails_its_route_replaces_nothing(project: &Project) {
    let load = Load::on(&addresses(project), "shop.example.org", "/");
    let up = project.run_with(&[("PAGE", "down"), ("VERSION", "2")], &["up"]);
    let tally = load.end();
    up.fails(34, &["404", "the previous version keeps running"]);
    assert_eq!(tally.failures, 0, "{:#?}", tally.reasons);
    assert_eq!(Vec::from_iter(tally.answers.keys()), ["1"]);
    let history = project.hoist(&["history"]);
    let count = |word| history.matches(word).count();
    assert_eq!((count(" applied"), count(" failed")), (1, 1), "{history}");
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
}

fn slow_version_loses_no_request(project: &Project) {
    let load = Load::on(&addresses(project), "shop.example.org", "/");
    (project.run_with(&[("FIRST", "sleep 8"), ("VERSION", "3")], &["up"])).succeeds();
    assert!(serves(project, "3"));
    project.hoist(&["up"]);
    let tally = load.end();
    assert_eq!(tally.failures, 0, "{:#?}", tally.reasons);
    assert!(!project.hosts()[0].docker(&["service", "ls"]).contains("trial"));
}

fn failed_release_undoes_itself(project: &Project) {
    write(project, "    deploy: {update_config: {order: stop-first}}");
    project.hoist(&["up"]);
    for (broken, code) in [(("FIRST", "exit 3"), 40), (("PAGE", "down"), 34)] {
        let up = project.run_with(&[broken, ("VERSION", "4")], &["up"]);
        up.exits(code);
        assert!(serves(project, "1"), "{up}");
        assert!(project.hoist(&["plan"]).contains("nothing to do"));
    }
}

fn outage_needs_a_yes_on_a_terminal(project: &Project) {
    write(project, "    deploy: {update_config: {order: stop-first}}");
    for (answer, code, version) in [("", 130, "1"), ("y", 0, "5")] {
        let mut up = project.command(&["up"]);
        up.env("VERSION", "5");
        let mut terminal = Terminal::start(up);
        terminal
            .shows("do not answer during its update")
            .shows("`--yes`")
            .shows("[y/N]")
            .answer(answer)
            .exits(code);
        assert!(serves(project, version));
    }
}

fn ps_shows_a_replica_that_is_not_replaced(project: &Project) {
    write(
        project,
        &format!("  once: {{image: busybox, {IDLE}, deploy: {{restart_policy: {{condition: none}}}}}}"),
    );
    project.hoist(&["up"]);
    for host in project.hosts() {
        host.running("once")
            .iter()
            .for_each(|id| drop(host.docker(&["kill", id])));
    }
    wait_for("the failed replica", Duration::from_secs(60), || {
        let listed = project.hoist(&["ps", "once"]);
        listed.contains("137").then_some(()).ok_or(listed)
    });
    write(project, "");
    project.hoist(&["up", "--remove-orphans"]);
}

fn run_keeps_what_was_rolled_back(project: &Project) {
    let release = |version: &str| {
        project.write("site.conf", version);
        let db = format!("environment: {{VERSION: '{version}'}}, volumes: ['./site.conf:/site.conf:ro']");
        let job = "command: ['true'], depends_on: [db], profiles: [tools]";
        let services = format!("  db: {{image: busybox, {IDLE}, {db}}}\n  job: {{image: busybox, {job}}}");
        write(project, &services);
    };
    release("1");
    project.hoist(&["up"]);
    let history = project.hoist_json(&["history", "--format", "json"]);
    let numbers = history
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|one| one["revision"].as_u64());
    let first = numbers.max().unwrap().to_string();
    release("2");
    project.hoist(&["up"]);
    project.hoist(&["rollback", "--to", &first]);

    let notes = project.stderr_of(0, &["run", "--rm", "job"]);
    assert!(notes.contains("service `db` differs"), "{notes}");
    let versions = project.hoist(&["exec", "db", "sh", "-c", "echo $VERSION; cat /site.conf"]);
    // Mounted files stay, so only the variable differs from the file.
    assert_eq!(versions, "1\n2");
    let plan = project.hoist(&["plan"]);
    assert!(
        plan.contains("environment.VERSION") && !plan.contains("site.conf"),
        "{plan}"
    );
}

fn braces_arrive_as_written(project: &Project) {
    let values = "SUBJECT: 'Hello {{ .Customer }}', PASSWORD: 's3{{cr3t', SLOT: '{{.Task.Slot}}'";
    write(
        project,
        &format!("  mailer: {{image: busybox, {IDLE}, environment: {{{values}}}}}"),
    );
    project.hoist(&["up", "--remove-orphans"]);
    let found = project.hoist(&["exec", "mailer", "sh", "-c", "echo $SUBJECT $PASSWORD $SLOT"]);
    assert_eq!(found, "Hello {{ .Customer }} s3{{cr3t 1\n");
    assert!(project.hoist(&["plan"]).contains("nothing to do"));

    // This one is meant as a template, and Swarm refuses it.
    let unclosed = "environment: {PASSWORD: '{{ if .Task.Slot }}swordfish'}";
    write(project, &format!("  refused: {{image: busybox, {IDLE}, {unclosed}}}"));
    let up = project.run(&["-v", "up"]);
    assert!(
        up.error().contains("`PASSWORD`") && !up.output().contains("swordfish"),
        "{up}"
    );
}

fn changed_context_is_built(project: &Project) {
    project.cleanup.image(&format!("{}-app", project.name));
    write(project, &format!("  app: {{build: app, {IDLE}}}"));
    project.write("app/Dockerfile", "FROM busybox\nCOPY code /\n");
    project.write("app/code", "1");
    project.hoist(&["up", "--remove-orphans"]);
    assert!(!project.run(&["plan", "--build"]).output().contains("new build"));

    project.write("app/code", "22");
    let plan = project.hoist(&["plan"]);
    assert!(plan.contains("new build") && plan.contains("1 to change"), "{plan}");
    project.hoist(&["up"]);
    assert_eq!(project.hoist(&["exec", "app", "cat", "/code"]), "22");
    project.hoist(&["plan", "--exit-code"]);
}

fn image_that_was_pushed_under_another_name_is_sent(project: &Project) {
    let image = format!("{}-local", project.name);
    let registry = Registry::start(&project.name, 40, false);
    let pushed = format!("{}/other", registry.loopback);
    project.cleanup.image(&image).image(&pushed);
    build_image(&image, "FROM busybox\nENV WORD=pushed");
    docker(&["tag", &image, &pushed]);
    docker(&["push", &pushed]);
    drop(registry);
    write(project, &format!("  local: {{image: {image}, {IDLE}}}"));
    project.hoist(&["up", "--remove-orphans"]);
    assert_eq!(project.hoist(&["exec", "local", "sh", "-c", "echo $WORD"]), "pushed\n");
}

fn down_restores_the_ingress_of_another_project(project: &Project) {
    let routed = WEB.replace("port: 8000,", "port: 8000, host: blog.example.org,");
    let blog = format!("{HOSTS}\nx-pool: {{name: {}}}\nservices:{routed}", project.name);
    project.write("blog.yaml", &blog);
    let of_blog = |command| run(&mut project.command_of("blog", &["-f", "blog.yaml", command]));
    of_blog("up").succeeds();
    let hosts = project.hosts();
    let image = hosts[0].inspect("service", "hoist-ingress")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"].take();
    let image = image.as_str().unwrap();
    hosts[0].docker(&["service", "rm", "hoist-ingress", "hoist-ingress-80"]);
    for host in &hosts {
        let script = format!(
            "docker ps --quiet --filter label={KEEPS_IMAGE} | xargs -r docker rm --force
            while docker ps --all | grep -q hoist-ingress; do sleep 1; done; docker rmi --force {image}"
        );
        inside(&host.id, &script);
    }
    of_blog("down").succeeds();
    assert!(serves(project, "1"));
}

fn hints_replace_a_lost_host(project: &Project) {
    write(
        project,
        "    deploy: {placement: {constraints: [node.hostname == lab-2]}}",
    );
    project.hoist(&["up", "--remove-orphans"]);
    docker(&["rm", "--force", "--volumes", &project.hosts()[1].id]);
    let is_back = || project.hosts().len() == 2 && serves(project, "1");
    // At first, the pool may only be changing.
    let failed = || {
        Some(project.run(&["doctor"]))
            .filter(|doctor| doctor.code != Some(0))
            .ok_or(String::new())
    };
    let (doctor, _) = wait_for("the finding", Duration::from_secs(120), failed);
    assert_eq!(project.follow_hints(doctor, is_back), ["up"]);
}
