//! Tests what replicas and services share: volumes, names and namespaces.

use super::preflight::{errors, notes};
use super::*;
use hoist::deploy::commands::status;
use hoist::plan::operations::volume_move::volume_move;
use hoist::plan::resources::host_data::HostData;

const DATABASE: &str = "
services:
  db: {image: db, scale: 2, volumes: ['data:/data']}
  copy: {image: copy, scale: 2, volumes: ['data:/data']}
volumes:
  data: {}
";

#[test]
fn replicas_that_write_to_one_volume_cause_one_note() {
    let noted_lines = |text: &str, observed: &Observation| {
        let notes = up(&project(text), observed).notes.into_iter();
        let notes = notes.filter(|note| note.message.contains("x-shared"));
        notes
            .map(|note| note.place.unwrap().line_column().0)
            .collect::<Vec<_>>()
    };
    for observed in [one_engine(), cluster(2)] {
        assert_eq!(noted_lines(DATABASE, &observed), [6]);
        let running = carried_out(observed.clone(), &up(&project(DATABASE), &observed));
        assert!(noted_lines(DATABASE, &running).is_empty());
    }
    for (old, new) in [
        ("{}", "{x-shared: true}"),
        ("{}", "{name: 'data-{{.Task.Slot}}'}"),
        ("{}", "{driver_opts: {type: nfs}}"),
        (":/data", ":/data:ro"),
        ("scale: 2", "deploy: {mode: global}"),
    ] {
        assert!(
            noted_lines(&DATABASE.replace(old, new), &cluster(2)).is_empty(),
            "{new}"
        );
    }
}

#[test]
fn volumes_of_single_replicas_belong_to_their_key() {
    let project = project(&DATABASE.replace("{}", "{name: 'data-{{.Task.Slot}}'}"));
    let mut observed = cluster(3);
    for (name, key) in [("data-old", "old"), ("data-1", "data"), ("data-2", "data")] {
        let own = [(labels::PROJECT, "shop"), (labels::VOLUME, key)];
        observed.volumes.push(ObservedVolume {
            name: name.to_owned(),
            host: "lab-2".to_owned(),
            driver: "local".to_owned(),
            labels: own.map(|(label, value)| (label.to_owned(), value.to_owned())).into(),
            ..ObservedVolume::default()
        });
    }
    let plan = up(&project, &observed);
    assert_eq!(
        spec_of(&plan, "db").labels.as_ref().unwrap()[labels::PINNED_TO],
        "lab-2"
    );
    assert!(!notes(&plan).concat().contains("starts empty"));
    let users: Vec<usize> = status::volumes(&project, &observed)
        .iter()
        .map(|row| row.services.len())
        .collect();
    assert_eq!(users, [2, 2, 0]);
    assert!(matches!(HostData::of(&observed.volumes), HostData::Volumes(names) if names.len() == 3));
    assert_eq!(
        volume_move(&project, &observed, &[], "data", "lab-3")
            .unwrap()
            .volumes
            .len(),
        2
    );
    let options = DownPlanOptions {
        volumes: true,
        ..DownPlanOptions::default()
    };
    let removed = lines(&plan::down(&project, &observed, &options));
    assert!(removed.len() == 2 && !removed.concat().contains("old"), "{removed:?}");
    observed.volumes[2].host = "lab-3".to_owned();
    let errors = try_up(&project, &observed, &UpOptions::default()).unwrap_err();
    assert!(matches!(errors[0], PlanError::VolumesApart { .. }));
}

#[test]
fn global_services_and_named_containers_cannot_be_scaled() {
    for (attribute, observed, words) in [
        ("deploy: {mode: global}", cluster(2), "is global and cannot be scaled"),
        ("container_name: page", one_engine(), "allows only one replica, not 2"),
    ] {
        let project = project(&format!("services: {{web: {{image: web, {attribute}}}}}"));
        let running = carried_out(observed.clone(), &up(&project, &observed));
        let error = try_up(&project, &running, scale("web", 2)).unwrap_err()[0].to_string();
        assert!(error.contains(words), "{error}");
    }
}

const SIDECAR: &str = "
services:
  web: {image: web}
  files: {image: files, volumes: ['data:/data']}
  log:
    image: log
    network_mode: 'service:web'
    volumes_from: [files]
    deploy: {placement: {constraints: [node.hostname != lab-1]}}
volumes: {data: {}}
";

#[test]
fn services_that_share_something_run_as_containers_on_one_host() {
    let project = project(SIDECAR);
    let mut running = carried_out(cluster(3), &up(&project, &cluster(3)));
    let hosts: Vec<&str> = running.containers.iter().map(|found| found.host.as_str()).collect();
    assert_eq!(hosts, ["lab-2"; 3]);
    assert_eq!(lines(&up(&project, &running)), [""; 0]);
    running.containers.retain(|found| found.name != "shop-web-1");
    let steps = lines(&up(&project, &running)).concat();
    assert!(
        steps.contains("shop-web-1 on lab-2") && steps.contains("replace container shop-log-1"),
        "{steps}"
    );
}

#[test]
fn shared_service_cannot_be_a_swarm_service() {
    for attribute in ["x-runtime: service", "x-ingress: [{port: 80}]"] {
        let text = SIDECAR.replace("image: web", &format!("image: web, {attribute}"));
        let found = errors(&text, &cluster(3)).concat();
        assert!(found.contains("`log` shares its namespaces or volumes"), "{found}");
    }
}

#[test]
fn services_with_volumes_on_different_hosts_share_nothing() {
    let text = SIDECAR
        .replace("image: web", "image: web, volumes: ['site:/site']")
        .replace("{data:", "{site: {}, data:");
    let mut observed = cluster(3);
    for (name, host) in [("shop_site", "lab-2"), ("shop_data", "lab-3")] {
        observed.volumes.push(ObservedVolume {
            name: name.to_owned(),
            host: host.to_owned(),
            ..ObservedVolume::default()
        });
    }
    let found = errors(&text, &observed).concat();
    assert!(
        found.ends_with("with `files`, which has no container on lab-2"),
        "{found}"
    );
}

#[test]
fn each_image_and_container_is_one_change() {
    let text = "services: {web: {build: ., privileged: true, scale: 3}}";
    let first = up(&project(text), &cluster(2));
    let second = up(
        &project(&text.replace("scale", "init: true, scale")),
        &carried_out(cluster(2), &first),
    );
    assert_eq!((first.changes(), second.changes()), (5, 4));
    assert_eq!(
        hoist::ui::plan::summary(&second),
        "1 to create, 3 to change, 0 to remove"
    );
}
