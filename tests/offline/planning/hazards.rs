//! Tests which changes of a pool's data are made safely, and which are refused.

mod anonymous;
mod exposure;

use hoist::plan::data::implicit;
use hoist::plan::hazard::{self, Hazard};
use hoist_engine::images::ImageSettings;

use super::*;

/// A pool of three hosts on which the files of a test are deployed one after another.
struct Pool(Observation);

fn file(text: &str) -> Project {
    project(&format!("x-hosts: {{lab: {{count: 3, local: {{}}}}}}\n{text}"))
}

fn starting_empty(key: &str) -> UpOptions {
    UpOptions {
        start_empty: vec![key.to_owned()],
        ..UpOptions::default()
    }
}

impl Pool {
    fn new() -> Pool {
        let mut observed = cluster(3);
        observed.images = (1..=3).map(|number| (format!("lab-{number}"), [].into())).collect();
        Pool(observed)
    }

    fn with(text: &str) -> Pool {
        let mut pool = Pool::new();
        pool.deploy(text);
        pool
    }

    fn image(&mut self, service: &str, volumes: &[&str], variables: &[(&str, &str)]) {
        let settings = ImageSettings {
            volumes: volumes.iter().map(ToString::to_string).collect(),
            variables: variables
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .collect(),
        };
        self.0.image_settings.insert(service.to_owned(), settings);
    }

    fn plan(&self, text: &str, intent: impl Into<Intent>) -> Result<Plan, Vec<PlanError>> {
        let (project, intent) = (file(text), intent.into());
        let project = implicit::complete(&project, &self.0, Some(&intent)).unwrap_or(project);
        try_up(&project, &self.0, intent)
    }

    fn up(&self, text: &str) -> Plan {
        self.plan(text, &UpOptions::default()).unwrap()
    }

    /// Applies a file, and creates the volumes of its replicas as Swarm does.
    fn deploy(&mut self, text: &str) {
        let plan = self.up(text);
        self.0 = carried_out(self.0.clone(), &plan);
        for mut record in plan.data_records {
            record.awaited = false;
            self.0.data_records.retain(|former| former.name != record.name);
            self.0.data_records.push(record);
        }
        for service in &self.0.services {
            let container = service.spec.task_template.clone().unwrap().container_spec.unwrap();
            for mount in container.mounts.into_iter().flatten() {
                let (Some(name), Some(options)) = (mount.source, mount.volume_options) else {
                    continue;
                };
                self.0.volumes.retain(|volume| volume.name != name);
                self.0.volumes.push(ObservedVolume {
                    name,
                    host: service.labels[labels::PINNED_TO].clone(),
                    driver: "local".to_owned(),
                    labels: options.labels.unwrap().into_iter().collect(),
                    ..ObservedVolume::default()
                });
            }
        }
    }

    /// Adds a replica with an anonymous volume, as a pool has without implicit volumes.
    fn add_anonymous(&mut self, service: &str, target: &str) {
        self.0.replicas.push(ObservedContainer {
            host: "lab-1".to_owned(),
            state: "running".to_owned(),
            labels: [(labels::SERVICE.to_owned(), service.to_owned())].into(),
            volumes: vec![MountedVolume {
                name: self.0.replicas.len().to_string().repeat(64),
                target: target.to_owned(),
            }],
            ..ObservedContainer::default()
        });
    }

    fn hazards(&self, text: &str, intent: impl Into<Intent>) -> Vec<Hazard> {
        let errors = self.plan(text, intent).expect_err(text);
        let hazard = |error| match error {
            PlanError::Hazard(hazard) => *hazard,
            other => panic!("{other}"),
        };
        errors.into_iter().map(hazard).collect()
    }

    /// Returns the only hazard with its place and its hint.
    fn refusal(&self, text: &str, intent: impl Into<Intent>) -> String {
        let [hazard] = self.hazards(text, intent).try_into().unwrap();
        format!("{}: {hazard}; {}", hazard.path, hazard.hint())
    }
}

fn mounts(plan: &Plan, service: &str) -> Vec<String> {
    let container = spec_of(plan, service)
        .task_template
        .clone()
        .unwrap()
        .container_spec
        .unwrap();
    let mounts = container.mounts.into_iter().flatten();
    mounts
        .map(|mount| format!("{}:{}", mount.source.unwrap_or_default(), mount.target.unwrap()))
        .collect()
}

fn pin<'a>(plan: &'a Plan, service: &str) -> Option<&'a str> {
    spec_of(plan, service)
        .labels
        .as_ref()?
        .get(labels::PINNED_TO)
        .map(String::as_str)
}

const DB: &str = "services: {db: {image: 'db:1', volumes: ['data:/d']}}\nvolumes: {data: {}}";
const POSTGRES: &str = "services: {db: {image: 'postgres:15', volumes: ['data:/var/lib/postgresql/data'], \
    environment: {POSTGRES_PASSWORD: one}}}\nvolumes: {data: {}}";

#[test]
fn new_key_or_name_of_a_volume_is_refused() {
    let running = Pool::with(DB);
    let mut removed = Pool::with(DB);
    (removed.0.services, removed.0.tasks) = Default::default();
    for pool in [running, removed] {
        for (text, key) in [
            (DB.replace("data", "rows"), "rows"),
            (DB.replace("{}", "{name: other}"), "data"),
        ] {
            assert_eq!(
                pool.refusal(&text, &UpOptions::default()),
                format!(
                    "volumes.{key}: service `db` would start empty at `/d`, because its data is in `shop_data`; to \
                     keep the data, set `name: shop_data` for volume `{key}`; to start without the data, run `hoist up \
                     --start-empty {key}`"
                )
            );
            let accepted = pool.plan(&text, &starting_empty(key)).unwrap();
            assert!(accepted.notes.iter().all(|note| !note.message.contains("no effect")));
        }
        pool.up(&DB.replace("data", "rows").replace("{}", "{name: shop_data}"));
        pool.up(&DB
            .replace("'data:/d'", "'data:/d', 'logs:/logs'")
            .replace("data: {}", "data: {}, logs: {}"));
    }
}

#[test]
fn deleted_volume_is_refused_once_it_has_existed() {
    let mut pool = Pool::with(DB);
    (pool.0.services, pool.0.tasks, pool.0.volumes) = Default::default();

    assert!(
        pool.refusal(DB, &UpOptions::default())
            .contains("volume `data` was deleted on lab-1")
    );
    pool.0.data_records = pool.plan(DB, &starting_empty("data")).unwrap().data_records;
    // No replica has created the new one.
    pool.up(DB);
}

#[test]
fn changed_driver_is_refused_and_a_label_is_not() {
    let pool = Pool::with(DB);
    let on_nfs = DB.replace("{}", "{driver_opts: {type: nfs, o: addr=10.0.0.9, device: ':/d'}}");
    let deletes = |plan: Plan| {
        lines(&plan)
            .iter()
            .any(|line| line.starts_with("remove volume shop_data"))
    };

    assert!(
        pool.refusal(&on_nfs, &UpOptions::default())
            .ends_with("`hoist up --start-empty data`")
    );
    assert!(deletes(pool.plan(&on_nfs, &starting_empty("data")).unwrap()));
    let labelled = DB.replace("{}", "{labels: {team: b}}");
    assert!(!deletes(pool.up(&labelled)));
    assert!(!deletes(pool.plan(&labelled, &starting_empty("data")).unwrap()));
}

#[test]
fn volume_in_memory_may_change_its_size_but_not_its_type() {
    let in_memory = DB.replace("{}", "{driver_opts: {type: tmpfs, device: tmpfs, o: size=1m}}");
    let mut pool = Pool::with(DB);
    pool.0.volumes[0].options = [("type".to_owned(), "tmpfs".to_owned())].into();

    pool.up(&in_memory);
    assert!(pool.refusal(DB, &UpOptions::default()).contains("another `driver`"));
}

#[test]
fn previews_are_no_former_names_of_their_project() {
    let mut project = file(DB);
    assert!(!project.is_sibling("shop-preview-7"));
    project.environment.known = vec!["preview".to_owned()];
    assert!(project.is_sibling("shop-preview-7"));
    assert!(!project.is_sibling("shop-previews"));
}

#[test]
fn new_name_of_the_project_is_refused_without_its_option() {
    let mut pool = Pool::new();
    pool.0.same_folder = [("store".to_owned(), ["data".to_owned()].into())].into();

    assert!(
        pool.refusal(DB, &UpOptions::default())
            .contains("to keep the data, set `name: store`")
    );
    pool.plan(DB, &starting_empty("data")).unwrap();
    let named = UpOptions {
        is_second_project: true,
        ..UpOptions::default()
    };
    pool.plan(DB, &named).unwrap();
}

#[test]
fn renamed_service_never_gives_two_writers() {
    let renamed = DB.replace("{db:", "{postgres:");
    let mut pool = Pool::with(DB);
    assert!(
        pool.refusal(&renamed, &UpOptions::default())
            .contains("together with `db`")
    );

    pool.0.departed.insert("db".to_owned());
    let plan = pool.up(&renamed);

    assert_eq!(lines(&plan)[0], "remove service shop_db: not in the file");
    assert!(plan.steps.last().unwrap().after.contains(&0));
    assert!(lines(&plan).iter().all(|line| !line.contains("remove volume")));
}

#[test]
fn renamed_service_does_not_leave_its_implicit_volume() {
    let mut pool = Pool::with("services: {db: {image: 'db:1', volumes: [/d]}}");
    pool.0.departed.insert("db".to_owned());

    let refusal = pool.refusal("services: {pg: {image: 'db:1', volumes: [/d]}}", &UpOptions::default());

    assert!(
        refusal.contains("mount `db.d:/d`, and add `db.d: {name: shop_db.d}`"),
        "{refusal}"
    );
    pool.up("services: {pg: {image: 'db:1', volumes: ['db.d:/d']}}\nvolumes: {db.d: {name: shop_db.d}}");
}

#[test]
fn only_services_of_the_same_files_are_removed() {
    let mut pool = Pool::with("services: {web: {image: 'web:1'}, old: {image: 'web:1'}, foreign: {image: 'web:1'}}");
    pool.0.departed.insert("old".to_owned());
    let text = "services: {web: {image: 'web:1'}}";

    let plan = pool.up(text);

    assert_eq!(lines(&plan), ["remove service shop_old: not in the file"]);
    assert!(plan.notes[0].message.contains("no longer in the file: `foreign` ("));
    let kept = UpOptions {
        keep_orphans: true,
        ..UpOptions::default()
    };
    assert!(pool.plan(text, &kept).unwrap().steps.is_empty());
    assert!(pool.plan(text, scale("web", 1)).unwrap().steps.is_empty());
}

#[test]
fn database_gets_no_second_server_on_its_files() {
    let pool = Pool::with(POSTGRES);
    assert!(
        pool.refusal(POSTGRES, scale("db", 2))
            .contains("2 replicas of the database `db`")
    );
    let copied = POSTGRES.replace(
        "{db:",
        "{other: {image: postgres, volumes: ['data:/var/lib/postgresql']}, db:",
    );
    assert!(
        pool.refusal(&copied, &UpOptions::default())
            .contains("the databases `db` and `other`")
    );
    pool.plan(&POSTGRES.replace("data: {}", "data: {x-shared: true}"), scale("db", 2))
        .unwrap();
    pool.up(&POSTGRES.replace(
        "environment",
        "deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}, environment",
    ));

    let mut built = Pool::with(DB);
    built.plan(DB, scale("db", 2)).unwrap();
    built.image("db", &[], &[("PG_MAJOR", "17"), ("PGDATA", "/d")]);
    assert!(built.refusal(DB, scale("db", 2)).contains("the database `db`"));
}

#[test]
fn other_major_version_of_postgresql_is_refused() {
    let mut pool = Pool::with(POSTGRES);
    pool.0.postgres_versions.insert("db".to_owned(), 15);

    pool.up(&POSTGRES.replace(":15", ":15.8-alpine"));
    pool.up(&POSTGRES.replace("postgres:15", "pgautoupgrade/pgautoupgrade:17"));
    for image in ["postgres:17", "postgis/postgis:17-3.5", "pgvector/pgvector:0.8.0-pg17"] {
        let refusal = pool.refusal(&POSTGRES.replace("postgres:15", image), &UpOptions::default());
        assert!(
            refusal.starts_with("services.db.image: PostgreSQL 17 cannot open"),
            "{refusal}"
        );
    }
    pool.image("db", &[], &[("PG_MAJOR", "18")]);
    assert!(
        pool.refusal(&POSTGRES.replace(":15", ""), &UpOptions::default())
            .contains("PostgreSQL 18")
    );
}

#[test]
fn changed_password_of_a_database_is_named_without_values() {
    let pool = Pool::with(POSTGRES);
    let notes = |text: &str| -> Vec<String> {
        let messages = pool.up(text).notes.into_iter().map(|note| note.message);
        messages.filter(|message| message.contains("PASSWORD")).collect()
    };

    let [note] = notes(&POSTGRES.replace(": one", ": s3cret")).try_into().unwrap();

    assert!(note.contains("has no effect") && !note.contains("s3cret"), "{note}");
    assert!(notes(&POSTGRES.replace(": one", ": one, A: b")).is_empty());
}

#[test]
fn replicas_that_write_to_a_path_run_together() {
    let text = "services: {web: {image: 'web:1', volumes: ['./up:/up'], deploy: {replicas: 4}}}";
    let pool = Pool::new();
    assert_eq!(pin(&pool.up(text), "web"), Some("lab-1"));

    let apart = text.replace("4}", "3}, ports: ['80:80']");
    assert!(
        pool.refusal(&apart, &UpOptions::default())
            .contains("each need a host for port 80")
    );
    for mount in [
        "'./up:/up:ro'",
        "{type: bind, source: ./up, target: /up, x-shared: true}",
    ] {
        assert_eq!(pin(&pool.up(&apart.replace("'./up:/up'", mount)), "web"), None);
    }
}

#[test]
fn all_hazards_are_listed_together() {
    let pool = Pool::with(POSTGRES);
    let text = POSTGRES
        .replace("'data:", "'rows:")
        .replace("{data:", "{rows:")
        .replace(
            "{db:",
            "{web: {image: 'web:1', volumes: [/data], deploy: {replicas: 2}}, db:",
        );

    let hazards = pool.hazards(&text, &UpOptions::default());

    let paths: Vec<&str> = hazards.iter().map(|hazard| hazard.path.as_str()).collect();
    assert_eq!(paths, ["services.web.volumes", "volumes.rows"]);
}
