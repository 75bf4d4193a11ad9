//! Runs `--dry-run` of the commands for pools, which `everyday` cannot try on one engine.

use std::process::Command;

use hoist_test_support::{inside, run};

use crate::shared::alerts::Lab;
use crate::shared::expect::assert_has;

/// Each command, and a part of its output.
const LINES: &str = "hosts up --rejoin | lab-2  examined on request
    hosts drain lab-2 | lab-2  takes no replicas
    hosts activate lab-2 | lab-2  takes replicas
    hosts label lab-1 rack=7 | rack=
    hosts ssh lab-1 'sudo touch /etc/docker/changed' | host lab-1
    hosts patch --reboot | host lab-2
    hosts trust | host lab-1
    hosts rm --force lab-2 | - lab-2
    hosts down --force | - lab-2
    down --hosts --volumes | - lab-2
    pki rotate --ca | new CA
    pki rotate --host lab-1 | new key
    pki protect --none | CA key
    pki migrate --yes | pool
    pki revoke first@ci-pipeline | - operator first
    ci create second | pipeline `second`
    ci revoke first | pipeline `first`
    viewer create second | admits viewer `second`
    viewer revoke first | refuses viewer `first`
    context export | + context
    context rm | nothing
    confirm | service web keeps its new version
    rollback | service web returns
    up --confirm-upgrade | service web keeps
    resume | nothing
    backup now | a snapshot of `data`
    backup verify | restore of `data`
    backup cp data copy | a copy of data
    notify test | a message to webhook 1
    save --passphrase-file password second.age | second.age
    restore --passphrase-file password first.age | data
    unlock | nothing
    recover --yes | leader
    doctor --heal | host
    man --directory pages | pages";

#[test]
fn dry_runs_name_their_changes_and_make_none() {
    crate::shared::sftp::tools();
    let lab = Lab::new("dry", 2, 243);
    let file = |seconds| {
        lab.write(&format!(
            "x-backup: {{repository: 'sftp:127.0.0.1:none', password: password, schedule: 0 3 29 2 *}}
services: {{web: {{image: busybox, init: true, command: [sleep, '{seconds}'], volumes: ['data:/data']}}}}
volumes: {{data: {{}}}}"
        ));
    };
    file(3600);
    for words in [
        "up --start-empty data",
        "notify test",
        "ci create first",
        "viewer create first",
        "save --passphrase-file password first.age",
    ] {
        lab.hoist(words);
    }
    file(7200);
    lab.hoist("up --upgrade");
    let hosts = lab.project.hosts();
    let state = || {
        let script = "docker ps -q; docker volume ls -q; find /etc/docker /home/*/.ssh -type f | sort | xargs md5sum
            for kind in node service; do docker $kind inspect -f '{{json .Spec}}' $(docker $kind ls -q); done
            docker config ls -q; true";
        let mut files = Command::new("find");
        files
            .args([lab.project.folder(), lab.project.keys()])
            .args(["-type", "f", "!", "-name", "*.json", "-exec", "md5sum", "{}", "+"]);
        String::from_iter(hosts.iter().map(|host| inside(&host.id, script))) + &run(&mut files).succeeds().stdout
    };
    let before = state();
    for (words, part) in LINES.lines().filter_map(|line| line.split_once(" | ")) {
        assert_has(&lab.hoist(&format!("--dry-run {words}")), &[part]);
        assert_eq!(state(), before, "{words}");
    }

    let pool = lab.project.pool();
    lab.project.write(
        "blog.yaml",
        &format!("x-pool: {{name: {pool}}}\nx-hosts: {{more: {{local: {{image: hoist-test-host}}}}}}\nservices: {{}}"),
    );
    let of_blog = |words: &[&str]| {
        run(&mut lab.project.command_of("blog", &[&["-f", "blog.yaml"], words].concat()))
            .succeeds()
            .stdout
            .clone()
    };
    of_blog(&["hosts", "up"]);
    let plan = of_blog(&["down", "--hosts", "--force", "--dry-run"]);
    assert!(plan.contains("- more-1") && !plan.contains("- lab-"), "{plan}");
    of_blog(&["down", "--hosts", "--force"]);
    assert_eq!(lab.project.hosts().len(), 2);

    lab.project
        .write("new/compose.yaml", "services: {web: {image: busybox}}\n");
    assert_has(&lab.hoist("--dry-run -f new/compose.yaml init --local 1"), &["x-hosts"]);
    assert!(
        !std::fs::read_to_string(lab.project.path("new/compose.yaml"))
            .unwrap()
            .contains("x-hosts")
    );
}
