//! Tests how jobs, backups and the receivers of alerts load.

use super::{BACKUP, as_services, as_written};
use crate::model::{Concurrency, DependencyCondition, Job};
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
            "a service cannot depend on the job",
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
fn misspelled_repository_is_an_error_without_a_schedule() {
    for key in ["repo", "url"] {
        let found = errors(&FILE.replace("repository", key).replace("schedule: '0 2 * * *', ", ""));
        assert!(found.iter().any(|one| one.contains(&format!("`{key}`"))), "{found:?}");
    }
}

#[test]
fn backup_has_a_time_limit_and_options() {
    let job = |more| {
        loaded(&FILE.replace("keep:", &format!("{more} keep:")))
            .project
            .services[BACKUP]
            .clone()
    };
    let limit = |more| job(more).job.unwrap().timeout.map(|own| own.as_secs());
    assert_eq!(
        ["", "timeout: 5m,", "timeout: 0s,"].map(limit),
        [Some(21600), Some(300), None]
    );
    let job = job("options: {s3.connections: 2, s3.bucket-lookup: dns},");
    assert_eq!(
        job.environment["HOIST_OPTIONS"].as_deref(),
        Some("s3.bucket-lookup=dns\ns3.connections=2\n")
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

fn with_triggers(triggers: &str) -> String {
    format!("jobs: {{a: {{image: a, triggers: {{{triggers}}}}}}}")
}

#[test]
fn jobs_load_as_docker_compose_describes_them() {
    let found = loaded(
        "x-hosts: {h: {local: {}}}
services:
  db: {image: 'busybox:latest', init: true, command: [sleep, 1d]}
jobs:
  seed: {image: 'busybox:latest', command: [echo, seeded], triggers: {manual: true}}
  report:
    image: busybox:latest
    command: [date]
    triggers:
      schedule:
        - {cron: '15 6 * * 1', timezone: Europe/Berlin}",
    );
    assert!(found.warnings.is_empty() && found.refused.is_empty());
    let times = ["seed", "report"].map(|name| {
        let job = found.project.services[name].job.as_ref().unwrap();
        (job.schedule.as_deref(), &*job.timezone)
    });
    assert_eq!(times, [(None, "UTC"), (Some("15 6 * * 1"), "Europe/Berlin")]);
}

#[test]
fn triggers_have_their_defaults_and_survive_printing() {
    let (forbid, queue) = (Some(Concurrency::Forbid), Some(Concurrency::Queue));
    for (triggers, concurrency, catch_up, is_only_scheduled) in [
        ("schedule: ['0 3 * * *']", forbid, true, false),
        (
            "schedule: [{cron: '0 3 * * *', timezone: ''}], manual: 'false'",
            forbid,
            true,
            true,
        ),
        (
            "schedule: [{cron: '0 3 * * *', concurrency: queue, missed_fires: skip}]",
            queue,
            false,
            false,
        ),
        ("schedule: '0 3 * * *'", None, false, false),
        ("schedule: '0 3 * * *', x-catch-up: 'true'", None, true, false),
    ] {
        let expected = Job {
            schedule: Some("0 3 * * *".to_owned()),
            timezone: "UTC".to_owned(),
            timeout: None,
            catch_up,
            concurrency,
            is_only_scheduled,
        };
        let text = with_triggers(triggers);
        let printed = loaded(&text).canonical;
        for text in [text, printed.yaml(), printed.json(), printed.loadable_yaml()] {
            let found = loaded(&text);
            assert_eq!(found.project.services["a"].job.as_ref(), Some(&expected), "{text}");
            assert!(found.warnings.is_empty() && found.refused.is_empty(), "{text}");
        }
    }
}

#[test]
fn mistakes_in_triggers_are_named() {
    for (triggers, expected) in [
        ("schedule: ['0 3 * *']", "1:44 `cron` is no cron expression"),
        ("schedule: ['']", "`cron` is no cron expression"),
        ("schedule: [{timezone: UTC}]", "needs `cron`"),
        ("schedule: {cron: '@daily'}", "must be a list"),
        (
            "schedule: [{cron: '@daily', timezone: Berlin}]",
            "1:71 `Berlin` is no time zone",
        ),
        ("schedule: [{cron: '@daily', concurrency: allow}]", "cannot be `allow`"),
        ("schedule: [{cron: '@daily', missed_fires: all}]", "cannot be `all`"),
        (
            "schedule: [{cron: '@daily', x-timeout: 1m}]",
            "belongs next to `schedule`",
        ),
        ("schedule: ['@daily', '@weekly']", "1:54 a second entry"),
        (
            "schedule: ['@daily'], manual: true",
            "`manual: true` is not supported with",
        ),
        ("schedule: ['@daily'], x-timezone: UTC", "set `timezone` in the entry"),
        (
            "schedule: ['@daily'], x-catch-up: false",
            "set `missed_fires` in the entry",
        ),
        ("manual: never", "`manual` must be"),
    ] {
        let found = errors(&with_triggers(triggers));
        assert!(found.len() == 1 && found[0].contains(expected), "{triggers}: {found:?}");
    }
    let found = warnings(&with_triggers("manual: false, schedule: [], x-timeout: 1m"));
    assert!(
        found.len() == 2 && found[0].contains("never runs") && found[1].contains("`x-timeout` has no effect"),
        "{found:?}"
    );
}

#[test]
fn override_file_adds_to_a_schedule_unless_it_replaces_it() {
    for (first, second, expected) in [
        ("['@daily']", "['@weekly']", Err(1)),
        ("['@daily']", "['@daily']", Ok(Some("@daily"))),
        ("['@daily']", "!override ['@weekly']", Ok(Some("@weekly"))),
        ("['@daily']", "!reset []", Ok(None)),
        ("'@daily'", "['@weekly']", Ok(Some("@weekly"))),
    ] {
        let [first, second] = [first, second].map(|own| with_triggers(&format!("schedule: {own}")));
        let found = load_texts(&[&first, &second]).unwrap();
        let outcome = match found.refused.len() {
            0 => Ok(found.project.services["a"].job.as_ref().unwrap().schedule.as_deref()),
            count => Err(count),
        };
        assert_eq!(outcome, expected, "{second}");
    }
}

#[test]
fn job_depends_on_the_end_of_another_job() {
    let file = |more: &str| FILE.replace("migrate: {image: shop", &format!("migrate: {{image: shop, {more}"));
    let found = loaded(&file(
        "depends_on: {clean: {condition: service_healthy, restart: true}}",
    ));
    let dependency = found.project.services["migrate"].depends_on["clean"];
    assert_eq!(
        (dependency.condition, dependency.restart, found.warnings.len()),
        (DependencyCondition::Started, false, 2)
    );
    for (more, expected) in [
        ("volumes_from: [clean]", "no lasting container"),
        ("depends_on: [hoist-backup]", "cannot depend on the backup"),
        ("depends_on: [migrate]", "depends on itself"),
    ] {
        let found = errors(&file(more));
        assert!(found.iter().any(|one| one.contains(expected)), "{more}: {found:?}");
    }
}
