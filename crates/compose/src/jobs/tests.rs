//! Tests how jobs, backups and the receivers of alerts load.

use super::{BACKUP, as_services, as_written};
use crate::testing::{errors, line, load_texts, load_with_files, loaded, warnings};

const FILE: &str = "\
x-hosts: {lab: {local: {}}}
x-pool: {notify: [{url: 'https://chat.test/t0ken', format: slack}, {secret: hook}], heartbeat: {secret: hook}}
x-backup: {repository: 's3:store.test/shop', password: key, schedule: '0 2 * * *', keep: {daily: '7'}}
services:
  db:
    image: db
    volumes: ['data:/data', 'cache:/cache']
    healthcheck: {test: ready}
    x-backup: {dump: 'dump $$USER', load: load}
jobs:
  clean: {image: shop, volumes: ['data:/data'], triggers: {schedule: '0 3 * * *', x-timeout: 5m, x-catch-up: true}}
  migrate: {image: shop}
volumes: {data: {}, cache: {x-backup: false}}
secrets: {key: {environment: PASSWORD}, hook: {file: hook}}
x-anchors: ['https://chat.test/t0ken']
";

#[test]
fn stored_form_has_jobs_and_backups_but_no_urls() {
    let first = loaded(FILE).project;
    let (text, backup) = (first.canonical.loadable_yaml(), first.backup.as_ref().unwrap());
    assert_eq!(
        (backup.keep["daily"], &*backup.skipped[0], &*backup.dumps[0].volume),
        (7, "app_cache", "app_data")
    );
    assert_eq!(
        (first.notify.webhooks.len(), first.services["clean"].replicas()),
        (2, 0)
    );
    assert!(
        !(text.clone() + &first.hosts_part).contains("t0ken") && !text.contains(BACKUP),
        "{text}"
    );
    let second = loaded(&text).project;
    assert_eq!((&first.services, &first.backup), (&second.services, &second.backup));
    assert_eq!(loaded(&first.canonical.yaml()).project.notify, first.notify);
    let data = first.canonical.yaml_data();
    assert_eq!(
        Vec::from_iter(data["jobs"].as_object().unwrap().keys()),
        ["clean", "migrate"]
    );
    assert_eq!(as_written(as_services(data.clone())), data);
}

#[test]
fn jobs_are_merged_included_and_extended() {
    let second = "include: [more.yaml]\nservices: {web: {extends: report}}\n\
        jobs: {clean: {triggers: !reset null}, report: {image: shop, triggers: {schedule: '@daily'}}}\n\
        x-backup: {schedule: '@weekly'}";
    let project = load_with_files(&[FILE, second], &[("more.yaml", "jobs: {more: {image: shop}}")])
        .unwrap()
        .project;
    let schedule = |name: &str| project.services[name].job.as_ref().map(|job| job.schedule.as_deref());
    let expected = [
        Some(None),
        Some(Some("@daily")),
        None,
        Some(None),
        Some(Some("@weekly")),
    ];
    assert_eq!(["clean", "report", "web", "more", BACKUP].map(schedule), expected);
    let clash = load_texts(&[FILE, "jobs: {db: {}}"]).unwrap_err();
    assert_eq!(
        line(&clash[0]),
        "1:8 `db` is the name of a service and of a job [rename one of them]"
    );
}

#[test]
fn mistakes_are_errors() {
    for (right, wrong, expected) in [
        ("0 3 * * *", "0 3 * *", "11:70 `schedule` is no cron expression"),
        ("0 2 * * *", "", "`schedule` of `x-backup` is empty"),
        ("x-timeout: 5m", "x-timezone: Berlin", "`Berlin` is no time zone"),
        ("x-timeout", "x-timout", "x-timeout"),
        ("migrate:", "db:", "of a service and of a job"),
        ("migrate:", "hoist-backup:", "needs the name"),
        (
            "image: db",
            "image: db\n    triggers: {}",
            "a service has no `triggers`",
        ),
        (
            "image: db",
            "image: db\n    depends_on: [migrate]",
            "nothing can depend on the job",
        ),
        ("s3:store.test", "", "names no server"),
        (
            "s3:store",
            "rest:https://ann:pass@store",
            "- `x-backup.repository` has a password",
        ),
        ("repository", "repositry", "repository"),
        ("password: key", "password: kye", "did you mean `key`?"),
        ("environment: PASSWORD", "external: true", "cannot be external"),
        ("'7'", "0", "`daily` must be from 1"),
        ("x-backup: false", "", "exactly one writable volume"),
        ("x-backup: false", "x-backup: never", "must be `true` or `false`"),
        ("jobs:", "  twin: {extends: db}\njobs:", "can have only one"),
        ("load: load", "restore: load", "needs `dump`"),
        ("test: ready", "disable: true", "needs a `healthcheck`"),
        ("format: slack", "secret: hook", "- each entry of"),
        ("{secret: hook}]", "{secret: other}]", "not defined"),
    ] {
        let found = errors(&FILE.replace(right, wrong));
        assert!(found.iter().any(|one| one.contains(expected)), "{wrong}: {found:?}");
    }
}

#[test]
fn attributes_without_effect_are_named() {
    let found = warnings("jobs: {a: {image: a, restart: always, triggers: {x-timeout: 1m}}}\nx-backup: {keep: 1}");
    let starts = [
        "1:31 `restart` has no effect",
        "1:50 `x-timeout` has no effect",
        "2:18 nothing is backed up",
    ];
    assert!(
        found.len() == 3 && found.iter().zip(starts).all(|(one, start)| one.starts_with(start)),
        "{found:?}"
    );
}

#[test]
fn own_uses_of_x_backup_stay_valid() {
    let own = loaded("x-backup: &own {image: a, x-backup: daily}\nservices: {a: *own}");
    assert!(own.project.backup.is_none() && own.warnings.is_empty());
    assert_eq!(own.canonical.yaml_data()["x-backup"]["image"], "a");
}

#[test]
fn backup_of_an_included_file_is_a_warning() {
    let found = load_with_files(&["include: [more.yaml]"], &[("more.yaml", FILE)])
        .unwrap()
        .warnings;
    assert!(
        found
            .iter()
            .any(|one| one.message == "`x-backup` has no effect in an included file")
    );
}
