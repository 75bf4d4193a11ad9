//! Tests the warnings about backups, and the services that `backup verify` starts.

use hoist_plan::backups::{continuity, isolation};

use super::{carried_out, cluster, one_engine, project, up};

const FILE: &str = "
x-hosts: {lab: {count: 2, local: {}}}
x-backup: {repository: 's3:store.test/shop', password: key}
secrets: {key: {file: key}}
volumes: {data: {}, cache: {x-backup: false}, files: {driver_opts: {type: nfs, device: ':/files'}}}
";

#[test]
fn plan_warns_of_backups_that_would_not_restore() {
    let safe = "image: 'docker.io/library/postgres:17', volumes: ['data:/data'], \
        healthcheck: {test: pg_isready -h 127.0.0.1}, x-backup: {dump: pg_dump, load: pg_restore}";
    for (right, wrong, expected) in [
        ("", "", ""),
        ("x-backup", "x-other", ""),
        (", load: pg_restore", "", ""),
        ("pg_restore", "psql", "ON_ERROR_STOP"),
        (" -h 127.0.0.1", "", "may seem ready"),
        ("pg_isready -h 127.0.0.1", "mariadb-admin ping", "may seem ready"),
        (
            "pg_isready -h 127.0.0.1}, x-backup: {dump: pg_dump",
            "healthcheck.sh}, x-backup: {dump: mariadb-dump -A",
            "replaces the password",
        ),
        ("']", "', 'cache:/cache']", ""),
        ("']", "', /tmp]", ""),
        ("data:", "files:", ""),
        (
            "pg_restore}",
            "pg_restore}}, app: {image: app, volumes: ['data:/data']",
            "shares the volume",
        ),
    ] {
        let plan = up(
            &project(&format!("{FILE}services: {{db: {{{}}}}}", safe.replace(right, wrong))),
            &cluster(2),
        );
        let notes = plan
            .notes
            .into_iter()
            .map(|note| note.message)
            .filter(|text| text.contains("backup") || text.contains("`load`"));
        let notes = Vec::from_iter(notes);
        assert!(
            notes.len() == usize::from(!expected.is_empty()) && notes.concat().contains(expected),
            "{wrong}: {notes:?}"
        );
    }
}

#[test]
fn upgrade_keeps_the_dump_or_says_that_it_ends() {
    let file = format!("{FILE}services: {{old: {{image: db, volumes: ['data:/data'], x-backup: {{dump: all}}}}}}");
    let observed = carried_out(cluster(2), &up(&project(&file), &cluster(2)));
    for (key, has_dump) in [("x-backup: {dump", true), ("x-other: {dump", false)] {
        let new = project(&file.replace("old:", "new:").replace("x-backup: {dump", key));
        assert_eq!(continuity::lacks_dump(&new, &observed, "new"), has_dump);
        assert_eq!(
            continuity::dump_left_behind(&new, &observed, "old", "new").is_none(),
            has_dump
        );
    }
}

#[test]
fn one_engine_makes_no_backups_and_says_so() {
    let plan = up(
        &project(&(FILE.replace("x-hosts", "x-other") + "services: {a: {image: a}}")),
        &one_engine(),
    );
    assert!(plan.notes[0].message.starts_with("nothing is backed up"));
}

#[test]
fn isolated_service_has_no_way_to_real_data() {
    let project = project(&format!(
        "{FILE}services:
  web: {{image: web, depends_on: [db]}}
  db:
    image: db
    privileged: true
    ports: ['5432:5432']
    volumes: ['files:/a', 'cache:/b', '/srv/db:/c', '/srv/db/x:/d:ro', '/var/run/docker.sock:/e:ro', './conf:/f:ro']"
    ));
    let [db] = isolation::to_verify(&project).unwrap()[..] else {
        panic!("only `db` has data")
    };
    let alone = &isolation::alone(&project, db, "lab-1").services[0];
    assert!(!alone.privileged && alone.ports.is_empty() && alone.networks.is_empty());
    assert_eq!(Vec::from_iter(alone.mounts.iter().map(|mount| &mount.target)), ["/f"]);
    let mounts = isolation::data_mounts(&project, db, |name| {
        (name == "shop_files").then(|| "scratch".to_owned())
    });
    assert_eq!(
        Vec::from_iter(mounts.iter().map(|mount| mount.source.as_deref())),
        [Some("scratch"), None, None, None]
    );
    assert!(!format!("{mounts:?}").contains("nfs"));
}
