//! Tests requests that the cloud rejects or cannot complete. The errors have hints, and the next
//! run continues.

use serde_json::Value;

use crate::shared::cloud::{count, names};
use crate::shared::lab::{Lab, STOPS_AT_DOCKER};

const SERVICE: &str = "services: {page: {image: registry.invalid/page}}";

fn compose(hosts: &str) -> String {
    format!("x-hosts: {{web: {hosts}}}\n{STOPS_AT_DOCKER}\n{SERVICE}\n")
}

#[track_caller]
fn assert_rejected(lab: &Lab, parts: &[&str]) {
    let messages = lab.fail(&["up"]);
    for part in parts {
        assert!(messages.contains(part), "no `{part}`: {messages}");
    }
}

#[test]
fn unknown_cloud_resources_are_reported_with_suggestions() {
    let lab = Lab::with(&compose("{openstack: {flavor: m9.huge}}"));
    assert_rejected(
        &lab,
        &[
            "no flavor `m9.huge` in the cloud",
            "hint: use an existing one:",
            "`m1.small`",
        ],
    );
    lab.write(&compose("{openstack: {image: windows-95}}"));
    assert_rejected(&lab, &["no image `windows-95` in the cloud", "`debian-12`"]);
    lab.write(&compose("{openstack: {security_groups: [unknown]}}"));
    assert_rejected(&lab, &["no security group `unknown` in the cloud", "`default`"]);
    lab.write(&compose("{openstack: {availability_zone: moon}}"));
    assert_rejected(&lab, &["no availability zone `moon` in the cloud", "`nova`"]);
    lab.write(&compose("{openstack: {keypair: lost}}"));
    assert_rejected(&lab, &["no keypair `lost` in the cloud"]);
    lab.write(&compose("{openstack: {boot_volume: {type: tape}}}"));
    assert_rejected(&lab, &["no volume type `tape` in the cloud", "`ssd`"]);
    lab.write(&compose("{openstack: {user_data: ./first-boot}}"));
    assert_rejected(&lab, &["reading the `user_data` file", "first-boot"]);
    lab.write_file("project/first-boot", "packages: [vim]\n");
    assert_rejected(&lab, &["cloud-init does not support the first line"]);
    assert!(lab.cloud.is_empty(), "{:#}", lab.cloud.inventory());
    for (key, kind) in [
        ("network: nowhere", "no network `nowhere` in the cloud"),
        (
            "network: {name: app, router: {external: nowhere}}",
            "no external network `nowhere` in the cloud",
        ),
    ] {
        let file = format!(
            "name: trial\nx-openstack: {{cloud: lab, image: debian-12, flavor: m1.small, allow: [10.20.0.1/32], {key}}}\n{}",
            compose("{openstack: {}}")
        );
        lab.write_file("project/compose.yaml", &file);
        assert_rejected(&lab, &[kind, "`public`"]);
    }
}

#[test]
fn all_exceeded_quotas_are_reported_before_any_change() {
    let lab = Lab::with(&compose("{count: 2, openstack: {}}"));
    let cloud = &lab.cloud;
    let limit = |to| {
        cloud.administrate(&[
            "quota",
            "set",
            "--instances",
            to,
            "--cores",
            to,
            "--floating-ips",
            to,
            "demo",
        ])
    };
    limit("1");
    let results = [lab.hoist(&["plan"]), lab.hoist(&["up"])];
    limit("10");
    for result in results {
        let shortages =
            "instances: 2 needed, 1 of 1 free; cores: 2 needed, 1 of 1 free; floating IPs: 2 needed, 1 of 1 free";
        result.fails(27, &[shortages, "hint: request a higher quota"]);
    }
    assert!(cloud.is_empty(), "{:#}", cloud.inventory());
    lab.succeed(&["plan"]);
}

#[test]
fn server_in_error_state_is_reported_and_recreated() {
    let lab = Lab::with(&compose("{openstack: {flavor: m9.huge}}"));
    let cloud = &lab.cloud;
    cloud.administrate(&["flavor", "create", "--disk", "100000", "m9.huge"]);
    let result = lab.hoist(&["up"]);
    cloud.administrate(&["flavor", "delete", "m9.huge"]);
    let messages = result.output();
    assert!(
        messages.contains("server `trial-web-1` is in state ERROR: No valid host was found"),
        "{messages}"
    );
    assert!(
        messages.contains("hint: run the same command again to recreate it"),
        "{messages}"
    );
    assert_eq!(cloud.inventory()["servers"][0]["status"], "ERROR");
    lab.write(&compose("{openstack: {}}"));
    lab.up_to_docker();
    let existing = cloud.inventory();
    assert_eq!(names(&existing, "servers"), ["trial-web-1"]);
    assert_eq!(existing["servers"][0]["status"], "ACTIVE");
    assert_eq!(count(&existing, "floating_ips"), 1);
    lab.remove_all();
}

#[test]
fn slow_server_build_times_out_and_is_resumed() {
    let lab = Lab::with(&compose("{openstack: {timeout: 6s}}"));
    let cloud = &lab.cloud;
    let hold = cloud.hold();
    assert_rejected(
        &lab,
        &[
            "server `trial-web-1` is still BUILD (spawning) after",
            "hint: run the same command again to continue waiting",
        ],
    );
    let id = |existing: &Value| existing["servers"][0]["id"].clone();
    let building = cloud.inventory();
    drop(hold);
    lab.write(&compose("{openstack: {}}"));
    lab.up_to_docker();
    let existing = cloud.inventory();
    assert_eq!(id(&existing), id(&building), "the same server");
    assert_eq!(count(&existing, "servers"), 1);
    lab.remove_all();
}
