//! Tests the way from a lost manager with data back to a running project.

use hoist_test_support::docker;

use crate::shared::alerts::Lab;
use crate::shared::expect::assert_has;
use crate::shared::sftp::sftp;

#[test]
fn backups_are_listed_after_the_only_manager_is_lost() {
    let lab = Lab::new("leaderless", 2, 218);
    let repository = sftp(&lab.project, &lab.address);
    lab.write(&format!(
        "  id: {{file: id}}
  known: {{file: known_hosts}}
x-backup:
  repository: '{repository}'
  password: password
  files: {{/root/.ssh/id_ed25519: id, /root/.ssh/known_hosts: known}}
  schedule: 0 3 29 2 *
services:
  db:
    image: busybox
    command: sleep infinity
    init: true
    volumes: ['rows:/data']
    deploy: {{placement: {{constraints: [node.hostname == lab-1]}}}}
volumes: {{rows: {{}}}}"
    ));
    lab.hoist("up");
    lab.hoist("exec db sh -c 'echo saved >/data/row'");
    lab.hoist("backup now");
    let saved = lab.list("backup");

    let manager = lab.project.hosts().remove(0);
    docker(&["rm", "--force", &manager.id]);
    docker(&["volume", "rm", &format!("hoist-{}-lab-1-docker", lab.project.name)]);
    assert_eq!(lab.list("backup"), saved);
    assert_has(&lab.hoist("backup ls"), &["the cluster has no leader"]);

    let recovered = lab.run("recover --yes");
    recovered.fails(
        12,
        &[
            "the history is lost",
            "the cluster is recovered",
            "hoist backup restore rows",
        ],
    );
    lab.hoist("backup restore rows");
    lab.hoist("up");
    assert_eq!(lab.hoist("exec db cat /data/row"), "saved\n");
}
