//! Revisions reveal secret values, exhaust the memory, or read files of the operator.

use std::io::Write;
use std::path::PathBuf;

use flate2::Compression;
use flate2::write::GzEncoder;
use hoist_test_support::Project;
use serde_json::json;

use crate::security::project;

const WEB: &str = "
services:
  web:
    image: busybox
    init: true
    network_mode: none
    command: [sleep, '1000']
";

/// Returns a stored revision with this Compose file, followed by `padding` spaces.
pub fn forged(number: u64, compose: &str, padding: usize) -> Vec<u8> {
    let revision = json!({
        "number": number, "at": "2026-05-04T10:11:12Z", "user": "eve", "machine": "desk", "command": "up",
        "files": [], "directory": "/", "changed": [],
        "project": compose, "services": {}, "configs": {}, "secrets": {},
    });
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    write!(encoder, "{revision}{}", " ".repeat(padding)).unwrap();
    encoder.finish().unwrap()
}

/// Deploys a project, and returns it with the path of its revision 7.
fn deployed(test: &str) -> (Project, PathBuf) {
    let project = project(test);
    project.compose(WEB);
    project.hoist(&["up"]);
    let mut folders = std::fs::read_dir(project.state().join("hoist/revisions")).unwrap();
    (project, folders.next().unwrap().unwrap().path().join("7.json.gz"))
}

#[test]
fn revision_reads_no_file_of_the_operator() {
    let (project, revision) = deployed("revision-files");
    project.write("private.env", "STOLEN=yes\n");
    std::fs::write(revision, forged(7, &format!("{WEB}    env_file: private.env"), 0)).unwrap();
    let result = project.run(&["rollback", "--to", "7"]);
    assert!(!project.local_containers("web")[0].to_string().contains("STOLEN"));
    result.fails(9, &["must not refer to other files"]);
}

#[test]
fn oversized_revision_is_not_decompressed() {
    let (project, revision) = deployed("revision-size");
    std::fs::write(&revision, forged(7, WEB, 17 << 20)).unwrap();
    project.run(&["history"]).fails(9, &["larger than 16 MiB"]);
    std::fs::write(&revision, vec![0; 2 << 20]).unwrap();
    project.run(&["history"]).fails(9, &["larger than 1 MiB"]);
}

#[test]
fn diff_and_history_hide_secret_values() {
    let (project, _) = deployed("redaction");
    project.compose(&format!(
        "{WEB}    environment: {{DB_PASSWORD: marker1, COPY: a-marker1, URL: 'pg://a:marker2@db', MODE: fast}}
    post_start: [{{command: ['false', --token, marker3]}}]
    configs: [settings]
configs: {{settings: {{content: \"a: b\\nkey: marker4\"}}}}"
    ));
    project.run(&["up"]).exits(32);
    for command in [&["diff"][..], &["history"], &["history", "--format", "json"]] {
        assert!(!project.hoist(command).contains("marker"));
        assert!(
            project
                .hoist(&[command, &["--show-values"]].concat())
                .contains("marker3")
        );
    }
    assert!(project.hoist(&["diff"]).contains("+ environment.MODE: fast"));

    project.compose(&format!("{WEB}    pre_stop: [{{command: ['false', marker5]}}]"));
    project.hoist(&["up"]);
    project.run(&["stop"]).exits(1);
    assert!(!project.hoist(&["history", "--format", "json"]).contains("marker"));
}
