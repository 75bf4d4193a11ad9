//! Compares the source of an import with its result, without any code of the importer.
//!
//! Each value of the source must be in the result, or a warning must point to its lines.

use std::collections::BTreeMap;

use hoist_compose::Diagnostic;
use hoist_compose::source::Place;
use hoist_compose::tree::{Entry, Mapping, Node, Value};

mod heat;
mod rancher;

/// Values of variables by name.
pub type VariableValues = BTreeMap<String, String>;

/// The result of an import, with the differences found so far.
pub struct ImportComparison<'c> {
    result: Node,
    warnings: &'c [Diagnostic],
    differences: Vec<String>,
}

/// Returns the differences between the source files and the resulting Compose file. `answers` has
/// the values that the user gives for variables of the source.
pub fn differences(sources: &[Node], result: Node, warnings: &[Diagnostic], answers: VariableValues) -> Vec<String> {
    let mut comparison = ImportComparison {
        result,
        warnings,
        differences: Vec::new(),
    };
    comparison.check_result();
    let is_template = |node: &&Node| node.get("resources").is_some() || node.get("Resources").is_some();
    match sources.iter().find(is_template) {
        Some(template) => heat::compare(&mut comparison, template, sources),
        None => rancher::compare(&mut comparison, sources, answers),
    }
    comparison.differences
}

impl ImportComparison<'_> {
    /// Returns a service of the result.
    fn service(&self, name: &str) -> Option<&Node> {
        self.result.get("services")?.get(name)
    }

    /// Checks rules that apply to each result.
    fn check_result(&mut self) {
        let mut found = Vec::new();
        for (name, entry) in entries(self.result.get("services")) {
            let runs = ["image", "build", "extends"]
                .iter()
                .any(|key| entry.value.get(key).is_some());
            if !runs {
                found.push(format!("the service `{name}` has no image"));
            }
            let constraints = at(&entry.value, &["deploy", "placement", "constraints"]);
            for constraint in constraints.map(texts).unwrap_or_default() {
                let sides = constraint.split_once("==").or(constraint.split_once("!="));
                if sides.is_none_or(|(one, other)| one.trim().is_empty() || other.trim().is_empty()) {
                    found.push(format!("the constraint `{constraint}` of `{name}` has an empty side"));
                }
            }
        }
        self.differences.extend(found);
    }

    /// Adds a difference, unless a warning points to the lines of the entry.
    fn require(&mut self, holds: bool, what: &str, key: &Place, value: &Node) {
        if !holds && !self.is_named(key, value) {
            let (line, _) = key.line_column();
            self.differences.push(format!(
                "{}:{line}: `{what}` is not in the result, and no warning names it",
                key.source.name
            ));
        }
    }

    fn has_lost_routes(&self, service: &str) -> bool {
        let start = format!("`x-ingress of {service}`");
        self.warnings.iter().any(|warning| warning.message.starts_with(&start))
    }

    fn is_named(&self, key: &Place, value: &Node) -> bool {
        let (first, last) = (line(key, 0), last_line(value));
        self.warnings
            .iter()
            .filter_map(|warning| warning.place.as_ref())
            .any(|place| place.source.name == key.source.name && (first..=last).contains(&line(place, 0)))
    }
}

/// Returns the line of a place, or of the byte at this distance from its start.
fn line(place: &Place, distance: usize) -> usize {
    let end = (place.start + distance).min(place.source.text.len());
    place.source.text.as_bytes()[..end]
        .iter()
        .filter(|byte| **byte == b'\n')
        .count()
}

/// Returns the line of a key, without its value.
fn bare(entry: &Entry) -> Node {
    Node {
        value: Value::Null,
        place: entry.key.clone(),
        tag: None,
    }
}

fn last_line(node: &Node) -> usize {
    let inner = match &node.value {
        Value::List(list) => list.iter().map(last_line).max(),
        Value::Map(mapping) => mapping.values().map(|entry| last_line(&entry.value)).max(),
        _ => Some(line(&node.place, node.place.length.saturating_sub(1))),
    };
    inner.unwrap_or(0).max(line(&node.place, 0))
}

/// Returns the entries of a mapping. Any other value has none.
fn entries(node: Option<&Node>) -> impl Iterator<Item = (&String, &Entry)> {
    node.and_then(Node::as_map).into_iter().flat_map(Mapping::iter)
}

/// Returns the value at a path of keys.
fn at<'n>(node: &'n Node, path: &[&str]) -> Option<&'n Node> {
    path.iter().try_fold(node, |node, key| node.get(key))
}

/// Returns the scalars of a list, or a single scalar.
fn texts(node: &Node) -> Vec<String> {
    match node.as_list() {
        Some(list) => list
            .iter()
            .filter_map(|item| match entries(Some(item)).next() {
                Some((key, entry)) => Some(format!("{key}: {}", entry.value.scalar_text()?)),
                None => item.scalar_text(),
            })
            .collect(),
        None => node.scalar_text().into_iter().collect(),
    }
}

/// One value of a mapping or of a list of `KEY=value`, with its place.
struct Pair<'n> {
    key: String,
    value: String,
    place: &'n Place,
    node: &'n Node,
}

impl Pair<'_> {
    /// Returns `KEY=value`, or only the key if the value is empty.
    fn text(&self) -> String {
        match self.value.is_empty() {
            true => self.key.clone(),
            false => format!("{}={}", self.key, self.value),
        }
    }
}

fn pairs(node: &Node) -> Vec<Pair<'_>> {
    let of_text = |node| {
        let text = Node::scalar_text(node)?;
        let (key, value) = text.split_once('=').unwrap_or((&text, ""));
        let (key, value) = (key.to_owned(), value.to_owned());
        Some(Pair {
            key,
            value,
            place: &node.place,
            node,
        })
    };
    match &node.value {
        Value::Map(mapping) => mapping
            .iter()
            .map(|(key, entry)| Pair {
                key: key.clone(),
                value: entry.value.scalar_text().unwrap_or_default(),
                place: &entry.key,
                node: &entry.value,
            })
            .collect(),
        Value::List(list) => list
            .iter()
            .flat_map(|item| match item.as_map() {
                Some(_) => pairs(item),
                None => of_text(item).into_iter().collect(),
            })
            .collect(),
        _ => of_text(node).into_iter().collect(),
    }
}

/// Returns a text with its variables replaced. A variable without a value becomes `<NAME>`.
fn resolved(text: &str, values: &VariableValues) -> String {
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let (mut output, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('$') {
        output.push_str(before);
        rest = after;
        if let Some(after) = rest.strip_prefix('$') {
            output.push('$');
            rest = after;
            continue;
        }
        let braces = rest.strip_prefix('{').and_then(|inside| {
            let mut depth = 1;
            let end = inside.find(|c| {
                depth += i32::from(c == '{') - i32::from(c == '}');
                depth == 0
            })?;
            Some((&inside[..end], &inside[end + 1..]))
        });
        let (inside, after) = braces.unwrap_or_else(|| {
            let end = rest.find(|c| !is_name(c)).unwrap_or(rest.len());
            rest.split_at(end)
        });
        rest = after;
        // The name of a question can contain `-` and `.`.
        if let Some(value) = values.get(inside) {
            output.push_str(value);
            continue;
        }
        let (name, operator) = inside.split_at(inside.find(|c| !is_name(c)).unwrap_or(inside.len()));
        let default = operator.strip_prefix(":-").or(operator.strip_prefix('-'));
        // `${NAME-word}` keeps an empty value, `${NAME:-word}` does not.
        let keeps = operator.starts_with('-');
        match (values.get(name), default) {
            (Some(value), _) if keeps || !value.is_empty() => output.push_str(value),
            (_, Some(word)) => output.push_str(&resolved(word, values)),
            (Some(_), None) => {}
            // Names that shells set have a prefix in the result.
            (None, None) if !name.is_empty() => {
                output.push_str(&format!("<{}>", name.trim_prefix("STACK_")));
            }
            (None, None) => output.push('$'),
        }
    }
    output + rest
}
