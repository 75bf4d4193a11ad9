//! Tests what becomes of the data in anonymous volumes.

use super::*;

#[test]
fn anonymous_data_gets_a_name_and_a_host() {
    let mut pool = Pool::new();
    pool.image("db", &["/var/lib/db", "/tmp"], &[]);
    pool.image("web", &["/var/cache/web"], &[]);
    pool.image("migrate", &["/var/lib/db"], &[]);
    let text = "services:
      db: {image: 'db:1', volumes: [/data, /app/node_modules]}
      web: {image: 'web:1', volumes: [/app/node_modules], deploy: {replicas: 3}}
      migrate: {image: 'db:1', deploy: {mode: replicated-job}}
      search: {image: 'elasticsearch:9'}";

    let plan = pool.up(text);

    let expected = [
        "shop_db.data:/data",
        ":/app/node_modules",
        "shop_db.var.lib.db:/var/lib/db",
    ];
    assert_eq!(mounts(&plan, "db"), expected);
    assert_eq!(pin(&plan, "db"), Some("lab-1"));
    assert_eq!(mounts(&plan, "web"), [":/app/node_modules"]);
    assert_eq!([pin(&plan, "web"), pin(&plan, "migrate")], [None, None]);
    assert_eq!(mounts(&plan, "search").len(), 1);
}

#[test]
fn implicit_volume_stays_if_the_image_is_not_read() {
    let text = "services: {db: {image: 'db:1'}}";
    let mut pool = Pool::new();
    pool.image("db", &["/data"], &[]);
    pool.deploy(text);
    pool.0.image_settings.clear();

    assert_eq!(lines(&pool.up(text)), [""; 0]);
    let changed = pool.up("services: {db: {image: 'db:1', environment: [A=1]}}");
    assert_eq!(mounts(&changed, "db"), ["shop_db.data:/data"]);
}

#[test]
fn several_replicas_must_say_what_their_volume_is() {
    let one = "services: {web: {image: 'web:1', volumes: [/data], ports: ['80:80']}}";
    let pool = Pool::with(one);
    let two = one.replace("ports", "deploy: {replicas: 2}, ports");

    for refusal in [
        pool.refusal(one, scale("web", 2)),
        pool.refusal(&two, &UpOptions::default()),
    ] {
        assert!(
            refusal.starts_with("services.web.volumes: each of the 2 replicas"),
            "{refusal}"
        );
        assert!(
            refusal.contains("`{type: volume, target: /data, x-shared: true}`"),
            "{refusal}"
        );
    }
    let not_kept = pool.up(&two.replace("[/data]", "[{type: volume, target: /data, x-shared: true}]"));
    assert_eq!(
        (mounts(&not_kept, "web"), pin(&not_kept, "web")),
        (vec![":/data".to_owned()], None)
    );
    let shared = "services: {web: {image: 'web:1', volumes: ['web.data:/data'], deploy: {replicas: 2}}}
volumes: {web.data: {x-shared: true}}";
    assert_eq!(mounts(&pool.up(shared), "web"), ["shop_web.data:/data"]);
}

#[test]
fn anonymous_data_of_an_existing_pool_is_carried_over() {
    let text = "services: {db: {image: 'db:1'}}";
    let mut pool = Pool::with(text);
    pool.add_anonymous("db", "/data");
    assert_eq!(hazard::problems(&file(text), &pool.0)[0].command, "hoist up");

    let named = "services: {db: {image: 'db:1', volumes: ['rows:/data']}}\nvolumes: {rows: {}}";
    for (text, name) in [(text, "shop_db.data"), (named, "shop_rows")] {
        let plan = pool.up(text);
        let lines = lines(&plan);
        let copy = lines
            .iter()
            .position(|line| line.starts_with(&format!("fill volume {name} on lab-1")));
        let update = plan
            .steps
            .iter()
            .find(|step| matches!(step.action, Action::UpdateService { .. }));
        assert!(update.unwrap().after.contains(&copy.unwrap()), "{lines:?}");
        assert_eq!(plan.data_records[0].carried_from.as_ref().unwrap().name, "0".repeat(64));
    }
    let bound = "services: {db: {image: 'db:1', volumes: ['/srv/db:/data']}}";
    assert!(
        pool.refusal(bound, &UpOptions::default())
            .ends_with("`hoist up --start-empty db.data`")
    );
    pool.plan(bound, &starting_empty("db.data")).unwrap();
}

#[test]
fn interrupted_copy_is_completed_before_any_start() {
    let text = "services: {db: {image: 'db:1', volumes: [/data]}}";
    let mut pool = Pool::with("services: {db: {image: 'db:1'}}");
    pool.add_anonymous("db", "/data");
    pool.0.data_records = pool.up(text).data_records;
    pool.0.replicas.clear();
    pool.0.services[0].replicas = Some(0);

    assert!(
        lines(&pool.up(text))
            .iter()
            .any(|line| line.starts_with("fill volume shop_db.data"))
    );
    assert!(pool.refusal(text, scale("db", 1)).contains("is not copied"));
}

#[test]
fn running_hazard_blocks_only_what_makes_it_worse() {
    let text = "services: {web: {image: 'web:1', deploy: {replicas: 3}}}";
    let mut pool = Pool::with(text);
    (0..3).for_each(|_| pool.add_anonymous("web", "/data"));

    assert_eq!(lines(&pool.up(text)), [""; 0]);
    pool.plan(text, scale("web", 2)).unwrap();
    assert!(pool.refusal(text, scale("web", 4)).contains("its own data at `/data`"));
    assert!(
        pool.refusal(&text.replace("web:1", "web:2"), &UpOptions::default())
            .contains("its own data")
    );
    assert_eq!(hazard::problems(&file(text), &pool.0).len(), 1);
}

#[test]
fn global_service_keeps_anonymous_data_until_it_is_given_up() {
    let text = "services: {agent: {image: 'agent:1', deploy: {mode: global}}}";
    let mut pool = Pool::with(text);
    pool.add_anonymous("agent", "/state");
    let changed = text.replace("agent:1", "agent:2");

    assert!(!lines(&pool.up(text)).iter().any(|line| line.starts_with("update")));
    assert!(
        pool.refusal(&changed, &UpOptions::default())
            .contains("would lose its data at `/state`")
    );
    let accepted = pool.plan(&changed, &starting_empty("agent.state")).unwrap();
    assert_eq!(mounts(&accepted, "agent"), ["shop_agent.state:/state"]);
}

#[test]
fn data_of_several_replicas_is_set_aside_but_never_replaced() {
    let text = "services: {web: {image: 'web:1', deploy: {replicas: 2}}}";
    let mut pool = Pool::with(text);
    (0..2).for_each(|_| pool.add_anonymous("web", "/data"));
    let down = |text| hoist_plan::down(&file(text), &pool.0, &Default::default());
    let restart = |text| hazard::of_new_replicas(&file(text), "web", 2, &["/data"].into());

    assert_eq!(down(text).set_aside.len(), 2);
    let line = "{type: volume, target: /data, x-shared: true}";
    assert!(restart(text)[0].hint().contains(line));

    let accepted = text.replace("deploy", &format!("volumes: [{line}], deploy"));
    assert!(down(&accepted).set_aside.is_empty());
    assert_eq!(restart(&accepted), []);
}
