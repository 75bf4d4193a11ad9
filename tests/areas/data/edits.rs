//! Tests that everyday edits of a file keep the data of a pool, or are refused with a hint that works.

use hoist_test_support::{Project, docker, inside};

use super::{host, says};
use crate::shared::projects::empty_project;

const TINY: &str = "
x-hosts: {lab: {count: 2, local: {image: hoist-test-host}}}
x-tiny: &tiny {image: 'busybox:latest', pull_policy: never, init: true, command: [sleep, 1d]}
";

fn in_service(project: &Project, service: &str, script: &str) -> String {
    let output = project.hoist(&["exec", "-T", service, "sh", "-ec", script]);
    output.trim().to_owned()
}

fn replicas(project: &Project, service: &str) -> Vec<usize> {
    project.hosts().iter().map(|host| host.running(service).len()).collect()
}

#[test]
fn everyday_edits_keep_the_data_or_are_refused() {
    let project = empty_project("edits");
    let image = format!("{}-store", project.name);
    project.cleanup.image(&image);
    project.write(
        "store/Dockerfile",
        "FROM busybox:latest\nENV PG_MAJOR=15 PGDATA=/rows\nVOLUME /rows\n",
    );
    docker(&["build", "--tag", &image, project.path("store").to_str().unwrap()]);
    let mut file = format!(
        "{TINY}services:
  store: {{<<: *tiny, image: {image}, environment: {{V: '1'}}}}
  db: {{<<: *tiny, volumes: ['data:/d']}}
  web: {{<<: *tiny, volumes: ['./uploads:/uploads', /app/node_modules], deploy: {{replicas: 4}}}}
volumes: {{data: {{labels: {{team: a}}}}}}"
    );
    project.compose(&file);
    project.hoist(&["up"]);
    let mut edit = |from: &str, to: &str| {
        file = file.replace(from, to);
        project.compose(&file);
    };
    assert!(replicas(&project, "web").contains(&4));
    in_service(&project, "store", "echo 15 >/rows/PG_VERSION");
    in_service(&project, "db", "echo kept >/d/row");

    edit("V: '1'", "V: '2'");
    edit("team: a", "team: b");
    project.hoist(&["up", "--yes"]);
    assert_eq!(in_service(&project, "store", "cat /rows/PG_VERSION"), "15");
    assert_eq!(in_service(&project, "db", "cat /d/row"), "kept");
    says(&project, "scale store=2", 12, "its own data at `/rows`");
    for to in ["lab-1", "lab-2"] {
        project.hoist(&["volumes", "move", "store.rows", to]);
    }
    assert_eq!(in_service(&project, "store", "cat /rows/PG_VERSION"), "15");

    edit("data", "rows");
    says(&project, "up --yes", 12, "set `name: ");
    edit("{labels: {team: b}}", &format!("{{name: {}_data}}", project.name));
    edit("db:", "postgres:");
    says(&project, "up", 0, "`db` stops before `postgres` starts");
    assert_eq!(replicas(&project, "db"), [0, 0]);
    assert_eq!(in_service(&project, "postgres", "cat /d/row"), "kept");

    project.write(
        "store/Dockerfile",
        "FROM busybox:latest\nENV PG_MAJOR=17 PGDATA=/rows\nVOLUME /rows\n",
    );
    docker(&["build", "--tag", &image, project.path("store").to_str().unwrap()]);
    says(
        &project,
        "plan",
        12,
        "PostgreSQL 17 cannot open the data of service `store`",
    );

    project.hoist(&["stop", "postgres"]);
    for name in ["lab-1", "lab-2"] {
        let volume = format!("{}_data", project.name);
        let script = format!("docker ps -aq -f volume={volume} | xargs -r docker rm; docker volume rm -f {volume}");
        inside(&host(&project, name).id, &script);
    }
    says(&project, "start postgres", 1, "was deleted on");
    says(&project, "up postgres", 12, "`hoist up --start-empty rows`");
    project.hoist(&["up", "--start-empty", "rows", "postgres"]);

    project.hoist(&["down", "--volumes"]);
    for name in ["lab-1", "lab-2"] {
        let left = inside(
            &host(&project, name).id,
            &format!("docker volume ls -q -f name={}", project.name),
        );
        assert_eq!(left.trim(), "");
    }
}

#[test]
fn anonymous_data_is_carried_over_although_up_is_killed() {
    let project = empty_project("carry");
    // With `x-shared`, the volume stays anonymous, as on a pool of version 0.2.0.
    let file = format!(
        "{}services: {{db: {{<<: *tiny, volumes: [{{type: volume, target: /rows, x-shared: true}}]}}}}",
        TINY.replace("count: 2", "count: 1")
    );
    project.compose(&file);
    project.hoist(&["up"]);
    in_service(
        &project,
        "db",
        "head -c 50000000 /dev/urandom >/rows/a; chown 7:8 /rows /rows/a; chmod 700 /rows",
    );
    let describe = "md5sum /rows/a; stat -c %u:%g:%a /rows /rows/a";
    let before = in_service(&project, "db", describe);

    project.compose(&file.replace(", x-shared: true", ""));
    says(&project, "restart db", 1, "first run `hoist up`");
    project.signal_when("_db.rows  Creating", "-KILL", &["up"]);
    assert_eq!(replicas(&project, "db"), [0]);
    project.hoist(&["unlock"]);
    project.hoist(&["up"]);
    project.hoist(&["restart", "db"]);

    assert_eq!(in_service(&project, "db", describe), before);
    says(&project, "up", 0, "nothing to change");
    let lab = host(&project, "lab-1");
    assert_eq!(lab.docker(&["ps", "-aqf", "name=hoist-holds"]), "");
}

#[test]
fn anonymous_data_outlasts_stop_and_down() {
    let project = empty_project("held");
    let service = "{<<: *tiny, volumes: [{type: volume, target: /rows, x-shared: true}]}";
    let file = format!(
        "{}services: {{db: {service}, queue: {service}, old: {service}}}",
        TINY.replace("count: 2", "count: 1")
    );
    project.compose(&file);
    project.hoist(&["up"]);
    for service in ["db", "queue"] {
        in_service(&project, service, &format!("echo {service} >/rows/a"));
    }
    project.compose(&file.replace(", x-shared: true", ""));
    let lab = host(&project, "lab-1");

    says(&project, "down --hosts", 12, "_db.rows`");
    assert_eq!(replicas(&project, "db"), [1]);
    project.hoist(&["stop", "db", "old"]);
    says(&project, "start db", 1, "first run `hoist up`");
    std::fs::rename(project.path("compose.yaml"), project.path("elsewhere.yaml")).unwrap();
    says(&project, "start db", 1, "first run `hoist up`");
    std::fs::rename(project.path("elsewhere.yaml"), project.path("compose.yaml")).unwrap();
    project.hoist(&["down", "--volumes", "old"]);
    assert_eq!(lab.docker(&["ps", "-aqf", "name=hoist-holds"]).lines().count(), 1);
    project.hoist(&["down"]);
    says(&project, "hosts down", 12, "_queue.rows`");
    project.hoist(&["up"]);

    for service in ["db", "queue"] {
        assert_eq!(in_service(&project, service, "cat /rows/a"), service);
    }
    assert_eq!(lab.docker(&["ps", "-aqf", "name=hoist-holds"]), "");
}

#[test]
fn anonymous_data_of_several_replicas_outlasts_stop_and_down() {
    let project = empty_project("aside");
    let file = format!(
        "{}services:
  web: {{<<: *tiny, volumes: [{{type: volume, target: /rows, x-shared: true}}], deploy: {{replicas: 2}}}}",
        TINY.replace("count: 2", "count: 1")
    );
    project.compose(&file);
    project.hoist(&["up"]);
    in_service(&project, "web", "echo kept >/rows/a");
    project.compose(&file.replace(", x-shared: true", ""));

    says(&project, "restart web", 1, "would lose its data at `/rows`");
    says(&project, "down --hosts", 12, "`web.rows`");
    says(&project, "stop web", 0, "releases it there");
    project.hoist(&["down"]);

    let lab = host(&project, "lab-1");
    assert_eq!(lab.docker(&["ps", "-aqf", "name=hoist-holds"]).lines().count(), 2);
    let rows = "cat /var/lib/docker/volumes/*/_data/a";
    assert_eq!(inside(&lab.id, rows).trim(), "kept");
    assert!(!project.run(&["doctor"]).output().contains("hoist-holds"));
}
