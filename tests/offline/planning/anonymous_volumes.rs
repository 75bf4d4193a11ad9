//! Tests plans for services with anonymous volumes: notes about their data, and steps that remove
//! them.

use hoist_engine::observation::MountedVolume;

use super::*;

/// Returns an anonymous volume. Engines give it a name of 64 hexadecimal digits.
fn anonymous(digit: &str, target: &str) -> MountedVolume {
    MountedVolume {
        name: digit.repeat(64),
        target: target.to_owned(),
    }
}

fn notes(plan: &Plan) -> Vec<String> {
    plan.notes.iter().map(|note| note.message.clone()).collect()
}

const STORE: &str = "
services:
  db:
    image: db:1
    x-runtime: container
    volumes: [/data]
    deploy: {update_config: {order: start-first}}
";

fn changed() -> Project {
    project(&STORE.replace("image: db:1", "image: db:1\n    environment: {A: b}"))
}

/// Returns the steps of a plan except those for images.
fn changes(plan: &Plan) -> Vec<String> {
    let lines = lines(plan).into_iter();
    lines.filter(|line| !line.starts_with("provide")).collect()
}

/// Returns an observation in which the container of [`STORE`] has two anonymous volumes: `/data`
/// from the file, and `/image` from its image.
fn running(before: Observation) -> Observation {
    let mut observed = carried_out(before.clone(), &up(&project(STORE), &before));
    observed.containers[0].volumes = vec![anonymous("a", "/data"), anonymous("b", "/image")];
    observed
}

#[test]
fn container_with_reused_volume_starts_after_old_one_stops() {
    let observed = running(one_engine());
    let replacement = |plan: &Plan| {
        let found = plan.steps.iter().find_map(|step| match &step.action {
            Action::ReplaceContainers { replacements, .. } => Some(replacements[0].clone()),
            _ => None,
        });
        found.unwrap_or_else(|| panic!("{:?}", lines(plan)))
    };
    let plan = up(&changed(), &observed);
    assert!(!replacement(&plan).container.starts_first);
    assert!(!replacement(&plan).renew_volumes);
    assert!(notes(&plan)[0].ends_with("only one replica can use volume `/data` at a time"));
    assert_eq!(
        changes(&plan),
        ["replace container shop-db-1: environment.A: (not set) → b"]
    );

    let options = UpOptions {
        renew_volumes: true,
        ..UpOptions::default()
    };
    let plan = try_up(&changed(), &observed, &options).unwrap();
    assert!(replacement(&plan).container.starts_first);
    assert!(replacement(&plan).renew_volumes);
    assert_eq!(
        changes(&plan),
        [
            "replace container shop-db-1: environment.A: (not set) → b",
            "remove volume shop-db-1:/data on here: requested",
            "remove volume shop-db-1:/image on here: requested",
        ]
    );
    assert!(matches!(plan.steps[1].action, Action::ReplaceContainers { .. }));
    assert_eq!(plan.steps[3].after, [1]);

    // An upgrade that can be rolled back keeps the volumes.
    let upgrade = UpOptions {
        in_service: Some(plan::operations::in_service::InService::default()),
        ..options
    };
    let plan = try_up(&changed(), &observed, &upgrade).unwrap();
    assert_eq!(
        changes(&plan),
        ["replace container shop-db-1: environment.A: (not set) → b"]
    );
}

#[test]
fn moved_container_note_lists_data_left_behind() {
    let mut observed = running(cluster(2));
    assert_eq!(
        notes(&up(&changed(), &observed)).len(),
        1,
        "the container stays on its host"
    );
    let from = observed.containers[0].host.clone();
    let nodes = &mut observed.cluster.as_mut().unwrap().nodes;
    nodes.iter_mut().find(|node| node.name == from).unwrap().active = false;
    let plan = up(&project(STORE), &observed);
    let messages = notes(&plan);
    let expected = format!("container `shop-db-1` moves from {from} to ");
    assert!(messages[0].starts_with(&expected), "{messages:?}");
    assert!(
        messages[0].contains("without its data at `/data`, `/image`"),
        "{messages:?}"
    );
    assert_eq!(plan.notes[0].place.as_ref().unwrap().to_string(), "compose.yaml:6:5");
}

#[test]
fn rebalance_skips_replicas_with_anonymous_volumes() {
    let mut observed = running(cluster(2));
    let may_move = |observed: &Observation| {
        let cluster = observed.cluster.as_ref().unwrap();
        plan::operations::rebalance::running(&project(STORE), observed, cluster, &[]).len()
    };
    assert_eq!(may_move(&observed), 0);
    observed.containers[0].volumes.clear();
    assert_eq!(may_move(&observed), 1);
}

#[test]
fn upgrade_note_lists_data_not_taken_over() {
    let project = project(&format!("{STORE}  next: {{image: 'db:2'}}\n"));
    let upgrade = plan::operations::rolling::UpgradeRequest {
        old: "db".to_owned(),
        new: "next".to_owned(),
        batch: std::num::NonZeroU64::MIN,
        scale: None,
        update_links: true,
    };
    let observed = running(one_engine());
    let begun = plan::operations::rolling::begin(&project, &project.services["next"], &observed, &upgrade).unwrap();
    assert_eq!(
        begun.notes,
        ["`next` does not take over the data that `db` has at `/data`, `/image`: it is in anonymous volumes"]
    );
}

#[test]
fn down_removes_anonymous_volumes_only_on_request() {
    let observed = running(one_engine());
    let removed = |project: &Project, volumes: bool| {
        let plan = plan::down(
            project,
            &observed,
            &DownPlanOptions {
                volumes,
                ..DownPlanOptions::default()
            },
        );
        let lines = lines(&plan).into_iter();
        lines.filter(|line| line.contains("volume")).collect::<Vec<_>>()
    };
    assert_eq!(removed(&project(STORE), false), Vec::<String>::new());
    assert_eq!(
        removed(&project(STORE), true),
        [
            "remove volume shop-db-1:/data on here: requested",
            "remove volume shop-db-1:/image on here: requested",
        ]
    );
    let other = project("services: {web: {image: web}}");
    assert_eq!(removed(&other, true), Vec::<String>::new());
}
