//! Tests that `init` and `up` take a user who is not root from a folder to a page.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use hoist::hosts::Host;
use hoist_test_support::{CommandResult, ENGINE_SOCKET, Project, assert_chosen_engine, get, run, try_inside};

use crate::shared::bare_hosts;

const NOBODY: u32 = 65534;

const DOCKERFILE: &str = "FROM busybox
COPY index.html /var/www/
EXPOSE 8000
CMD trap 'exit 0' TERM; httpd -f -p 8000 -h /var/www & wait
";

const COMPOSE: &str = "# A file for docker compose.
services:
  web:
    image: busybox
    init: true
    command: httpd -f -p 8000 -h /site
    volumes: ['./site:/site:ro']
    ports: ['8080:8000']
    healthcheck: {test: 'wget -q -O /dev/null http://127.0.0.1:8000/', interval: 2s}
    deploy: {replicas: 2}
";

#[test]
fn init_and_up_serve_a_page_from_bare_machines() {
    // The user may be unable to enter the folder of the build.
    let installation = tempfile::tempdir().unwrap();
    let program = installation.path().join("hoist");
    fs::copy(env!("CARGO_BIN_EXE_hoist"), &program).unwrap();
    let mut project = Project::new(program.to_str().unwrap(), "init").removed_at_end();
    let other_pool = format!("{}-metal", project.name);
    project
        .cleanup
        .pool(&other_pool)
        .image(&format!("{}-web", project.name));
    let provider = bare_hosts::provider(&installation.path().join("machines"));
    let names = ["metal-1", "metal-2"].map(|name| (name, "hoist-test-host:bare"));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let machines = runtime.block_on(bare_hosts::create(&provider, &other_pool, &names));
    let (mut init, mut ssh_settings) = ("init".to_owned(), String::new());
    for Host { id, login, .. } in &machines {
        try_inside(id, "dockerd --version").exits(127);
        init += &format!(" --ssh {}@{}", login.user.as_ref().unwrap(), login.address);
        ssh_settings += &format!("IdentityFile {}\n", login.identity_file.as_ref().unwrap().display());
    }
    project.configure_ssh(&ssh_settings);
    project.write("Dockerfile", DOCKERFILE);
    project.write("index.html", "built\n");
    project.write("site/index.html", "mounted\n");
    let mut chown = Command::new("chown");
    chown.arg("-R").arg(NOBODY.to_string()).arg(installation.path());
    run(chown.arg(project.folder().parent().unwrap())).succeeds();
    let deploy = |up: &str, port: u16, page: &str| {
        let messages = as_user(&project, &init).stderr;
        assert!(messages.ends_with(&format!("`hoist {up}`\n")), "{messages}");
        as_user(&project, up);
        for machine in &machines {
            assert_eq!(get(&format!("{}:{port}", machine.login.address), "/").unwrap(), page);
        }
    };

    deploy("up --accept-new-host-keys", 80, "built\n");
    assert_chosen_engine(&as_user(&project, "hosts ls").stdout);
    let again = as_user(&project, "up").stderr;
    assert!(again.contains("nothing to change"), "{again}");

    as_user(&project, "down");
    project.compose(COMPOSE);
    deploy("up", 8080, "mounted\n");
}

/// Runs `hoist` as a member of the engine's group. The test fails if it fails.
#[track_caller]
fn as_user(project: &Project, words: &str) -> CommandResult {
    let mut command = project.command(&Vec::from_iter(words.split(' ')));
    command.uid(NOBODY).gid(fs::metadata(ENGINE_SOCKET).unwrap().gid());
    let result = run(&mut command);
    result.succeeds();
    result
}
