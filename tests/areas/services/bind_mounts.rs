//! Tests bind mounts with a missing source. Hoist creates the folder like `docker compose` does, or
//! fails before it changes anything.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use hoist_test_support::{LocalHost, Project, docker, inside, run, try_inside};

use crate::shared::projects::empty_project;

const TINY: &str = "image: busybox:latest, init: true, command: [sleep, '600']";

#[test]
fn missing_bind_sources_are_created_or_rejected() {
    let project = empty_project("binds");
    let first_service = format!(
        "  made:
    {{{TINY}, volumes: ['./short:/short', './read:/read:ro', {{type: bind, source: ./long, target: /long, bind: {{create_host_path: true}}}}]}}\n"
    );
    project.compose(&format!("services:\n{first_service}"));
    project.hoist(&["up"]);
    for folder in ["short", "read", "long"] {
        assert!(project.folder().join(folder).is_dir(), "{folder}");
    }
    let container = &project.local_containers("made")[0];
    let id = container["Id"].as_str().unwrap();
    inside(id, "touch /short/here /long/here && ! touch /read/here");
    assert!(project.folder().join("short/here").exists());
    project.hoist(&["up"]);
    assert_eq!(project.local_containers("made")[0]["Id"], id);

    let bound = "{type: bind, source: ./absent, target: /absent, bind: {create_host_path: false}}";
    let strict = format!("  strict: {{{TINY}, volumes: [{bound}], networks: [apart]}}\nnetworks: {{apart: {{}}}}\n");
    let changed = first_service.replace("{image", "{environment: {MOOD: merry}, image");
    project.compose(&format!("services:\n{changed}{strict}"));
    let refused = project.run(&["up"]);
    refused.exits(12);
    for words in [
        "service `strict`: the bind mount source",
        "/absent` does not exist on",
        "compose.yaml:",
        "create_host_path: true",
    ] {
        assert!(refused.stderr.contains(words), "{words}: {refused}");
    }
    assert_eq!(
        project.local_containers("made")[0]["Id"],
        id,
        "the running container must not change"
    );
    let name = format!("name={}_apart", project.name);
    assert_eq!(docker(&["network", "ls", "--quiet", "--filter", &name]), "");

    std::fs::create_dir(project.folder().join("absent")).unwrap();
    project.hoist(&["up"]);
    assert_eq!(project.local_containers("strict").len(), 1);
    project.hoist(&["down"]);
}

/// With a pool, Hoist creates or checks the folders on the hosts.
pub fn check_on_pool(project: &Project, host: &LocalHost) {
    let hosts = "x-hosts: {lab: {count: 1, local: {image: hoist-test-host}}}";
    project.compose(&format!(
        "{hosts}\nservices: {{bound: {{{TINY}, volumes: ['/srv/made/here:/here']}}}}"
    ));
    let on_host = |test: &str| try_inside(&host.id, test).code == Some(0);
    assert!(!on_host("test -e /srv/made"));
    project.hoist(&["up", "--remove-orphans"]);
    assert!(on_host("test -d /srv/made/here"));
    assert_eq!(host.running("bound").len(), 1);
    assert_eq!(
        host.docker(&["ps", "--all", "--quiet", "--filter", "name=hoist-folder"]),
        ""
    );

    let bound = "{type: bind, source: /srv/absent, target: /absent, bind: {create_host_path: false}}";
    project.write(
        "strict.yaml",
        &format!("{hosts}\nservices: {{strict: {{{TINY}, volumes: [{bound}]}}}}"),
    );
    let refused = project.run(&["-f", "strict.yaml", "up"]);
    refused.exits(12);
    assert!(refused.stderr.contains("`/srv/absent` does not exist on lab-1"));
    assert!(!on_host("test -e /srv/absent"));
    assert_eq!(host.docker(&["service", "ls", "--quiet"]).lines().count(), 1);
    project.hoist(&["down"]);
    files_of_another_user_get_a_note(project, hosts);
}

fn files_of_another_user_get_a_note(project: &Project, hosts: &str) {
    project.write("site/index.html", "hello");
    project.write("site/private/key", "secret");
    std::fs::set_permissions(project.path("site/private/key"), PermissionsExt::from_mode(0o600)).unwrap();
    let script = "cat /site/private/key && touch /uploads/new && exec sleep 600";
    project.compose(&format!(
        "{hosts}\nservices:
          plain: {{{TINY}, volumes: ['./site:/site:ro']}}
          web: {{image: busybox:latest, init: true, user: '4711', command: [sh, -c, '{script}'],
                volumes: ['./site:/site:ro', './uploads:/uploads']}}"
    ));
    let failed = project.run(&["up"]);
    assert_ne!(failed.code, Some(0));
    let notes = Vec::from_iter(failed.stderr.lines().filter(|line| line.contains("runs as user")));
    let [read, write] = notes[..] else { panic!("{failed}") };
    assert!(read.contains("`web` runs as user 4711, who cannot read `./site/private/key`"));
    assert!(write.contains("cannot write to `./uploads` on lab-1"));

    let command = |note: &str, index| shlex::split(note.rsplit('`').nth(index).unwrap()).unwrap();
    let (chmod, chown) = (command(read, 3), command(write, 1));
    run(Command::new(&chmod[0]).args(&chmod[1..]).current_dir(project.folder())).succeeds();
    project.hoist(&Vec::from_iter(chown[1..].iter().map(String::as_str)));
    assert!(!project.stderr_of(0, &["up"]).contains("runs as user"));
    project.hoist(&["down", "-v"]);
}
