//! Runs a staging environment next to production, with promotion, secrets and a tunnel.

mod cloud;
mod forward;
mod promotion;
mod secrets;
mod staging;

use hoist_test_support::{CommandResult, Project, run_parts};

const SERVICES: &str = "
services:
  web:
    build: .
    image: NAME-app
    init: true
    environment: {MODE: $MODE}
    volumes: ['data:/data']
    pre_start:
      - {command: [sh, -c, 'grep -v broken /version >>/data/migrated']}
      - {image: NAME-app, command: [cp, /version, /data/of-hook]}
    # ROUTE
  worker: {image: NAME-app, init: true, x-runtime: container}
volumes: {data: {}}
";

#[test]
fn staging_shares_the_pool_of_production() {
    let project = production("staging", &hosts());
    run_parts(
        &project,
        &[
            ("own", staging::has_its_own_name_variables_and_data),
            ("pool", staging::inherited_settings_change_nothing),
            ("data", staging::fixed_volumes_and_paths_are_refused),
            ("promote", promotion::promoted_images_stay),
            ("down", staging::removal_leaves_production_alone),
            ("arguments", promotion::other_build_arguments_are_named),
            ("ports", staging::inherited_ports_and_names_are_refused),
            ("command", secrets::command_runs_once_and_only_to_deploy),
            ("sops", secrets::encrypted_files_deploy_and_rotate),
            ("values", secrets::decrypted_values_arrive_as_they_are),
            ("forward", forward::psql_follows_the_database),
        ],
    );
}

#[test]
fn staging_shares_one_engine_with_production() {
    let project = production("staging-engine", "");
    run_parts(
        &project,
        &[
            ("own", staging::has_its_own_name_variables_and_data),
            ("data", staging::fixed_volumes_and_paths_are_refused),
            ("promote", promotion::promoted_images_stay),
            ("damaged", promotion::unreadable_revision_is_named),
            ("down", staging::removal_leaves_production_alone),
            ("arguments", promotion::other_build_arguments_are_named),
            ("ports", staging::inherited_ports_and_names_are_refused),
            ("command", secrets::command_runs_once_and_only_to_deploy),
            ("sops", secrets::encrypted_files_deploy_and_rotate),
            ("values", secrets::decrypted_values_arrive_as_they_are),
            ("forward", forward::psql_follows_the_database),
        ],
    );
}

/// Returns two hosts with the newest engine that is at hand.
fn hosts() -> String {
    let is_chosen = std::env::var("HOSTS_DOCKER").is_ok_and(|own| !own.is_empty());
    let tag = if is_chosen { "latest" } else { "13" };
    format!("x-hosts: {{lab: {{count: 2, local: {{image: 'hoist-test-host:{tag}'}}}}}}\n")
}

/// Deploys version 1, and writes the file of staging.
fn production(test: &str, hosts: &str) -> Project {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), test).removed_at_end();
    let staging = format!("{}-staging", project.name);
    project
        .cleanup
        .label(&format!("com.docker.compose.project={staging}"))
        .pool(&staging);
    project.set("HOIST_WAIT", "1");
    secrets::install_sops(&mut project);
    project.compose(&format!("{hosts}{}", SERVICES.replace("NAME", &project.name)));
    if !hosts.is_empty() {
        edit(&project, "# ROUTE", "x-ingress: {port: 8000, host: $MODE.test}");
    }
    project.write(".env", "MODE=live\n");
    project.write(".env.staging", "MODE=stage\n");
    set_version(&project, "1");
    ok(&project, "up");
    project
}

fn set_version(project: &Project, version: &str) {
    let program = "CMD [\"httpd\", \"-f\", \"-p\", \"8000\"]";
    project.write(
        "Dockerfile",
        &format!(
            "FROM busybox\nRUN echo {version} >/version # {}\n{program}\n",
            project.name
        ),
    );
}

fn is_on_pool(project: &Project) -> bool {
    read(project, "compose.yaml").starts_with("x-hosts")
}

/// Replaces the services, and keeps the hosts.
fn start_anew(project: &Project, services: &str) {
    ok(project, "down --volumes");
    project.write(".env", "");
    project.compose(&format!(
        "{}{services}",
        if is_on_pool(project) { hosts() } else { String::new() }
    ));
}

fn read(project: &Project, file: &str) -> String {
    std::fs::read_to_string(project.path(file)).unwrap_or_default()
}

fn edit(project: &Project, old: &str, new: &str) {
    let text = read(project, "compose.yaml");
    assert!(text.contains(old), "{text}");
    project.compose(&text.replace(old, new));
}

fn run(project: &Project, words: &str) -> CommandResult {
    project.run(&Vec::from_iter(words.split(' ')))
}

#[track_caller]
fn ok(project: &Project, words: &str) -> String {
    run(project, words).succeeds().stdout.trim().to_owned()
}

#[track_caller]
fn says(project: &Project, words: &str, expected: &[&str]) -> String {
    let output = run(project, words).succeeds().output();
    assert!(
        expected.iter().all(|part| output.contains(part)),
        "{expected:?}: {output}"
    );
    output
}
