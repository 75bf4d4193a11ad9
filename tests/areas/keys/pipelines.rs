//! Tests a CI pipeline that has nothing but a checkout and `HOIST_CREDENTIALS`.

use std::io::Read;
use std::time::Duration;

use base64::Engine;
use hoist_test_support::{Project, get, inside, json, wait_for};

use crate::shared::bare_hosts;

const COMPOSE: &str = "
x-hosts: {site: {ssh: [metal-1, metal-2]}}
services:
  web: {build: site, init: true, ports: ['8080:80'], volumes: ['./more:/www/more:ro'], deploy: {mode: global}}
  agent: {build: site, init: true, x-runtime: container, secrets: [token]}
secrets: {token: {file: token}}
";
const NO_ENGINE: &[(&str, &str)] = &[("DOCKER_HOST", "unix:///nowhere")];

fn checkout(name: &str) -> Project {
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), name);
    project.compose(COMPOSE);
    project.write(
        "site/Dockerfile",
        "FROM busybox\nCOPY index.html /www/\nCMD exec httpd -f -h /www\n",
    );
    for file in ["site/index.html", "more/index.html", "token"] {
        project.write(file, "one\n");
    }
    project
}

fn runner(operator: &Project, name: &str) -> (Project, String) {
    let (mut runner, secret) = (checkout("runner"), operator.hoist(&["ci", "create", name]));
    runner.set("COMPOSE_PROJECT_NAME", &operator.name);
    runner.set("HOIST_CREDENTIALS", &secret);
    (runner, secret)
}

fn leftovers(runner: &Project) -> usize {
    let entries = |folder| std::fs::read_dir(runner.path(folder)).into_iter().flatten().count();
    ["../home", "../run", "../state"].map(entries).iter().sum()
}

#[test]
fn pipeline_deploys_with_one_secret_until_it_is_revoked() {
    let mut operator = checkout("pipeline").removed_at_end();
    let [other_pool, web, agent] = ["metal", "web", "agent"].map(|part| format!("{}-{part}", operator.name));
    operator.cleanup.pool(&other_pool).image(&web).image(&agent);
    let provider = bare_hosts::provider(&operator.path("machines"));
    let names = ["metal-1", "metal-2"].map(|name| (name, "hoist-test-host:bare"));
    let machines = tokio::runtime::Runtime::new()
        .unwrap()
        .block_on(bare_hosts::create(&provider, &other_pool, &names));
    operator.configure_ssh(&String::from_iter(machines.iter().map(|host| {
        let key = host.login.identity_file.as_ref().unwrap().display();
        format!(
            "Host {}\nHostName {}\nUser debian\nIdentityFile {key}\n",
            host.name, host.login.address
        )
    })));
    let first = operator.stderr_of(0, &["up", "--accept-new-host-keys"]);
    assert!(
        first.contains(&format!("only in {}; make a backup", operator.keys().display())),
        "{first}"
    );
    operator.run(&["ci", "create", "a/b"]).fails(29, &["is no name"]);
    operator
        .run(&["ci", "revoke", "github"])
        .fails(29, &["no pipeline `github`"]);
    let ((github, secret), (nightly, _)) = (runner(&operator, "github"), runner(&operator, "github-nightly"));

    let (packed, mut content) = (
        base64::prelude::BASE64_URL_SAFE_NO_PAD
            .decode(&secret.trim()[7..])
            .unwrap(),
        String::new(),
    );
    flate2::read::GzDecoder::new(&*packed)
        .read_to_string(&mut content)
        .unwrap();
    let files = json(&content)["files"].take();
    assert_eq!(
        Vec::from_iter(files.as_object().unwrap().keys()),
        ["cert.pem", "cluster", "id_ed25519", "key.pem", "pool-key", "trust.json"]
    );
    // GitLab's limit for a variable.
    assert!(secret.len() < 10_000);

    // Another folder, on a machine that has built nothing.
    github.run_with(NO_ENGINE, &["plan", "--exit-code"]).succeeds();
    let same = github.run_with(NO_ENGINE, &["up"]);
    assert!(same.succeeds().stderr.contains("nothing to change"), "{same}");
    assert!(github.hoist(&["status"]).contains("the file equals this revision"));
    github.run_with(NO_ENGINE, &["scale", "agent=2"]).succeeds();
    github.write("site/index.html", "two\n");
    github.run_with(NO_ENGINE, &["plan", "--exit-code"]).exits(58);
    let changed = github.stderr_of(0, &["up", "--build"]);
    assert!(
        !["CA key", "IPVS", "NOT encrypted", "out of support"]
            .iter()
            .any(|note| changed.contains(note)),
        "{changed}"
    );
    assert_eq!(
        get(&format!("{}:8080", machines[1].login.address), "/").unwrap(),
        "two\n"
    );
    assert!(operator.hoist(&["history"]).contains("github@ci-pipeline"));
    github.run(&["hosts", "ssh", "site-2", "exit 7"]).exits(7);
    assert_eq!(leftovers(&github), 0);
    github.signal_when(
        "ready",
        "-KILL",
        &["exec", "-T", "web", "sh", "-c", "echo ready >&2; sleep 20"],
    );
    wait_for("the removal of the keys", Duration::from_secs(20), || {
        (leftovers(&github) == 0).then_some(()).ok_or_else(String::new)
    });

    for _repeated in 0..2 {
        operator.hoist(&["ci", "revoke", "github"]);
    }
    github.run(&["up"]).fails(21, &["was revoked"]);
    github.run(&["ps"]).fails(29, &["was revoked"]);
    // The other pipeline fetches a certificate of the new CA with its own SSH key.
    assert!(nightly.hoist(&["ps"]).contains("web.site-1"));

    operator.hoist(&["down", "--volumes", "--hosts"]);
    for machine in &machines {
        assert_eq!(inside(&machine.id, "grep -c . /home/debian/.ssh/authorized_keys"), "1");
    }
}

#[test]
fn pipeline_of_a_pool_without_tls_is_revoked() {
    let compose = "x-hosts: {lab: {count: '${HOSTS:-1}', local: {}}}\nx-pool: {docker: {api: ssh}}\n";
    let mut operator = crate::shared::projects::project("pipeline-ssh", compose);
    operator.hoist(&["hosts", "up"]);
    let (github, _) = runner(&operator, "github");
    github.compose(compose);
    assert!(github.hoist(&["hosts", "ls"]).contains("ready"));
    operator.set("HOSTS", "2");
    assert!(
        operator
            .stderr_of(0, &["hosts", "up"])
            .contains("run `hoist ci create github`")
    );
    github.run(&["hosts", "ls"]).fails(27, &["older than a host"]);
    operator.hoist(&["ci", "revoke", "github"]);
    let refused = github.run(&["--adopt", "--ssh-timeout", "1", "hosts", "ssh", "lab-1", "true"]);
    assert!(
        refused.code != Some(0) && refused.stderr.contains("Permission denied"),
        "{refused}"
    );
}
