//! Tests plans for `down`, also if several Compose files use the same project name.

use super::*;

#[test]
fn down_removes_dependents_first_and_keeps_volumes() {
    let project = project(SHOP);
    let mut observed = carried_out(cluster(3), &up(&project, &cluster(3)));
    for (name, label) in [("shop_data", Some("shop")), ("foreign", None)] {
        observed.volumes.push(ObservedVolume {
            name: name.to_owned(),
            host: "lab-1".to_owned(),
            driver: "local".to_owned(),
            labels: label
                .map(|label| (labels::PROJECT.to_owned(), label.to_owned()))
                .into_iter()
                .collect(),
            created: String::new(),
            options: BTreeMap::new(),
        });
    }
    let plan = plan::down(&project, &observed, &DownPlanOptions::default());
    assert_eq!(
        lines(&plan),
        [
            "remove service shop_db: requested",
            "remove service shop_web: requested",
            "remove network shop_default: requested"
        ]
    );
    assert_eq!(plan.steps[0].after, [1], "db is removed after web");
    assert_eq!(plan.steps[2].after, [0, 1], "networks are removed last");
    let plan = plan::down(&project, &observed, &with_volumes());
    assert!(lines(&plan).contains(&"remove volume shop_data on lab-1: requested".to_owned()));
    assert!(!lines(&plan).iter().any(|line| line.contains("foreign")));
}

fn with_volumes() -> DownPlanOptions {
    DownPlanOptions {
        volumes: true,
        ..DownPlanOptions::default()
    }
}

/// A second Compose file with the same project name as [`SHOP`].
const OTHER_FILE: &str = "
services:
  mail: {image: 'mail:1', volumes: ['post:/post', 'data:/data'], networks: [default, apart]}
volumes: {post: {}, data: {x-shared: true}}
networks: {apart: {}}
";

fn with_other_file(observed: Observation) -> Observation {
    let shop = project(&SHOP.replace("'8080:80'", "'80'"));
    let mut observed = carried_out(observed.clone(), &up(&shop, &observed));
    observed = carried_out(observed.clone(), &up(&project(OTHER_FILE), &observed));
    if observed.cluster.is_some() {
        // In a cluster, the hosts create volumes when they start replicas.
        for key in ["data", "post"] {
            observed.volumes.push(ObservedVolume {
                name: format!("shop_{key}"),
                host: "lab-1".to_owned(),
                driver: "local".to_owned(),
                labels: BTreeMap::from([(labels::PROJECT.to_owned(), "shop".to_owned())]),
                created: String::new(),
                options: BTreeMap::new(),
            });
        }
    }
    observed
}

#[test]
fn down_removes_only_resources_of_its_file() {
    let observed = with_other_file(cluster(2));
    let plan = plan::down(&project(OTHER_FILE), &observed, &with_volumes());
    assert_eq!(
        lines(&plan),
        [
            "remove service shop_mail: requested",
            "remove network shop_apart: requested",
            "remove volume shop_post on lab-1: requested",
        ]
    );
    let notes: Vec<&str> = plan.notes.iter().map(|note| note.message.as_str()).collect();
    assert_eq!(
        notes,
        [
            "still running and not in the file: `db`, `web` (`--remove-orphans` removes them)",
            "network `shop_default` is kept: service `db` uses it",
            "volume `shop_data` is kept: service `db` uses it",
        ]
    );
    let on_one_engine = plan::down(&project(OTHER_FILE), &with_other_file(one_engine()), &with_volumes());
    assert_eq!(
        lines(&on_one_engine),
        [
            "remove container shop-mail-1: requested",
            "remove network shop_apart: requested",
            // The engine rejects this step, because another container uses the volume. The volume
            // is kept.
            "remove volume shop_data on here: requested",
            "remove volume shop_post on here: requested",
        ]
    );
}

#[test]
fn down_removes_orphans_on_request_but_not_their_volumes() {
    let options = DownPlanOptions {
        remove_orphans: true,
        ..with_volumes()
    };
    let smaller = project("services: {mail: {image: 'mail:1', volumes: ['post:/post']}}\nvolumes: {post: {}}");
    let plan = plan::down(&smaller, &with_other_file(cluster(2)), &options);
    assert_eq!(
        lines(&plan),
        [
            "remove service shop_db: requested",
            "remove service shop_web: requested",
            "remove service shop_mail: requested",
            "remove network shop_default: requested",
            "remove volume shop_post on lab-1: requested",
        ]
    );
    assert_eq!(plan.notes, []);
}

#[test]
fn down_without_file_removes_whole_project() {
    let options = DownPlanOptions {
        whole: true,
        ..with_volumes()
    };
    let name_only = project("name: shop");
    for observed in [with_other_file(cluster(2)), with_other_file(one_engine())] {
        let plan = plan::down(&name_only, &observed, &options);
        let count = observed.services.len() + observed.containers.len() + observed.networks.len() + 2;
        assert_eq!(lines(&plan).len(), count, "{:?}", lines(&plan));
    }
}

#[test]
fn down_leaves_services_of_inactive_profiles_running() {
    let text = "
services:
  web: {image: 'web:1'}
  debug: {image: 'debug:1', profiles: [debug]}
";
    let all = project(&text.replace("profiles: [debug]", ""));
    let observed = carried_out(one_engine(), &up(&all, &one_engine()));
    let options = DownPlanOptions {
        remove_orphans: true,
        ..DownPlanOptions::default()
    };
    let plan = plan::down(&project(text), &observed, &options);
    assert_eq!(lines(&plan), ["remove container shop-web-1: requested"]);
    let notes: Vec<&str> = plan.notes.iter().map(|note| note.message.as_str()).collect();
    assert_eq!(
        notes,
        [
            "still running, in inactive profiles: `debug` (`--profile` includes them)",
            "network `shop_default` is kept: service `debug` uses it",
        ]
    );
}

#[test]
fn configs_used_by_another_file_are_kept() {
    let page = "services: {web: {image: web, configs: [page]}}\nconfigs: {page: {file: ./page}}";
    let page = project(page);
    let digests = BTreeMap::from([("page".to_owned(), "aaaa".repeat(4))]);
    let none = BTreeMap::new();
    let situation = Situation {
        observed: &cluster(1),
        builder: None,
        configs: &digests,
        secrets: &none,
    };
    let first = plan::up(&page, situation, &Intent::Apply(UpOptions::default())).unwrap();
    let mut observed = carried_out(cluster(1), &first);
    for (id, name) in [
        ("c1", format!("shop_page_{}", "a".repeat(12))),
        ("c2", "unused".to_owned()),
    ] {
        observed.configs.push(hoist_engine::observation::ObservedObject {
            id: id.to_owned(),
            name,
            labels: BTreeMap::from([(labels::PROJECT.to_owned(), "shop".to_owned())]),
        });
    }
    let removed = |plan: &Plan| -> Vec<String> {
        let lines = lines(plan).into_iter();
        lines.filter(|line| line.starts_with("remove object")).collect()
    };
    let mail = project("services: {mail: {image: mail}}");
    assert_eq!(removed(&up(&mail, &observed)), ["remove object unused: no longer used"]);
    assert_eq!(
        removed(&plan::down(&mail, &observed, &DownPlanOptions::default())),
        ["remove object unused: requested"]
    );
    assert_eq!(
        removed(&plan::down(&page, &observed, &DownPlanOptions::default())).len(),
        2
    );
}

#[test]
fn down_of_one_service_keeps_shared_resources() {
    let text = "
services:
  web: {image: 'web:1', depends_on: [db], networks: [front, back], volumes: ['page:/page', 'both:/both']}
  db: {image: 'db:1', networks: [back], volumes: ['data:/data', 'both:/both']}
volumes: {page: {}, data: {}, both: {}}
networks: {front: {}, back: {}}
";
    let project = project(text);
    let observed = carried_out(one_engine(), &up(&project, &one_engine()));
    let of = |service: &str| {
        let options = DownPlanOptions {
            services: vec![service.to_owned()],
            ..with_volumes()
        };
        let plan = plan::down(&project, &observed, &options);
        assert_eq!(plan.notes, []);
        lines(&plan)
    };
    assert_eq!(
        of("web"),
        [
            "remove container shop-web-1: requested",
            "remove network shop_front: requested",
            "remove volume shop_page on here: requested",
        ]
    );
    assert_eq!(
        of("db"),
        [
            "remove container shop-db-1: requested",
            "remove volume shop_data on here: requested",
        ]
    );
}
