//! Tests that the shell completes names of the project, and that manual pages are printed.

use hoist_test_support::{Project, run};

const COMPOSE: &str = "
name: shop
x-hosts: {lab: {count: 2, local: {}}}
services:
  web: {image: nginx, volumes: ['data:/data']}
  worker: {image: nginx}
volumes: {data: {}}
";

/// Returns what bash offers for the last word of a command line.
fn completed(line: &[&str]) -> Vec<String> {
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "completion");
    project.write("shop.yaml", COMPOSE);
    let mut command = project.command(&["--", "hoist", "-f", "shop.yaml"]);
    command
        .args(line)
        .env("COMPLETE", "bash")
        .env("_CLAP_COMPLETE_INDEX", (line.len() + 2).to_string())
        .env("_CLAP_IFS", "\n");
    let result = run(&mut command);
    assert_eq!(result.succeeds().stderr, "");
    let names = result.stdout.lines().filter(|word| !word.starts_with('-'));
    names.map(str::to_owned).collect()
}

#[test]
fn names_of_the_project_are_completed() {
    assert_eq!(completed(&["logs", "w"]), ["web", "worker"]);
    assert_eq!(completed(&["scale", "we"]), ["web="]);
    assert_eq!(completed(&["hosts", "ssh", ""]), ["lab-1", "lab-2"]);
    assert_eq!(completed(&["volumes", "move", ""]), ["data"]);
}

#[test]
fn bash_completes_after_an_equals_sign() {
    // Bash splits words at `=`.
    assert_eq!(completed(&["--progress", "=", "pl"]), ["plain"]);
    assert_eq!(completed(&["--profile", "=", "x", "scale", "we"]), ["web="]);
}

#[test]
fn formats_are_completed_and_listed_in_errors() {
    assert_eq!(completed(&["ps", "--format", ""]), ["table", "json"]);
    assert_eq!(completed(&["config", "--format", ""]), ["yaml", "json"]);
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "formats");
    let message = project.stderr_of(2, &["ps", "--format", "xml"]);
    assert!(message.contains("[possible values: table, json]"), "{message}");
}

#[test]
fn manual_page_of_a_subcommand_is_printed() {
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "manual");
    let manual = |words: &[&str]| project.run(&[&["man"], words].concat());
    assert!(
        manual(&["hosts", "ls"])
            .succeeds()
            .stdout
            .contains(".TH hoist-hosts-ls 1")
    );
    manual(&["nothing"]).exits(2);
}

#[test]
fn manual_pages_of_all_commands_are_written() {
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "manuals");
    project.hoist(&["man", "--directory", "pages"]);
    let pages = std::fs::read_dir(project.path("pages")).unwrap();
    let pages: Vec<String> = pages
        .map(|page| page.unwrap().file_name().into_string().unwrap())
        .collect();
    for page in ["hoist.1", "hoist-up.1", "hoist-hosts-ls.1"] {
        assert!(pages.iter().any(|name| name == page), "{page} is missing: {pages:?}");
    }
    assert!(!pages.iter().any(|name| name.contains("help")), "{pages:?}");
}
