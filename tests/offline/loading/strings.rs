//! Tests that every string survives `hoist import` and the storage of a revision. Other tools also
//! read the output of `import`, so a YAML 1.1 parser must read the same strings from it.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use proptest::prelude::*;

/// Strings that some YAML version reads as another type or as syntax, and similar strings.
const NOTATIONS: &[&str] = &[
    "",
    "~",
    "null",
    "Null",
    "NULL",
    "nULL",
    "true",
    "True",
    "TRUE",
    "false",
    "False",
    "FALSE",
    "y",
    "Y",
    "n",
    "N",
    "yes",
    "Yes",
    "YES",
    "no",
    "No",
    "NO",
    "on",
    "On",
    "ON",
    "off",
    "Off",
    "OFF",
    "=",
    "<<",
    "0",
    "-0",
    "+1",
    "-12",
    "1_000",
    "_1",
    "1_",
    "0b1010",
    "0b_1",
    "0b_",
    "010",
    "0o10",
    "08",
    "0_7",
    "0x1F",
    "0X1f",
    "0x_",
    "+0x1",
    "190:20:30",
    "22:22",
    "1:30",
    "8080:80",
    "-1:59",
    "1:60",
    "1:30.5",
    "1.0",
    "1.",
    ".5",
    "-.5",
    "+.5",
    "._5",
    "._",
    ".",
    "..",
    "...",
    "1e3",
    "1e+3",
    "1.5E-2",
    "1.0e+400",
    "1e400",
    "685.230_15e+03",
    "12e03",
    ".inf",
    "-.inf",
    "+.INF",
    ".Inf",
    ".nan",
    ".NaN",
    "99999999999999999999999999",
    "2001-12-14",
    "2031-04-05",
    "2031-13-45",
    "2001-1-2",
    "2001-12-14t21:59:43.10-05:00",
    "2001-12-14 21:59:43.10 -5",
    "2001-12-15 2:59:43.10",
    "2001-12-14T21:59:43Z",
    "2001-99-99T99:99:99Z",
    "12:30:45",
    "---",
    "--- a",
    "... b",
    "- a",
    "-",
    "? a",
    "?",
    ":",
    ": a",
    "a: b",
    "a:",
    ":a",
    "#",
    "# a",
    "a #b",
    "a#b",
    "&a",
    "*a",
    "!a",
    "!!str a",
    "%a",
    "@a",
    "`a",
    "|",
    ">",
    "|-",
    "'",
    "''",
    "\"",
    "'a'",
    "\"a\"",
    "[a]",
    "{a: b}",
    "a]",
    "a, b",
    ",",
    "\\",
    "\\n",
    "$",
    "$$",
    "${A}",
    "$A",
    "${A:-b}",
    "{{ a }}",
    "a\n\nb",
    "a\n\n\nb\n",
    "\n",
    "\n\n",
    "a\n\n",
    " a\nb",
    "\n a\n",
    "a \nb",
    "a\n b\n",
    "\ta\n\tb",
    "a\t\nb",
    "a\n\n\n  b\n c",
    "#a\n#b",
    "- a\n- b\n",
    "a\r\nb",
    "a\rb",
    "\r",
    " ",
    "  ",
    " a",
    "a ",
    "\t",
    "\ta",
    "a\t",
    "\u{85}",
    "a\u{85}b",
    "\u{2028}",
    "a\u{2029}b\n",
    "\u{feff}",
    "\u{feff}a",
    "a\u{feff}",
    "\u{a0}",
    "\u{0}",
    "\u{0}2001-12-14",
    "\u{0}.inf",
    "\u{7}\u{8}\u{b}\u{c}\u{1b}",
    "\u{7f}",
    "\u{9f}",
    "\u{fffe}",
    "\u{ffff}",
    "é",
    "漢字",
    "🎉",
    "e\u{301}",
    "\u{200b}",
    "\u{202e}a",
];

fn texts() -> impl Strategy<Value = String> {
    prop_oneof![
        4 => prop::sample::select(NOTATIONS).prop_map(str::to_owned),
        2 => (prop::sample::select(NOTATIONS), prop::sample::select(NOTATIONS)).prop_map(|(a, b)| format!("{a}{b}")),
        2 => "[-+]?[0-9_.:eExXobTZ -]{1,14}",
        2 => "[ab \t\n\r#:?,&*!|>'\"%@`=<~$\\\\\\[\\]{}-]{0,14}",
        1 => any::<String>(),
        1 => "[a-z :#\n]{120,140}",
        1 => "[a-z. ]{1020,1040}",
    ]
}

/// Returns a YAML string with every character escaped, so that no parser reads it as another type.
fn escaped(text: &str) -> String {
    let characters = text.chars().map(|c| format!("\\U{:08X}", u32::from(c)));
    format!("\"{}\"", characters.collect::<String>())
}

fn no_files(_: &Path) -> std::io::Result<Vec<u8>> {
    Err(std::io::Error::from(std::io::ErrorKind::NotFound))
}

/// Imports a Rancher stack that has these strings in a command, and as keys and values of labels.
/// Returns the resulting Compose file.
fn imported(texts: &[String]) -> String {
    // In the input and in the output, a dollar sign starts a variable.
    let value = |text: &String| escaped(&text.replace('$', "$$"));
    let words: Vec<String> = texts.iter().map(value).collect();
    let labels: Vec<String> = names(texts)
        .map(|text| format!("? {}\n      : {}", value(text), value(text)))
        .collect();
    // `metadata` has no counterpart in Compose, so it becomes a comment in the output.
    let stack = format!(
        "version: '2'\nservices:\n  web:\n    image: x\n    command: [{}]\n    metadata: [{}]\n    labels:\n      {}\n",
        words.join(", "),
        words.join(", "),
        labels.join("\n      ")
    );
    let request = hoist_import::ImportRequest {
        files: vec![(PathBuf::from("docker-compose.yml"), stack)],
        from: Some(hoist_import::InputKind::Rancher),
        directory: PathBuf::from("/srv/app"),
        read: &no_files,
        answers: None,
    };
    hoist_import::import(&request).expect("the stack is valid").text
}

fn loaded(text: &str) -> hoist_compose::Loaded {
    let request = hoist_compose::LoadRequest {
        files: vec![(PathBuf::from("compose.yaml"), text.to_owned())],
        directory: PathBuf::from("/srv/app"),
        name: None,
        environment: BTreeMap::new(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: hoist_compose::Stages::default(),
        read: &no_files,
    };
    hoist_compose::load(&request).unwrap_or_else(|found| panic!("{found:?}\n{text}"))
}

/// Parses the text with PyYAML, which follows YAML 1.1.
fn read_as_yaml_1_1(text: &str) -> serde_json::Value {
    const READ: &str = "import json, sys, yaml; print(json.dumps(yaml.safe_load(sys.stdin.buffer.read().decode())))";
    let mut python = Command::new("/usr/bin/python3")
        .args(["-c", READ])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("/usr/bin/python3 is there: setup/packages installs it");
    python
        .stdin
        .take()
        .expect("a pipe")
        .write_all(text.as_bytes())
        .expect("python3 reads");
    let output = python.wait_with_output().expect("python3 ends");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}\n{text}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Returns the strings that are valid names of labels.
fn names(texts: &[String]) -> impl Iterator<Item = &String> {
    texts.iter().filter(|text| !text.is_empty())
}

fn check_strings_are_preserved(mut texts: Vec<String>) -> Result<(), TestCaseError> {
    texts.push("last".to_owned());
    let labels: BTreeMap<&str, &str> = names(&texts).map(|text| (text.as_str(), text.as_str())).collect();
    let written = imported(&texts);
    let first = loaded(&written);
    // Revisions store this form. In it, a leading NUL marks scalars without a JSON type, such as
    // timestamps. No container can have a string with NUL.
    let kept = first.canonical.loadable_yaml();
    let has_marks = texts.iter().any(|text| text.starts_with('\0'));
    let second = loaded(if has_marks { &written } else { &kept });
    for (project, text) in [(&first.project, &written), (&second.project, &kept)] {
        let web = &project.services["web"];
        let found: BTreeMap<&str, &str> = web
            .labels
            .iter()
            .map(|(key, text)| (key.as_str(), text.as_str()))
            .collect();
        prop_assert_eq!(&found, &labels, "{}", text);
        prop_assert_eq!(web.command.as_ref(), Some(&texts), "{}", text);
    }
    let web = &read_as_yaml_1_1(&written)["services"]["web"];
    let value = |text: &str| serde_json::Value::from(text.replace('$', "$$"));
    let command: Vec<serde_json::Value> = texts.iter().map(|text| value(text)).collect();
    prop_assert_eq!(&web["command"], &serde_json::Value::from(command), "{}", written);
    let labels: serde_json::Map<_, _> = labels
        .iter()
        .map(|(key, text)| ((*key).to_owned(), value(text)))
        .collect();
    prop_assert_eq!(&web["labels"], &serde_json::Value::from(labels), "{}", written);
    Ok(())
}

#[test]
#[ignore = "needs PyYAML: make test"]
fn ambiguous_scalars_stay_strings_after_import() {
    let texts = NOTATIONS.iter().map(|text| (*text).to_owned());
    let (marked, others): (Vec<String>, Vec<String>) = texts.partition(|text| text.starts_with('\0'));
    for texts in [marked, others] {
        check_strings_are_preserved(texts).unwrap_or_else(|error| panic!("{error}"));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "needs PyYAML: make test"]
    fn random_strings_survive_import_and_storage(texts in prop::collection::btree_set(texts(), 1..40)) {
        check_strings_are_preserved(texts.into_iter().collect())?;
    }
}
