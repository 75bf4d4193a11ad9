//! Tests the checks that need reports of the hosts: ports, routes, platforms and disk space.

use super::*;
use hoist::plan::preflight::hosts::{self, HostReport, Reports};
use hoist_engine::images::ImageProperties;

/// Returns two hosts, and an operator's engine with the image `web`.
fn pool() -> Observation {
    let mut observed = cluster(2);
    let image = ObservedImage {
        id: "sha256:1".to_owned(),
        digest: None,
    };
    observed
        .images
        .insert("builder".to_owned(), [(ImageName::parse("web"), image)].into());
    observed
}

fn web(attributes: &str) -> String {
    format!("services: {{web: {{image: web, {attributes}}}}}\n")
}

/// Returns the notes or the errors if the hosts print `outputs`. The image has 900 MiB, and the
/// hosts have 300 MiB of its layers.
fn check(text: &str, platform: &str, outputs: [&str; 2]) -> Result<String, String> {
    let (project, observed) = (project(text), pool());
    let mut reports = Reports::default();
    for (host, output) in ["lab-1", "lab-2"].into_iter().zip(outputs) {
        let mut report = HostReport::parse(output);
        report.missing_bytes.insert(ImageName::parse("web"), 600 << 20);
        reports.hosts.insert(host.to_owned(), report);
    }
    let image = ImageProperties {
        platforms: [format!("linux/{platform}")].into(),
        size: Some(900 << 20),
    };
    reports.images.insert(ImageName::parse("web"), image);
    match hosts::check(&project, &observed, &up(&project, &observed).requirements, &reports) {
        Ok(notes) => Ok(notes.into_iter().map(|note| note.message).collect()),
        Err(errors) => Err(errors.iter().map(PlanError::to_string).collect()),
    }
}

const SOCKETS: &str = r#"
socket Netid State Recv-Q Send-Q Local Address:Port Peer Address:Port Process
socket udp UNCONN 0 0 127.0.0.53%lo:53 0.0.0.0:* users:(("systemd-resolve",pid=7,fd=3))
socket tcp LISTEN 0 511 *:80 *:* users:(("nginx",pid=8,fd=6))
socket tcp LISTEN 0 511 [::1]:81 [::]:*
socket tcp LISTEN 0 511 *:82 *:* users:(("dockerd",pid=9,fd=6))
"#;

#[test]
fn port_of_a_program_is_refused_if_too_few_hosts_remain() {
    let check = |attributes| check(&web(attributes), "amd64", [SOCKETS, ""]);
    let message = "service `web`: port 80/tcp is already in use by program `nginx` on lab-1";
    assert_eq!(check("ports: ['80:80'], scale: 2").unwrap_err(), message);
    assert_eq!(check("x-ingress: [{port: 8000}]").unwrap_err(), message);
    assert!(check("ports: ['80:80']").unwrap().starts_with(message));
    assert!(check("ports: ['53:53/udp'], scale: 2").is_err());
    let free = "ports: ['80:80/udp', '81:81', '82:82', '10.0.0.1:53:53/udp'], scale: 2";
    assert_eq!(check(free).unwrap(), "");
}

#[test]
fn hosts_are_queried_only_for_new_requirements() {
    let running = carried_out(cluster(2), &up(&project(SHOP), &cluster(2)));
    let queried = |text: &str| up(&project(text), &running).requirements.hosts().len();
    assert_eq!(queried(SHOP), 0);
    assert_eq!(queried(&SHOP.replace("8080:80", "8080:81")), 0);
    assert_eq!(queried(&SHOP.replace("8080:80", "8081:80")), 2);
}

#[test]
fn image_of_another_platform_is_refused_without_an_emulator() {
    let native = ["emulates false"; 2];
    assert_eq!(
        check(&web(""), "arm64", native).unwrap_err(),
        "service `web`: its image `web` is for linux/arm64, but lab-1 is linux/amd64, lab-2 is linux/amd64"
    );
    assert_eq!(check(&web(""), "386", native).unwrap(), "");
    assert_eq!(check(&web(""), "arm64", ["emulates true"; 2]).unwrap(), "");
    let one_left = check(&web(""), "arm64", ["emulates true", ""]).unwrap_err();
    assert!(one_left.ends_with("is for linux/arm64, but lab-2 is linux/amd64"));
}

#[test]
fn image_is_refused_only_if_it_cannot_fit_on_the_disk() {
    let check = |free: u64| check(&web(""), "amd64", [&format!("disk {free} 1048576"), ""]);
    assert_eq!(
        check(599).unwrap_err(),
        "service `web`: disk space is low for its image `web` (900 MiB): lab-1 has 599 MiB free"
    );
    assert!(check(600).unwrap().contains("600 MiB free"));
    assert_eq!(check(1200).unwrap(), "");
}

#[test]
fn overlap_with_a_route_is_a_note() {
    let routes = "route default via 10.0.0.254\nroute 0.0.0.0/1 dev tun0\nroute 10.9.4.0/24 dev tun0";
    for section in [
        "networks: {default: {ipam: {config: [{subnet: 10.9.0.0/16}]}}}",
        "x-pool: {networks: 10.9.0.0/16}",
    ] {
        let note = check(&(web("") + section), "amd64", ["", routes]).unwrap();
        assert!(
            note.starts_with("10.9.0.0/16 overlaps the route to 10.9.4.0/24 on lab-2"),
            "{note}"
        );
    }
}

#[test]
fn overlap_with_a_network_of_a_host_is_an_error() {
    let routes = "route 10.9.4.0/24 dev eth1 proto kernel scope link src 10.9.4.7";
    let network = "networks: {default: {ipam: {config: [{subnet: 10.9.4.128/25}]}}}";
    assert_eq!(
        check(&(web("") + network), "amd64", ["", routes]).unwrap_err(),
        "network `default`: its subnet 10.9.4.128/25 overlaps the network 10.9.4.0/24 of host lab-2"
    );
    // The range of an existing cluster cannot change, so an error would end all deployments.
    check(&(web("") + "x-pool: {networks: 10.9.0.0/16}"), "amd64", ["", routes]).unwrap();
}
