//! Moves PostgreSQL with its Cinder volume while it takes writes, and kills Hoist on the way.

use std::collections::BTreeSet;
use std::time::Duration;

use hoist_test_support::{docker, wait_for};

use crate::cinder::holder;
use crate::shared::cloud::names;
use crate::shared::lab::{Lab, repository};

/// The writer prints each row that the database has acknowledged. Its host is the only manager.
const COMPOSE: &str = r#"
x-pool: {managers: 1}
x-hosts:
  app: {openstack: {}}
  one: {openstack: {flavor: m1.small}}
  two: {openstack: {}}
services:
  db:
    image: hoist-test-root-postgres
    command:
      - sh
      - -c
      - >-
        chown postgres /data && exec setpriv --reuid postgres --regid postgres --clear-groups sh -c
        'test -e /data/PG_VERSION || { initdb && echo host all all all trust >>/data/pg_hba.conf; };
        exec postgres -h 0.0.0.0'
    healthcheck: {test: [CMD, pg_isready, -U, postgres], interval: 2s, start_period: 120s}
    volumes: ['data:/data']
    deploy: {placement: {constraints: [node.role == worker]}}
  writer:
    image: hoist-test-root-postgres
    init: true
    stop_signal: SIGKILL
    command:
      - sh
      - -c
      - >-
        for n in $$(seq 9000); do timeout 3 psql -qh db -U postgres
        -c "create table if not exists t (n int); insert into t values ($$n)" && echo $$n; sleep 0.2;
        done >/tmp/acknowledged 2>/dev/null
    deploy: {placement: {constraints: [node.role == manager]}}
volumes:
  data: {driver: cinder, driver_opts: {size: 1, type: ssd}}
"#;

fn lines(lab: &Lab, service: &str, script: &str) -> BTreeSet<String> {
    let result = lab.hoist(&["exec", "-T", service, "sh", "-c", script]);
    result.succeeds().stdout.lines().map(str::to_owned).collect()
}

/// Asserts that writes continue, and that the database has all acknowledged rows.
#[track_caller]
fn assert_all_rows(lab: &Lab, host: &str) {
    assert_eq!(holder(lab, "trial_data").as_deref(), Some(host));
    let read = || lines(lab, "writer", "cat /tmp/acknowledged");
    let before = read().len();
    let more = || Some(read()).filter(|now| now.len() > before).ok_or_else(String::new);
    let (acknowledged, _) = wait_for("a new row", Duration::from_secs(90), more);
    let stored = lines(lab, "db", "psql -qtAU postgres -c 'select n from t'");
    assert_eq!(&acknowledged - &stored, BTreeSet::new());
    println!("{} acknowledged rows are on {host}", acknowledged.len());
}

/// Kills a command several times, each up to `seconds` after a line with `sign`, and then completes it.
fn with_kills(lab: &Lab, command: &[&str], kills: usize, sign: &str, seconds: u64) {
    for round in 0..kills {
        let (mut running, delay) = (
            lab.begin(command),
            Duration::from_millis(fastrand::u64(..seconds * 1000)),
        );
        // A later run may be past that line.
        running.read_until(|line| round > 0 || line.contains(sign));
        std::thread::sleep(delay);
        println!(
            "{command:?} killed after {delay:?}; was running: {}; volume on {:?}",
            running.kill(),
            holder(lab, "trial_data")
        );
    }
    lab.succeed(command);
}

#[test]
#[ignore = "soak: many kills"]
fn postgres_keeps_its_rows_wherever_its_volume_goes() {
    docker(&[
        "build",
        "--quiet",
        "--tag",
        "hoist-test-root-postgres",
        repository("tests/areas/shared/postgres").to_str().unwrap(),
    ]);
    let lab = Lab::with(COMPOSE);
    lab.succeed(&["hosts", "up"]);
    with_kills(&lab, &["up"], 2, "", 4);
    assert_all_rows(&lab, "one-1");
    let survived = lab.hoist(&["hosts", "survive"]).output();
    assert!(
        survived.contains("its Cinder volume outlives the host") && !survived.contains("trial_data"),
        "{survived}"
    );

    with_kills(&lab, &["hosts", "drain", "one-1"], 4, "is interrupted", 8);
    assert_all_rows(&lab, "two-1");
    lab.succeed(&["hosts", "activate", "one-1"]);

    lab.edit("two: {openstack: {}}", "two: {openstack: {flavor: m1.medium}}");
    with_kills(&lab, &["up", "--replace-hosts"], 4, "stops while volume", 6);
    assert_all_rows(&lab, "one-1");

    lab.cloud
        .crash(lab.cloud.inventory()["volumes"][0]["servers"][0].as_str().unwrap());
    with_kills(&lab, &["up"], 2, "is switched off", 4);
    let host = holder(&lab, "trial_data").unwrap();
    assert_all_rows(&lab, &host);
    assert_eq!(
        names(&lab.cloud.inventory(), "servers"),
        ["trial-app-1", "trial-one-1", "trial-two-1"]
    );
    lab.remove_all();
}
