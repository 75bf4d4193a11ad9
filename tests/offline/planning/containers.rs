//! Tests plans for services that run as containers: names, hosts, and the order of changes.

use super::*;

#[test]
fn partners_of_replaced_containers_are_replaced_too() {
    let text = "
services:
  web: {image: web:1, volumes: [/data]}
  log: {image: log:1, network_mode: 'service:web'}
  copy: {image: copy:1, volumes_from: [web]}
";
    let running = carried_out(one_engine(), &up(&project(text), &one_engine()));
    assert_eq!(lines(&up(&project(text), &running)), [""; 0]);
    let plan = up(&project(&text.replace("web:1,", "web:1, hostname: a,")), &running);
    let because = "shares namespaces or volumes with `web`";
    let mut replaced = lines(&plan);
    replaced.retain(|line| line.starts_with("replace"));
    assert_eq!(
        replaced,
        [
            "replace container shop-web-1: hostname: (not set) → a".to_owned(),
            format!("replace container shop-log-1: {because}"),
            format!("replace container shop-copy-1: {because}"),
        ]
    );
}

#[test]
fn service_unsupported_by_swarm_runs_as_containers() {
    let text = "services: {vpn: {image: vpn, privileged: true, deploy: {replicas: 3}}}";
    let plan = up(&project(text), &cluster(2));
    let created: Vec<_> = lines(&plan)
        .into_iter()
        .filter(|line| line.starts_with("create container"))
        .collect();
    assert_eq!(
        created,
        [
            "create container shop-vpn-1 on lab-1: new",
            "create container shop-vpn-2 on lab-2: new",
            "create container shop-vpn-3 on lab-1: new",
        ]
    );
    assert!(
        plan.notes.iter().any(|note| note.message.contains("`privileged`")),
        "{:?}",
        plan.notes
    );
}

#[test]
fn host_ip_of_published_port_is_kept() {
    let text = "services: {db: {image: db, ports: ['127.0.0.1:5432:5432']}}";
    let plan = up(&project(text), &cluster(2));
    let Some(Action::CreateContainer { container }) = plan.steps.last().map(|step| &step.action) else {
        panic!("{:?}", lines(&plan));
    };
    let bindings = container
        .body
        .host_config
        .as_ref()
        .unwrap()
        .port_bindings
        .as_ref()
        .unwrap();
    let binding = &bindings["5432/tcp"].as_ref().unwrap()[0];
    assert_eq!(binding.host_ip.as_deref(), Some("127.0.0.1"));
    assert!(
        plan.notes.iter().any(|note| note.message.contains("`ports.host_ip`")),
        "{:?}",
        plan.notes
    );
}

/// [`SHOP`] without a fixed published port, because two containers on one engine cannot share it.
pub fn local_shop() -> String {
    SHOP.replace("ports: ['8080:80']", "ports: ['80']")
}

#[test]
fn containers_on_single_engine_have_compose_names() {
    let plan = up(&project(&local_shop()), &one_engine());
    assert_eq!(
        lines(&plan),
        [
            "create network shop_default: new",
            "create volume shop_data on here: new",
            "provide db:1 on [here]: missing",
            "create container shop-db-1 on here: new",
            "provide web:1 on [here]: missing",
            "create container shop-web-1 on here: new",
            "create container shop-web-2 on here: new",
        ]
    );
    // The replicas start one after another, after the database.
    assert!(plan.steps[5].after.contains(&3));
    assert!(plan.steps[6].after.contains(&5));
}

#[test]
fn unchanged_containers_need_no_steps() {
    let project = project(&local_shop());
    let observed = carried_out(one_engine(), &up(&project, &one_engine()));
    assert_eq!(lines(&up(&project, &observed)), Vec::<String>::new());
}

#[test]
fn only_affected_containers_are_changed() {
    let first = project(&local_shop());
    let mut observed = carried_out(one_engine(), &up(&first, &one_engine()));
    let changed = project(&local_shop().replace("image: db:1", "image: db:1\n    environment: {A: b}"));
    let plan = up(&changed, &observed);
    assert!(
        lines(&plan).contains(&"replace container shop-db-1: environment.A: (not set) → b".to_owned()),
        "{:?}",
        lines(&plan)
    );
    assert!(
        !lines(&plan).iter().any(|line| line.contains("shop-web")),
        "{:?}",
        lines(&plan)
    );

    let fewer = project(&local_shop().replace("replicas: 2", "replicas: 1"));
    assert_eq!(
        lines(&up(&fewer, &observed)),
        ["remove container shop-web-2: fewer replicas"]
    );

    for container in observed
        .containers
        .iter_mut()
        .filter(|container| container.name == "shop-web-1")
    {
        container.state = "exited".to_owned();
        container.status = "Exited (137) 1 second ago".to_owned();
    }
    assert_eq!(
        lines(&up(&first, &observed)),
        ["start container shop-web-1: not running"]
    );
}

#[test]
fn container_of_interrupted_replacement_is_removed() {
    let project = project(&local_shop());
    let mut observed = carried_out(one_engine(), &up(&project, &one_engine()));
    let mut interim = observed
        .containers
        .iter()
        .find(|found| found.name == "shop-web-1")
        .unwrap()
        .clone();
    interim.id = "id-interim".to_owned();
    interim.name = "0123456789ab_shop-web-1".to_owned();
    observed.containers.push(interim);
    assert_eq!(
        lines(&up(&project, &observed)),
        ["remove container 0123456789ab_shop-web-1: left by an interrupted run"]
    );
}

#[test]
fn start_first_applies_only_without_shared_resources() {
    let starts_first = |attributes: &str, order: &str| {
        let text = |image: &str| {
            format!(
                "services: {{web: {{image: '{image}', {attributes}, deploy: {{update_config: {{order: {order}}}}}}}}}\n\
                 volumes: {{data: {{}}}}\n"
            )
        };
        let observed = carried_out(one_engine(), &up(&project(&text("web:1")), &one_engine()));
        let plan = up(
            &project(&(text("web:1").replace("web:1'", "web:1', hostname: other"))),
            &observed,
        );
        let replaces = plan.steps.iter().find_map(|step| match &step.action {
            Action::ReplaceContainers { replacements, .. } => Some(replacements[0].container.starts_first),
            _ => None,
        });
        (replaces.unwrap(), plan.notes.len())
    };
    assert_eq!(starts_first("ports: ['80']", "start-first"), (true, 0));
    assert_eq!(starts_first("ports: ['80']", "stop-first"), (false, 0));
    let only_back = "stop-first}, rollback_config: {order: start-first";
    assert_eq!(starts_first("ports: ['80']", only_back), (false, 0));
    assert_eq!(starts_first("ports: ['8080:80']", "start-first"), (false, 1));
    assert_eq!(starts_first("volumes: ['data:/data']", "start-first"), (false, 1));
}

#[test]
fn containers_are_replaced_together_with_update_config() {
    let text = |image: &str, replicas: u64| {
        format!(
            "services: {{web: {{image: 'web:1', hostname: {image}, deploy: {{replicas: {replicas}, update_config: {{parallelism: 2, \
             delay: 10s, failure_action: rollback}}}}}}}}"
        )
    };
    let mut observed = carried_out(one_engine(), &up(&project(&text("one", 3)), &one_engine()));
    observed.containers[0].state = "exited".to_owned();
    let plan = up(&project(&text("one", 3)), &observed);
    assert_eq!(lines(&plan), ["start container shop-web-1: not running"]);
    let plan = up(&project(&text("two", 4)), &observed);
    assert_eq!(
        lines(&plan)[1..],
        [
            "replace container shop-web-1, shop-web-2, shop-web-3: hostname: one → two",
            "create container shop-web-4 on here: new",
        ]
    );
    assert_eq!(plan.steps[2].after, [0, 1], "new containers are created last");
    let Action::ReplaceContainers { pace, in_place, .. } = &plan.steps[1].action else {
        panic!("{:?}", plan.steps[1]);
    };
    assert_eq!((pace.parallelism, pace.delay.as_secs(), *in_place), (2, 10, false));
    assert_eq!(pace.on_failure, OnFailure::RollBack);
}

#[test]
fn placement_constraints_are_noted_on_single_engine() {
    let text = "services: {web: {image: 'web:1', deploy: {placement: {constraints: [node.role == worker]}}}}";
    let plan = up(&project(text), &one_engine());
    let paths: Vec<&str> = plan.notes.iter().filter_map(|note| note.path.as_deref()).collect();
    assert_eq!(paths, ["services.web.deploy.placement.constraints"]);
}

#[test]
fn interrupted_start_first_replacement_is_repeated() {
    let text = "services: {web: {image: 'web:1', deploy: {update_config: {order: start-first}}}}";
    let observed = carried_out(one_engine(), &up(&project(text), &one_engine()));
    let changed = project(&text.replace("web:1'", "web:1', hostname: other"));
    let mut half = carried_out(one_engine(), &up(&changed, &one_engine())).containers;
    half[0].id = "id-interim".to_owned();
    half[0].name = "0123456789ab_shop-web-1".to_owned();
    half.extend(observed.containers.clone());
    let observed = Observation {
        containers: half,
        ..observed
    };
    assert_eq!(
        lines(&up(&changed, &observed)),
        [
            "provide web:1 on [here]: missing",
            "remove container 0123456789ab_shop-web-1: left by an interrupted run",
            "replace container shop-web-1: hostname: (not set) → other",
        ]
    );
}

#[test]
fn plan_lists_bind_sources_to_create_or_check() {
    let text = "
services:
  web:
    image: web:1
    deploy: {replicas: 2}
    volumes:
      - /srv/new:/new:ro
      - {type: bind, source: /srv/old, target: /old, read_only: true, bind: {create_host_path: false}}
";
    let project = project(text);
    let paths = |plan: &Plan| -> Vec<String> {
        let paths = plan.host_paths.iter();
        paths
            .map(|found| format!("{} on {} {}", found.path, found.hosts.join(" "), found.create))
            .collect()
    };
    let plan = up(&project, &cluster(2));
    // `scale` and `run` also start a missing service in this way.
    let keeping = UpOptions {
        no_recreate: true,
        ..UpOptions::default()
    };
    assert_eq!(paths(&try_up(&project, &cluster(2), &keeping).unwrap()), paths(&plan));
    assert_eq!(
        paths(&plan),
        ["/srv/new on lab-1 lab-2 true", "/srv/old on lab-1 lab-2 false"]
    );
    let settled = up(&project, &carried_out(cluster(2), &plan));
    assert_eq!(paths(&settled), ["/srv/new on lab-1 lab-2 true"]);
    let plan = up(&project, &one_engine());
    assert_eq!(paths(&plan), ["/srv/old on here false"]);
    assert_eq!(paths(&up(&project, &carried_out(one_engine(), &plan))), [""; 0]);
}
