//! Tests a cloud that does not answer. Hoist says what it waits for, and a signal ends the wait.

use std::net::TcpListener;

use hoist_test_support::Project;

/// Returns a project whose Keystone is at this URL.
fn project(test: &str, url: &str) -> Project {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), test);
    project.compose(
        "x-openstack: {interface: internal, image: debian, flavor: small, allow: [192.0.2.1/32]}\n\
         x-hosts: {web: {openstack: {}}}\nservices: {page: {image: busybox}}\n",
    );
    project.set("OS_AUTH_URL", url);
    project.set("OS_TOKEN", "token");
    project
}

#[test]
fn wait_for_the_cloud_is_reported_and_ends_at_sigterm() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/v3", listener.local_addr().unwrap());
    let result = project("silent", &url).signal_when("waiting for the cloud", "-TERM", &["hosts", "up"]);
    result.fails(
        130,
        &[&format!("interrupted while waiting for the cloud: log in at {url}")],
    );
}

#[test]
fn closed_port_of_keystone_is_named() {
    let url = "http://127.0.0.1:1/v3";
    project("closed", url)
        .run(&["hosts", "ls"])
        .fails(27, &[&format!("Keystone is not listening at {url}")]);
}
