//! Tests invalid files and arguments. Each has its exit code and one message with the location and
//! a hint.
//!
//! No Docker Engine answers in these tests, because Hoist reports invalid input before it connects
//! to an engine.

use hoist_test_support::{CommandResult, Project};

/// Returns a project whose `DOCKER_HOST` is a socket that does not exist.
fn without_engine(test: &str) -> Project {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), test);
    let socket = project.path("missing.sock");
    project.set("DOCKER_HOST", &format!("unix://{}", socket.display()));
    project
}

/// Runs `hoist up` with an invalid Compose file, and checks that Hoist creates no state.
fn up(test: &str, text: &str) -> CommandResult {
    let project = without_engine(test);
    project.compose(text);
    let result = project.run(&["up"]);
    assert_eq!(result.stdout, "");
    assert!(!project.state().exists(), "an invalid file must not create any state");
    result
}

/// Returns the characters of the shown source line that have marks below them.
fn underlined(result: &CommandResult, source: &str) -> String {
    let mut lines = result.stderr.lines().skip_while(|line| !line.contains(source));
    let shown = lines
        .next()
        .unwrap_or_else(|| panic!("`{source}` is not shown:\n{}", result.stderr));
    let marks = lines.next().unwrap();
    let marked = |mark: char| !matches!(mark, ' ' | '·' | '│' | '|');
    shown
        .chars()
        .zip(marks.chars())
        .filter(|(_, mark)| marked(*mark))
        .map(|(shown, _)| shown)
        .collect()
}

#[test]
fn yaml_error_shows_location_and_source_line() {
    let result = up("yaml", "services:\n  web:\n    image: busybox\n   ports: [80]\n");
    result.fails(10, &["compose.yaml:4:"]);
    underlined(&result, "   ports: [80]");
    // A tab as indentation is the most common error.
    let result = up("tab", "services:\n\tweb:\n\t\timage: busybox\n");
    result.fails(10, &["compose.yaml:2:"]);
    assert!(result.stderr.contains("tab"), "{}", result.stderr);
}

#[test]
fn error_in_anchor_shows_its_use_after_byte_order_mark() {
    let result = up(
        "anchor",
        "\u{feff}x-web: &web {imgae: busybox}\nservices:\n  web: *web\n",
    );
    result.fails(
        11,
        &[
            "compose.yaml:1:14",
            "did you mean `image`?",
            "note: used here",
            "compose.yaml:3:8",
        ],
    );
    assert_eq!(underlined(&result, "{imgae: busybox}"), "imgae");
}

#[test]
fn wrong_encoding_of_file_is_named() {
    let project = without_engine("encoding");
    std::fs::write(project.path("compose.yaml"), b"services:\n  caf\xe9: {image: x}\n").unwrap();
    project.run(&["up"]).fails(
        9,
        &["compose.yaml", "line 2, column 6", "Latin-1", "save the file as UTF-8"],
    );
}

#[test]
fn unknown_host_group_key_gets_suggestion() {
    let result = up(
        "hosts",
        "x-hosts:\n  lab:\n    cuont: 3\n    local: {}\nservices:\n  web: {image: busybox}\n",
    );
    result.fails(11, &["compose.yaml:3:5", "did you mean `count`?"]);
    assert_eq!(underlined(&result, "cuont: 3"), "cuont");
}

#[test]
fn all_unknown_keys_are_reported_together() {
    let result = up(
        "several",
        "x-pool: {manegers: 3}\nservices:\n  web: {image: busybox, prots: [80]}\n  db:\n    imgae: postgres\n    image: x\n",
    );
    result.fails(
        11,
        &[
            "compose.yaml:1:10",
            "compose.yaml:3:25",
            "compose.yaml:5:5",
            "did you mean `managers`?",
            "did you mean `ports`?",
            "did you mean `image`?",
            "3 errors",
        ],
    );
}

#[test]
fn dependency_cycle_is_reported_as_path() {
    let result = up(
        "cycle",
        "services:\n  a: {image: x, depends_on: [b]}\n  b: {image: x, depends_on: [c]}\n  c: {image: x, depends_on: [a]}\n",
    );
    result.fails(11, &["a → b → c → a", "compose.yaml:"]);
}

#[test]
fn missing_dependency_gets_suggestion() {
    let result = up(
        "nearest",
        "services:\n  wbe: {image: x}\n  db: {image: x, depends_on: [web]}\n",
    );
    result.fails(11, &["compose.yaml:3:31", "did you mean `wbe`?"]);
}

#[test]
fn unset_variable_is_reported_once() {
    let project = without_engine("unset");
    project.compose("services:\n  web: {image: \"x:${HOIST_TEST_NOPE}\", hostname: \"${HOIST_TEST_NOPE}\"}\n");
    let result = project.run(&["config"]);
    result.succeeds();
    assert_eq!(result.stderr.matches("warning: ").count(), 1, "{}", result.stderr);
    assert!(
        result.stderr.contains("`HOIST_TEST_NOPE` is not set"),
        "{}",
        result.stderr
    );
    assert!(result.stderr.contains("compose.yaml:2:"), "{}", result.stderr);

    project.compose("services:\n  web: {image: \"x:${HOIST_TEST_NOPE:?say which release}\"}\n");
    let result = project.run(&["config"]);
    result.fails(11, &["is not set or empty: say which release", "compose.yaml:2:"]);
}

#[test]
fn missing_file_is_reported_by_name() {
    let project = without_engine("missing");
    let result = project.run(&["-f", "nope.yaml", "up"]);
    result.fails(9, &["error: cannot read nope.yaml", "No such file", "hint: "]);

    project.compose("services:\n  web: {image: x, env_file: missing.env}\n");
    let result = project.run(&["up"]);
    assert!(matches!(result.code, Some(9 | 11)), "{result:?}");
    assert!(result.stderr.contains("missing.env"), "{}", result.stderr);
    assert!(result.stderr.contains("compose.yaml:2:"), "{}", result.stderr);
}

#[test]
fn missing_compose_file_is_reported_with_hint() {
    let project = without_engine("nothing");
    let result = project.run(&["up"]);
    result.fails(
        9,
        &[
            "error: no Compose file in ",
            "hint: create a `compose.yaml`, or run `hoist init`",
        ],
    );
}

#[test]
fn missing_secret_source_is_reported_with_hint() {
    let project = without_engine("secret");
    project.compose(
        "services:\n  web: {image: x, secrets: [token]}\nsecrets:\n  token: {environment: HOIST_TEST_TOKEN}\n",
    );
    let result = project.run(&["up"]);
    result.fails(9, &["secret `token`", "`HOIST_TEST_TOKEN` is not set", "hint: "]);
    project.compose("services:\n  web: {image: x, secrets: [token]}\nsecrets:\n  token: {file: ./token.txt}\n");
    let result = project.run(&["up"]);
    result.fails(9, &["secret `token`", "token.txt", "hint: "]);
}

#[test]
fn unknown_service_or_option_is_usage_error() {
    let project = without_engine("usage");
    project.compose("services:\n  web: {image: x}\n  db: {image: x}\n");
    let result = project.run(&["up", "wbe"]);
    result.fails(
        2,
        &[
            "no such service: wbe",
            "hint: use one of the project's services: web, db",
        ],
    );
    assert_eq!(project.run(&["up", "--nope"]).code, Some(2));
    assert_eq!(project.run(&["nope"]).code, Some(2));
}

#[test]
fn missing_docker_engine_is_reported_with_hint() {
    let project = without_engine("engine");
    project.compose("services:\n  web: {image: x}\n");
    for command in ["up", "ps", "logs", "down", "plan"] {
        let result = project.run(&[command]);
        result.fails(
            35,
            &[
                "no Docker Engine answers at unix://",
                "No such file",
                "hint: start the Docker Engine",
            ],
        );
        assert!(!result.stderr.contains("client error"), "{}", result.stderr);
    }

    project.compose("x-hosts: {lab: {count: 1, local: {}}}\nservices:\n  web: {image: x}\n");
    let result = project.run(&["up"]);
    result.fails(
        27,
        &[
            "local hosts need a Docker Engine",
            "No such file",
            "hint: start Docker on this machine",
        ],
    );

    project.compose("services:\n  web: {build: .}\n");
    project.write("Dockerfile", "FROM scratch\n");
    let result = project.run(&["up"]);
    result.fails(31, &["needs a Docker Engine on this machine", "No such file", "hint: "]);
}

/// Returns a valid file of one line, 77 kB long. It ends with a variable that is not set.
fn long_line() -> String {
    let labels: Vec<String> = (0..1000).map(|n| format!(r#""k{n}": "{}""#, "v".repeat(64))).collect();
    let labels = labels.join(", ");
    format!(r#"{{"services": {{"web": {{"image": "busybox", "labels": {{{labels}}}, "user": "${{UNSET}}"}}}}}}"#)
}

#[test]
fn long_source_lines_are_shortened_in_messages() {
    let mut project = without_engine("far-along");
    project.write("long.json", &long_line());
    assert!(long_line().len() > 70_000);
    for arguments in [
        &["-f", "long.json", "config"][..],
        &["-f", "long.json", "--progress", "json", "config"],
        &["-f", "long.json", "--progress", "json", "plan"],
        &["-f", "long.json", "--strict", "config"],
    ] {
        let result = project.run(arguments);
        assert_ne!(result.code, Some(70), "{arguments:?}: {result:?}");
        assert!(
            result.stderr.contains("long.json:1:7"),
            "{arguments:?}: {}",
            result.stderr
        );
        assert!(result.stderr.contains("${UNSET}"), "{arguments:?}: {}", result.stderr);
        assert!(
            result.stderr.len() < 4000,
            "{arguments:?}: {} bytes",
            result.stderr.len()
        );
    }
    // `import` and the parser of `.env` files also shorten the lines that they show.
    project.write("stack/docker-compose.yml", long_line().trim_end_matches('}'));
    project.write("wrong.env", &format!("A={}${{B", "v".repeat(70_000)));
    project.compose("services: {web: {image: busybox, env_file: wrong.env}}\n");
    project.set("COLUMNS", "100000");
    for (arguments, file) in [
        (&["import", "stack/docker-compose.yml"][..], "docker-compose.yml"),
        (&["config"][..], "wrong.env:1:"),
    ] {
        let result = project.run(arguments);
        assert_ne!(result.code, Some(70), "{arguments:?}: {result:?}");
        assert!(result.stderr.contains(file), "{arguments:?}: {}", result.stderr);
        assert!(
            result.stderr.len() < 4000,
            "{arguments:?}: {} bytes",
            result.stderr.len()
        );
    }
}

#[test]
fn panic_prints_one_line_and_exits_with_70() {
    for thread in ["main", "task"] {
        let mut project = without_engine(&format!("fault-{thread}"));
        project.set("HOIST_DEBUG_PANIC", thread);
        project.set("RUST_BACKTRACE", "0");
        let result = project.run(&["version"]);
        assert_eq!(result.code, Some(70), "{result:?}");
        assert_eq!(result.stdout, "");
        assert_eq!(result.stderr.lines().count(), 1, "{}", result.stderr);
        assert!(result.stderr.contains("src/cli/panic.rs:"), "{}", result.stderr);
        assert!(result.stderr.contains(env!("CARGO_PKG_VERSION")), "{}", result.stderr);
        assert!(!result.stderr.contains("swordfish"), "{}", result.stderr);
    }
}

#[test]
fn typo_and_lost_dollar_are_errors_with_strict() {
    let project = without_engine("strict-warnings");
    project.compose("x-host: {web: {ssh: [a.example]}}\nservices: {web: {image: web, env_file: web.env}}");
    project.write(".env", "PASSWORD=swordfish$back-swordfish\n");
    project.write("web.env", "OTHER=swordfish\nTOKEN=\"swordfish$right\"\n");
    for (words, code) in [(&["config", "--quiet"][..], 0), (&["--strict", "up"], 11)] {
        let messages = project.stderr_of(code, words);
        for expected in ["did you mean `x-hosts`?", "`back` is not set", "`right` is not set"] {
            assert_eq!(messages.matches(expected).count(), 1, "{messages}");
        }
        assert!(!messages.contains("swordfish"), "{messages}");
    }
}

#[test]
fn project_beyond_a_limit_is_refused() {
    let services =
        |count: usize, each: &str| -> String { (0..count).map(|number| format!("  s{number}: {each}\n")).collect() };
    let large = format!(
        "services:\n  base: &base {{image: web, labels: {{a: {}}}}}\n",
        "x".repeat(50_000)
    );
    let expands = "expands to more than 32 MiB";
    for (text, message) in [
        ("#\n".repeat(5 << 20), "the limit of 8 MiB"),
        (
            "services: {web: {image: web, env_file: /dev/zero}}".to_owned(),
            "the limit of 8 MiB",
        ),
        (
            "services: {web: {image: web, scale: 5000, expose: [1-65000]}}".to_owned(),
            "the limit of 128 MiB",
        ),
        (large.clone() + &services(5000, "*base"), expands),
        (large + &services(5000, "{extends: base}"), expands),
        (
            format!("services:\n{}", services(10_001, "{image: web}")),
            "10001 services; the limit is 10000",
        ),
        (
            "services: {web: {image: web, scale: 1000000}}".to_owned(),
            "1000000 replicas; the limit is 20000",
        ),
    ] {
        let result = up("limits", &text);
        assert!(
            result.code != Some(0) && result.stderr.contains(message),
            "{message}: {:.500}",
            result.stderr
        );
    }
    without_engine("scale-limit")
        .run(&["scale", "web=1000000"])
        .fails(2, &["the limit is 20000"]);
}
