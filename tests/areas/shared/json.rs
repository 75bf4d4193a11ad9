//! Validates the JSON output of commands against the schemas in `docs/reference/schemas/`.

use hoist_test_support::{Project, json};
use serde_json::Value;

/// Forbids further fields, so that each printed field must be documented.
fn close(schema: &mut Value) {
    if let Some(keywords) = schema.as_object_mut() {
        keywords.values_mut().for_each(close);
        if keywords.contains_key("properties") {
            keywords.insert("additionalProperties".to_owned(), false.into());
        }
    }
}

/// Validates output that is not empty, and returns its objects.
#[track_caller]
pub fn valid(name: &str, output: &str) -> Vec<Value> {
    let path = format!("{}/docs/reference/schemas/{name}.json", env!("CARGO_MANIFEST_DIR"));
    let mut schema = json(&std::fs::read_to_string(path).unwrap());
    close(&mut schema);
    let documents: Vec<Value> = match schema["title"].as_str().unwrap().starts_with("One line") {
        true => output.lines().map(json).collect(),
        false => vec![json(output)],
    };
    let mut objects = Vec::new();
    for document in documents {
        if let Err(error) = jsonschema::validate(&schema, &document) {
            panic!("{name}: {error}: {document}");
        }
        objects.extend(document.as_array().cloned().unwrap_or_else(|| vec![document]));
    }
    assert!(!objects.is_empty(), "{name}: nothing to validate");
    objects
}

/// Runs a command with `--format json`, validates its output, and returns the objects.
#[track_caller]
pub fn listed(project: &Project, schema: &str, command: &str) -> Vec<Value> {
    let words: Vec<&str> = command.split(' ').chain(["--format", "json"]).collect();
    valid(schema, &project.hoist(&words))
}
