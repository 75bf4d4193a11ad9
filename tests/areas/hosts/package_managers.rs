//! Runs the scripts that install and update packages with the real apt, dnf and zypper. The hosts
//! are Debian containers with local repositories, one of them signed and served under Docker's
//! address.

use std::time::{Duration, Instant};

use hoist::bootstrap::{self, Api, BootstrapSettings, Install, patch};
use hoist::hosts::patch_status::PatchStatus;
use hoist_test_support::{Cleanup, CommandResult, docker, inside, try_inside};

const REPOSITORIES: &str = include_str!("package_managers/repositories.sh");
const TOOLS: &str = "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get -qy install --no-install-recommends \
                     dnf zypper rpm createrepo-c apt-utils gpg gpg-agent curl ca-certificates openssl";
const FINGERPRINTS: [&str; 2] = [
    "9DC858229FC7DD38854AE2D88D81803C0EBFCD88",
    "060A61C51B558A7F742B77AAC52FEB6B621E9F35",
];

/// A container without a network that has one package manager.
struct PackageHost {
    id: String,
    manager: &'static str,
    /// The key that the scripts trust instead of Docker's.
    trusted: Option<String>,
}

impl PackageHost {
    fn start(image: &str, manager: &'static str, cleanup: &Cleanup) -> PackageHost {
        let options = [
            "run",
            "--detach",
            "--network=none",
            "--add-host=download.docker.com:127.0.0.1",
        ];
        let id = docker(&[&options[..], &[image, "sleep", "infinity"]].concat());
        cleanup.container(&id);
        let host = PackageHost {
            id,
            manager,
            trusted: None,
        };
        host.prepare(&format!("become {manager}"));
        host
    }

    /// Calls a function of `repositories.sh`, and returns its last line.
    fn prepare(&self, call: &str) -> String {
        let output = inside(&self.id, &format!("{REPOSITORIES}\n{call}"));
        output.lines().next_back().unwrap_or_default().to_owned()
    }

    fn install(&self, install: Install, version: Option<&str>) -> CommandResult {
        let settings = BootstrapSettings {
            pool: "test".to_owned(),
            install,
            version: version.map(str::to_owned),
            api: Api::Tls,
            port: 2376,
            daemon: serde_json::Map::new(),
            ssh_timeout: Duration::ZERO,
            adopt: false,
        };
        let mut script = bootstrap::install_script(self.manager, &settings).unwrap();
        for fingerprint in FINGERPRINTS {
            script = script.replace(fingerprint, self.trusted.as_deref().unwrap_or(fingerprint));
        }
        try_inside(&self.id, &script)
    }

    #[track_caller]
    fn installs(&self, install: Install, version: Option<&str>, expected: &str) {
        self.install(install, version).succeeds();
        assert_eq!(self.engine(), expected, "{}", self.manager);
    }

    /// Returns the version and the package of the installed engine.
    fn engine(&self) -> String {
        inside(&self.id, "dockerd | sed 's/Docker version //; s/, build//'")
    }

    #[track_caller]
    fn has_no_repository_of_docker(&self) {
        let search = "grep -rqs download.docker.com /etc/apt /etc/yum.repos.d && exit 9; exit 0";
        try_inside(&self.id, search).succeeds();
    }

    fn try_status(&self) -> CommandResult {
        try_inside(&self.id, &format!("packages=yes\n{}", patch::STATUS))
    }

    fn status(&self) -> PatchStatus {
        patch::parse(String::new(), &self.try_status().succeeds().stdout)
    }
}

#[test]
fn scripts_work_with_apt_dnf_and_zypper() {
    let cleanup = Cleanup::default();
    let base = docker(&["run", "--detach", "debian:12", "sleep", "infinity"]);
    cleanup.container(&base);
    inside(&base, TOOLS);
    let image = docker(&["commit", &base]);
    cleanup.image(&image);
    for (manager, engine) in [("apt", "docker.io"), ("dnf", "moby-engine"), ("zypper", "docker")] {
        let started = Instant::now();
        let host = PackageHost::start(&image, manager, &cleanup);
        distribution_is_used_without_dockers_repository(&host, engine);
        os_updates_leave_the_engine(&host, engine);
        if manager == "dnf" {
            modules_of_the_running_kernel_are_installed(&host);
            each_system_gets_its_own_source(PackageHost::start(&image, manager, &cleanup));
        }
        if manager != "zypper" {
            installed_engine_keeps_its_source(host, engine);
            dockers_repository_is_preferred(PackageHost::start(&image, manager, &cleanup), engine);
        }
        println!("{manager}: {:.0?}", started.elapsed());
    }
}

fn distribution_is_used_without_dockers_repository(host: &PackageHost, engine: &str) {
    host.installs(Install::Auto, None, &format!("26.1.5 {engine}"));
    host.installs(Install::Auto, Some("25"), &format!("25.0.3 {engine}"));
    let refused = host.install(Install::Distro, Some("27"));
    assert!(refused.exits(3).stdout.contains("27 is not available"), "{refused}");
}

fn modules_of_the_running_kernel_are_installed(host: &PackageHost) {
    let uname = r#"[ "$1" = -r ] && echo 6.12.0-55.noarch || /bin/uname "$@""#;
    inside(
        &host.id,
        &format!("cd /usr/local/bin; echo '{uname}' >uname; chmod +x uname; mkdir -p /lib/modules/$(uname -r)"),
    );
    host.prepare("publish kernel-modules-extra 6.12.0 99");
    let refused = host.install(Install::Auto, Some("25"));
    assert!(
        refused.exits(3).stdout.contains("update the kernel, and reboot"),
        "{refused}"
    );
    host.prepare("publish kernel-modules-extra 6.12.0 55; dnf clean all");
    host.install(Install::Auto, Some("25")).succeeds();
    assert_eq!(
        inside(&host.id, "rpm -q kernel-modules-extra"),
        "kernel-modules-extra-6.12.0-55.noarch"
    );
    inside(&host.id, "rm /usr/local/bin/uname; rpm --erase kernel-modules-extra");
}

fn each_system_gets_its_own_source(mut host: PackageHost) {
    host.trusted = Some(host.prepare("serve_docker_repository"));
    inside(&host.id, "rm /srv/distribution/moby-engine*");
    host.prepare("publish docker 25.0.8 1");
    let become_system = |id: &str, folder: &str| {
        let release = format!("printf 'ID={id}\\nVERSION_ID=41\\n' >/etc/os-release");
        let repository = format!("ln -s fedora /srv/www/linux/{folder}");
        let reset = "rpm --erase docker-ce; rm -f /etc/yum.repos.d/docker-ce.repo";
        inside(&host.id, &format!("{reset}; {release}; {repository}"));
    };
    for (id, folder) in [("rocky", "rocky"), ("almalinux", "alma"), ("ol", "oracle")] {
        become_system(id, folder);
        host.installs(Install::Auto, None, "29.1.3 docker-ce");
    }
    become_system("amzn", "centos");
    host.installs(Install::Auto, None, "25.0.8 docker");
    assert_eq!(host.status().engine_update(), None);
    host.has_no_repository_of_docker();
}

fn os_updates_leave_the_engine(host: &PackageHost, engine: &str) {
    let status = host.status();
    assert_eq!((status.updates.len(), status.engine.as_str()), (0, "25.0.3"));
    assert_eq!(status.engine_update(), Some("26.1.5-1"));
    assert!(!status.reboot_required && !status.docker_repository);

    host.prepare("publish iptables 1.1 1");
    assert_eq!(host.status().updates, ["iptables"]);
    inside(&host.id, patch::UPGRADE);
    assert!(inside(&host.id, "iptables-program").contains("1.1"));
    assert_eq!(host.engine(), format!("25.0.3 {engine}"));
    inside(&host.id, "mkdir -p /boot && touch -d 2001-01-01 /boot/vmlinuz-9");
    let status = host.status();
    assert!(status.updates.is_empty() && status.reboot_required, "{status:?}");

    // A source that does not answer must not give the answer that nothing is due.
    inside(&host.id, "mv /srv/distribution /srv/away");
    host.try_status().exits(1);
    inside(&host.id, "mv /srv/away /srv/distribution");
}

fn installed_engine_keeps_its_source(mut host: PackageHost, engine: &str) {
    host.trusted = Some(host.prepare("serve_docker_repository"));
    assert!(host.status().docker_repository);
    // Without a version, apt takes the newest one of that source, and dnf keeps the installed one.
    host.install(Install::Auto, None).succeeds();
    assert!(host.engine().ends_with(engine), "{}", host.engine());
    host.installs(Install::Auto, Some("26"), &format!("26.1.5 {engine}"));
    host.installs(Install::Auto, Some("28"), "28.1.1 docker-ce");
    assert_eq!(host.status().engine_update(), Some("29.1.3-1"));
    inside(&host.id, patch::UPGRADE);
    assert_eq!(host.engine(), "28.1.1 docker-ce");
    host.installs(Install::Auto, Some("29"), "29.1.3 docker-ce");
}

fn dockers_repository_is_preferred(mut host: PackageHost, engine: &str) {
    let fingerprint = host.prepare("serve_docker_repository");
    let refused = host.install(Install::Auto, None);
    let output = &refused.exits(3).stdout;
    assert!(output.contains("does not have Docker's fingerprint"), "{refused}");
    try_inside(&host.id, "command -v dockerd").exits(127);

    // Only the distribution has this version.
    host.trusted = Some(fingerprint);
    host.installs(Install::Auto, Some("25"), &format!("25.0.3 {engine}"));
    host.has_no_repository_of_docker();
    host.install(Install::DockerCe, Some("99")).exits(3);
    host.has_no_repository_of_docker();
    inside(
        &host.id,
        &format!("dpkg --purge {engine}; rpm --erase {engine}; ! command -v dockerd"),
    );
    inside(&host.id, "touch /srv/slow");
    host.installs(Install::Auto, None, "29.1.3 docker-ce");
}
