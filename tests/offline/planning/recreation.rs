use super::*;

const SHOP: &str = "
services:
  web: {image: web:1, networks: [front], volumes: ['data:/data']}
  db: {image: db:1, networks: [back]}
networks: {front: {}, back: {}}
volumes: {data: {driver: nfs}}
";

fn notes(plan: &Plan) -> Vec<&str> {
    plan.notes.iter().map(|note| note.message.as_str()).collect()
}

#[test]
fn changed_network_is_recreated_and_its_users_start_again() {
    for observed in [cluster(3), one_engine()] {
        let on_cluster = observed.cluster.is_some();
        let running = carried_out(observed.clone(), &up(&project(SHOP), &observed));
        assert_eq!(lines(&up(&project(SHOP), &running)), [""; 0]);
        let changed = project(&SHOP.replace("front: {}", "front: {internal: true}"));
        let plan = up(&changed, &running);
        let because = "uses network `front`, which is recreated";
        let mut expected = vec![
            "remove network shop_front: internal: (not set) → true".to_owned(),
            "create network shop_front: recreated".to_owned(),
        ];
        if on_cluster {
            expected.insert(0, format!("remove service shop_web: {because}"));
            expected.push("provide web:1 on []: from its registry".to_owned());
            expected.push(format!("update service web: {because}"));
        } else {
            expected.push("provide web:1 on [here]: missing".to_owned());
            expected.push(format!("replace container shop-web-1: {because}"));
        }
        assert_eq!(lines(&plan), expected);
        let created = plan
            .steps
            .iter()
            .position(|step| matches!(step.action, Action::CreateNetwork { .. }));
        let started = plan.steps.last().unwrap();
        assert!(started.after.contains(&created.unwrap()), "{started:?}");
    }
}

#[test]
fn network_of_services_that_are_not_selected_stays() {
    let running = carried_out(cluster(3), &up(&project(SHOP), &cluster(3)));
    let text = SHOP.replace("networks: [back]", "networks: [back, front]");
    let shared = carried_out(running.clone(), &up(&project(&text), &running));
    let changed = project(&text.replace("front: {}", "front: {internal: true}"));
    let options = UpOptions {
        services: vec!["web".to_owned()],
        ..UpOptions::default()
    };
    let plan = try_up(&changed, &shared, &options).unwrap();
    assert_eq!(lines(&plan), [""; 0]);
    let note = &plan.notes[0];
    assert!(note.message.contains("does not change `db`"), "{}", note.message);
    assert_eq!(note.differences[0].to_string(), "internal: (not set) → true");
}

#[test]
fn changed_volume_is_recreated_only_on_request() {
    let observed = one_engine();
    let running = carried_out(observed.clone(), &up(&project(SHOP), &observed));
    let changed = project(&SHOP.replace("driver: nfs", "driver: nfs, driver_opts: {share: b}"));
    let plan = up(&changed, &running);
    assert_eq!(lines(&plan), [""; 0]);
    assert!(
        notes(&plan)[0].contains("`hoist up --recreate-volumes` deletes the volume"),
        "{:?}",
        notes(&plan)
    );
    assert_eq!(
        plan.notes[0].differences[0].to_string(),
        "driver_opts.share: (not set) → b"
    );

    let options = UpOptions {
        recreate_volumes: true,
        ..UpOptions::default()
    };
    let plan = try_up(&changed, &running, &options).unwrap();
    assert_eq!(
        lines(&plan),
        [
            "remove container shop-web-1: uses volume `data`, which is recreated",
            "remove volume shop_data on here: driver_opts.share: (not set) → b",
            "create volume shop_data on here: recreated",
            "provide web:1 on [here]: missing",
            "create container shop-web-1 on here: new",
        ]
    );
}
