//! Tests that a backup without a dump holds the files of one moment, with PostgreSQL and SQLite under writes.

use std::process::Command;

use hoist_test_support::{inside, run};

use super::backup_losses::{NEVER, write};
use crate::shared::alerts::Lab;
use crate::shared::expect::{assert_has, until};
use crate::shared::sftp::sftp;

/// PostgreSQL has its tables and its log on two volumes. One SQLite database has a journal, and one a log and `mmap`.
/// Each transaction keeps a sum.
const DATABASES: &str = r#"
services:
  db:
    image: hoist-test-postgres
    user: root
    init: true
    command: sh -c 'chown postgres /log && exec setpriv --reuid postgres --regid postgres --clear-groups sh /work'
    configs: [work]
    volumes: ['rows:/data', 'log:/log']
    healthcheck: {test: test -e /tmp/writes, interval: 1s, retries: 1, start_period: 3m}
volumes: {rows: {}, log: {}}
configs:
  work:
    content: |
      set -e
      [ -f /data/PG_VERSION ] || initdb --no-sync --waldir /log/wal --wal-segsize 1
      pg_ctl start -o '-c jit=off -c shared_buffers=1MB -c max_wal_size=4MB -c min_wal_size=2MB' -l /tmp/log
      if [ ! -f /log/wal.db ]; then
        pgbench --initialize --scale 2
        for mode in delete wal; do
          sqlite3 /log/$$mode.db "pragma journal_mode = $$mode; create table t (id integer primary key, n, fill);
            insert into t select value, 0, randomblob(1000) from generate_series(0, 19999); create index n on t (n)"
        done
      fi
      for mode in delete wal; do
        while sleep 0.01; do
          echo 'pragma mmap_size = 99999999; begin; update t set n = n + 1 where id = (select abs(random()) % 20000);'
          echo 'update t set n = n - 1 where id = 0; commit;'
        done | sqlite3 -cmd '.timeout 60000' /log/$$mode.db >/dev/null &
      done
      touch /tmp/writes
      pgbench --no-vacuum --rate 200 --time 9999"#;

/// Prints a line for each database in `/data` and `/log`.
const CHECK: &str = "
    psql -U postgres -qAtc \"create extension if not exists amcheck;
      select bt_index_check('pgbench_accounts_pkey', true)::text || 'postgres ' ||
        ((select sum(abalance) from pgbench_accounts) - (select sum(delta) from pgbench_history))\" 2>&1 | head -n 1
    for mode in delete wal; do
      echo $mode $(sqlite3 -cmd '.timeout 60000' /log/$mode.db \
        'pragma integrity_check(1); select sum(n), min(n) < 0 from t' 2>&1)
    done";
const WHOLE: &str = "postgres 0\ndelete ok 0|1\nwal ok 0|1\n";

/// Starts the databases on the files of the last backup, on this machine.
fn state_of_last_backup(lab: &Lab) -> String {
    let folder = lab.project.path("restored");
    std::fs::create_dir(&folder).unwrap();
    lab.hoist("backup cp rows restored/data");
    lab.hoist("backup cp log restored/log");
    let script = format!(
        "cp -a /restored/data /restored/log /; chown -R postgres /data /log; chmod 700 /data; rm /data/postmaster.pid
        setpriv --reuid postgres --regid postgres --clear-groups pg_ctl start -o '-c fsync=off' -l /tmp/log >/dev/null 2>&1
        {CHECK}"
    );
    let mut docker = Command::new("docker");
    docker.args(["run", "--rm", "--network=none", "--user=root", "--volume"]);
    docker.arg(format!("{}:/restored:ro", folder.display()));
    let state = run(docker.args(["hoist-test-postgres", "sh", "-c", &script])).stdout;
    std::fs::remove_dir_all(folder).unwrap();
    state
}

fn back_up_and_restore(rounds: usize) {
    let lab = Lab::new("moments", 1, 234);
    write(&lab, &sftp(&lab.project, &lab.address), NEVER, DATABASES);
    lab.hoist("up");
    let host = lab.project.hosts().remove(0);
    let replica = host.running("db");
    let mut states = Vec::new();
    for round in 1..=rounds {
        let printed = lab.hoist("backup now");
        let state = state_of_last_backup(&lab);
        let pause = printed.lines().find(|line| line.starts_with("paused `db`"));
        println!("round {round}: {pause:?}, {state:?}");
        states.push(state);
    }
    assert_eq!(states, vec![WHOLE; rounds]);
    assert_eq!(lab.list("backup").len(), 2 * rounds);
    assert_eq!(host.running("db"), replica, "the pause has failed the healthcheck");
    assert_eq!(
        inside(&host.id, "find /var/lib/docker/volumes/hoist-dump-* -name data"),
        ""
    );

    lab.hoist("backup restore rows log --replace");
    assert_eq!(lab.project.hoist(&["exec", "-T", "db", "sh", "-c", CHECK]), WHOLE);
}

#[test]
fn databases_under_writes_restore_without_a_dump() {
    back_up_and_restore(2);
}

#[test]
#[ignore = "soak: twenty backups under writes"]
fn twenty_backups_under_writes_restore() {
    back_up_and_restore(std::env::var("ROUNDS").map_or(20, |rounds| rounds.parse().unwrap()));
}

const APP: &str = "
services:
  app:
    image: busybox
    command: sh -c 'while sleep 0.1; do [ ! -e /data/busy ] || touch /data/busy; done'
    init: true
    volumes: ['data:/data']
    healthcheck: {test: 'true', interval: 20s}
volumes: {data: {}}";

#[test]
fn pause_is_rare_and_ends_also_after_a_kill() {
    let lab = Lab::new("pauses", 1, 235);
    let repository = &sftp(&lab.project, &lab.address);
    write(&lab, repository, NEVER, APP);
    lab.hoist("up");
    let host = lab.project.hosts().remove(0);
    let all_snapshots = || lab.hoist("run --rm -T hoist-backup snapshots --json");

    // Large data that nothing writes to is read in place. A write meanwhile spoils that snapshot.
    lab.hoist("exec app sh -c 'head -c 70000000 /dev/urandom >/data/large; sleep 13'");
    let write_during_upload = "timeout 120 sh -c 'until docker ps --no-trunc | grep -q hoist-save; do sleep 0.1; done'
        docker exec $(docker ps -qf name=_app) sh -c 'echo late >/data/late'";
    let printed = std::thread::scope(|scope| {
        scope.spawn(|| inside(&host.id, write_during_upload));
        lab.hoist("backup now")
    });
    assert_has(&printed, &["it has changed while it was read", "saved 2 files"]);
    assert_eq!(lab.list("backup").len(), 1);
    assert!(!all_snapshots().contains("partial"));
    lab.hoist("exec app sleep 5");
    let printed = lab.hoist("backup now");
    assert!(!printed.contains("paused"), "{printed}");
    assert!(all_snapshots().contains("\"original\""), "it was copied");

    // Comparing the holes of this file takes seconds.
    lab.hoist("exec app truncate -s 4G /data/busy");
    let kill_during_pause = "timeout 200 sh -c 'until docker ps -qf status=paused | grep -q .; do sleep 0.05; done'
        docker kill $(docker ps -qf name=hoist-controller) $(docker ps -qf name=hoist-run)";
    std::thread::scope(|scope| {
        let backup = scope.spawn(|| lab.run("backup now"));
        inside(&host.id, kill_during_pause);
        until("the end of the pause and its guard", 20, || {
            inside(
                &host.id,
                "docker ps -qf status=paused; docker ps -aqf name=hoist-resume",
            )
            .is_empty()
        });
        backup
            .join()
            .unwrap()
            .fails(32, &["volume `data`: exited with code 137"]);
    });
    assert_eq!(lab.list("backup").len(), 2);

    lab.hoist("exec app truncate -s 1 /data/busy");
    assert_has(&lab.hoist("backup now"), &["paused `app`"]);
    lab.hoist("pause app");
    lab.hoist("unpause app");
    assert_has(&host.docker(&["ps"]), &["(unhealthy)"]);
    lab.hoist("status");
    write(&lab, repository, &format!("{NEVER}, pause: false"), APP);
    lab.hoist("up");
    assert!(!lab.hoist("backup now").contains("paused"));
}
