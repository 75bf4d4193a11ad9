//! Checks that an environment is a project of its own, and harms no other.

use hoist_test_support::{Project, inside};

use super::{edit, is_on_pool, ok, read, run, says, set_version};
use crate::shared::terminal::Terminal;

pub fn has_its_own_name_variables_and_data(project: &Project) {
    let hosts = project.hosts().len();
    set_version(project, "2");
    says(
        project,
        "--env staging plan",
        &[&format!("environment `staging` is project `{}-staging`", project.name)],
    );
    ok(project, "--env staging up");
    says(project, "--env staging exec web env", &["MODE=stage"]);
    assert_eq!(ok(project, "--env staging exec web cat /data/migrated"), "2");
    says(project, &format!("-p {}-staging ps", project.name), &["latest-staging"]);
    run(project, &format!("-p {}-staging up --wait", project.name)).fails(2, &["`--env staging`"]);
    // Both files name one tag.
    if is_on_pool(project) {
        says(project, "plan", &["sources changed"]);
    } else {
        says(project, "up", &["nothing to change", "--build"]);
    }
    assert!(!says(project, "up --no-build", &["nothing to change"]).contains("--build"));
    assert_eq!(
        ok(project, "run --rm --no-deps web cat /version /data/migrated"),
        "1\n1"
    );
    assert_eq!(project.hosts().len(), hosts);
    ok(project, "--env staging stop worker");
    let status = run(project, "--env staging status").stdout;
    assert!(
        status.contains("$ hoist --env staging ") && !status.contains("$ hoist s"),
        "{status}"
    );
    ok(project, "--env staging start");
}

pub fn inherited_settings_change_nothing(project: &Project) {
    let before = read(project, "compose.yaml");
    let state = || {
        inside(
            &project.hosts()[0].id,
            "docker service ls -q; docker secret ls -q; docker ps -q; cat /etc/docker/daemon.json",
        )
    };
    let expected = state();
    edit(project, "count: 2", "count: 3");
    let pool = "x-pool: {registry_mirror: true, docker: {daemon: {debug: true}}, ingress: {trusted_proxies: [10.0.0.0/8]}, notify: [{url: 'http://127.0.0.1:9'}]}";
    edit(project, "\nservices:", &format!("\n{pool}\nservices:"));
    says(
        project,
        "--env staging up --no-build",
        &["nothing to change", "`hoist --env staging hosts up`"],
    );
    assert_eq!((state(), project.hosts().len()), (expected, 2));
    project.compose(&before);
}

pub fn fixed_volumes_and_paths_are_refused(project: &Project) {
    let (before, name) = (read(project, "compose.yaml"), format!("{}_data", project.name));
    let path = project.folder().with_file_name("on-host").display().to_string();
    edit(project, "data: {}", &format!("data: {{name: {name}}}"));
    edit(
        project,
        "x-runtime: container",
        &format!("x-runtime: container, volumes: ['{path}:/host']"),
    );
    ok(project, "up --no-build");
    for command in ["plan", "up"] {
        run(project, &format!("--env staging {command}")).fails(12, &[&name, &path, "x-shared"]);
    }
    // Its data outlives production, and is not staging's to delete.
    ok(project, "down");
    ok(project, "--env staging down --volumes");
    run(project, "--env staging plan").fails(12, &[&name]);
    let shared = format!(
        "services: {{worker: {{volumes: [{{type: bind, source: {path}, target: /host, x-shared: true, bind: {{create_host_path: true}}}}]}}}}"
    );
    project.write(
        "compose.staging.yaml",
        &format!("{shared}\nvolumes: {{data: {{x-shared: true}}}}"),
    );
    ok(project, "--env staging plan");
    std::fs::remove_file(project.path("compose.staging.yaml")).unwrap();
    project.compose(&before);
    ok(project, "--env staging up");
    edit(
        project,
        "data: {}",
        &format!("data: {{name: {}-staging_data}}", project.name),
    );
    run(project, "plan").fails(12, &["another environment"]);
    project.compose(&before);
    ok(project, "up --no-build");
    assert_eq!(ok(project, "exec web cat /data/migrated"), "1\n1");
}

pub fn inherited_ports_and_names_are_refused(project: &Project) {
    let before = read(project, "compose.yaml");
    edit(project, "    pre_start:", "    ports: ['18400:8000']\n    pre_start:");
    if is_on_pool(project) {
        edit(project, ".test}", ".test, redirect_from: [www.live.test]}");
    }
    ok(project, "up");
    project.write("compose.staging.yaml", "services: {web: {ports: ['18401:8000']}}");
    run(project, "--env staging up").fails(12, &["port 18400", "`ports: !override`"]);
    project.write(
        "compose.staging.yaml",
        "services: {web: {ports: !override ['18401:8000']}}",
    );
    if is_on_pool(project) {
        run(project, "--env staging plan").fails(12, &["`redirect_from: !reset []`"]);
        let own = "ports: !override ['18401:8000'], x-ingress: {redirect_from: !reset []}";
        project.write("compose.staging.yaml", &format!("services: {{web: {{{own}}}}}"));
    }
    ok(project, "--env staging plan");
    std::fs::remove_file(project.path("compose.staging.yaml")).unwrap();
    project.compose(&before);
    ok(project, "up");
}

pub fn removal_leaves_production_alone(project: &Project) {
    let hosts = project.hosts().len();
    if is_on_pool(project) {
        run(project, "--env staging hosts down --force").fails(2, &["all its environments"]);
        let mut terminal = Terminal::start(project.command(&["--env", "staging", "down", "--volumes"]));
        terminal.shows("Environment `staging`: ").answer("n").exits(130);
    }
    ok(project, "--env staging down --volumes --hosts --force --rmi all");
    assert_eq!(
        (project.hosts().len(), ok(project, "--env staging ps -q")),
        (hosts, String::new())
    );
    says(project, "up", &["nothing to change"]);
    ok(project, "rollback --to 2");
    assert_eq!(ok(project, "exec worker cat /version"), "2");
}
