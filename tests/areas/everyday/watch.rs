//! Tests `watch` and `up --watch`.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use hoist_test_support::{Project, Running, docker_command, run, try_docker, wait_for};

use crate::everyday::pool::Pool;
use crate::everyday::project_files::replicas;

fn start(project: &Project, words: &[&str]) -> Running {
    let mut watch = Running::start(&mut project.command(words));
    if !watch.read_until(|line| line.contains("Watch enabled")) {
        panic!("{}", watch.wait());
    }
    watch
}

/// Waits until a script succeeds with each of `count` commands of the form `docker exec ID`.
fn holds(count: usize, script: &str, commands: impl Fn() -> Vec<Command>) {
    wait_for(script, Duration::from_secs(90), || {
        let results: Vec<_> = commands()
            .iter_mut()
            .map(|exec| run(exec.args(["sh", "-exc", script])))
            .collect();
        match results.iter().find(|result| result.code != Some(0)) {
            Some(failed) => Err(failed.to_string()),
            None if results.len() == count => Ok(()),
            None => Err(format!("{} replicas run", results.len())),
        }
    });
}

fn save_atomically(project: &Project, file: &str, text: &str) {
    project.write("saving", text);
    fs::rename(project.path("saving"), project.path(file)).unwrap();
}

#[test]
fn every_action_reaches_the_container() {
    let project = crate::shared::one_engine::project(
        "watch",
        "services:
  app:
    build: .
    init: true
    network_mode: none
    command: sh -c 'cat /app.conf >> /starts; echo version $$VERSION; exec sleep 600'
    develop:
      watch:
        - {path: src, action: sync, target: /app/src, ignore: [cache], initial_sync: true}
        - {path: new/sql, action: sync+exec, target: /sql, include: '*.sql', exec: {command: cp -r /sql /ran}}
        - {path: app.conf, action: sync+restart, target: /app.conf}
        - {path: trigger, action: restart}
        - {path: Dockerfile, action: rebuild}
",
    );
    project.cleanup.image(&format!("{}-app", project.name));
    project.write("Dockerfile", "FROM busybox\nENV VERSION=1\n");
    project.write(".dockerignore", "**/*.log\nDockerfile");
    project.write("src/old/first", "1");
    let mut watch = start(&project, &["up", "--watch"]);
    let name = format!("{}-app-1", project.name);
    let check = |script| holds(1, script, || vec![docker_command(&["exec", &name])]);
    check("test -f /app/src/old/first");
    for file in [
        "src/cache/a",
        "src/a.log",
        "src/.a.swp",
        "src/deep/er/a",
        "new/sql/a.txt",
        "new/sql/a.sql",
    ] {
        project.write(file, "1");
    }
    fs::remove_dir_all(project.path("src/old")).unwrap();
    check("test -f /app/src/deep/er/a; test $(ls -A /app/src) = deep; test $(ls /ran) = a.sql");
    save_atomically(&project, "app.conf", "a");
    check("grep a /starts");
    save_atomically(&project, "app.conf", "b");
    check("grep ab /starts");
    project.write("trigger", "");
    check("grep abb /starts");

    let former = project.local_containers("app")[0]["Image"].as_str().unwrap().to_owned();
    save_atomically(&project, "Dockerfile", "FROM busybox\nCOPY absent /\n");
    assert!(watch.read_until(|line| line.starts_with("error")));
    save_atomically(&project, "Dockerfile", "FROM busybox\nENV VERSION=2\n");
    check("test $VERSION = 2; test -f /app/src/deep/er/a; grep b /starts");
    try_docker(&["image", "inspect", &former]).exits(1);
    watch.signal("-INT");
    let ended = watch.wait();
    assert!(ended.exits(130).stdout.contains("version 2"), "{ended}");
    assert_eq!(project.local_containers("app")[0]["State"]["Running"], false);
}

#[expect(clippy::print_stdout, reason = "the test prints a measurement")]
pub fn on_pool(pool: &Pool) {
    let project = pool.project(
        "watched",
        "services:
  app:
    image: busybox:latest
    init: true
    command: sh -c 'cp /app.conf /at-start; exec sleep 600'
    deploy: {mode: global, update_config: {parallelism: 0}}
    volumes: ['./site:/site:ro']
    develop:
      watch:
        - {path: src, action: sync, target: /src}
        - {path: app.conf, action: sync+restart, target: /app.conf}
",
    );
    project.write("src/main", "0");
    project.write("site/index", "0");
    let hosts = project.hosts();
    let execs = || {
        let all = hosts.iter().flat_map(|host| {
            replicas(&project, host)
                .into_iter()
                .map(move |id| host.command(&["exec", &id]))
        });
        all.collect::<Vec<_>>()
    };
    let mut watch = start(&project, &["watch"]);
    let mut times = Vec::new();
    for version in 1..=7 {
        let saved = Instant::now();
        save_atomically(&project, "src/main", &version.to_string());
        assert!(watch.read_until(|line| line.contains("synced")));
        times.push(saved.elapsed());
    }
    times.sort();
    println!(
        "watch: a saved file is on three hosts after {:.2?} (median), {:.2?} (slowest)",
        times[3], times[6]
    );
    holds(3, "grep 7 /src/main", execs);
    save_atomically(&project, "site/index", "new");
    holds(3, "grep new /site/index", execs);
    save_atomically(&project, "app.conf", "new");
    assert!(watch.read_until(|line| line.contains("restarted") || line.starts_with("error")));
    holds(3, "grep new /at-start; grep 7 /src/main", execs);
    watch.signal("-INT");
    watch.wait().succeeds();
    project.hoist(&["up"]);
    holds(3, "test ! -e /app.conf", execs);
}
