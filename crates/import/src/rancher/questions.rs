//! Reads the questions of a Rancher catalogue entry, and files with answers.

use std::path::PathBuf;
use std::sync::Arc;

use indexmap::IndexMap;

use crate::conversion::Conversion;
use hoist_compose::dotenv::{self, Variables};
use hoist_compose::parse;
use hoist_compose::source::{Diagnostic, Place, Source};
use hoist_compose::tree::{Node, Value};

use super::values;

/// One question of the catalogue.
pub(crate) struct Question {
    pub variable: String,
    pub place: Place,
    pub label: Option<String>,
    pub description: Option<String>,
    pub secret: bool,
    pub required: bool,
    pub default: Option<String>,
    pub options: Vec<String>,
    /// All other keys, such as limits for the answer. Nothing checks them in the output.
    pub rest: Vec<String>,
}

/// Returns the section for Rancher's catalogue.
pub(crate) fn catalogue(document: &Node) -> Option<&Node> {
    document
        .get(".catalog")
        .or_else(|| document.get("catalog").filter(|node| !super::is_service(node)))
}

/// Returns the questions of a file.
pub(crate) fn questions(document: &Node, conversion: &mut Conversion) -> Vec<Question> {
    let Some(node) = catalogue(document).and_then(|catalogue| catalogue.get("questions")) else {
        return Vec::new();
    };
    let Some(list) = node.as_list() else {
        if !node.is_null() {
            let why = format!("it must be a list, not {}", node.kind());
            conversion.not_converted_node(Vec::new(), "questions", node, &why);
        }
        return Vec::new();
    };
    list.iter().filter_map(|node| question(node, conversion)).collect()
}

fn question(node: &Node, conversion: &mut Conversion) -> Option<Question> {
    let part = |key: &str| node.get(key).and_then(as_written);
    let Some(variable) = part("variable").filter(|name| !name.is_empty()) else {
        let why = "it has no `variable`";
        conversion.not_converted_node(Vec::new(), "a question", node, why);
        return None;
    };
    let mut question = Question {
        variable,
        place: node
            .get("variable")
            .map_or(node.place.clone(), |node| node.place.clone()),
        label: part("label").filter(|label| !label.is_empty()),
        description: part("description"),
        secret: part("type").as_deref() == Some("password"),
        required: node.get("required").and_then(values::flag) == Some(true),
        default: part("default"),
        options: Vec::new(),
        rest: Vec::new(),
    };
    for (key, entry) in node.as_map().into_iter().flatten() {
        match key.as_str() {
            "variable" | "label" | "description" | "type" | "required" | "default" | "group" => {}
            "options" => {
                let options = entry.value.as_list().unwrap_or_default();
                question.options = options.iter().filter_map(as_written).collect();
            }
            _ => question.rest.push(format!("{key}: {}", values::shown(&entry.value))),
        }
    }
    Some(question)
}

/// Returns the text of a scalar as written. Answers are texts, so `0640` and `1.10` must not
/// change.
pub(crate) fn as_written(node: &Node) -> Option<String> {
    match &node.value {
        Value::Null => Some(String::new()),
        Value::Bool(_) | Value::Integer(_) | Value::Float(_) | Value::Timestamp(_) => {
            let place = &node.place;
            let written = place.source.text.get(place.start..place.start + place.length);
            let written = written.map(|text| text.trim().trim_matches(['"', '\'']).to_owned());
            // The place of a rendered value is its template action.
            written
                .filter(|text| !text.is_empty() && !text.contains("{{"))
                .or_else(|| node.scalar_text())
        }
        _ => node.scalar_text(),
    }
}

/// Reads a file of answers: lines of `NAME=value`, or a mapping in YAML or JSON. Only answers from
/// a mapping have a location.
///
/// Locations refer to a masked copy of the file, because a message shows the lines around its
/// location, and these can contain passwords.
pub(crate) fn answers_of(
    file: &(PathBuf, String),
    conversion: &mut Conversion,
) -> IndexMap<String, (String, Option<Place>)> {
    let mut messages = Conversion::default();
    let mut answers = parse_answers(file, &mut messages);
    let source = Source::new(file.0.display().to_string(), &file.1);
    let mask = |byte: u8| {
        if byte.is_ascii_whitespace() {
            char::from(byte)
        } else {
            '*'
        }
    };
    let masked = Arc::new(Source::new(
        &source.name,
        source.text.bytes().map(mask).collect::<String>(),
    ));
    let found = messages.errors.iter_mut().chain(&mut messages.warnings);
    let places = found.flat_map(|found| found.trail.iter_mut().map(|(_, place)| place).chain(&mut found.place));
    for place in places.chain(answers.values_mut().flat_map(|(_, place)| place)) {
        place.source = Arc::clone(&masked);
    }
    conversion.errors.append(&mut messages.errors);
    conversion.warnings.append(&mut messages.warnings);
    answers
}

fn parse_answers(file: &(PathBuf, String), conversion: &mut Conversion) -> IndexMap<String, (String, Option<Place>)> {
    let (name, text) = (file.0.display().to_string(), &file.1);
    let mut lines = text.lines().map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with('#') && *line != "---");
    let is_variable = |name: &str| {
        let name = name.trim().trim_start_matches("export ");
        !name.is_empty()
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.'))
    };
    let Some(first) = first else { return IndexMap::new() };
    if first.split_once('=').is_some_and(|(name, _)| is_variable(name)) {
        let mut variables = Variables::new();
        if let Err(found) = dotenv::parse(&name, text, &|_| None, &mut variables) {
            conversion.errors.push(*found);
        }
        return variables.into_iter().map(|(name, text)| (name, (text, None))).collect();
    }
    let source = Arc::new(Source::new(name, text.clone()));
    let documents = match parse::parse_foreign(&source) {
        Ok(found) => {
            conversion
                .warnings
                .extend(found.overridden.into_iter().map(|one| one.warning));
            found.documents
        }
        Err(found) => {
            // The message of the parser can quote the text.
            let found = Diagnostic {
                syntax: found.syntax,
                ..Diagnostic::error("the answers are not valid YAML", found.place)
            };
            conversion
                .errors
                .push(found.hint("write the answers as lines of `NAME=value`, or as a mapping"));
            return IndexMap::new();
        }
    };
    let mut answers = IndexMap::new();
    for (name, entry) in documents.iter().filter_map(Node::as_map).flatten() {
        match as_written(&entry.value) {
            Some(text) => {
                answers.insert(name.clone(), (text, Some(entry.key.clone())));
            }
            None => {
                let message = format!("the answer to `{name}` must be a scalar, not {}", entry.value.kind());
                conversion.error(message, &entry.value.place, None);
            }
        }
    }
    answers
}
