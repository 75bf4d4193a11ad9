//! Tests which mounts pin their services on a new pool, and what the plan says about them.

use hoist::plan::resources::project_files;
use hoist::plan::{Plan, PlanError, UpOptions};
use hoist_compose::Project;
use hoist_engine::labels;

use super::{cluster, project, spec_of, try_up, up};

fn on_pool(services: &str) -> Project {
    let services = services.replace(": {volumes", ": {image: app, volumes");
    project(&format!(
        "x-hosts: {{lab: {{count: 3, local: {{}}}}}}
services: {{{services}}}
volumes:
  one: {{}}
  two: {{}}
  link: {{}}
  slot: {{name: 'slot-{{{{.Task.Slot}}}}'}}
  also-one: {{name: shop_one}}
  media: {{driver_opts: {{type: none, o: bind, device: /srv/media/}}}}
  films: {{driver_opts: {{type: none, o: 'rw,rbind', device: /srv/media/films}}}}"
    ))
}

fn pin<'a>(plan: &'a Plan, service: &str) -> &'a str {
    let own = spec_of(plan, service).labels.as_ref().unwrap();
    own.get(labels::PINNED_TO).map_or("", String::as_str)
}

fn notes(plan: &Plan) -> String {
    plan.notes.iter().map(|note| note.message.as_str()).collect()
}

#[test]
fn only_writable_paths_outside_the_system_pin() {
    let data = [
        "./data",
        ".",
        "../data",
        "/srv/data/",
        "/data",
        "/etc/letsencrypt",
        "/etc/docker/gitea",
        "/run/media/disk/data",
        "/var/log/app",
        "./dev",
    ];
    for source in data {
        let plan = up(&on_pool(&format!("db: {{volumes: ['{source}:/x']}}")), &cluster(3));
        let note = format!(
            "runs only on lab-1, because of its volume `{}`",
            source.trim_end_matches('/')
        );
        assert_eq!(pin(&plan, "db"), "lab-1", "{source}");
        assert!(notes(&plan).contains(&note), "{}", notes(&plan));
    }
    for mount in [
        "'./data:/x:ro'",
        "'/var/run/docker.sock:/x'",
        "'../var/run/docker.sock:/x'",
        "'/srv/app.sock:/x'",
        "'/etc/localtime:/x'",
        "'/etc/docker:/x'",
        "'/etc/docker/daemon.json:/x'",
        "'/run/udev:/x'",
        "'/dev/dri:/x'",
        "'/:/x'",
        "{type: bind, source: /mnt/nfs, target: /x, x-shared: true}",
    ] {
        let plan = up(&on_pool(&format!("db: {{volumes: [{mount}]}}")), &cluster(3));
        assert_eq!(pin(&plan, "db"), "", "{mount}");
    }
}

#[test]
fn services_that_share_data_get_one_host() {
    let third = "deploy: {placement: {constraints: [node.hostname == lab-3]}}";
    for (a, b, c) in [
        ("'one:/1'", "'two:/2'", "'one:/1', 'two:/2'"),
        ("'./one:/1'", "'two:/2'", "'./one:/1:ro', 'two:/2'"),
        ("'./data/a:/1'", "'./data/b:/2'", "'./data:/all:ro'"),
    ] {
        let services =
            format!("a: {{volumes: [{a}]}}, b: {{volumes: [{b}]}}, c: {{volumes: [{c}], depends_on: [a, b], {third}}}");
        let plan = up(&on_pool(&services), &cluster(3));
        assert_eq!(["a", "b", "c"].map(|name| pin(&plan, name)), ["lab-3"; 3], "{services}");
    }
}

#[test]
fn services_of_inactive_profiles_keep_their_data_together() {
    for (b, inactive, host) in [
        ("two", &["'one:/1:ro', 'two:/2:ro'"][..], "lab-1"),
        ("./data/b", &["'one:/1', './data:/2:ro'"], "lab-1"),
        ("two", &["'link:/1', 'two:/2'", "'one:/1', 'link:/2'"], "lab-1"),
        ("two", &["'one:/1', '/:/host'", "'two:/2', '/:/host'"], "lab-2"),
    ] {
        let mut services = format!("a: {{volumes: ['one:/1']}}, b: {{volumes: ['{b}:/2']}}");
        for (number, mounts) in inactive.iter().enumerate() {
            services += &format!(", tool{number}: {{volumes: [{mounts}], profiles: [tools]}}");
        }
        let plan = up(&on_pool(&services), &cluster(3));
        assert_eq!([pin(&plan, "a"), pin(&plan, "b")], ["lab-1", host], "{services}");
    }
}

#[test]
fn the_same_files_under_two_names_get_one_host() {
    for (a, b, host, records) in [
        ("one", "also-one", "lab-1", 1),
        ("media", "/srv/media", "lab-1", 2),
        ("/srv/media/music", "media", "lab-1", 2),
        ("films", "media", "lab-1", 2),
        ("films", "/srv/media/music", "lab-2", 2),
    ] {
        let services = format!("a: {{volumes: ['{a}:/1']}}, b: {{volumes: ['{b}:/2']}}");
        let plan = up(&on_pool(&services), &cluster(3));
        assert_eq!([pin(&plan, "a"), pin(&plan, "b")], ["lab-1", host], "{services}");
        assert_eq!(plan.data_records.len(), records, "{services}");
    }
}

#[test]
fn constraints_give_each_service_its_own_path() {
    let member = |n| {
        format!("m{n}: {{volumes: ['/data:/x'], deploy: {{placement: {{constraints: [node.hostname == lab-{n}]}}}}}}")
    };
    let plan = up(&on_pool(&[member(1), member(2)].join(", ")), &cluster(3));
    assert_eq!([pin(&plan, "m1"), pin(&plan, "m2")], ["lab-1", "lab-2"]);
    assert!(notes(&plan).contains("uses `/data` of lab-1, and not the separate copy on lab-2"));
}

#[test]
fn readers_follow_the_writer_of_a_path_if_they_fit() {
    let web = "web: {volumes: ['./up:/x:ro'], deploy: {replicas: 2}}";
    assert_eq!(pin(&up(&on_pool(web), &cluster(3)), "web"), "");
    let both = format!("{web}, cron: {{volumes: ['./up:/x']}}");
    assert_eq!(pin(&up(&on_pool(&both), &cluster(3)), "web"), "lab-1");
    // Two replicas with this port do not fit on one host.
    let with_port = up(
        &on_pool(&both.replace("deploy:", "ports: ['80:80'], deploy:")),
        &cluster(3),
    );
    assert_eq!(pin(&with_port, "web"), "");
    assert!(notes(&with_port).contains("each host has its own copy of `./up`"));
}

#[test]
fn one_replica_per_node_needs_a_host_for_each_volume() {
    let db = "db: {volumes: ['one:/x'], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}";
    let plan = up(&on_pool(db), &cluster(3));
    assert_eq!(pin(&plan, "db"), "lab-1,lab-2");
    assert!(!notes(&plan).contains("x-shared"));
    let errors =
        |services: &str, hosts| try_up(&on_pool(services), &cluster(hosts), &UpOptions::default()).unwrap_err();
    assert!(matches!(errors(db, 1)[..], [PlanError::HostsFull { placed: 1, .. }]));
    assert!(matches!(
        errors(&db.replace("one:", "slot:"), 3)[..],
        [PlanError::SlotVolumesApart { .. }]
    ));
}

#[test]
fn relative_sources_are_copied_also_from_a_revision() {
    let loaded = on_pool("web: {volumes: ['../shared/a.conf:/a:ro', '/shared/b.conf:/b:ro', '../shop/c:/c']}");
    for project in [project(&loaded.canonical.loadable_yaml()), loaded] {
        let sources = Vec::from_iter(project_files::sources(&project).into_keys());
        assert_eq!(sources, ["../shared/a.conf", "c"].map(std::path::PathBuf::from));
        for source in sources {
            assert_eq!(
                project_files::copy_at(&project_files::on_host("shop", &source)),
                Some(("shop", source))
            );
        }
    }
}

#[test]
fn pinned_replicas_of_a_route_get_the_cost_and_the_ways_out() {
    let said = |more: &str| {
        let services = format!("web: {{volumes: ['one:/x'], {more}}}, worker: {{volumes: ['one:/x']}}");
        notes(&up(&on_pool(&services), &cluster(3)))
    };
    let all = said("scale: 3, x-ingress: {port: 80}");
    assert!(
        all.contains("all 3 replicas on the host of `one`, with `worker`") && all.contains("S3"),
        "{all}"
    );
    assert!(!(said("scale: 3") + &said("x-ingress: {port: 80}")).contains("S3"));
}
