//! Loads the output before the user gets it, and finds the values that Hoist refuses.
//!
//! The module does not depend on the input format. It finds the location in the input by the keys
//! of the path and by the text of the value.

mod on_pools;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::conversion::OutputPath;
use hoist_compose::load::{self, FileReader, Stages};
use hoist_compose::print::as_portable_yaml;
use hoist_compose::source::{Diagnostic, Place, Source};
use hoist_compose::tree::{Node, Value};
use hoist_compose::{parse, variables};

/// Test values for variables that have none. The first one is valid as a text and as a number.
const TEST_VALUES: [&str; 12] = [
    "1",
    "2222",
    "true",
    "1s",
    "/a",
    "a=b",
    "192.0.2.1",
    "192.0.2.0/24",
    "a:192.0.2.1",
    "tcp",
    "always",
    "affinity",
];
const NAME: &str = "the output";

/// Sections from which invalid values can be removed.
const OPTIONAL: [&str; 4] = ["services", "volumes", "networks", "secrets"];
/// Sections that need all of their settings, so that a variable replaces an invalid one.
const HOSTS: [&str; 2] = ["x-hosts", "x-openstack"];

/// An error in the output.
pub(crate) struct OutputError {
    /// The error, with its location in the input.
    pub found: Diagnostic,
    /// The invalid value, if Hoist can remove or replace it.
    pub value: Option<Invalid>,
}

/// A value of the output that Hoist refuses.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Invalid {
    pub at: OutputPath,
    /// Index of the invalid item, if the path leads to a list.
    pub item: Option<usize>,
    /// Text of the value for a comment.
    pub shown: String,
    /// The variable that replaces the value. Without one, the value is removed.
    pub variable: Option<String>,
}

/// The output to check, and a reader for the files that it refers to.
pub(crate) struct OutputCheck<'o> {
    pub text: &'o str,
    /// Directory of the input, as an absolute path.
    pub directory: &'o Path,
    pub read: &'o FileReader<'o>,
}

impl OutputCheck<'_> {
    /// Loads the output and returns the errors, in the order of the input.
    pub(crate) fn faults(&self, inputs: &[Node]) -> Vec<OutputError> {
        let output = match self.tree() {
            Ok(output) => output,
            Err(found) => {
                let found = moved(*found, None, inputs);
                return vec![OutputError { found, value: None }];
            }
        };
        let mut faults: Vec<OutputError> = Vec::new();
        let path_of = |found: &Diagnostic| found.place.as_ref().map(|place| KeyPath::to(&output, place.start));
        let (environment, mut errors) = self.load_with_test_values(&output);
        // The user chooses the value of a variable, so an error about the test value does not count.
        errors.retain(|found| !path_of(found).is_some_and(|path| path.ends_at_a_variable()));
        if errors.is_empty()
            && let Ok(loaded) = self.loaded(environment)
        {
            errors = on_pools::errors(&loaded.project, &output);
        }
        for found in errors {
            let path = path_of(&found);
            let found = moved(found, path.as_ref(), inputs);
            if !faults.iter().any(|fault| fault.found == found) {
                let value = path.as_ref().and_then(|path| path.invalid(&output));
                faults.push(OutputError { found, value });
            }
        }
        faults.sort_by_key(|fault| fault.found.place.as_ref().map(|place| place.start));
        faults
    }

    /// Returns the variables without which the output does not load.
    pub(crate) fn needed_variables(&self) -> BTreeSet<String> {
        let Ok(output) = self.tree() else {
            return BTreeSet::new();
        };
        let (mut environment, usual) = self.load_with_test_values(&output);
        for (name, value) in environment.clone() {
            environment.remove(&name);
            let found = self.load(environment.clone());
            if found.iter().any(|found| !usual.contains(found)) {
                environment.insert(name, value);
            }
        }
        environment.into_keys().collect()
    }

    /// Returns valid test values for the variables, and the errors that remain with them. An
    /// invalid test value would hide the errors that the loader finds in its later stages.
    fn load_with_test_values(&self, output: &Node) -> (BTreeMap<String, String>, Vec<Diagnostic>) {
        let node_of = |found: &Diagnostic| Some(KeyPath::to(output, found.place.as_ref()?.start).node);
        let mut environment = unset(output);
        let mut errors = self.load(environment.clone());
        let (mut tried, mut solved) = (BTreeSet::new(), BTreeSet::new());
        while let Some(node) = errors
            .iter()
            .filter_map(node_of)
            .find(|node| node.as_text().is_some() && tried.insert(node.place.start))
        {
            let names = unset(node);
            let mut candidates = names.keys().flat_map(|name| TEST_VALUES.map(|value| (name, value)));
            let better = candidates.find_map(|(name, value)| {
                let mut environment = environment.clone();
                environment.insert(name.clone(), value.to_owned());
                let errors = self.load(environment.clone());
                let mut starts = errors.iter().filter_map(node_of).map(|node| node.place.start);
                let fails = starts.any(|start| start == node.place.start || solved.contains(&start));
                (!fails).then_some((environment, errors))
            });
            if let Some(better) = better {
                (environment, errors) = better;
                solved.insert(node.place.start);
            }
        }
        (environment, errors)
    }

    fn tree(&self) -> Result<Node, Box<Diagnostic>> {
        let source = Arc::new(Source::new(NAME, self.text));
        parse::parse(&source).map(|mut documents| documents.remove(0))
    }

    /// Returns what keeps the output from being loaded or deployed.
    fn load(&self, environment: BTreeMap<String, String>) -> Vec<Diagnostic> {
        self.loaded(environment)
            .map_or_else(|errors| errors, |loaded| loaded.refused)
    }

    fn loaded(&self, environment: BTreeMap<String, String>) -> Result<load::Loaded, Vec<Diagnostic>> {
        let request = load::LoadRequest {
            files: vec![(PathBuf::from(NAME), self.text.to_owned())],
            directory: self.directory.to_owned(),
            name: Some("imported".to_owned()),
            environment,
            profiles: vec!["*".to_owned()],
            services: Vec::new(),
            stages: Stages::default(),
            read: self.read,
        };
        load::load(&request)
    }
}

/// Returns all variables without a default, each with a test value.
fn unset(node: &Node) -> BTreeMap<String, String> {
    let all = variables::of(&node.to_json()).into_values();
    all.filter(|variable| variable.default.is_empty() && variable.alternate.is_empty())
        .map(|variable| (variable.name, TEST_VALUES[0].to_owned()))
        .collect()
}

/// Returns the error with the location in the input that its value comes from.
fn moved(mut found: Diagnostic, path: Option<&KeyPath<'_>>, inputs: &[Node]) -> Diagnostic {
    found.place = path.and_then(|path| path.origin(inputs));
    found.place = found.place.or_else(|| inputs.first().map(|input| input.place.clone()));
    if path.is_some_and(|path| path.keys.last() == Some(&"env_file")) {
        found.hint = Some("create the file, or remove it from `env_file`".to_owned());
    }
    found.label = None;
    found.trail = Vec::new();
    found
}

/// Path to a location in the output.
struct KeyPath<'o> {
    keys: Vec<&'o str>,
    node: &'o Node,
    /// The number of keys before the first list on the path, and the index in this list.
    list: Option<(usize, usize)>,
}

impl<'o> KeyPath<'o> {
    /// Finds the keys before this byte offset, and the innermost node that contains it.
    fn to(root: &'o Node, byte: usize) -> Self {
        let mut path = KeyPath {
            keys: Vec::new(),
            node: root,
            list: None,
        };
        loop {
            path.node = match &path.node.value {
                Value::Map(mapping) => {
                    let before = mapping.iter().rev().find(|(_, entry)| entry.key.start <= byte);
                    let Some((key, entry)) = before else { return path };
                    path.keys.push(key);
                    &entry.value
                }
                Value::List(list) => match list.iter().rposition(|item| item.place.start <= byte) {
                    Some(index) => {
                        path.list.get_or_insert((path.keys.len(), index));
                        &list[index]
                    }
                    None => return path,
                },
                _ => return path,
            };
        }
    }

    /// Returns the value to leave out: the item of a list, or else the innermost value.
    fn invalid(&self, root: &Node) -> Option<Invalid> {
        // The words of a command belong together.
        let is_command = |length: usize| matches!(self.keys[length - 1], "test" | "command" | "entrypoint");
        let (length, item) = match self.list {
            Some((length, _)) if is_command(length) => (length, None),
            Some((length, item)) => (length, Some(item)),
            None => (self.keys.len(), None),
        };
        let keys = self
            .keys
            .get(..length)
            .filter(|keys| keys.len() > 1 && (OPTIONAL.contains(&keys[0]) || HOSTS.contains(&keys[0])))?;
        let node = keys.iter().try_fold(root, |node, key| node.get(key))?;
        let node = item.map_or(Some(node), |item| node.as_list()?.get(item))?;
        let mut variable = None;
        if HOSTS.contains(&keys[0]) {
            node.scalar_text()?;
            let number = item.map(|item| format!("_{}", item + 1)).unwrap_or_default();
            variable = Some(
                format!("HOSTS_{}{number}", keys[1..].join("_"))
                    .to_uppercase()
                    .replace(|c: char| !c.is_ascii_alphanumeric(), "_"),
            );
        }
        Some(Invalid {
            variable,
            at: keys.iter().map(|key| (*key).to_owned()).collect(),
            item,
            shown: node.scalar_text().unwrap_or_else(|| as_portable_yaml(&node.to_json())),
        })
    }

    /// Returns whether other values than the test values can make the value valid: it is only a
    /// variable, or it has several.
    fn ends_at_a_variable(&self) -> bool {
        let Some(text) = self.node.as_text() else { return false };
        let names = unset(self.node);
        let is_whole = text.starts_with('$') && crate::variables::length(text) == text.len();
        // A malformed expression has no name.
        !names.contains_key("") && (names.len() > 1 || (names.len() == 1 && is_whole))
    }

    /// Returns the location in the input that has most keys in common with this path. If several
    /// have the same number, the text decides.
    fn origin(&self, inputs: &[Node]) -> Option<Place> {
        let mut best = (0, None);
        let text = self.node.scalar_text().unwrap_or_default().replace("$$", "$");
        for input in inputs {
            nearest(input, &input.place, &self.keys, 0, &text, &mut best);
        }
        best.1
    }
}

fn nearest(node: &Node, place: &Place, keys: &[&str], score: usize, text: &str, best: &mut (usize, Option<Place>)) {
    let text_score = match node.scalar_text() {
        Some(own) if own == text && !text.is_empty() => 2,
        Some(own) if own.len() > 2 && text.contains(&own) => 1,
        _ => 0,
    };
    // The text alone is not sufficient, because the same word can occur anywhere.
    let own = if score > 0 { 4 * score + text_score } else { 0 };
    if own > best.0 {
        *best = (own, Some(place.clone()));
    }
    match &node.value {
        Value::Map(mapping) => {
            for (key, entry) in mapping.iter() {
                let place = match entry.value.value {
                    Value::Map(_) | Value::List(_) | Value::Null => &entry.key,
                    _ => &entry.value.place,
                };
                match keys.iter().position(|other| is_same(key, other)) {
                    Some(at) => nearest(&entry.value, place, &keys[at + 1..], score + 1, text, best),
                    None => nearest(&entry.value, place, keys, score, text, best),
                }
            }
        }
        Value::List(list) => {
            for item in list {
                nearest(item, &item.place, keys, score, text, best);
            }
        }
        _ => {}
    }
}

/// Compares names without case and punctuation. Names of groups and services derive from resource
/// names, so `Web_Server` equals `web-server`.
fn is_same(one: &str, other: &str) -> bool {
    let letters = |text: &str| -> String { text.chars().filter(|c| c.is_alphanumeric()).collect() };
    one == other || letters(one).eq_ignore_ascii_case(&letters(other))
}
