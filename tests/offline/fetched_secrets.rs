//! Checks what stops a command before it reaches an engine, and that pipes are read once.

use std::process::Command;

use hoist_test_support::{Project, run};

fn project(file: &str) -> Project {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "fetched");
    project.set(
        "DOCKER_HOST",
        &format!("unix://{}", project.path("no-engine").display()),
    );
    project.compose(file);
    project
}

#[test]
fn command_without_a_value_stops_the_deployment() {
    for (command, code, words) in [
        (
            "[sh, -c, 'echo swordfish; exit 3']",
            9,
            "`sh` has failed (exit status: 3)",
        ),
        ("echo", 9, "has printed nothing"),
        ("no-such-program --token swordfish", 9, "cannot start"),
        ("pass db | head -1", 11, "without a shell"),
        ("''", 11, "one program"),
        ("[]", 11, "one program"),
    ] {
        let own = project(&format!(
            "services: {{web: {{image: a, secrets: [db]}}}}\nsecrets:\n  db:\n    x-command: {command}"
        ));
        assert!(
            !own.run(&["up", "--wait"])
                .fails(code, &[words])
                .output()
                .contains("swordfish")
        );
    }
}

#[test]
fn encrypted_file_needs_sops_only_for_its_values() {
    let own = project("services: {web: {image: a, environment: {KEY: '${KEY:?}'}, ports: ['${PORT:-80}:80']}}");
    let encrypt = |name: &str| {
        own.write(
            ".env",
            &format!("KEY=1\n{name}=ENC[AES256_GCM,data:1]\nsops_mac=ENC[AES256_GCM,data:2]\n"),
        )
    };
    let without_sops = |words: &[&str]| own.run_with(&[("PATH", "/nowhere")], words);
    encrypt("KEY");
    assert!(
        without_sops(&["config"])
            .succeeds()
            .stdout
            .contains("KEY: encrypted-by-sops")
    );
    without_sops(&["up", "--wait"]).fails(9, &["cannot decrypt", "install SOPS"]);
    encrypt("PORT");
    without_sops(&["plan"]).fails(11, &["does not decrypt"]);
    encrypt("COMPOSE_PROJECT_NAME");
    without_sops(&["down"]).fails(9, &["every command needs it"]);
}

/// Returns a project whose `sops` runs a script, with an encrypted `.env`.
fn with_sops(script: &str) -> Project {
    let mut own = project("services: {web: {image: a, environment: [KEY, MODE]}}");
    own.write(
        ".env",
        "KEY=ENC[AES256_GCM,data:1]\nMODE=live\nsops_mac=ENC[AES256_GCM,data:2]\n",
    );
    own.write("sops", &format!("#!/bin/sh\n{script}"));
    run(Command::new("chmod").arg("+x").arg(own.path("sops"))).succeeds();
    own.set("PATH", &own.folder().display().to_string());
    own
}

#[test]
fn hint_follows_the_exit_code_of_sops() {
    for (code, words) in [
        (128, "a key of the file"),
        (51, "changed without `sops`"),
        (4, "message of `sops`"),
    ] {
        with_sops(&format!("exit {code}"))
            .run(&["up", "--wait"])
            .fails(9, &[words]);
    }
}

#[test]
fn value_that_is_not_the_one_of_the_file_is_named() {
    let warnings = |value: &str, shell: &[(&str, &str)]| {
        let own = with_sops("echo MODE=live; printf 'KEY=%s\\n' \"$VALUE\"");
        own.write(".env.staging", "MODE=stage");
        let shown = own
            .run_with(
                &[&[("VALUE", value)], shell].concat(),
                &["--env", "staging", "up", "--wait"],
            )
            .output();
        assert!(!shown.contains("marlin"), "{shown}");
        String::from_iter(shown.lines().filter(|line| line.starts_with("warning")))
    };
    for value in ["marlin #two", "marlin$$word", r"marlin\nline", "marlin "] {
        assert!(
            warnings(value, &[]).contains("`KEY` in .env gets another value"),
            "{value}"
        );
    }
    for value in ["marlin#two", "'marlin$word'", r#""marlin\n""#] {
        assert_eq!(warnings(value, &[("MODE", "stage")]), "");
    }
    let found = warnings("marlin", &[("KEY", "stale"), ("MODE", "live")]);
    assert!(found.contains("`KEY` of your shell overrides that of .env"), "{found}");
    assert!(
        found.contains("`MODE` of your shell overrides that of .env.staging"),
        "{found}"
    );
}

#[test]
fn up_exits_like_compose_until_its_files_are_loaded() {
    let file =
        "x-hosts: {lab: {local: {}}}\nservices: {web: {image: a, secrets: [db]}}\nsecrets: {db: {x-command: 'false'}}";
    project(file)
        .run_with(&[("HOIST_WAIT", "false")], &["up"])
        .fails(1, &["`false` has failed"]);
    project(file).run(&["up", "--wait"]).fails(9, &["`false` has failed"]);
}

#[test]
fn pipes_are_read_once() {
    let own = project("services: {a: {image: $IMAGE, env_file: [.env, pipe]}, b: {image: b, env_file: ./pipe}}");
    for (name, text) in [(".env", "IMAGE=first\n"), ("pipe", "KEY=second\n")] {
        let path = own.path(name);
        run(Command::new("mkfifo").arg(&path)).succeeds();
        std::thread::spawn(move || std::fs::write(path, text));
    }
    let printed = own.hoist(&["config"]);
    assert_eq!(
        ["first", "second"].map(|word| printed.matches(word).count()),
        [2, 2],
        "{printed}"
    );
}
