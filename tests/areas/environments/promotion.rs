//! Promotes images within one pool or engine, and between two pools.

use hoist_test_support::{Project, docker, inside};

use super::{edit, hosts, is_on_pool, ok, production, run, says, set_version};

#[track_caller]
fn runs(project: &Project, version: &str) {
    for command in ["exec web", "exec worker", "run --rm worker"] {
        assert_eq!(ok(project, &format!("{command} cat /version")), version, "{command}");
    }
}

pub fn promoted_images_stay(project: &Project) {
    set_version(project, "3");
    says(project, "promote staging --dry-run", &["image: ", "pre_start"]);
    runs(project, "1");
    assert!(!says(project, "promote staging", &["image: "]).contains("--build"));
    runs(project, "2");
    assert!(ok(project, "exec web cat /data/migrated").ends_with("1\n2"));
    assert_eq!(ok(project, "exec web cat /data/of-hook"), "2");
    says(project, "exec web env", &["MODE=live"]);
    says(
        project,
        "history",
        &[&format!("images of {}-staging, revision 1", project.name)],
    );
    says(project, "promote staging", &["nothing to change"]);
    assert!(!says(project, "up", &["nothing to change"]).contains("--build"));
    edit(project, "MODE: $MODE", "MODE: $MODE, MORE: 1");
    ok(project, "up");
    ok(project, "scale worker=2");
    assert_eq!(ok(project, "exec --index 2 worker cat /version"), "2");
    runs(project, "2");

    if is_on_pool(project) {
        edit(
            project,
            "x-runtime: container",
            "x-runtime: container, volumes: ['data:/data']",
        );
        ok(project, "up");
        for host in ["lab-2", "lab-1"] {
            ok(project, &format!("volumes move data {host}"));
        }
        runs(project, "2");
        edit(project, "container, volumes: ['data:/data']", "container");
    }

    ok(project, "up --build");
    says(project, "up", &["nothing to change"]);
    runs(project, "3");
    ok(project, "rollback --to 3");
    says(project, "up", &["nothing to change"]);
    runs(project, "2");

    // A version whose migration fails only in production.
    set_version(project, "broken");
    project.write("compose.staging.yaml", "services: {web: {pre_start: !reset []}}");
    ok(project, "--env staging up --build");
    assert!(run(project, "promote staging").error().contains("pre_start"));
    assert_eq!(ok(project, "exec web cat /version"), "2");
    ok(project, "up");
    runs(project, "2");
}

pub fn other_build_arguments_are_named(project: &Project) {
    let before = ok(project, "exec web cat /version");
    set_version(project, "4");
    project.write(
        "compose.staging.yaml",
        "services: {web: {build: {context: ., args: {API: marlin}}}}",
    );
    ok(project, "--env staging up --build");
    for command in ["promote staging --dry-run", "promote staging"] {
        let refusal = run(project, command).fails(12, &["in the argument `API`"]).output();
        assert!(!refusal.contains("marlin"));
    }
    runs(project, &before);

    // Without its records, Hoist cannot know the sources of an image.
    std::fs::remove_dir_all(project.state().join("hoist/builds-1")).unwrap();
    set_version(project, "5");
    let up = says(project, "--env staging up", &[]);
    if ok(project, "config").contains("x-hosts") {
        assert_eq!(ok(project, "--env staging exec web cat /version").trim(), "5");
    } else {
        assert!(up.contains("may be older than its build context"), "{up}");
    }
    ok(project, "--env staging build web");
    assert!(!says(project, "--env staging plan", &[]).contains("may be older"));
    ok(project, "--env staging down --volumes");
}

/// On one engine, where revisions are files.
pub fn unreadable_revision_is_named(project: &Project) {
    let folders = std::fs::read_dir(project.state().join("hoist/revisions"))
        .unwrap()
        .map(|own| own.unwrap().path());
    let damaged = folders
        .min_by_key(|own| own.as_os_str().len())
        .unwrap()
        .join("99.json.gz");
    std::fs::write(&damaged, "x").unwrap();
    says(project, "plan", &["replace any promoted ones"]);
    // Only the revision knows the image of a service that staging lacks.
    edit(project, "services:", "services:\n  more: {build: .}");
    run(project, "promote staging").fails(9, &["99.json.gz"]);
    std::fs::remove_file(damaged).unwrap();
    run(project, "promote staging").fails(12, &["builds nothing"]);
    edit(project, "\n  more: {build: .}", "");
}

#[test]
fn pipeline_without_the_images_promotes_between_pools() {
    let project = production("promote", &hosts().replace("count: 2", "count: 1"));
    project.write("compose.staging.yaml", "x-hosts: {lab: {count: 1}}");
    run(&project, "promote staging").fails(12, &["is not deployed", "`hoist --env staging up`"]);
    set_version(&project, "2");
    ok(&project, "--env staging up");
    let images = ["latest", "latest-staging"].map(|tag| format!("{}-app:{tag}", project.name));
    docker(&["rmi", &images[0], &images[1]]);
    std::fs::remove_file(project.path("Dockerfile")).unwrap();
    // A new host gets the images too.
    edit(&project, "count: 1", "count: 2");
    project.signal_when("service `web`", "-KILL", &["promote", "staging"]);
    ok(&project, "unlock");

    let both = ["ci create deploy", "--env staging ci create deploy"].map(|words| ok(&project, words));
    project
        .run_with(&[("HOIST_CREDENTIALS", &both[0])], &["promote", "staging"])
        .fails(2, &["separated by commas"]);
    project
        .run_with(&[("HOIST_CREDENTIALS", &both.join(","))], &["promote", "staging"])
        .succeeds();
    runs(&project, "2");
    let ids = ok(&project, "--env staging images -q");
    assert_eq!(
        (
            ids.lines().count(),
            ok(&project, "images -q").lines().any(|id| id == ids)
        ),
        (1, true)
    );
    says(&project, "up", &["nothing to change"]);
    assert!(
        docker(&["images", "-q", &format!("{}-app", project.name)])
            .trim()
            .is_empty()
    );
    assert!(inside(&project.hosts()[0].id, "docker config ls").contains("hoist-format-7"));
    ok(&project, "--env staging down --volumes --hosts");
    assert!(ok(&project, "--env staging hosts ls -q").is_empty());
    runs(&project, "2");
}
