//! Parses YAML into a tree with source positions.
//!
//! The parser follows the YAML library of docker compose, so that a file has the same meaning for
//! both tools.

// There are three steps: `graph` parses the text, `decode` resolves aliases and merge keys, and
// `scalar` determines the types of scalars.

mod colons;
mod decode;
mod graph;
pub(crate) mod scalar;
mod syntax_error;
mod tabs;
mod tags;
mod timestamp;
mod unfinished;
mod version_1_1;

use std::sync::Arc;

use super::source::{Diagnostic, Source};
use super::tree::{Node, Value};

/// The maximum nesting depth of lists and mappings.
const DEPTH: usize = 1000;

/// Parses a file and returns one mapping for each of its documents.
///
/// # Errors
///
/// Returns the first syntax error, duplicate key, unknown anchor, or excessive expansion of
/// aliases. Keys that are not strings and documents that are not mappings are errors too.
pub fn parse(source: &Arc<Source>) -> Result<Vec<Node>, Box<Diagnostic>> {
    documents(source, KeyTypes::Texts, &mut Vec::new())
}

/// Parses a YAML file of another tool. Keys can be numbers (`80: 8080`), and dates are strings. The
/// last one of duplicate keys is used, and empty documents are omitted.
///
/// # Errors
///
/// Returns the same errors as [`parse`], except for duplicate keys.
pub fn parse_foreign(source: &Arc<Source>) -> Result<ForeignYaml, Box<Diagnostic>> {
    let mut overridden = Vec::new();
    let documents = documents(source, KeyTypes::Scalars, &mut overridden)?;
    Ok(ForeignYaml { documents, overridden })
}

/// The result of [`parse_foreign`].
#[derive(Debug)]
pub struct ForeignYaml {
    /// One mapping for each document of the file.
    pub documents: Vec<Node>,
    /// The entries that the documents no longer contain, because their key occurs again.
    pub overridden: Vec<Overridden>,
}

/// An entry that a later entry with the same key replaces.
#[derive(Debug)]
pub struct Overridden {
    /// The duplicate key.
    pub key: String,
    /// The value that is not used.
    pub value: Node,
    /// A warning about the replacement, at the key of the entry.
    pub warning: Diagnostic,
}

/// The YAML values that can be keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KeyTypes {
    /// Strings, as in docker compose.
    Texts,
    /// All scalars except null; the name is their text. Dates as values become strings too.
    Scalars,
    /// The same, and values have the types of YAML 1.1.
    Version1_1,
}

fn documents(
    source: &Arc<Source>,
    keys: KeyTypes,
    overridden: &mut Vec<Overridden>,
) -> Result<Vec<Node>, Box<Diagnostic>> {
    let graph = graph::graph(source)?;
    let mut expanded = decode::Expanded::default();
    let documents = graph.documents.iter().map(|root| {
        let document = decode::document(&graph, *root, source, keys, overridden, &mut expanded)?;
        match document.value {
            Value::Map(_) => Ok(Some(document)),
            Value::Null if keys != KeyTypes::Texts => Ok(None),
            _ => Err(no_mapping(&document, graph.documents.len())),
        }
    });
    documents.filter_map(Result::transpose).collect()
}

/// Parses a YAML file that is not a Compose file into plain data. An empty file is an empty
/// mapping.
///
/// # Errors
///
/// Returns the first error of [`parse`] as a message with line and column.
pub fn plain(name: &str, text: &str) -> Result<serde_json::Value, String> {
    first_document(name, text, KeyTypes::Texts)
}

/// Does the same as [`plain`] for the file of a Python program, in which `no` is false and `12e3`
/// is text.
///
/// # Errors
///
/// Returns the first error of [`parse_foreign`] as a message with line and column.
pub fn plain_1_1(name: &str, text: &str) -> Result<serde_json::Value, String> {
    first_document(name, text, KeyTypes::Version1_1)
}

fn first_document(name: &str, text: &str, keys: KeyTypes) -> Result<serde_json::Value, String> {
    let source = Arc::new(Source::new(name, text));
    let documents = documents(&source, keys, &mut Vec::new()).map_err(|error| match &error.place {
        Some(place) => {
            let (line, column) = place.line_column();
            format!("{} (line {line}, column {column})", error.message)
        }
        None => error.message.clone(),
    })?;
    Ok(match documents.first() {
        Some(document) => document.to_json(),
        None => serde_json::Value::Object(serde_json::Map::new()),
    })
}

fn no_mapping(document: &Node, documents: usize) -> Box<Diagnostic> {
    let what = match (documents, document.is_null()) {
        (1, _) => "the file",
        (_, true) => "each document of the file, including an empty one,",
        (_, false) => "each document of the file",
    };
    let message = format!("{what} must be a mapping, not {}", document.kind());
    Box::new(Diagnostic::error(message, Some(document.place.clone())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Place;
    use crate::tree::Tag;

    fn source(text: &str) -> Arc<Source> {
        Arc::new(Source::new("compose.yaml", text))
    }

    #[test]
    fn trailing_backslash_is_an_error_only_in_double_quotes() {
        for text in ["\"\\", "\"", "a: \"b\\", "a: \"\\x4\\"] {
            assert!(parse(&source(text)).is_err(), "{text}");
        }
        for (text, value) in [
            ("a: b\\", "b\\"),
            ("a: '\\'", "\\"),
            ("a: |\n  b\\", "b\\"),
            ("a: >", ""),
        ] {
            let parsed = parse_foreign(&source(text)).expect(text).documents.remove(0);
            assert_eq!(parsed.get("a").and_then(Node::as_text), Some(value), "{text}");
        }
    }

    #[test]
    fn foreign_files_can_have_scalar_keys() {
        let foreign = |text: &str| parse_foreign(&source(text)).map(|mut found| found.documents.remove(0));
        let parsed = foreign("80: a\ntrue: b\n").expect("valid YAML");
        let names: Vec<&String> = parsed.as_map().expect("a mapping").keys().collect();
        assert_eq!(names, ["80", "true"]);
        assert!(foreign("~: a\n").is_err());
        let parsed = foreign("a: 2031-04-05\n").expect("valid YAML");
        assert_eq!(parsed.get("a").and_then(Node::as_text), Some("2031-04-05"));
    }

    fn failure(text: &str) -> (String, (usize, usize)) {
        let error = parse(&source(text)).expect_err("must not parse");
        let place = error.place.expect("a position");
        (error.message, place.line_column())
    }

    fn json(text: &str) -> serde_json::Value {
        parse(&source(text)).expect("valid YAML").remove(0).to_json()
    }

    #[test]
    fn scalars_have_the_types_of_go_yaml() {
        let value = json("a: 0440\nb: yes\nc: true\nd: 3.10\ne: '80'\nf: 80\ng:\nh: ~\ni: 1:30\nj: 22:22\n");
        assert_eq!(
            value.to_string(),
            r#"{"a":288,"b":"yes","c":true,"d":3.1,"e":"80","f":80,"g":null,"h":null,"i":"1:30","j":"22:22"}"#
        );
    }

    #[test]
    fn anchors_and_merge_keys_are_resolved() {
        let value = json("x: &x {a: 1, b: 2}\ny:\n  <<: *x\n  b: 3\nz: *x\n");
        assert_eq!(value["y"]["a"], 1);
        assert_eq!(value["y"]["b"], 3);
        assert_eq!(value["z"]["b"], 2);
    }

    #[test]
    fn compose_tags_are_kept() {
        let node = parse(&source("a: !reset null\nb: !override [1]\n"))
            .expect("valid YAML")
            .remove(0);
        assert_eq!(node.get("a").and_then(|n| n.tag), Some(Tag::Reset));
        assert_eq!(node.get("b").and_then(|n| n.tag), Some(Tag::Override));
    }

    #[test]
    fn positions_cover_exactly_the_value() {
        let node = parse(&source(
            "services:\n  web:\n    image: \"nginx\"\n    ports: [80, 'é', 443]\n",
        ))
        .expect("valid YAML")
        .remove(0);
        let web = node.get("services").and_then(|n| n.get("web")).expect("web");
        let image = web.get("image").expect("image");
        assert_eq!(image.place.line_column(), (3, 12));
        let ports = web.get("ports").and_then(Node::as_list).expect("ports");
        assert_eq!(ports[2].place.line_column(), (4, 22));
        let end = ports[2].place.start + ports[2].place.length;
        assert_eq!(&ports[2].place.source.text[ports[2].place.start..end], "443");
        let key = &node.as_map().expect("map")["services"].key;
        assert_eq!(key.line_column(), (1, 1));
    }

    #[test]
    fn duplicate_key_is_reported_at_second_occurrence() {
        let (message, place) = failure("services:\n  web:\n    image: a\n    image: b\n");
        assert_eq!(message, "duplicate key `image`");
        assert_eq!(place, (4, 5));
    }

    #[test]
    fn last_duplicate_key_wins_in_foreign_files() {
        let text = "x: &x {a: 1, b: 1}\ny: &y {b: 2}\nz:\n  c: 1\n  <<: *x\n  c: 2\n  d: 3\n  <<: *y\n  c: 4\n";
        let found = parse_foreign(&source(text)).expect("valid YAML");
        let value = found.documents[0].to_json();
        assert_eq!(value["z"].to_string(), r#"{"d":3,"c":4,"b":2,"a":1}"#);
        let summary = |found: &Overridden| {
            let place = found.warning.place.as_ref().map(Place::line_column);
            (found.warning.message.clone(), place, found.value.to_json().to_string())
        };
        let message = "duplicate key `c`: the one in line 9 is used, and this one is ignored".to_owned();
        assert_eq!(
            found.overridden.iter().map(summary).collect::<Vec<_>>(),
            [
                (message.clone(), Some((4, 3)), "1".to_owned()),
                (message, Some((6, 3)), "2".to_owned())
            ]
        );
    }

    #[test]
    fn syntax_error_has_line_and_column() {
        let (message, place) = failure("services:\n  web: [a, b\n  db: x\n");
        assert!(message.starts_with("not valid YAML: "), "{message}");
        assert_eq!(place.0, 3, "{message}");
        let (message, place) = failure("a: b\n\tc: d\n");
        assert!(message.contains("tab character"), "{message}");
        assert_eq!(place, (2, 1));
    }

    #[test]
    fn unknown_anchor_is_reported_at_the_alias() {
        let (message, place) = failure("a: 1\nb: *nope\n");
        assert_eq!(message, "this alias refers to an anchor that is not defined before it");
        assert_eq!(place.0, 2);
    }

    #[test]
    fn scalar_with_unknown_tag_is_a_string() {
        assert_eq!(
            json("a: !vault 12\nb: !x {c: 1}\n").to_string(),
            r#"{"a":"12","b":{"c":1}}"#
        );
    }

    #[test]
    fn tag_in_list_can_end_with_comma() {
        assert_eq!(json("a: [b:, !c, d]\n").to_string(), r#"{"a":["b:","d"]}"#);
    }

    #[test]
    fn anchors_apply_to_later_documents() {
        let documents = parse(&source("a: &x {b: 1}\n---\nc: *x\n")).expect("valid YAML");
        assert_eq!(documents[1].to_json()["c"]["b"], 1);
    }

    #[test]
    fn alias_inside_its_anchor_is_an_error() {
        for text in [
            "a: &a [*a]",
            "a: &a {b: {c: *a}}",
            "a: &a {b: 1}\nc: {<<: *a, d: *a}",
            "a: &a\n  <<: *a\n",
        ] {
            assert_eq!(failure(text).0, "this alias creates a cycle", "{text}");
        }
    }

    #[test]
    fn first_merged_mapping_takes_precedence() {
        let value = json("x: &x {a: 1, b: 1}\ny: &y {b: 2, c: 2}\nz: {<<: [*x, *y], c: 3}\nn: {<<: {<<: *x, b: 4}}\n");
        assert_eq!(value["z"].to_string(), r#"{"c":3,"a":1,"b":1}"#);
        assert_eq!(value["n"].to_string(), r#"{"b":4,"a":1}"#);
        assert_eq!(failure("a: {<<: 1}").0, "`<<` takes a mapping or a list of mappings");
    }

    #[test]
    fn keys_must_be_strings() {
        assert_eq!(
            failure("a: {1: b}"),
            ("a key must be a string, not a whole number".to_owned(), (1, 5))
        );
        assert_eq!(
            failure("? [a]\n: b").0,
            "a key must be a string, not a list or a mapping"
        );
        assert_eq!(json("yes: 1\n'2': 2\n").to_string(), r#"{"yes":1,"2":2}"#);
    }

    #[test]
    fn documents_must_be_mappings() {
        assert_eq!(failure("[a]").0, "the file must be a mapping, not a list");
        let (message, place) = failure("a: 1\n---\n");
        assert_eq!(
            message,
            "each document of the file, including an empty one, must be a mapping, not null"
        );
        assert_eq!(place.0, 3);
    }

    #[test]
    fn byte_order_mark_and_crlf_are_accepted() {
        assert_eq!(
            json("\u{feff}a: 1\r\nb: |\r\n  c\r\n  d\r\n").to_string(),
            r#"{"a":1,"b":"c\nd\n"}"#
        );
        assert_eq!(failure("\u{feff}a: 1\r\nb: [\r\n").1.0, 2);
    }

    #[test]
    fn control_character_is_reported_with_position() {
        let (message, place) = failure("a: 1\nb: \u{1b}[0m\n");
        assert_eq!(message, "not valid YAML: the control character U+001B is not allowed");
        assert_eq!(place, (2, 4));
    }

    #[test]
    fn nesting_depth_is_limited() {
        let deep = |depth: usize| format!("a: {}{}", "[".repeat(depth), "]".repeat(depth));
        assert_eq!(
            parse(&source(&deep(200))).map(|documents| documents.len()).ok(),
            Some(1)
        );
        assert!(
            failure(&deep(5000)).0.starts_with("more than 1000 nested lists"),
            "{}",
            failure(&deep(5000)).0
        );
    }

    #[test]
    fn excessive_alias_expansion_is_an_error() {
        let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for level in 1..10 {
            let alias = format!("*a{}", level - 1);
            text.push_str(&format!("a{level}: &a{level} [{}]\n", vec![alias; 10].join(", ")));
        }
        let (message, _) = failure(&text);
        assert_eq!(
            message,
            "the file is too large or too deeply nested after its aliases are expanded"
        );
        let mut text = "a0: &a0 {}\n".to_owned();
        for level in 1..12 {
            let alias = format!("*a{}", level - 1);
            text.push_str(&format!(
                "a{level}: &a{level} {{<<: [{}]}}\n",
                vec![alias; 10].join(", ")
            ));
        }
        let (message, _) = failure(&text);
        assert_eq!(
            message,
            "the file is too large or too deeply nested after its aliases are expanded"
        );
    }

    #[test]
    fn each_document_of_a_file_is_returned() {
        assert_eq!(parse(&source("a: 1\n---\nb: 2\n")).expect("valid YAML").len(), 2);
        assert_eq!(parse(&source("# nothing\n")).expect("valid YAML").len(), 0);
    }

    proptest::proptest! {
        #[test]
        fn parsing_never_panics(text in "\\PC{0,60}|[a-c:\\-\\[\\]{}&*!<|> \\n\\t'\"#?é]{0,80}") {
            drop(parse(&source(&text)));
        }
    }
}
