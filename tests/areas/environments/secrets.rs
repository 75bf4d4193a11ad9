//! Deploys secrets from a command, and from files that the real `sops` has encrypted.

use std::process::Command;

use hoist_test_support::{Project, docker, inside, run as execute};

use super::{edit, is_on_pool, ok, read, run, says, start_anew};
use crate::shared::terminal::Terminal;

fn path() -> String {
    let folder = execute(&mut Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/setup/needs/sops"
    )));
    format!("{}:{}", folder.succeeds().stdout.trim(), std::env::var("PATH").unwrap())
}

fn shell(project: &Project, script: &str) -> String {
    execute(
        Command::new("sh")
            .args(["-ec", script])
            .env("PATH", path())
            .current_dir(project.folder()),
    )
    .succeeds()
    .stdout
    .clone()
}

pub fn install_sops(project: &mut Project) {
    shell(project, "age-keygen -o ../key");
    project.set("PATH", &path());
    project.set("SOPS_AGE_KEY_FILE", &project.path("../key").display().to_string());
}

pub fn command_runs_once_and_only_to_deploy(project: &Project) {
    start_anew(
        project,
        "
services:
  a: &a {image: busybox, init: true, command: sleep 1d, secrets: [db]}
  b: {<<: *a, x-runtime: container}
secrets: {db: {x-command: sh vault '$$HOME; x'}, unused: {x-command: 'false'}}",
    );
    let calls = || read(project, "calls").len();
    project.write("vault", r#"echo >>calls; printf '\377 %s\r\n\n' "$1""#);
    says(project, "plan", &["not compared: secret `db`"]);
    ok(project, "up");
    let content = |service: &str| ok(project, &format!("exec {service} base64 /run/secrets/db"));
    assert_eq!(["a", "b"].map(content), ["/yAkSE9NRTsgeA0K"; 2]);
    for words in [
        "config",
        "ps",
        "logs",
        "history",
        "restart",
        "up --dry-run",
        "rollback --to 1 --dry-run",
    ] {
        ok(project, words);
    }
    for words in ["plan --exit-code", "status", "diff"] {
        says(project, words, &["not compared: secret `db`"]);
    }
    assert_eq!(calls(), 1);

    project.write("ask", r#"printf 'Password: ' >&2; read -r word; echo "$word""#);
    edit(project, "sh vault", "sh ask");
    Terminal::start(project.command(&["plan", "--exit-code"]))
        .shows("Password: ")
        .answer("new")
        .exits(58);
    Terminal::start(project.command(&["up"]))
        .shows("Password: ")
        .answer("new")
        .exits(0);
    assert_eq!(content("a"), "bmV3");
    edit(project, "sh ask '$$HOME; x'", "echo now");
    ok(project, "rollback --to 1 --former-secrets");
    assert_eq!(
        (["a", "b"].map(content), calls()),
        (
            [if is_on_pool(project) {
                "/yAkSE9NRTsgeA0K"
            } else {
                "bm93"
            }; 2]
                .map(str::to_owned),
            1
        )
    );
}

/// Secrets start with `marlin`, and variables with `tuna`.
fn encrypt(project: &Project, version: u8) {
    let (only_first, pin) = (
        if version == 1 { "GONE=tuna-gone\n" } else { "" },
        format!("t{version}#"),
    );
    // A pool refuses an unset variable.
    let cut = if version > 0 && is_on_pool(project) {
        "${tunacut:-}"
    } else {
        "$tunacut"
    };
    for (file, text) in [
        ("db.txt", format!("marlin-text-{version}")),
        ("db.yaml", format!("word: marlin-yaml-{version}\n")),
        (".env", format!("FISH=marlin-env-{version}\nPART=tuna-part-{version}\n")),
        (
            "web.env",
            format!("ONE='tuna$one-{version}'\nPIN={pin}\nCUT=a{cut}\n{only_first}"),
        ),
        ("whole.variables", format!("TWO=tuna-two-{version}\n")),
    ] {
        project.write(file, &text);
        shell(
            project,
            &format!("sops --encrypt --in-place --age $(age-keygen -y ../key) {file}"),
        );
    }
}

pub fn encrypted_files_deploy_and_rotate(project: &Project) {
    start_anew(
        project,
        "
services:
  a: &a
    image: busybox
    init: true
    command: sleep 1d
    secrets: [text, yaml, env]
    env_file: [web.env, whole.variables]
    environment: {URL: 'x/${PART:?}', PLAIN: one}
  b: {<<: *a, x-runtime: container}
secrets: {text: {file: db.txt}, yaml: {file: db.yaml}, env: {environment: FISH}}",
    );
    let without_key =
        |words: &str| project.run_with(&[("SOPS_AGE_KEY_FILE", "/nowhere")], &Vec::from_iter(words.split(' ')));
    let mut shown = String::new();
    if is_on_pool(project) {
        encrypt(project, 0);
        shown += &run(project, "up").fails(11, &["web.env:3", "is not set"]).output();
    }
    for version in [1, 2] {
        encrypt(project, version);
        without_key("up").fails(9, &["cannot decrypt"]);
        shown += &run(project, "-vv --progress json up").succeeds().output();
        for service in ["a", "b"] {
            let found = project.hoist(&["exec", service, "sh", "-c", "cat /run/secrets/*; echo $ONE $TWO $URL"]);
            assert_eq!(
                found,
                "marlin-env-Nmarlin-text-Nword: marlin-yaml-N\ntuna$one-N tuna-two-N x/tuna-part-N\n"
                    .replace('N', &version.to_string())
            );
        }
        shown += &says(project, "up", &["nothing to change"]);
    }
    for words in [
        "config",
        "config --environment",
        "ps",
        "logs",
        "plan --exit-code",
        "history",
        "diff 1",
        "diff 1 2 --show-values",
        "rollback --to 1 --dry-run",
    ] {
        shown += &without_key(words).succeeds().output();
    }
    assert!(without_key("status").succeeds().stdout.contains("the file equals"));
    edit(project, "PLAIN: one", "PLAIN: two");
    assert!(
        without_key("plan --exit-code")
            .exits(58)
            .stdout
            .contains("PLAIN: one → two")
    );
    shown += &says(project, "rollback --to 1 --former-secrets", &[]);
    says(project, "exec -e PART a env", &["ONE=tuna$one-1", "PART=tuna-part-2"]);
    edit(project, "sleep 1d", "[sh, -c, 'cat /run/secrets/*; env; exit 1']");
    project.write("web.env", "NEW=tuna-new\n");
    shell(
        project,
        "sops --encrypt --in-place --age $(age-keygen -y ../key) web.env",
    );
    shown += &run(project, "up b").output();
    for words in ["history --format json", "plan", "rollback --dry-run", "rollback"] {
        shown += &says(project, words, &[]);
    }
    assert!(shown.contains("TWO=(hidden)"));
    let lines = shown.lines();
    let leaks = Vec::from_iter(lines.filter(|line| {
        ["marlin", "tuna", "t1#", "t2#", "ENC["]
            .iter()
            .any(|part| line.contains(part))
    }));
    assert!(leaks.is_empty(), "{leaks:#?}");

    let mut stored = shell(
        project,
        &format!("find {} -type f -exec zcat -f {{}} +", project.state().display()),
    );
    let mut labels = docker(&["ps", "-a", "--no-trunc", "--format", "{{.Labels}}"]);
    if is_on_pool(project) {
        assert!(!stored.contains("tuna"));
        let host = &project.hosts()[0].id;
        labels += &inside(
            host,
            "for kind in service config secret; do docker $kind inspect -f '{{.Spec.Labels}}' $(docker $kind ls -q); done",
        );
        stored += &inside(
            host,
            "for id in $(docker config ls -q); do docker config inspect -f '{{json .Spec.Data}}' $id | base64 -di | zcat -f; done",
        );
    }
    assert!(
        stored.contains("PLAIN")
            && !stored.contains("marlin")
            && !labels.contains("marlin")
            && !labels.contains("tuna")
    );
}

pub fn decrypted_values_arrive_as_they_are(project: &Project) {
    start_anew(
        project,
        "
services:
  a: {image: busybox, init: true, command: sleep 1d, env_file: [values.yaml, {path: raw.json, format: raw}, set.env]}",
    );
    let encrypt = "sops --encrypt --in-place --age $(age-keygen -y ../key)";
    let write = |file: &str, text: &str| {
        project.write(file, text);
        shell(project, &format!("{encrypt} {file}"));
    };
    write(
        "values.yaml",
        "HASH: 'one #two'\nDOLLARS: pa$$word\nLINES: |\n  first\n  second\nNUMBER: 5\n",
    );
    write("raw.json", r#"{"RAW": "a \"b\" \\n"}"#);
    // The value is a word of the Compose file.
    write("set.env", "WORD=busybox\n");
    shell(
        project,
        r#"SOPS_AGE_KEY_FILE=../key sops set set.env '["SET"]' '"one #two"'"#,
    );
    says(project, "up", &["`SET` in set.env gets another value"]);
    assert_eq!(
        project.hoist(&[
            "exec",
            "a",
            "sh",
            "-c",
            r#"printf '%s|' "$HASH" "$DOLLARS" "$LINES" "$NUMBER" "$RAW""#
        ]),
        "one #two|pa$$word|first\nsecond\n|5|a \"b\" \\n|"
    );
    write("set.env", "WORD=command\n");
    for words in ["up", "diff 1 2 --show-values"] {
        let shown = says(project, words, &["WORD"]);
        let mut lines = shown.lines().filter(|line| line.contains("WORD"));
        assert!(
            lines.all(|line| !line.contains("busybox") && !line.contains("command")),
            "{shown}"
        );
    }
    write("values.yaml", "NESTED: {KEY: 1}");
    run(project, "up").fails(9, &["`NESTED` has a list or a mapping"]);

    // The command of the guide.
    let guide = include_str!("../../../docs/guides/keep-secrets.md");
    let command = guide.lines().find(|line| line.contains("--unencrypted-regex")).unwrap();
    project.write(
        ".env",
        "JWT_SECRET=marlin\nDATABASE_URL=pg://me:marlin@db\nWEB_PORT=80\n",
    );
    shell(
        project,
        &format!("export SOPS_AGE_RECIPIENTS=$(age-keygen -y ../key); {command}"),
    );
    let encrypted = read(project, ".env");
    assert!(!encrypted.contains("marlin"));
    project.write(".env", &encrypted.replace("WEB_PORT=80", "WEB_PORT=81"));
    edit(
        project,
        "env_file: [values.yaml, ",
        "environment: [JWT_SECRET, WEB_PORT], env_file: [",
    );
    says(project, "run --rm a env", &["JWT_SECRET=marlin", "WEB_PORT=81"]);
    project.write(".env", "");
}
