//! Tests clouds that differ from the lab's defaults, as those of providers do.

mod bastion;
mod logins;

use crate::shared::cloud::{count, names};
use crate::shared::lab::{Lab, STOPS_AT_DOCKER, name_server};

const FIREWALL: &str = "firewall: true, allow: ['10.20.0.1/32']";

fn write(lab: &Lab, group: &str) {
    lab.write(&format!(
        "x-hosts: {{web: {{{group}}}}}\n{STOPS_AT_DOCKER}\nservices: {{page: {{image: registry.invalid/page}}}}\n"
    ));
}

fn add_firewall(lab: &Lab) {
    lab.edit("x-pool: {", &format!("x-pool: {{{FIREWALL}, "));
}

#[test]
fn plan_finds_what_up_would_fail_on() {
    let lab = Lab::new();
    let cloud = &lab.cloud;
    cloud.typed(
        "network create empty\nnetwork create lonely\nsubnet create --network lonely --subnet-range 10.30.0.0/24 s\n\
         network create --disable-port-security open\nsubnet create --network open --subnet-range 10.31.0.0/24 o\n",
    );
    cloud.switch("nova-2.60");
    for (settings, message) in [
        ("network: empty", "network `empty` has no subnet"),
        ("network: lonely", "needs a router between `lonely` and `public`"),
        ("network: open, floating_ip: false", FIREWALL),
        ("port_security: false", "the cloud cannot enforce `allow`"),
        ("boot_volume: {type: ssd}", "remove `type` from `boot_volume`"),
        (
            "region: RegionTwo, boot_volume: {}",
            "`boot_volume` needs the volume service",
        ),
        ("availability_zone: [a, venus]", "no availability zone `venus`"),
        ("image: 'debian:9'", "no image `debian:9`"),
        (
            "floating_ip: {network: public, addresses: [198.51.100.1]}",
            "no floating IP `198.51.100.1`",
        ),
    ] {
        write(&lab, &format!("openstack: {{{settings}}}"));
        lab.hoist(&["plan"]).fails(27, &[message]);
    }
    write(&lab, "openstack: {network: open, floating_ip: false}");
    add_firewall(&lab);
    lab.says(
        &["plan"],
        &["has only private addresses", "the subnet has no name server"],
    );
    write(&lab, "openstack: {}");
    lab.edit(&name_server(), "");
    lab.edit(
        "page}}",
        "page, volumes: ['data:/data']}}\nvolumes: {data: {driver: rexray}}",
    );
    lab.says(&["plan"], &["set `dns` under `network`", "has the driver `rexray`"]);
    for (old, new, message) in [
        ("rexray", "cinder", "does not exist in the cloud"),
        (
            "cinder",
            "cinder, driver_opts: {size: 5000}",
            "volume space in GiB: 5000 needed",
        ),
        ("5000", "5, type: tape", "no volume type `tape`"),
        (
            "openstack: {}",
            "openstack: {region: RegionTwo}",
            "`driver: cinder` needs the volume service",
        ),
    ] {
        lab.edit(old, new);
        lab.hoist(&["plan"]).fails(27, &[message]);
        lab.hoist(&["up"]).fails(27, &[message]);
    }
    assert_eq!(count(&cloud.inventory(), "servers"), 0);
}

#[test]
fn resources_of_the_provider_are_used_or_named() {
    let lab = Lab::new();
    let image = lab.home().join(".ssh/id_ed25519.pub");
    lab.cloud.typed_by_admin(&format!(
        "network create --share campus\nsubnet create --network campus --subnet-range 10.32.0.0/24 campus\n\
         security group create offered\n\
         network rbac create --type security_group --action access_as_shared --target-project demo offered\n\
         image create --community --file {} rotated\nquota set --server-group-members 2 demo\n",
        image.display()
    ));
    let with = |command, group| {
        write(&lab, group);
        add_firewall(&lab);
        lab.hoist(&[command])
    };
    let results = [
        with("plan", "openstack: {image: rotated}"),
        with("plan", "count: 3, openstack: {server_group: soft-affinity}"),
        with(
            "up",
            "openstack: {network: campus, security_groups: [offered], port_security: true}",
        ),
        with(
            "up",
            "openstack: {network: campus, floating_ip: false, port_security: false}",
        ),
    ];
    lab.succeed(&["down", "--hosts"]);
    lab.cloud.typed_by_admin(
        "network delete campus\nsecurity group delete offered\nquota set --server-group-members 10 demo\n",
    );
    results[3].fails(27, &["hint: remove `port_security`"]);
    results[0].fails(27, &["only as a community image", "use the id: "]);
    results[1].fails(27, &["members of a server group: 3 needed, 2 of 2 free"]);
    results[2].fails(
        27,
        &[
            "unless the provider has one",
            "port `web-1` created",
            "hint: remove `floating_ip`",
        ],
    );
}

#[test]
fn older_cloud_without_tags_and_security_groups_works() {
    let lab = Lab::new();
    let cloud = &lab.cloud;
    write(
        &lab,
        "openstack: {region: RegionTwo, server_group: soft-affinity, user: centos}",
    );
    cloud.switch("no-descriptions");
    lab.hoist(&["up"]).fails(27, &["the cloud drops the description"]);
    assert!(cloud.is_empty(), "{:#}", cloud.inventory());

    cloud.switch("");
    cloud.administrate(&["quota", "set", "--force", "--secgroups", "0", "demo"]);
    let without_quota = lab.hoist(&["plan"]);
    cloud.administrate(&["quota", "set", "--force", "--secgroups", "100", "demo"]);
    without_quota.fails(27, &["the project can have no security group", FIREWALL]);

    cloud.switch("nova-2.60 no-tags no-security-groups");
    add_firewall(&lab);
    assert!(lab.fail(&["up"]).contains("Hoist has tried the user `centos`"));
    lab.edit("user: centos", "user: debian, port_security: false");
    lab.up_to_docker();
    let existing = cloud.inventory();
    assert_eq!(names(&existing, "servers"), ["trial-web-1"]);
    assert_eq!(
        ["security_groups", "networks", "server_groups"].map(|kind| count(&existing, kind)),
        [0, 1, 1]
    );

    cloud.openstack(&["server", "stop", "trial-web-1"]);
    assert!(!lab.up_to_docker().contains("creating"));
    lab.write_file("home/.ssh/id_ed25519.pub", "ssh-ed25519 AAAAother");
    lab.says(&["plan"], &["created with another SSH key than yours: web-1"]);
    lab.edit("user: debian", "keypair: laptop");
    lab.hoist(&["plan"]).fails(27, &["no keypair `laptop`"]);
    lab.edit("keypair: laptop", "availability_zone: venus");
    lab.hoist(&["plan"]).fails(27, &["no availability zone `venus`"]);
    lab.remove_all();
}

#[test]
fn named_and_kept_addresses_outlive_the_pool() {
    let lab = Lab::new();
    let cloud = &lab.cloud;
    let named = cloud.ask(&["floating", "ip", "create", "public"])["floating_ip_address"].clone();
    write(
        &lab,
        &format!("count: 2, openstack: {{floating_ip: {{network: public, addresses: [{named}], keep: true}}}}"),
    );
    let addresses = || {
        let existing = cloud.inventory();
        let ports = existing["ports"].as_array().unwrap();
        let all = existing["floating_ips"].as_array().unwrap().iter().map(|address| {
            let port = ports.iter().find(|port| port["id"] == address["port_id"]);
            (
                address["floating_ip_address"].clone(),
                port.map(|port| port["name"].clone()),
            )
        });
        all.collect::<Vec<_>>()
    };
    lab.edit("10.20.0.1/32", "192.0.2.1/32");
    let silent = lab.fail(&["--ssh-timeout", "20", "up"]);
    assert!(
        silent.contains("check that `allow` (192.0.2.1/32)") && silent.contains("    | "),
        "{silent}"
    );
    lab.edit("192.0.2.1/32", "10.20.0.1/32");
    lab.up_to_docker();
    let first = addresses();
    assert!(
        first.len() == 2 && first.contains(&(named.clone(), Some("trial-web-1".into()))),
        "{first:?}"
    );
    lab.succeed(&["down", "-v", "--hosts"]);
    lab.up_to_docker();
    assert_eq!(addresses(), first);
    // An address that the file has once named stays without `keep` too.
    let both = format!("[{}, {}]", first[0].0, first[1].0);
    lab.edit(&format!("[{named}], keep: true"), &both);
    lab.up_to_docker();
    lab.edit(&both, "[]");
    lab.succeed(&["down", "-v", "--hosts"]);
    assert_eq!(addresses().len(), 2);
}

#[test]
fn server_that_ignores_its_host_key_is_explained() {
    let lab = Lab::new();
    write(&lab, "openstack: {user_data: ./first-boot}");
    lab.write_file(
        "project/first-boot",
        "#cloud-config\ncloud_init_modules: [bootcmd]\nbootcmd: [ssh-keygen -A]\n",
    );
    lab.hoist(&["up"])
        .fails(22, &["the server has not taken its key from `user_data`"]);
}
