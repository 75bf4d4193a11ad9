//! Tests plans for new, changed, scaled and removed services.

use super::*;

#[test]
fn new_project_is_created_in_dependency_order() {
    let plan = up(&project(SHOP), &cluster(3));
    assert_eq!(
        lines(&plan),
        [
            "create network shop_default: new",
            "provide db:1 on []: from its registry",
            "create service db: new",
            "provide web:1 on []: from its registry",
            "create service web: new",
        ]
    );
    assert_eq!(plan.steps[4].after, [0, 2, 3]);
}

#[test]
fn unchanged_project_needs_no_steps() {
    let project = project(SHOP);
    let first = up(&project, &cluster(3));
    let again = up(&project, &carried_out(cluster(3), &first));
    assert_eq!(lines(&again), Vec::<String>::new());
    assert_eq!(again.unchanged, ["db", "web"]);
}

#[test]
fn changed_image_updates_only_its_service() {
    let observed = carried_out(cluster(3), &up(&project(SHOP), &cluster(3)));
    let plan = up(&project(&SHOP.replace("web:1", "web:2")), &observed);
    assert_eq!(
        lines(&plan),
        [
            "provide web:2 on []: from its registry",
            "update service web: image: web:1 → web:2"
        ]
    );
    assert_eq!(plan.unchanged, ["db"]);
}

#[test]
fn running_update_is_awaited_and_paused_one_is_repeated() {
    let project = project(SHOP);
    let mut observed = carried_out(cluster(3), &up(&project, &cluster(3)));
    for task in &mut observed.tasks {
        let service = observed.services.iter().find(|service| service.id == task.service_id);
        task.spec = service.unwrap().spec.task_template.clone().map(Box::new);
    }
    assert_eq!(lines(&up(&project, &observed)), Vec::<String>::new());
    let of_web = |task: &&mut ObservedTask| task.service_id == "id-web";
    let old = observed.tasks.iter_mut().find(of_web).unwrap();
    old.spec.as_mut().unwrap().force_update = Some(7);
    assert_eq!(
        lines(&up(&project, &observed)),
        ["await service web: not all replicas run"]
    );
    let web = observed
        .services
        .iter_mut()
        .find(|service| service.id == "id-web")
        .unwrap();
    web.update_state = Some("paused".to_owned());
    let plan = lines(&up(&project, &observed));
    assert!(
        plan.contains(&"update service web: last update was paused".to_owned()),
        "{plan:?}"
    );
}

#[test]
fn service_restarts_with_its_dependency_if_configured() {
    let restarting = |shop: &str| shop.replace("service_healthy}", "service_healthy, restart: true}");
    for (shop, before) in [
        (SHOP.to_owned(), cluster(3)),
        (crate::planning::containers::local_shop(), one_engine()),
    ] {
        let shop = restarting(&shop);
        let observed = carried_out(before.clone(), &up(&project(&shop), &before));
        assert_eq!(lines(&up(&project(&shop), &observed)), Vec::<String>::new());
        let plan = up(&project(&shop.replace("db:1", "db:2")), &observed);
        let restarted: Vec<usize> = (0..plan.steps.len())
            .filter(|step| lines(&plan)[*step].contains("web") && plan.steps[*step].reason.text == "restarts with `db`")
            .collect();
        // One engine restarts each container in a step of its own.
        let containers = observed.containers.iter().filter(|found| found.service() == "web");
        assert_eq!(restarted.len(), containers.count().max(1), "{:?}", lines(&plan));
        let of_db = lines(&plan)
            .iter()
            .position(|line| line.contains("db") && !line.contains("provide"))
            .unwrap();
        assert!(plan.steps[restarted[0]].after.contains(&of_db), "{:?}", lines(&plan));
    }
    // A dependency that is only scaled does not restart its dependents.
    let shop = restarting(SHOP);
    let observed = carried_out(cluster(3), &up(&project(&shop), &cluster(3)));
    let scaled = UpOptions {
        scale: [("db".to_owned(), 2)].into(),
        ..UpOptions::default()
    };
    let plan = try_up(&project(&shop), &observed, &scaled).unwrap();
    let changes: Vec<String> = lines(&plan)
        .into_iter()
        .filter(|line| !line.starts_with("provide"))
        .collect();
    assert_eq!(changes, ["update service db: deploy.replicas: 1 → 2"]);
}

#[test]
fn missed_restart_of_dependent_is_done_by_next_run() {
    let text = SHOP.replace("service_healthy}", "service_healthy, restart: true}");
    let observed = carried_out(cluster(3), &up(&project(&text), &cluster(3)));
    let changed = project(&text.replace("db:1", "db:2"));
    let mut interrupted = up(&changed, &observed);
    let of_web = |line: &String| line.starts_with("update service web");
    let at = lines(&interrupted).iter().position(of_web).unwrap();
    interrupted.steps.truncate(at);
    let observed = carried_out(observed, &interrupted);
    let next = up(&changed, &observed);
    assert_eq!(
        lines(&next),
        [
            "provide web:1 on []: from its registry",
            "update service web: restarts with `db`"
        ]
    );
    assert_eq!(
        lines(&up(&changed, &carried_out(observed, &next))),
        Vec::<String>::new()
    );
}

#[test]
fn rebuilt_image_with_same_name_updates_its_service() {
    let text = SHOP.replace("image: web:1", "image: web:1\n    build: .");
    let project = project(&text);
    let built = |id: &str| {
        let image = ObservedImage {
            id: id.to_owned(),
            digest: None,
        };
        BTreeMap::from([(
            "builder".to_owned(),
            BTreeMap::from([(ImageName::parse("web:1"), image)]),
        )])
    };
    let before = Observation {
        images: built("sha256:a"),
        ..cluster(3)
    };
    let first = up(&project, &before);
    assert!(lines(&first).contains(&"provide web:1 on [lab-1 lab-2 lab-3]: from this machine".to_owned()));
    let mut observed = carried_out(before, &first);
    observed.images = built("sha256:b");
    for host in ["lab-1", "lab-2", "lab-3"] {
        let image = ObservedImage {
            id: "sha256:a".to_owned(),
            digest: None,
        };
        observed
            .images
            .insert(host.to_owned(), BTreeMap::from([(ImageName::parse("web:1"), image)]));
    }
    let plan = up(&project, &observed);
    assert_eq!(
        lines(&plan),
        [
            "provide web:1 on [lab-1 lab-2 lab-3]: from this machine",
            "update service web: image: a → b"
        ]
    );
}

#[test]
fn missing_local_image_is_copied_to_host() {
    let text = SHOP.replace("image: web:1", "image: web:1\n    build: .");
    let project = project(&text);
    let image = ObservedImage {
        id: "sha256:a".to_owned(),
        digest: None,
    };
    let with_image = |hosts: &[&str]| -> BTreeMap<_, _> {
        hosts
            .iter()
            .map(|host| {
                (
                    (*host).to_owned(),
                    BTreeMap::from([(ImageName::parse("web:1"), image.clone())]),
                )
            })
            .collect()
    };
    let before = Observation {
        images: with_image(&["builder"]),
        ..cluster(3)
    };
    let mut observed = carried_out(before.clone(), &up(&project, &before));
    observed.images = with_image(&["builder", "lab-1", "lab-3"]);
    assert_eq!(
        lines(&up(&project, &observed)),
        ["provide web:1 on [lab-2]: from this machine"]
    );
}

#[test]
fn service_with_missing_replicas_is_awaited() {
    let project = project(SHOP);
    let mut observed = carried_out(cluster(3), &up(&project, &cluster(3)));
    observed.tasks.retain(|task| task.id != "id-web.2");
    assert_eq!(
        lines(&up(&project, &observed)),
        ["await service web: not all replicas run"]
    );
}

#[test]
fn all_placement_errors_are_reported_together() {
    let text = "
services:
  a: {image: a, deploy: {placement: {constraints: [node.labels.disk == ssd]}}}
  b: {image: b, deploy: {placement: {constraints: [node.labels.disk]}}}
";
    let errors = try_up(&project(text), &cluster(2), &UpOptions::default()).unwrap_err();
    assert!(matches!(&errors[0], PlanError::NoHost { service, .. } if service == "a"));
    assert!(matches!(&errors[1], PlanError::Constraint { service, .. } if service == "b"));
}

#[test]
fn orphans_are_removed_only_on_request() {
    let observed = carried_out(cluster(3), &up(&project(SHOP), &cluster(3)));
    let smaller = project(
        "services: {db: {image: 'db:1', volumes: ['data:/data'], healthcheck: {test: [CMD, 'true']}}}\nvolumes: {data: {}}",
    );
    let plan = up(&smaller, &observed);
    assert_eq!(lines(&plan), Vec::<String>::new());
    assert!(
        plan.notes.iter().any(|note| note.message.contains("`web`")),
        "{:?}",
        plan.notes
    );
    let options = UpOptions {
        remove_orphans: true,
        ..UpOptions::default()
    };
    let plan = try_up(&smaller, &observed, &options).unwrap();
    assert_eq!(lines(&plan), ["remove service shop_web: not in the file"]);
}

#[test]
fn changed_config_content_updates_its_service() {
    let text = "
services: {web: {image: web, configs: [page]}}
configs: {page: {file: ./page}}
";
    let project = project(text);
    let none = BTreeMap::new();
    let digests = |digest: &str| BTreeMap::from([("page".to_owned(), digest.repeat(4))]);
    let plan_with = |observed: &Observation, digest: &str| {
        let configs = digests(digest);
        let situation = Situation {
            observed,
            builder: None,
            configs: &configs,
            secrets: &none,
        };
        plan::up(&project, situation, &Intent::Apply(UpOptions::default())).unwrap()
    };
    let first = plan_with(&cluster(1), "aaaa");
    assert!(
        lines(&first).contains(&"create object page: new".to_owned()),
        "{:?}",
        lines(&first)
    );
    let mut observed = carried_out(cluster(1), &first);
    let Some(Action::CreateObject { object }) = first
        .steps
        .iter()
        .map(|step| &step.action)
        .find(|action| matches!(action, Action::CreateObject { .. }))
    else {
        panic!("no config is created");
    };
    observed.configs.push(hoist_engine::observation::ObservedObject {
        id: "c1".to_owned(),
        name: object.name.clone(),
        labels: object.labels.clone(),
    });
    assert_eq!(lines(&plan_with(&observed, "aaaa")), Vec::<String>::new());
    assert_eq!(
        lines(&plan_with(&observed, "bbbb")),
        [
            "create object page: content changed".to_owned(),
            "provide web on []: from its registry".to_owned(),
            "update service web: configs[/page].content: changed".to_owned(),
            format!("remove object {}: no longer used", object.name),
        ]
    );
}

#[test]
fn up_removes_rollback_data_of_confirmed_upgrades() {
    let mut observed = carried_out(cluster(3), &up(&project(SHOP), &cluster(3)));
    let project = project(SHOP);
    for service in &mut observed.services {
        let mark = format!("before-{}", service.name);
        service.labels.insert("dev.hoist.upgraded".to_owned(), mark);
    }
    let services: Vec<String> = project.services.keys().cloned().collect();
    observed.configs = services
        .iter()
        .map(|service| hoist_engine::observation::ObservedObject {
            id: format!("kept-{service}"),
            name: format!("before-{service}"),
            labels: BTreeMap::from([
                ("com.docker.compose.project".to_owned(), project.name.clone()),
                ("dev.hoist.kept".to_owned(), service.clone()),
            ]),
        })
        .collect();
    let up = |services: &[&str]| {
        Intent::Apply(UpOptions {
            services: services.iter().map(|&service| service.to_owned()).collect(),
            ..UpOptions::default()
        })
    };
    let removed = |intent: Intent| {
        let plan = try_up(&project, &observed, intent).unwrap();
        let mut removed: Vec<String> = plan
            .steps
            .iter()
            .filter_map(|step| match &step.action {
                Action::RemoveObject { name, .. } => Some(name.clone()),
                _ => None,
            })
            .collect();
        removed.sort();
        removed
    };
    assert_eq!(removed(up(&[])), ["before-db", "before-web"]);
    assert_eq!(removed(up(&["db"])), ["before-db"]);
    assert_eq!(removed(scale("db", 1)), Vec::<String>::new());
}

#[test]
fn scale_changes_only_the_number_of_replicas() {
    let observed = carried_out(cluster(3), &up(&project(SHOP), &cluster(3)));
    let moved_on = project(&SHOP.replace("web:1", "web:2"));
    let plan = try_up(&moved_on, &observed, scale("web", 3)).unwrap();
    assert_eq!(lines(&plan), ["update service web: deploy.replicas: 2 → 3"]);
    let image = spec_of(&plan, "web")
        .task_template
        .as_ref()
        .unwrap()
        .container_spec
        .as_ref()
        .unwrap()
        .image
        .clone();
    assert_eq!(image.as_deref(), Some("web:1"));
}

#[test]
fn scaled_replicas_are_kept_if_file_sets_no_number() {
    let text = SHOP.replace("    deploy: {replicas: 2}\n", "");
    assert_ne!(text, SHOP);
    let project = project(&text);
    let mut observed = carried_out(cluster(3), &up(&project, &cluster(3)));
    let scaled = try_up(&project, &observed, scale("web", 3)).unwrap();
    observed = carried_out(observed, &scaled);
    let next = up(&project, &observed);
    assert!(next.unchanged.contains(&"web".to_owned()), "{:?}", lines(&next));
    let notes: Vec<&str> = next.notes.iter().map(|note| note.message.as_str()).collect();
    assert!(
        notes.iter().any(|note| note.contains("`web` keeps the 3 replicas")),
        "{notes:?}"
    );
}

#[test]
fn force_recreate_replaces_only_named_services() {
    for observed in [cluster(3), one_engine()] {
        let project = project(&SHOP.replace("'8080:80'", "'80'"));
        let observed = carried_out(observed.clone(), &up(&project, &observed));
        let changed = |services: &[&str]| {
            let options = UpOptions {
                services: services.iter().map(|&service| service.to_owned()).collect(),
                force_recreate: true,
                ..UpOptions::default()
            };
            let plan = try_up(&project, &observed, &options).unwrap();
            let lines = lines(&plan).into_iter();
            lines.filter(|line| line.ends_with(": requested")).count()
        };
        assert_eq!(changed(&["web"]), 1);
        assert_eq!(changed(&["db"]), 1);
        assert_eq!(changed(&[]), 2);
    }
}

#[test]
fn same_input_gives_same_plan() {
    let project = project(SHOP);
    let plans: Vec<_> = (0..20)
        .map(|_| format!("{:?}", lines(&up(&project, &cluster(3)))))
        .collect();
    assert!(plans.windows(2).all(|pair| pair[0] == pair[1]));
    let digests: Vec<_> = (0..20)
        .map(|_| spec_of(&up(&project, &cluster(3)), "web").labels.as_ref().unwrap()[labels::CONFIG_HASH].clone())
        .collect();
    assert!(digests.windows(2).all(|pair| pair[0] == pair[1]));
}
