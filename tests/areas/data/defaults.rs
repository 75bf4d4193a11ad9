//! Tests that `up`, `save` and `down` lose no data with their default options.

use std::fs;
use std::process::Command;

use hoist_test_support::{Project, inside, run};

use super::{host, save, says};
use crate::shared::projects::empty_project;

const HOSTS: &str = "
x-hosts: {lab: {local: {image: hoist-test-host}}}
x-tiny: &tiny {image: 'busybox:latest', pull_policy: never, init: true, command: [sleep, 1d]}
";

fn in_web(project: &Project, script: &str) -> String {
    project.hoist(&["exec", "-T", "web", "sh", "-ec", script])
}

fn git(project: &Project, arguments: &[&str]) {
    run(Command::new("git").args(arguments).current_dir(project.folder())).succeeds();
}

#[test]
fn uploads_outlast_a_clone_that_lacks_them() {
    let project = empty_project("uploads");
    let file = |mode: &str| format!("{HOSTS}services: {{web: {{<<: *tiny, volumes: ['./site:/site:{mode}']}}}}");
    project.compose(&file("rw"));
    for name in ["index.php", "old/page.php", "uploads/photo", "shop.db"] {
        project.write(&format!("site/{name}"), "first");
    }
    git(&project, &["init", "--quiet"]);
    git(&project, &["add", "*.php"]);
    project.hoist(&["up"]);

    project.write("clone/compose.yaml", &file("ro"));
    project.write("clone/site/index.php", "second");
    project.write("clone/site/shop.db", "second");
    git(&project, &["add", "clone/site/index.php"]);
    says(&project, "-f clone/compose.yaml up", 0, "keeps `./site/uploads/photo`");
    let script = "cd /site; test ! -e old; echo $(cat index.php) $(cat uploads/photo)";
    assert_eq!(in_web(&project, script).trim(), "second first");
    let (lab, copies) = (
        host(&project, "lab-1"),
        format!("/var/lib/hoist-projects/{}/files", project.name),
    );
    inside(&lab.id, &format!("grep first {copies}/replaced/*/site/shop.db"));
    says(&project, "-f clone/compose.yaml up", 0, "nothing to change");

    says(&project, "--yes down --hosts", 12, "`hoist down --hosts --volumes`");
    assert_eq!(lab.running("web").len(), 1);
    project.hoist(&["down"]);
    inside(&lab.id, &format!("grep first {copies}/tree/site/uploads/photo"));
    says(&project, "hosts down", 12, "`hoist hosts down --volumes`");
    project.hoist(&["hosts", "down", "--volumes"]);
    assert!(project.hosts().is_empty());
}

#[test]
fn saved_file_has_bound_and_anonymous_volumes() {
    let project = empty_project("bound");
    let bound = "{driver_opts: {type: none, o: bind, device: /srv/media}}";
    let file = |mounts: &str| {
        format!(
            "{HOSTS}services: {{web: {{<<: *tiny, volumes: ['media:/media', /rows, /app/node_modules, {mounts}]}}}}
volumes: {{media: {bound}}}"
        )
    };
    project.compose(&file(""));
    project.hoist(&["hosts", "up"]);
    inside(&host(&project, "lab-1").id, "mkdir -p /srv/media");
    project.hoist(&["up"]);
    in_web(&project, "echo film >/media/1; echo row >/rows/1");
    let recipient = save(&project);

    project.compose(&file("'/srv/media:/again'"));
    project.hoist(&["up"]);
    let (again, without) = (
        format!("save other.age -r {recipient}"),
        format!("--without {}_media", project.name),
    );
    says(&project, &again, 12, &without);
    assert!(!fs::exists(project.path("other.age")).unwrap());
    says(&project, &format!("{again} {without}"), 0, "`--without` names it");

    says(&project, "down --hosts --force", 12, "--volumes");
    project.hoist(&["down", "--hosts", "--volumes"]);
    project.hoist(&["hosts", "up"]);
    let lab = host(&project, "lab-1");
    inside(&lab.id, "mkdir -p /srv/media; echo other >/srv/media/1");
    says(&project, "restore pool.age -i key", 15, "`/srv/media` on lab-1");
    inside(&lab.id, "grep other /srv/media/1 && rm -r /srv/media");
    project.hoist(&["restore", "pool.age", "-i", "key"]);
    assert_eq!(in_web(&project, "cat /media/1 /rows/1"), "film\nrow\n");
    inside(&lab.id, "grep film /srv/media/1");
}
