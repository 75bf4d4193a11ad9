//! Deploys with the arm64 program to a host with x86_64.

use std::process::Command;

use hoist_test_support::{Project, get, run};

use super::{VERSION, compose, installed, page, wait_for_a_run};
use crate::shared::ca::Ca;
use crate::shared::forward::forward;

fn start(project: &Project, number: u8) -> Ca {
    let ca = Ca::start(project, number, 13, 90 * 24 * 3600);
    project.write("Dockerfile", "FROM scratch\nCOPY busybox index.html /\n");
    project.write("index.html", "built");
    compose(project, &ca, 1, &["shop.test"]);
    project.hoist(&["hosts", "up"]);
    ca.point("shop.test", &project.hosts()[0].address);
    ca
}

fn assert_all_works(project: &Project) {
    project.hoist(&["up"]);
    assert_eq!(page(project, &project.hosts()[0], "shop.test"), "built");
    let (_tunnel, port) = forward(project, "web", 80);
    assert_eq!(get(&format!("127.0.0.1:{port}"), "/").unwrap(), "built");
    wait_for_a_run(project);
    project.hoist(&["plan", "--exit-code"]);
}

#[test]
fn archive_serves_a_page_with_https_a_job_and_forward() {
    let (project, _) = installed("arm-archive", "aarch64");
    let _ca = start(&project, 241);
    assert_all_works(&project);
}

#[test]
fn command_of_the_error_adds_the_controller() {
    // This is what `cargo install --path` leaves.
    let (project, prefix) = installed("arm-cargo", "aarch64");
    std::fs::remove_dir_all(prefix.join("lib")).unwrap();
    let record = format!(
        "[v1]\n\"hoist {VERSION} (path+file://{})\" = []\n",
        env!("CARGO_MANIFEST_DIR")
    );
    std::fs::write(prefix.join(".crates.toml"), record).unwrap();
    let _ca = start(&project, 242);

    let refused = project.run(&["up"]);
    refused.fails(12, &["needs the program `hoist-controller` for linux/amd64"]);
    let command = refused.stderr.split('`').find(|part| part.contains("docker build"));
    // The client of the distribution has BuildKit.
    let mut shell = Command::new("sh");
    run(shell.args(["-c", command.unwrap()]).env("PATH", "/usr/bin:/bin")).succeeds();
    assert_all_works(&project);
}
