//! Runs the files of `make dist` for both processors. `setup/needs/other-platforms` builds them, and lets QEMU
//! run each arm64 program on this machine and its local hosts.

mod installing;
mod laptop;
mod mixed_pool;

use std::path::{Path, PathBuf};
use std::process::Command;

use hoist_test_support::{LocalHost, Project, run};

use crate::shared::ca::Ca;
use crate::shared::ca::curl;
use crate::shared::expect::until;

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn dist() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("dist")
}

/// Unpacks the archive for a processor, and returns its folder.
fn unpack(machine: &str, folder: &Path) -> PathBuf {
    let name = format!("hoist-{VERSION}-{machine}-linux");
    let archive = dist().join(format!("{name}.tar.gz"));
    run(Command::new("tar").arg("-xzf").arg(archive).current_dir(folder)).succeeds();
    folder.join(name)
}

/// Returns a project whose `hoist` is that of the archive for a processor, and the folder of that.
fn installed(test: &str, machine: &str) -> (Project, PathBuf) {
    let mut project = crate::shared::projects::empty_project(test);
    let prefix = unpack(machine, &project.path(".."));
    project.use_program(prefix.join("bin/hoist").to_str().unwrap());
    crate::shared::projects::write_busybox(&project);
    project.cleanup.image(&format!("{}-web", project.name));
    (project, prefix)
}

/// Writes a file with the built service `web` on each host, a route for each name, and a job.
fn compose(project: &Project, ca: &Ca, hosts: u8, names: &[&str]) {
    let route = |name| format!("{{port: 80, host: {name}, tls: auto}}");
    project.compose(&format!(
        "x-hosts: {{lab: {{count: {hosts}, local: {{image: hoist-test-host}}}}}}
x-pool: {{{}, managers: {hosts}}}
services:
  web: {{build: ., command: [/busybox, httpd, -f], stop_signal: SIGKILL, deploy: {{mode: global}}, x-ingress: [{}]}}
jobs:
  tick: {{image: {}-web, command: [/busybox, 'true'], triggers: {{schedule: ['* * * * *']}}}}",
        ca.settings(),
        Vec::from_iter(names.iter().map(route)).join(", "),
        project.name
    ));
}

/// Waits until a host serves a name with a valid certificate, and returns the page.
fn page(project: &Project, host: &LocalHost, name: &str) -> String {
    let ask = || curl(project, &host.address, &format!("https://{name}/"), &["--fail"]);
    until("a valid certificate", 120, || ask().stderr.is_empty());
    ask().succeeds().stdout.trim().to_owned()
}

fn wait_for_a_run(project: &Project) {
    until("a run of the job", 150, || {
        project.hoist(&["jobs", "ls"]).contains("succeeded")
    });
}
