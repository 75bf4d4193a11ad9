use std::collections::BTreeMap;

use super::*;
use hoist_engine::observation::{ObservedImage, ObservedService};
use hoist_engine::{ImageName, models};
use hoist_test_support::compose_text::loaded;

/// Returns a service whose definition digest equals its image.
fn service(name: &str, image: &str, replicas: u64) -> ObservedService {
    let container = models::TaskSpecContainerSpec {
        image: Some(image.to_owned()),
        ..Default::default()
    };
    ObservedService {
        id: format!("id-{name}"),
        name: format!("shop_{name}"),
        labels: BTreeMap::from([
            (labels::SERVICE.to_owned(), name.to_owned()),
            (labels::CONFIG_HASH.to_owned(), image.to_owned()),
        ]),
        version: 1,
        replicas: Some(replicas),
        update_state: None,
        update_message: None,
        spec: models::ServiceSpec {
            task_template: Some(models::TaskSpec {
                container_spec: Some(container),
                ..Default::default()
            }),
            ..Default::default()
        },
    }
}

fn observation(services: Vec<ObservedService>) -> Observation {
    Observation {
        services,
        ..Observation::default()
    }
}

fn revision(applied: Applied) -> Revision {
    Revision {
        commit: None,
        number: 1,
        at: String::new(),
        user: String::new(),
        machine: String::new(),
        command: String::new(),
        files: Vec::new(),
        directory: String::new(),
        changed: Vec::new(),
        promoted: [].into(),
        decrypted: [].into(),
        supplied: Default::default(),
        applied,
    }
}

/// Applies a project. `digest`: the digest of the config `page`.
fn apply(text: &str, observed: &Observation, digest: &str, before: &[&Applied], taken: &[&str]) -> Applied {
    let project = loaded(text).project;
    let configs = BTreeMap::from([("page".to_owned(), digest.to_owned())]);
    let digests = Digests {
        configs: &configs,
        secrets: &BTreeMap::new(),
    };
    let taken = |service: &Service| taken.contains(&service.name.as_str());
    let kept: Vec<Revision> = before.iter().map(|applied| revision((*applied).clone())).collect();
    applied(&project, observed, digests, &kept, &taken).unwrap()
}

const SHOP: &str = "
name: shop
services:
  web: {image: 'web:1', environment: {MOOD: 'calm $$5'}, configs: [page], depends_on: [db]}
  db: {image: 'db:1'}
configs: {page: {content: hello}}
";

fn changes(old: &Applied, new: &Applied) -> Vec<String> {
    let found = differences(old.side(), new.side()).unwrap();
    let line = |section: &DiffSection, change: &ValueChange| {
        let sign = if change.added { '+' } else { '-' };
        format!(
            "{}.{} {sign} {}: {}",
            section.kind, section.name, change.attribute, change.value
        )
    };
    found
        .iter()
        .flat_map(|section| section.changes.iter().map(|change| line(section, change)))
        .collect()
}

#[test]
fn complete_revision_equals_the_canonical_project() {
    let observed = observation(vec![service("web", "web@sha256:1", 2), service("db", "sha256:2", 1)]);
    let applied = apply(SHOP, &observed, "0123456789abcdef", &[], &["web", "db"]);
    assert_eq!(applied.project, loaded(SHOP).canonical.yaml());
    assert!(applied.project.contains("calm $$5"));
    let web = AppliedService {
        image: Some("web@sha256:1".to_owned()),
        replicas: Some(2),
        hash: Some("web@sha256:1".to_owned()),
        routes: None,
    };
    assert_eq!(applied.services["web"], web);
    assert_eq!(applied.configs["page"], "shop_page_0123456789ab");

    // The result loads again without changes.
    let again = loaded(&applied.project);
    assert_eq!(again.canonical.yaml(), applied.project);
    assert_eq!(
        again.project.services["web"].environment["MOOD"].as_deref(),
        Some("calm $5")
    );
}

#[test]
fn unapplied_services_keep_their_previous_definition() {
    let both = observation(vec![service("web", "web@sha256:1", 2), service("db", "sha256:2", 1)]);
    let before = apply(SHOP, &both, "0123456789abcdef", &[], &["web", "db"]);
    let changed = SHOP.replace("web:1", "web:2").replace("db:1", "db:2");
    let after = observation(vec![service("web", "web@sha256:9", 2), service("db", "sha256:2", 1)]);
    let applied = apply(&changed, &after, "fedcba9876543210", &[&before], &["db"]);
    let project = loaded(&applied.project).project;
    assert_eq!(project.services["web"].image.as_deref(), Some("web:1"));
    assert_eq!(project.services["db"].image.as_deref(), Some("db:2"));
    assert_eq!(applied.configs, before.configs);

    // Scaling takes no definition from the file.
    let scaled = observation(vec![service("web", "web@sha256:1", 5), service("db", "sha256:2", 1)]);
    let applied = apply(&changed, &scaled, "fedcba9876543210", &[&before], &[]);
    assert_eq!(
        changes(&before, &applied),
        ["services.web - (replicas): 2", "services.web + (replicas): 5"]
    );
}

#[test]
fn rolled_back_service_uses_its_earlier_definition() {
    let first = observation(vec![service("web", "web@sha256:1", 2), service("db", "sha256:2", 1)]);
    let before = apply(SHOP, &first, "0123456789abcdef", &[], &["web", "db"]);
    let changed = SHOP.replace("web:1", "web:2").replace("db:1", "db:2");
    let second = observation(vec![service("web", "web@sha256:9", 2), service("db", "sha256:3", 1)]);
    let after = apply(&changed, &second, "fedcba9876543210", &[&before], &["web", "db"]);
    // A rollback without the Compose file.
    let back = observation(vec![service("web", "web@sha256:1", 2), service("db", "sha256:3", 1)]);
    let applied = apply("name: shop", &back, "", &[&before, &after], &[]);
    let project = loaded(&applied.project).project;
    assert_eq!(project.services["web"].image.as_deref(), Some("web:1"));
    assert_eq!(project.services["db"].image.as_deref(), Some("db:2"));
    assert_eq!(applied.configs, before.configs);
    assert_eq!(applied.services["web"], before.services["web"]);
}

#[test]
fn missing_service_is_omitted_from_the_revision() {
    let observed = observation(vec![service("web", "web@sha256:1", 1)]);
    let applied = apply(SHOP, &observed, "0123456789abcdef", &[], &["web"]);
    let project = loaded(&applied.project).project;
    assert_eq!(project.services.keys().collect::<Vec<_>>(), ["web"]);
    assert!(project.services["web"].depends_on.is_empty());
    assert_eq!(applied.services.keys().collect::<Vec<_>>(), ["web"]);
}

#[test]
fn container_image_is_identified_by_digest_or_id() {
    let container = |number: &str, id: &str| ObservedContainer {
        id: format!("c{number}"),
        name: format!("shop-web-{number}"),
        host: "local".to_owned(),
        labels: BTreeMap::from([
            (labels::SERVICE.to_owned(), "web".to_owned()),
            (labels::CONTAINER_NUMBER.to_owned(), number.to_owned()),
        ]),
        state: "running".to_owned(),
        status: String::new(),
        health: None,
        image: "web:1".to_owned(),
        image_id: id.to_owned(),
        created: 0,
        details: Default::default(),
        ports: Vec::new(),
        networks: BTreeMap::new(),
        volumes: Vec::new(),
        definition: None,
    };
    let image = ObservedImage {
        id: "sha256:1".to_owned(),
        digest: Some("web@sha256:a".to_owned()),
    };
    let mut observed = Observation {
        containers: vec![container("1", "sha256:1"), container("2", "sha256:1")],
        images: BTreeMap::from([("local".to_owned(), BTreeMap::from([(ImageName::parse("web:1"), image)]))]),
        ..Observation::default()
    };
    let expected = |image: &str, replicas| AppliedService {
        image: Some(image.to_owned()),
        replicas: Some(replicas),
        hash: None,
        routes: None,
    };
    assert_eq!(running(&observed)["web"], expected("web@sha256:a", 2));
    observed.containers = vec![container("1", "sha256:2")];
    assert_eq!(running(&observed)["web"], expected("sha256:2", 1));
}

#[test]
fn differences_list_old_value_before_new_value() {
    let observed = observation(vec![service("web", "web@sha256:1", 1), service("db", "sha256:2", 1)]);
    let old = "
name: shop
services:
  web:
    image: web:1
    command: [serve, --fast]
    environment: {MOOD: calm, SAME: '1'}
    ports: ['80:80', '81:81']
  db: {image: 'db:1'}
networks: {default: {}}
";
    let new = "
name: shop
services:
  web:
    image: web:1
    command: [serve, --slow]
    environment: {MOOD: merry, SAME: '1', MORE: yes}
    ports: ['80:80', '82:82']
x-pool: {name: other}
";
    let old = apply(old, &observed, "", &[], &["web", "db"]);
    let new = apply(
        new,
        &observation(vec![service("web", "web@sha256:2", 1)]),
        "",
        &[],
        &["web"],
    );
    let expected = [
        "services.db - (exact image): sha256:2",
        "services.db - (replicas): 1",
        "services.db - image: db:1",
        "services.db - networks.default: null",
        "services.web - (exact image): web@sha256:1",
        "services.web + (exact image): web@sha256:2",
        "services.web - command: [\"serve\",\"--fast\"]",
        "services.web + command: [\"serve\",\"--slow\"]",
        "services.web - environment.MOOD: calm",
        "services.web + environment.MOOD: merry",
        "services.web + environment.MORE: yes",
        "services.web - ports: mode: ingress, target: 81, published: 81, protocol: tcp",
        "services.web + ports: mode: ingress, target: 82, published: 82, protocol: tcp",
        ".shop + x-pool.name: other",
    ];
    assert_eq!(changes(&old, &new), expected);
    assert_eq!(changes(&new, &new), Vec::<String>::new());
    assert_eq!(new.changed_since(&old).unwrap(), ["db", "web"]);
}

#[test]
fn services_of_other_files_are_identified() {
    let of_file = |file: &str, directory: &str, services: &[&str]| {
        let services = services
            .iter()
            .map(|name| ((*name).to_owned(), AppliedService::default()));
        Revision {
            files: vec![file.to_owned()],
            directory: directory.to_owned(),
            ..revision(Applied {
                services: services.collect(),
                ..Applied::default()
            })
        }
    };
    let kept = [
        of_file("a.yaml", "/shop", &["web"]),
        of_file("a.yaml", "/shop", &["web", "late"]),
        of_file("b.yaml", "/shop", &["mail"]),
        of_file("/blog/a.yaml", "/blog", &["blog"]),
        Revision {
            machine: "another".to_owned(),
            ..of_file("/home/bob/shop/a.yaml", "/home/bob/shop", &["web", "later"])
        },
    ];
    let others: Vec<String> = kept[0].services_of_other_files(&kept).into_iter().collect();
    assert_eq!(others, ["blog", "mail"]);
}
