//! Tests the decisions of `hosts patch`.

use super::*;
use hoist_hosts::patch_status::Package;

fn package(text: &str) -> Package {
    let (name, version) = text.trim_end_matches('!').split_once(' ').unwrap();
    Package {
        name: name.to_owned(),
        version: version.to_owned(),
    }
}

/// Returns a host that runs its installed engine. A `!` marks the newer ones among the offers.
fn host(installed: &str, offered: &[&str]) -> PatchStatus {
    let offer = |text: &&str| OfferedEngine {
        package: package(text),
        newer: text.ends_with('!'),
    };
    PatchStatus {
        boot: "boot".to_owned(),
        engine: package(installed).version,
        installed: Some(package(installed)),
        offered: offered.iter().map(offer).collect(),
        ..PatchStatus::default()
    }
}

fn engine(version: &str) -> PatchRequest {
    PatchRequest {
        engine: Some(version.to_owned()),
        ..PatchRequest::default()
    }
}

fn decide(request: &PatchRequest, status: &PatchStatus) -> Result<Option<HostPatch>, EngineRefusal> {
    patch("lab-1", request, DockerInstall::Auto, status, false)
}

#[test]
fn engine_gets_the_newest_package_within_the_version() {
    let status = host("docker-ce 28.1.1-1", &["docker-ce 28.10.0-1!", "docker-ce 28.1.1-1"]);
    assert_eq!(decide(&engine("28.1"), &status), Ok(None));
    let due = decide(&engine("28"), &status).unwrap().unwrap();
    assert_eq!((due.install.as_deref(), due.restart), (Some("28"), true));
    // A newer package of another source is no reason to change the source.
    let status = host("docker.io 26.1.5-9", &["docker-ce 26.1.6-1!", "docker.io 26.1.5-9"]);
    assert_eq!(decide(&engine("26"), &status), Ok(None));
}

#[test]
fn installed_engine_that_does_not_run_yet_is_restarted() {
    let restart = Ok(Some(HostPatch {
        restart: true,
        ..HostPatch::default()
    }));
    let mut status = host("docker.io 26.1.5-9", &[]);
    status.needs_restart = true;
    assert_eq!(decide(&engine("26"), &status), restart);
    (status.needs_restart, status.engine) = (false, "20.10.24".to_owned());
    assert_eq!(decide(&engine("26"), &status), restart);
}

#[test]
fn downgrade_needs_its_option() {
    let status = host("docker-ce 28.2.2-1", &["docker-ce 28.2.2-1", "docker-ce 28.1.1-1"]);
    let mut request = engine("28.1");
    let refused = decide(&request, &status);
    assert!(matches!(refused, Err(EngineRefusal::Downgrade { .. })));
    request.allow_downgrade = true;
    assert!(decide(&request, &status).unwrap().unwrap().install.is_some());
}

#[test]
fn version_without_an_allowed_source_is_refused() {
    let mut status = host("docker.io 20.10.24-1", &["docker.io 20.10.24-1"]);
    let refusal = decide(&engine("29"), &status).unwrap_err().to_string();
    assert!(refusal.ends_with("only these versions: 20.10.24-1"), "{refusal}");
    status.docker_repository = true;
    assert!(decide(&engine("29"), &status).unwrap().is_some());
    assert!(patch("lab-1", &engine("29"), DockerInstall::Distro, &status, false).is_err());
    status.installed = None;
    let refused = decide(&engine("29"), &status);
    assert!(matches!(refused, Err(EngineRefusal::NoPackage { .. })));
}

#[test]
fn os_updates_neither_restart_the_engine_nor_reboot() {
    let request = PatchRequest {
        os: true,
        ..PatchRequest::default()
    };
    let mut status = host("docker.io 20.10.24-1", &["docker.io 26.1.5-9!"]);
    (status.needs_restart, status.reboot_required) = (true, true);
    assert_eq!(decide(&request, &status), Ok(None));
    status.updates = vec!["libc6".to_owned()];
    let packages = HostPatch {
        packages: true,
        ..HostPatch::default()
    };
    assert_eq!(decide(&request, &status), Ok(Some(packages)));
}

#[test]
fn rebooted_host_reboots_again_only_after_new_updates() {
    let request = PatchRequest {
        os: true,
        reboot: true,
        ..PatchRequest::default()
    };
    let reboots = |status: &PatchStatus, rebooted| {
        let found = patch("lab-1", &request, DockerInstall::Auto, status, rebooted).unwrap();
        found.is_some_and(|patch| patch.reboot.is_some())
    };
    let mut status = host("docker.io 20.10.24-1", &[]);
    assert!(reboots(&status, false) && !reboots(&status, true));
    status.updates = vec!["linux-image".to_owned()];
    assert!(reboots(&status, true));
}

#[test]
fn requested_reboots_are_remembered_for_a_day() {
    let mut reboots = Reboots::default();
    assert!(!reboots.request("lab-1", "first", 0) && !reboots.request("lab-2", "first", 0));
    let text = reboots.text().unwrap();
    let mut resumed = Reboots::parse(&text, 60);
    assert!(resumed.request("lab-1", "second", 60) && !resumed.request("lab-2", "first", 60));
    resumed.finish("lab-1");
    assert!(resumed.text().is_some());
    resumed.finish("lab-2");
    assert_eq!(resumed.text(), None);
    assert!(!Reboots::parse(&text, REBOOTS_EXPIRE).request("lab-1", "second", REBOOTS_EXPIRE));
    assert_eq!(Reboots::parse("damaged", 0), Reboots::default());
}
