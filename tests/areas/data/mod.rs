//! Tests that data in bind mounts outlives changes of services and hosts, and the loss of its host.

mod backups;
mod defaults;
mod edits;
mod postgres_upgrade;

use age::secrecy::ExposeSecret;
use hoist_test_support::{LocalHost, Project, docker, inside};

use crate::shared::load::Load;
use crate::shared::projects::empty_project;

const POSTGRES: &str = include_str!("../shared/postgres/Dockerfile");

const SHOP: &str = "
x-pool: {managers: 1}
x-hosts:
  front: {count: 1, labels: {role: front}, local: {image: hoist-test-host}}
  store: {count: '${COUNT:-2}', labels: {role: store}, local: {image: 'hoist-test-host:${SYSTEM:-latest}'}}
services:
  web:
    image: busybox:latest
    init: true
    command: [httpd, -f, -p, '8000', -h, /etc]
    ports: ['8000:8000']
    deploy: {placement: {constraints: [node.labels.role == front]}}
  db:
    image: ${IMAGE}
    environment: {RELEASE: '${RELEASE:-1}'}
    volumes: ['./data:/data']
    healthcheck: {test: [CMD, pg_isready, -U, postgres], interval: 1s, start_period: 120s}
    deploy: {placement: {constraints: [node.labels.role == store]}, update_config: {order: start-first}}
";

fn host(project: &Project, name: &str) -> LocalHost {
    project.hosts().into_iter().find(|host| host.name == name).unwrap()
}

#[track_caller]
fn says(project: &Project, line: &str, code: i32, words: &str) {
    let result = project.run(&line.split(' ').collect::<Vec<_>>());
    let output = result.exits(code).output();
    println!("$ hoist {line}\n{output}");
    assert!(
        Vec::from_iter(output.split_whitespace()).join(" ").contains(words),
        "{words}: {result}"
    );
}

/// Returns the recipient of the backup.
fn save(project: &Project) -> String {
    let key = age::pq::Identity::generate();
    project.write("key", key.to_string().expose_secret());
    let recipient = key.to_public().to_string();
    project.hoist(&["save", "pool.age", "--recipient", &recipient]);
    recipient
}

#[test]
fn postgres_keeps_its_rows_in_a_bind_mount() {
    let mut project = empty_project("rows");
    let image = format!("{}-db", project.name);
    project.cleanup.image(&image);
    project.write("db/Dockerfile", POSTGRES);
    docker(&["build", "--tag", &image, project.path("db").to_str().unwrap()]);
    project.set("IMAGE", &image);
    project.compose(SHOP);
    let mut rows = 0;
    let mut add_rows = |project: &Project, host_name: &str| {
        let sql = "CREATE TABLE IF NOT EXISTS orders (n int); INSERT INTO orders SELECT generate_series(1, 1000); \
            SELECT count(*) FROM orders";
        rows += 1000;
        let count = project.hoist(&["exec", "-T", "db", "psql", "-qtAU", "postgres", "-c", sql]);
        assert_eq!(count.trim(), rows.to_string());
        assert_eq!(host(project, host_name).running("db").len(), 1);
    };
    says(
        &project,
        "plan",
        0,
        "runs only on store-1, because of its volume `./data`",
    );
    says(&project, "up", 0, "only one replica can use volume `./data` at a time");
    add_rows(&project, "store-1");
    project.set("RELEASE", "2");
    project.hoist(&["up"]);
    add_rows(&project, "store-1");
    says(&project, "hosts drain store-1", 0, "cannot leave `store-1`");
    project.hoist(&["hosts", "activate", "store-1"]);
    project.hoist(&["up"]);
    add_rows(&project, "store-1");
    project.hoist(&["hosts", "patch", "--reboot", "store-1"]);
    add_rows(&project, "store-1");
    says(&project, "volumes move ./data store-2", 0, "compared by SHA-256");
    add_rows(&project, "store-2");
    says(&project, "plan", 0, "2 services up to date");
    says(&project, "volumes ls", 0, "store-2 bind db");
    assert!(project.run(&["hosts", "survive"]).stdout.contains("on store-2 is lost"));
    project.set("COUNT", "1");
    says(&project, "up", 0, "removing it deletes volume `./data`");
    add_rows(&project, "store-2");
    project.set("COUNT", "2");
    project.set("SYSTEM", "13");
    says(&project, "up --replace-hosts", 15, "host `store-2` was not replaced");
    add_rows(&project, "store-2");

    save(&project);
    project.set("RELEASE", "3");
    project.hoist(&["up"]);
    // Only the backup has the image now.
    docker(&["rmi", "--no-prune", &image]);
    let load = Load::on(
        &[format!("{}:8000", host(&project, "front-1").address)],
        "web",
        "/passwd",
    );
    docker(&["rm", "--force", "--volumes", &host(&project, "store-2").id]);
    let lost = "volume `./data` of service `db` was on host `store-2`, which is gone";
    says(&project, "plan", 12, lost);
    says(&project, "ps", 0, lost);
    says(&project, "logs --tail 1", 0, "the logs on host `store-2` are left out");
    says(&project, "doctor", 57, lost);
    says(&project, "up", 12, lost);
    // The new machine never had the data, so its removal gives nothing up.
    project.hoist(&["hosts", "rm", "--force", "store-2"]);
    says(&project, "plan", 12, lost);
    says(&project, "restore pool.age -i key", 15, "add `--volume NAME`");
    says(&project, "restore pool.age -i key --volume ./data", 0, "./data");
    add_rows(&project, "store-2");
    let tally = load.end();
    println!("{} requests", tally.requests);
    assert!(tally.requests > 0 && tally.failures == 0, "{:?}", tally.reasons);

    docker(&["rm", "--force", "--volumes", &host(&project, "store-2").id]);
    project.compose(
        &SHOP
            .replace(
                "image: ${IMAGE}",
                "image: busybox:latest\n    init: true\n    command: [sleep, 1d]",
            )
            .replace("pg_isready", "echo"),
    );
    says(&project, "up", 12, "`hoist up --start-empty ./data`");
    says(&project, "up --start-empty ./data", 0, "empty");
    assert_eq!(
        project.hoist(&["exec", "-T", "db", "sh", "-c", "ls /data; touch /data/new"]),
        ""
    );

    let output = project.run(&["down", "--hosts", "--volumes"]).succeeds().output();
    assert!(
        output.contains("deletes volume `./data`") && !output.contains("stays"),
        "{output}"
    );
}

const PATHS: &str = "
x-tiny: &tiny {image: 'busybox:latest', init: true, command: [sleep, '3600']}
x-hosts: {lab: {count: 2, local: {image: hoist-test-host}}}
services:
  app:
    <<: *tiny
    volumes: ['../shared/app.conf:/conf:ro', '../former:/former', './state.json:/state', './seeded:/seeded', '/rows:/rows']
  pair:
    <<: *tiny
    volumes: ['own:/own']
    deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}
  spread:
    <<: *tiny
    volumes: ['./uploads:/uploads']
    deploy: {mode: global}
volumes: {own: {}}
";

fn read_all(project: &Project) -> String {
    let files = "cat /conf /former/old /state /seeded/* /rows/row";
    let mut all = project.hoist(&["exec", "-T", "app", "sh", "-c", files]);
    for host in ["lab-1", "lab-2"] {
        for (service, file) in [("pair", "/own/host"), ("spread", "/uploads/host")] {
            all += &project.hoist(&["exec", "-T", "--host", host, service, "cat", file]);
        }
    }
    all.split_whitespace().collect()
}

const ALL: &str = "blueoldstatefirstsecondrowlab-1lab-1lab-2lab-2";

#[test]
fn all_kinds_of_paths_are_copied_moved_and_saved() {
    let project = empty_project("paths");
    project.compose(PATHS);
    for (file, text) in [
        ("../shared/app.conf", "blue"),
        ("../former/new", "new"),
        ("state.json", "{}"),
        ("seeded/a", "first"),
    ] {
        project.write(file, text);
    }
    says(&project, "plan", 0, "../shared/app.conf");
    project.hoist(&["hosts", "up"]);
    let former = project.folder().parent().unwrap().join("former");
    inside(
        &host(&project, "lab-2").id,
        &format!("mkdir -p {0} && echo old >{0}/old", former.display()),
    );
    says(&project, "plan", 0, "`/rows` is created as an empty folder on lab-2");
    project.hoist(&["up"]);
    project.hoist(&[
        "exec",
        "-T",
        "app",
        "sh",
        "-c",
        "echo state >/state; echo row >/rows/row",
    ]);
    for host in ["lab-1", "lab-2"] {
        for (service, file) in [("pair", "/own/host"), ("spread", "/uploads/host")] {
            project.hoist(&[
                "exec",
                "-T",
                "--host",
                host,
                service,
                "sh",
                "-c",
                &format!("echo {host} >{file}"),
            ]);
        }
    }
    let first = host(&project, "lab-1").id;
    inside(&first, "mkdir /disk && ln -s /disk /rows");
    says(&project, "volumes move /rows lab-1", 12, "is a symbolic link");
    inside(&first, "rm /rows && mkdir /rows && mount --bind /disk /rows");
    let holder = host(&project, "lab-2").id;
    inside(
        &holder,
        "docker volume create -o type=none -o o=bind -o device=/rows view",
    );
    says(
        &project,
        "volumes move /rows lab-1",
        12,
        "volume `view` on `lab-2` keeps its data in `/rows`",
    );
    inside(&holder, "docker volume rm view");
    says(&project, "volumes move /rows lab-1", 0, "compared by SHA-256");
    inside(&first, "test -e /disk/row");
    inside(&holder, "test ! -e /rows");
    project.write("seeded/b", "second");
    project.hoist(&["down"]);
    project.hoist(&["up"]);
    assert_eq!(read_all(&project), ALL);
    says(
        &project,
        "run --rm -T -v /scratch:/scratch app cat /state /rows/row",
        0,
        "state row",
    );
    says(&project, "plan", 0, "nothing to do");

    let recipient = save(&project);
    for host in project.hosts() {
        docker(&["rm", "--force", "--volumes", &host.id]);
    }
    says(
        &project,
        "plan",
        12,
        "volume `own` of service `pair` was on host `lab-1`, which is gone",
    );
    says(&project, "restore pool.age -i key", 0, "/rows");
    assert_eq!(read_all(&project), ALL);

    let second = host(&project, "lab-2");
    second.docker(&[
        "volume",
        "create",
        "--label",
        "com.docker.compose.project=blog",
        "blog_posts",
    ]);
    says(
        &project,
        "down -v --hosts",
        15,
        "removing it deletes volume `blog_posts`",
    );
    docker(&["stop", &second.id]);
    says(&project, "volumes ls", 0, "the volumes on host `lab-2` are left out");
    let partial = format!("save part.age --skip-unreachable --recipient {recipient}");
    says(&project, &partial, 0, "lab-2");
    says(
        &project,
        "down -v --hosts",
        15,
        "cannot check what would be deleted on host `lab-2`",
    );
    says(&project, "down -v --hosts --force", 0, "cannot check");
}
