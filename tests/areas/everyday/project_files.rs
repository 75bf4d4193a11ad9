//! Tests how files of the project reach replicas on both runtimes.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use hoist_test_support::{LocalHost, Project, inside};

use crate::everyday::pool::Pool;

const COMPOSE: &str = "services:
  task: &shared
    image: busybox:latest
    init: true
    command: sleep 600
    read_only: true
    deploy: {placement: {constraints: [node.labels.dev.hoist.host == lab-2]}}
    volumes: ['./site:/site:ro', './app.conf:/app.conf:ro', './data:/data', './former:/former']
    env_file: [plain.env, {path: raw.env, format: raw}, {path: absent.env, required: false}]
    label_file: labels
    configs: [file, variable, {source: text, target: /etc/text, uid: '7', gid: '8', mode: 0440}]
    secrets: [file, {source: variable, target: renamed, uid: '7', mode: 0400}]
  placed: {<<: *shared, x-runtime: container}
configs: {file: {file: word}, variable: {environment: WORD}, text: {content: c}}
secrets: {file: {file: word}, variable: {environment: WORD}}
";

/// Returns the running containers of a project on a host.
pub fn replicas(project: &Project, host: &LocalHost) -> Vec<String> {
    let filter = format!("label=com.docker.compose.project={}", project.name);
    host.docker(&["ps", "--quiet", "--filter", &filter])
        .lines()
        .map(str::to_owned)
        .collect()
}

pub fn on_pool(pool: &Pool) {
    let project = pool.project("files", COMPOSE);
    for (file, text) in [
        ("site/index", "1"),
        ("site/old/page", "1"),
        ("site/notes", "1"),
        (".hoistignore", "site/notes"),
        ("app.conf", "1"),
        ("data/seed", "1"),
        ("data/sub/seed", "1"),
        ("former/seed", "1"),
        ("plain.env", "A='a'"),
        ("raw.env", "B='b'"),
        ("labels", "tier=files"),
        ("word", "a"),
        (".env", "WORD=b"),
    ] {
        project.write(file, text);
    }
    fs::set_permissions(project.path("site/index"), fs::Permissions::from_mode(0o750)).unwrap();
    symlink("/etc/hostname", project.path("site/link")).unwrap();
    let hosts = project.hosts();
    let named = |name: &str| hosts.iter().find(|host| host.name == name).unwrap();
    let host = named("lab-2");
    let copies = format!("/var/lib/hoist-projects/{}/files", project.name);
    let in_both = |script: &str| {
        let ids = replicas(&project, host);
        assert_eq!(ids.len(), 2);
        for id in &ids {
            host.docker(&["exec", id, "sh", "-exc", script]);
        }
    };
    // Former versions mounted the path of the operator's machine.
    inside(
        &host.id,
        &format!("mkdir -p {0} && echo kept > {0}/rows", project.path("former").display()),
    );

    assert!(project.hoist(&["plan"]).contains("./site"));
    project.hoist(&["up"]);
    in_both(
        r#"test $(cat /site/index /app.conf /data/seed /former/rows) = 111kept
        test $(stat -c %a /site/index) = 750; test -L /site/link; test ! -e /site/notes
        test $A$B = "a'b'"
        test $(cat /file /variable /etc/text /run/secrets/file /run/secrets/renamed) = abcab
        test $(stat -c %u:%g:%a /etc/text) = 7:8:440; test $(stat -c %u:%a /run/secrets/renamed) = 7:400"#,
    );
    in_both("echo written > /data/sub/rows; echo written > /data/seed");
    assert_eq!(
        host.docker(&["ps", "-q", "--filter", "label=tier=files"])
            .lines()
            .count(),
        2
    );
    inside(&host.id, &format!("test $(stat -c %u:%a {copies}) = 0:700"));
    inside(&named("lab-1").id, &format!("test ! -e {copies}"));
    assert_eq!(
        project.hoist_json(&["plan", "--format", "json"])["steps"],
        serde_json::json!([])
    );

    let before = replicas(&project, host);
    project.write("site/index", "2");
    fs::remove_dir_all(project.path("site/old")).unwrap();
    fs::remove_dir_all(project.path("data/sub")).unwrap();
    project.hoist(&["up"]);
    in_both("grep 2 /site/index; test ! -e /site/old; cat /data/sub/rows /data/sub/seed");
    assert_eq!(replicas(&project, host), before);

    project.write("data/seed", "2");
    project.run(&["up"]).fails(9, &["`./data/seed` changed both"]);
    project.write(".hoistignore", "data");
    project.write("app.conf", "2");
    project.hoist(&["up"]);
    in_both("grep 2 /app.conf; grep written /data/seed");

    // A copy goes also from a writable mount, once the file counts as private.
    project.write("data/.env", "KEY=1");
    project.write(".hoistignore", "data/seed\n!data/.env");
    project.hoist(&["up"]);
    in_both("grep KEY /data/.env");
    project.write(".hoistignore", "data/seed");
    assert!(project.stderr_of(0, &["up"]).contains("lost its copy of `./data/.env`"));
    in_both("test ! -e /data/.env; cat /data/sub/rows");

    fs::remove_dir_all(project.path("former")).unwrap();
    symlink("/etc", project.path("former")).unwrap();
    project.run(&["up"]).fails(9, &["leads out of the project"]);

    project.hoist(&["down", "--volumes"]);
    inside(
        &host.id,
        &format!("cd {copies}/tree && test ! -e site && cat data/sub/rows former/rows"),
    );
}
