//! Tests plans for orphans: services that run, but are no longer in the file.

use super::*;

const REMOVE: fn() -> UpOptions = || UpOptions {
    remove_orphans: true,
    ..UpOptions::default()
};

/// Returns the observation after `up` with this Compose file.
fn applied(text: &str, empty: Observation) -> Observation {
    let plan = up(&project(text), &empty);
    carried_out(empty, &plan)
}

/// Returns the index of the only step that starts with `words`, and the steps that must succeed
/// before it.
fn step<'a>(plan: &'a Plan, words: &str) -> (usize, &'a [usize]) {
    let all = lines(plan);
    let found: Vec<usize> = (0..all.len()).filter(|index| all[*index].starts_with(words)).collect();
    assert_eq!(found.len(), 1, "{words}: {all:?}");
    (found[0], &plan.steps[found[0]].after)
}

#[test]
fn replaced_service_starts_before_orphan_is_removed() {
    let mut observed = applied("services: {web-b: {image: 'web:2'}}", cluster(3));
    // `upgrade web web-b --cleanup` leaves these labels.
    let replaced = [(labels::REPLACES, "web"), (labels::REPLACES_FROM, "2")];
    let labels = replaced.map(|(label, value)| (label.to_owned(), value.to_owned()));
    observed.services[0].labels.extend(labels);
    let plan = try_up(&project("services: {web: {image: 'web:1'}}"), &observed, &REMOVE()).unwrap();
    let (created, _) = step(&plan, "create service web");
    let (_, after) = step(&plan, "remove service shop_web-b");
    assert!(after.contains(&created), "{:?}", lines(&plan));
    let Action::CreateService { service } = &plan.steps[created].action else {
        unreachable!()
    };
    assert_eq!(
        service.replicas,
        Some(2),
        "the replaced service gets its former number of replicas"
    );
}

#[test]
fn orphan_with_needed_port_or_volume_is_removed_first() {
    let volume = "image: 'db:1', volumes: ['data:/data']";
    let port = "image: 'web:1', ports: ['8080:80']";
    let volumes = "volumes: {data: {}}";
    for (shared, replicas, empty, first) in [
        (volume, 1, cluster(3), true),
        (port, 1, cluster(3), false),
        (port, 2, cluster(3), true),
        ("image: 'web:1'", 2, cluster(3), false),
    ] {
        let text =
            |name: &str| format!("services: {{{name}: {{{shared}, deploy: {{replicas: {replicas}}}}}}}\n{volumes}");
        let observed = applied(&text("old"), empty);
        let plan = try_up(&project(&text("new")), &observed, &REMOVE()).unwrap();
        let (created, after_removal) = step(&plan, "create service new");
        let (removed, after_creation) = step(&plan, "remove service shop_old");
        let order = (after_removal.contains(&removed), after_creation.contains(&created));
        assert_eq!(order, (first, !first), "{shared}: {:?}", lines(&plan));
        let noted = plan
            .notes
            .iter()
            .any(|note| note.message.contains("`old` stops before `new` starts"));
        assert_eq!(noted, first, "{:?}", plan.notes);
    }
}

#[test]
fn changed_runtime_removes_replicas_of_old_runtime() {
    let text = |more: &str| project(&format!("services: {{web: {{image: 'web:1'{more}}}}}"));
    let port = ", ports: ['8080:80']";
    for (first, then, removal) in [
        ("", ", privileged: true", "remove service shop_web"),
        (", privileged: true", "", "remove container shop-web-1"),
    ] {
        for (more, stops_first) in [("", false), (port, true)] {
            let (first, then) = (text(&format!("{first}{more}")), text(&format!("{then}{more}")));
            let observed = carried_out(cluster(3), &up(&first, &cluster(3)));
            let plan = up(&then, &observed);
            let (created, after_removal) = step(&plan, "create");
            let (removed, after_creation) = step(&plan, removal);
            let order = (after_removal.contains(&removed), after_creation.contains(&created));
            assert_eq!(order, (stops_first, !stops_first), "{:?}", lines(&plan));
            let again = up(&then, &carried_out(observed, &plan));
            assert_eq!(lines(&again), Vec::<String>::new());
        }
    }
}
