//! Deploys and changes all attributes of `tests/simulation/attributes.rs` on real engines of three
//! versions. Runs only by name: `make test-all-attributes`.

mod files;
mod values;

use std::collections::BTreeSet;

use hoist::plan::preflight::engine_versions::attributes::{NETWORK_ATTRIBUTES, SERVICE_ATTRIBUTES};
use hoist_test_support::{LocalHost, Project, docker, inside};
use serde_json::{Value, json};

use self::files::{Files, Side};
use crate::services::attributes::{CASES, Case, Runtime};
use crate::services::changed_attributes::shown;
use crate::shared::projects::{empty_project, project};

/// Creates the block devices and folders that the values name.
const PREPARE_HOST: &str = "set -e
    disk=$(cat /sys/block/*/dev | head -n 1 | tr : ' ')
    mknod /dev/a b $disk; mknod /dev/b b $disk
    mkdir -p /a /srv/a /srv/b
    mount --bind /a /a; mount --make-shared /a";

#[test]
fn default_engine_applies_all_attributes() {
    test_engine("latest");
}

#[test]
#[ignore = "soak: the same on another engine"]
fn engine_of_debian_13_applies_all_attributes() {
    test_engine("13");
}

#[test]
#[ignore = "soak: the same on another engine"]
fn engine_of_debian_unstable_applies_all_attributes() {
    test_engine("unstable");
}

/// Tests all runtimes on a host with this tag of the image `hoist-test-host`.
fn test_engine(tag: &str) {
    let with_hosts = json!({
        "x-hosts": {"lab": {"local": {"image": format!("hoist-test-host:{tag}")}}},
        "x-pool": {"docker": {"daemon": {"node-generic-resources": ["gpu=8", "fpga=8"]}}},
        "services": {"db": {"image": "busybox:latest"}},
    });
    let pool = project(&format!("all-{tag}"), &with_hosts.to_string());
    pool.hoist(&["hosts", "up"]);
    let host = &pool.hosts()[0];
    pool.cleanup.image(&other_image(host));
    docker(&["tag", "busybox:latest", &other_image(host)]);
    inside(&host.id, PREPARE_HOST);
    let mut wrong = test_runtime(&pool, host, &with_hosts, Runtime::Service);
    wrong.extend(test_runtime(&pool, host, &with_hosts, Runtime::Container));

    // The host has the images now.
    let mut single = empty_project(&format!("one-{tag}"));
    single.set("DOCKER_HOST", &format!("tcp://{}:2376", host.address));
    single.set("DOCKER_TLS_VERIFY", "1");
    single.set("DOCKER_CERT_PATH", pool.keys().to_str().unwrap());
    wrong.extend(test_runtime(&single, host, &json!({}), Runtime::OneEngine));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The tests run side by side, and each removes its image from this machine.
fn other_image(host: &LocalHost) -> String {
    format!("{}-{:.12}", values::OTHER_IMAGE, host.id)
}

/// Deploys the first values, then the second ones. Returns what is wrong.
fn test_runtime(project: &Project, host: &LocalHost, base: &Value, runtime: Runtime) -> Vec<String> {
    project.write(".env", "KEY=one\nOTHER=two\n");
    let version = host.docker(&["version", "--format", "{{.Server.Version}}"]);
    let all = CASES.iter().filter(|case| case.runtimes.contains(&runtime));
    let (excluded, possible): (Vec<&Case>, Vec<_>) = all.partition(|case| values::is_excluded(case, runtime, &version));
    let (too_new, cases): (Vec<&Case>, Vec<_>) =
        (possible.into_iter()).partition(|case| needs_newer_engine(project, base, case, runtime));
    let files = Files::new(base, &cases, runtime);
    let mut wrong = Vec::new();
    for side in [Side::Before, Side::After] {
        let mut report = |text: String| wrong.push(format!("{runtime:?}, {side:?}: {text}"));
        project.compose(&files.compose(side).replace(values::OTHER_IMAGE, &other_image(host)));
        if side == Side::After {
            let (shown, expected) = (shown(project), files.shown());
            (&expected - &shown)
                .iter()
                .for_each(|path| report(format!("the plan lacks {path}")));
            (&shown - &expected)
                .iter()
                .for_each(|path| report(format!("the plan also shows {path}")));
        }
        let up = project.run(&["up", "--recreate-volumes"]);
        if up.code != Some(0) {
            report(up.stderr[up.stderr.find("error: ").unwrap_or(0)..].to_owned());
        }
        // `--strict` would also refuse attributes that the loader warns about.
        let dropped = up.stderr.lines().filter(|line| line.contains("did not apply"));
        dropped.for_each(|line| report(line.to_owned()));
        let left = project.hoist(&["plan"]);
        if !left.contains("nothing to do") || shown(project) != BTreeSet::new() {
            report(format!("something is left to do:\n{left}"));
        }
    }
    let down = project.run(&["down", "--volumes", "--wait-timeout", "60"]);
    assert_eq!(down.code, Some(0), "{}\nbefore that: {wrong:#?}", down.stderr);
    println!(
        "Docker {version}, {runtime:?}: {} attributes changed, {} excluded, {} need a newer engine",
        cases.len(),
        excluded.len(),
        too_new.len()
    );
    wrong
}

/// Returns whether Hoist refuses the attribute because of the table of engine versions.
fn needs_newer_engine(project: &Project, base: &Value, case: &Case, runtime: Runtime) -> bool {
    let mut newer = SERVICE_ATTRIBUTES.iter().chain(NETWORK_ATTRIBUTES);
    if !newer.any(|newer| case.attribute.starts_with(newer.attribute)) {
        return false;
    }
    project.compose(&Files::new(base, &[case], runtime).compose(Side::After));
    project.run(&["--strict", "plan"]).stderr.contains("requires Docker")
}
