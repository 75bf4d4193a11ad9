use crate::testing::{line, load_with_files, trail};

#[test]
fn error_in_included_file_lists_its_references() {
    let text = "include: [one/a.yaml]\n";
    let others = [
        ("one/a.yaml", "include:\n  - path: b.yaml\n"),
        ("one/b.yaml", "services:\n  web: {imag: x}\n"),
    ];
    let found = load_with_files(&[text], &others).expect_err("must not load");
    assert_eq!(line(&found[0]), "2:9 unknown key `imag` [did you mean `image`?]");
    let expected = [
        "one/b.yaml:2:9",
        "included from one/a.yaml:2:11",
        "included from compose.yaml:1:11",
    ];
    assert_eq!(trail(&found[0]), expected);
}

#[test]
fn invalid_variable_is_reported_in_included_env_file() {
    let text = "include: [one/a.yaml]\n";
    let others = [
        ("one/a.yaml", "services: {web: {image: x}}\n"),
        ("one/.env", "A=1\nB B=2\n"),
    ];
    let found = load_with_files(&[text], &others).expect_err("must not load");
    assert_eq!(trail(&found[0]), ["one/.env:2:2", "referenced here compose.yaml:1:11"]);
}

#[test]
fn errors_of_all_included_files_are_reported() {
    let text = "include: [a.yaml, none.yaml, b.yaml]\nservices: {web: {imag: x}}\n";
    let others = [
        ("a.yaml", "services: {a: {prots: []}}\n"),
        ("b.yaml", "services: {b: [\n"),
    ];
    let found = load_with_files(&[text], &others).expect_err("must not load");
    let files: Vec<String> = found
        .iter()
        .filter_map(|found| Some(found.place.as_ref()?.source.name.clone()))
        .collect();
    assert_eq!(files, ["compose.yaml", "compose.yaml", "a.yaml", "b.yaml"]);
}

#[test]
fn pool_settings_in_included_file_cause_warning() {
    let text = "include: [a.yaml]\nservices: {web: {image: x}}\n";
    let loaded = load_with_files(&[text], &[("a.yaml", "x-pool: {managers: 1}\n")]).expect("loads");
    let expected = "1:1 `x-pool` has no effect in an included file [move it to the main Compose file]";
    assert_eq!(line(&loaded.warnings[0]), expected);
}

#[test]
fn included_secret_uses_variables_of_its_env_file() {
    let text = "include: [one/a.yaml]\n";
    let others = [
        (
            "one/a.yaml",
            "services: {web: {image: x, secrets: [s]}}\nsecrets: {s: {environment: TOKEN}}\n",
        ),
        ("one/.env", "TOKEN=of-the-folder\n"),
    ];
    let project = load_with_files(&[text], &others).expect("loads").project;
    let expected = crate::model::FileSource::Environment {
        variable: "TOKEN".to_owned(),
        value: Some("of-the-folder".to_owned()),
    };
    assert_eq!(project.secrets["s"].source, expected);
}
