//! Follows the guide for a new major version of PostgreSQL, with its file and its commands.

use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::Duration;

use hoist_test_support::{Project, docker, run, wait_for};

use crate::shared::projects::empty_project;

const GUIDE: &str = include_str!("../../../docs/guides/upgrade-postgresql.md");

/// The rest of the guide's file. `web` writes all the time, with a role and a password of its own.
const HOSTS_AND_WEB: &str = "
x-hosts: {lab: {count: 1, local: {image: hoist-test-host}}}
services:
  web:
    image: postgres:15
    init: true
    tmpfs: [/var/lib/postgresql/data]
    environment: {PGHOST: db, PGUSER: web, PGPASSWORD: marlin, PGDATABASE: shop}
    command: [sh, -c, 'while sleep 0.3; do psql -c \"INSERT INTO orders DEFAULT VALUES\"; done']
";

/// Returns the block of code under a heading of the guide, without the name of its language.
fn block(heading: &str) -> &'static str {
    let (_, section) = GUIDE.split_once(&format!("\n## {heading}")).unwrap();
    let block = section.split("```").nth(1).unwrap();
    block.split_once('\n').unwrap().1
}

/// Writes the file of the guide, without the lines of its diff that begin with `left_out`.
fn write_file(project: &Project, left_out: char) {
    let lines = block("2.").lines().filter(|line| !line.starts_with(left_out));
    let lines: Vec<&str> = lines.map(|line| &line[1..]).collect();
    let file = lines.join("\n").replace("services:\n", HOSTS_AND_WEB);
    let file = file.replace("image: postgres", &format!("image: {}/postgres", project.name));
    project.compose(&file);
}

/// Runs the commands under a heading in a shell, with the names of this project and its host.
#[track_caller]
fn follow(project: &Project, heading: &str) {
    let script = block(heading).replace("shop", &project.name).replace("HOST", "lab-1");
    let hoist = project.command(&[]);
    let variables = hoist.get_envs().filter_map(|(name, value)| Some((name, value?)));
    let path = format!(
        "{}:{}",
        project.path("../bin").display(),
        std::env::var("PATH").unwrap()
    );
    let mut shell = Command::new("sh");
    shell.args(["-exc", &script]).current_dir(project.folder());
    shell.env_clear().envs(variables).env("PATH", path);
    println!("{}", run(shell.env("COMPOSE_PROJECT_NAME", &project.name)).succeeds());
}

#[track_caller]
fn query(project: &Project, sql: &str) -> String {
    let answer = project.hoist(&["exec", "db", "psql", "-qtAU", "postgres", "-d", "shop", "-c", sql]);
    answer.trim().to_owned()
}

#[track_caller]
fn orders(project: &Project) -> u64 {
    query(project, "SELECT count(*) FROM orders").parse().unwrap()
}

/// Waits until `web` has added to `known` orders, and returns the major version of the server.
#[track_caller]
fn version_that_gets_orders(project: &Project, known: u64) -> String {
    wait_for("a new order", Duration::from_secs(60), || match orders(project) {
        count if count > known => Ok(()),
        count => Err(format!("{count} orders")),
    });
    query(project, "SELECT current_setting('server_version_num')::int / 10000")
}

/// Follows steps 1 to 4, and returns the number of orders in the former volume.
fn upgrade(project: &Project) -> u64 {
    const ROWS: &str = "SELECT md5(string_agg(orders::text, '' ORDER BY id)) FROM orders";
    follow(project, "1.");
    let rows = query(project, ROWS);
    let count = orders(project);
    write_file(project, '-');
    follow(project, "3.");
    assert_eq!(query(project, ROWS), rows);
    follow(project, "4.");
    assert_eq!(version_that_gets_orders(project, count), "17");
    count
}

#[test]
fn guide_upgrades_postgres_from_15_to_17_and_back() {
    let mut project = empty_project("major");
    for (major, debian) in [(15, 12), (17, 13)] {
        let image = format!("{}/postgres:{major}", project.name);
        project.cleanup.image(&image);
        let major = format!("--build-arg=MAJOR={major}");
        let debian = format!("--build-arg=DEBIAN={debian}");
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/areas/data/postgres");
        docker(&["build", "--tag", &image, &major, &debian, folder]);
    }
    std::fs::create_dir(project.path("../bin")).unwrap();
    symlink(env!("CARGO_BIN_EXE_hoist"), project.path("../bin/hoist")).unwrap();
    project.set("DB_PASSWORD", "tuna");
    write_file(&project, '+');
    project.hoist(&["up"]);
    query(
        &project,
        "CREATE ROLE web LOGIN PASSWORD 'marlin';
        CREATE TABLE orders (id serial PRIMARY KEY, note text DEFAULT 'café');
        ALTER TABLE orders OWNER TO web;
        INSERT INTO orders (note) SELECT n FROM generate_series(1, 1000) n",
    );
    assert_eq!(version_that_gets_orders(&project, 1000), "15");

    let file = std::fs::read_to_string(project.path("compose.yaml")).unwrap();
    project.compose(&file.replace("postgres:15\n    volumes", "postgres:17\n    volumes"));
    project.run(&["up"]).fails(12, &["Upgrade PostgreSQL"]);
    project.compose(&file);

    let former = upgrade(&project);
    write_file(&project, '+');
    follow(&project, "Go back");
    assert_eq!(version_that_gets_orders(&project, former), "15");

    // The second load replaces the databases of the first.
    upgrade(&project);
    let volume = format!("{}_data", project.name);
    let is_listed = || project.hoist(&["volumes", "-q"]).lines().any(|name| name == volume);
    assert!(is_listed());
    follow(&project, "Remove the former volume");
    assert!(!is_listed());
    project.hoist(&["up"]);
    project.hoist(&["status"]);
    project.hoist(&["down", "--volumes", "--hosts"]);
}
