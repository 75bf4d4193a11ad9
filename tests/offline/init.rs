//! Tests the files and messages of `hoist init`.

#[cfg(target_os = "linux")]
#[expect(dead_code, reason = "the tests on pools use the rest")]
#[path = "../areas/shared/terminal.rs"]
mod terminal;

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};

use hoist_test_support::{Project, sections, write_ssh_key};
use serde_json::{Value, json};

const SERVICES: &str = "# The shop.\nservices:\n  web: {image: busybox}\n";
const INIT: &[&str] = &["init", "--local", "2"];

fn project_with(file: &str, text: &str) -> Project {
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "init");
    project.write(file, text);
    project
}

fn read(project: &Project, file: &str) -> String {
    fs::read_to_string(project.path(file)).unwrap()
}

fn config(project: &Project) -> Value {
    project.hoist_json(&["config", "--format", "json"])
}

#[test]
fn files_keep_their_text_and_their_config() {
    let folders = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance/cases")).unwrap();
    let mut cases = Vec::from_iter(
        folders
            .flat_map(|folder| fs::read_dir(folder.unwrap().path()).unwrap())
            .map(|case| case.unwrap().path()),
    );
    cases.sort();
    let mut checked = 0;
    for case in cases.iter().step_by(5) {
        let content = fs::read_to_string(case).unwrap();
        let files = sections(&content).1;
        let Some((_, text)) = files
            .iter()
            .find(|(name, text)| *name == "compose.yaml" && !text.contains("x-hosts"))
        else {
            continue;
        };
        let project = project_with("compose.yaml", text);
        // Many cases are invalid, or need further files.
        let Ok(mut expected) = serde_json::from_str::<Value>(&project.run(&["config", "--format", "json"]).stdout)
        else {
            continue;
        };
        expected["x-hosts"] = json!({"site": {"count": 2, "local": {}}});
        project.hoist(INIT);
        assert_eq!(config(&project), expected, "{case:?}");
        assert!(read(&project, "compose.yaml").contains(text), "{case:?}");
        checked += 1;
    }
    assert!(checked >= 50, "{checked}");
}

#[test]
fn dockerfile_becomes_a_service_with_a_dockerignore() {
    for (instruction, expected) in [
        ("EXPOSE 4000", json!([4000, null, null])),
        ("EXPOSE 22 4000", json!([4000, ["22"], null])),
        ("EXPOSE 9229 8080 53/udp", json!([8080, ["9229", "53/udp"], null])),
        ("EXPOSE 53/udp", json!([null, null, "udp"])),
        ("", json!([null, null, null])),
    ] {
        let project = project_with("Dockerfile", &format!("FROM busybox\n{instruction}\n"));
        let messages = project.stderr_of(0, INIT);
        assert!(messages.ends_with("Next, run `hoist up`\n"), "{messages}");
        assert!(messages.lines().all(|line| line.len() <= 80), "{messages}");
        assert_eq!(messages.contains("exposes no port"), instruction.is_empty());
        let entries = [".", "../home", "../run"].map(|folder| fs::read_dir(project.path(folder)).unwrap().count());
        assert_eq!((entries, project.state().exists()), ([3, 0, 0], false));
        let loaded: Value = serde_yaml::from_str(&project.hoist(&["config"])).unwrap();
        let web = &loaded["services"]["web"];
        assert_eq!(
            json!([web["x-ingress"]["port"], web["expose"], web["ports"][0]["protocol"]]),
            expected
        );
    }
}

#[test]
fn bad_input_leaves_the_file_as_it_is() {
    for (text, words, code, message) in [
        (SERVICES, "init", 2, "no hosts are given"),
        (SERVICES, "init --local 0", 2, "1 or more"),
        (SERVICES, "init --local 101", 2, "100"),
        (SERVICES, "init --local 1 --openstack", 2, "cannot be used with"),
        (SERVICES, "init --openstack", 2, "no cloud is given"),
        (SERVICES, "init --ssh ann@", 2, "missing host"),
        (SERVICES, "init --ssh a\nb:", 2, "invalid SSH host"),
        (SERVICES, "init --ssh a --ssh a", 2, "twice"),
        (SERVICES, "-f - init --local 1", 2, "standard input"),
        (SERVICES, "-f other.yaml init --local 1", 9, "cannot read"),
        ("services: [", "init --local 1", 10, "compose.yaml"),
        ("services: {a: {imag: b}}", "init --local 1", 11, "imag"),
        ("{\"services\": {}}", "init --local 1", 2, "\"x-hosts\": {"),
        (
            "x-hosts: {a: {local: {}}}",
            "init --local 2",
            2,
            "already has `x-hosts`",
        ),
        (
            "x-hosts: {a: {local: {}}}",
            "init --local 1",
            0,
            "already has these hosts",
        ),
    ] {
        let project = project_with("compose.yaml", text);
        let result = project.run(&Vec::from_iter(words.split(' ')));
        assert!(result.exits(code).output().contains(message), "{result}");
        assert_eq!(read(&project, "compose.yaml"), text);
    }
}

#[test]
fn folder_without_an_application_is_an_error() {
    let project = project_with("notes.txt", "");
    project.run(INIT).fails(2, &["no Compose file and no Dockerfile"]);
    assert!(!project.path("compose.yaml").exists());
}

#[test]
fn missing_variables_and_env_files_do_not_stop_init() {
    for service in ["{image: '${IMAGE:?}'}", "{image: busybox, env_file: missing.env}"] {
        let project = project_with("compose.yaml", &format!("services:\n  web: {service}\n"));
        project.hoist(INIT);
        assert!(read(&project, "compose.yaml").contains("x-hosts:"));
    }
}

#[test]
fn named_file_keeps_its_link_and_its_mode() {
    let project = project_with("shared/site.yaml", SERVICES);
    let (target, link) = (project.path("shared/site.yaml"), project.path("my site.yaml"));
    fs::set_permissions(&target, Permissions::from_mode(0o640)).unwrap();
    symlink(&target, &link).unwrap();
    let messages = project.stderr_of(0, &["-f", "my site.yaml", "init", "--local", "1"]);
    assert!(messages.ends_with("`hoist -f 'my site.yaml' up`\n"), "{messages}");
    assert!(link.is_symlink() && read(&project, "shared/site.yaml").contains("x-hosts:"));
    assert_eq!(fs::metadata(target).unwrap().permissions().mode() & 0o777, 0o640);
}

#[test]
fn differences_of_this_file_are_listed() {
    let text = "
services:
  web: {image: a, ports: ['80:80'], volumes: ['./site:/site:ro', '/srv/media:/media:ro', /uploads]}
  db: {image: b, privileged: true, ports: ['81:81'], volumes: ['data:/data']}
volumes: {data: {}}
";
    let messages = project_with("compose.yaml", text).stderr_of(0, INIT);
    for expected in [
        "`web` mounts a copy of `./site`",
        "`web` mounts `/srv/media` of its host",
        "`web` publishes ports on all hosts",
        "`web` keeps the data of `/uploads` on one host",
        "`db` runs as containers (`privileged`)",
        "`db` is pinned to the host that has the data of `data`",
        "`db` publishes ports only on the hosts that run it",
    ] {
        assert!(messages.contains(expected), "{expected}: {messages}");
    }
    assert!(!messages.contains("`web` is pinned"), "{messages}");
}

#[test]
fn next_command_accepts_host_keys_only_if_one_is_unknown() {
    let mut project = project_with("compose.yaml", SERVICES);
    project.configure_ssh("HostName 192.0.2.1");
    let init = ["init", "--ssh", "ann@web:2222"];
    assert!(
        project
            .stderr_of(0, &init)
            .ends_with("`hoist up --accept-new-host-keys`\n")
    );
    assert!(!project.path("../ssh/known_hosts").exists());

    write_ssh_key(&project.path("key"));
    project.write(
        "../ssh/known_hosts",
        &format!("[192.0.2.1]:2222 {}", read(&project, "key.pub")),
    );
    assert!(project.stderr_of(0, &init).ends_with("`hoist up`\n"));
}

#[test]
fn dollar_in_a_user_name_is_not_a_variable() {
    let project = project_with("compose.yaml", SERVICES);
    project.hoist(&["init", "--ssh", "a$b@192.0.2.1"]);
    assert_eq!(config(&project)["x-hosts"]["site"]["ssh"], json!(["a$$b@192.0.2.1"]));
}

#[test]
#[cfg(target_os = "linux")]
fn questions_repeat_until_the_answer_is_valid() {
    let project = project_with("Dockerfile", "FROM busybox\n");
    let mut abandoned = terminal::Terminal::start(project.command(&["init"]));
    abandoned.shows("[none]:").answer("\x04").exits(2);
    assert!(!project.path("compose.yaml").exists());

    let mut terminal = terminal::Terminal::start(project.command(&["init"]));
    terminal.shows("[none]:").answer("8000");
    terminal.shows("Hosts [1]:").answer("4").shows("1 to 3").answer("");
    terminal.shows("Machines").answer("ann@").shows("missing host");
    terminal.answer("192.0.2.1, 192.0.2.2").shows("Next, run").exits(0);
    assert_eq!(
        config(&project)["x-hosts"]["site"]["ssh"],
        json!(["192.0.2.1", "192.0.2.2"])
    );
    assert!(read(&project, "compose.yaml").contains("port: 8000"));
}

#[test]
fn file_of_a_developer_is_led_to_an_environment() {
    let services = "services:\n  web: {build: ., environment: [SECRET_KEY], secrets: [db]}\n  db: {image: postgres, ports: ['5432:5432']}\n";
    let project = project_with(
        "compose.yaml",
        &format!("{services}secrets: {{db: {{file: 'keys/d[b]'}}}}\n"),
    );
    project.write(
        "compose.override.yaml",
        "services: {cache: {image: redis, ports: ['6379:6379']}}",
    );
    project.write("compose.staging.yaml", "secrets: {db: {file: staging.txt}}");
    project.write("Dockerfile", "FROM busybox\nCOPY . /app\n");
    project.write(".env", "SECRET_KEY=marker");
    let messages = project.stderr_of(0, &["init", "--ssh", "ann@192.0.2.1"]);
    for part in [
        "`compose.override.yaml` stays for `docker compose`",
        "would get `SECRET_KEY` from `.env`",
        "would get the secret `db`",
        "hoist forward db 5432",
        "Next, run `hoist --env production up",
    ] {
        assert!(messages.contains(part), "{part}: {messages}");
    }
    assert!(
        ["marker", "6379", "would copy"]
            .iter()
            .all(|part| !messages.contains(part)),
        "{messages}"
    );
    assert!(read(&project, ".dockerignore").ends_with("**/.env.*\nkeys/d\\[b\\]\nstaging.txt\n"));

    let project = project_with("compose.yaml", "services: {web: {build: .}}\n");
    project.write("Dockerfile", "FROM busybox\nCOPY . /app\n");
    project.write(".dockerignore", "node_modules\n");
    project.write(".env.staging", "SECRET_KEY=marker");
    assert!(project.stderr_of(0, INIT).contains("would copy `.env.staging`"));
    assert_eq!(read(&project, ".dockerignore"), "node_modules\n");
}
