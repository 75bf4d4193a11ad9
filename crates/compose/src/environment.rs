//! Resolves `env_file`, `label_file` and variables without a value into `environment` and `labels`.
//!
//! Messages never contain the value of a variable.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use super::dotenv::{self, Lookup, Variables};
use super::findings::Findings;
use super::limits;
use super::model::{Encrypted, InheritedVariable};
use super::overlay::Derivation;
use super::request::FileReader;
use super::tree::{Mapping, Node, Put, Value};

/// The sources of variables and files.
struct EnvironmentSources<'a> {
    variables: &'a BTreeMap<String, String>,
    read: &'a FileReader<'a>,
    /// What `--env` adds.
    derivation: Option<&'a Derivation<'a>>,
}

/// Resolves `env_file` and `environment` of every service. Reports errors only for required services. Returns the
/// variables that an environment gets from the `env_file`s of the project.
pub(crate) fn resolve(
    project: &mut Node,
    variables: &BTreeMap<String, String>,
    derivation: Option<&Derivation<'_>>,
    read: &FileReader<'_>,
    is_required: impl Fn(&str) -> bool,
    findings: &mut Findings,
) -> Vec<InheritedVariable> {
    let sources = EnvironmentSources {
        variables,
        read,
        derivation,
    };
    let mut inherited = Vec::new();
    for (name, entry) in project.entries_mut("services") {
        match entry.value.as_map_mut() {
            Some(service) if is_required(name) => inherited.extend(sources.environment(name, service, findings)),
            Some(service) => inherited.extend(sources.environment(name, service, &mut Findings::default())),
            None => {}
        }
    }
    inherited
}

/// Resolves `label_file` of every service.
pub fn resolve_labels(project: &mut Node, read: &FileReader<'_>, findings: &mut Findings) {
    let variables = &BTreeMap::new();
    let sources = EnvironmentSources {
        variables,
        read,
        derivation: None,
    };
    for service in services(project) {
        sources.labels(service, findings);
    }
}

/// Sets variables without a value in `environment` and in build arguments from `variables`. Removes
/// build arguments that have no value.
///
/// Build arguments can still be a list here, because this step runs before the `values` stage.
pub fn fill_unset(project: &mut Node, variables: &BTreeMap<String, String>) {
    for service in services(project) {
        if let Some(own) = service
            .get_mut("environment")
            .and_then(|entry| entry.value.as_map_mut())
        {
            fill(own, variables);
        }
        let build = service.get_mut("build").and_then(|entry| entry.value.get_mut("args"));
        match build.map(|arguments| &mut arguments.value) {
            Some(Value::Map(arguments)) => {
                fill(arguments, variables);
                arguments.retain(|_, entry| !entry.value.is_null());
            }
            Some(Value::List(arguments)) => arguments.retain_mut(|argument| has_value(argument, variables)),
            _ => {}
        }
    }
}

/// Adds the value to a build argument that is only a name. Returns `false` if there is no value.
fn has_value(argument: &mut Node, variables: &BTreeMap<String, String>) -> bool {
    let Some(name) = argument.as_text().filter(|text| !text.contains('=')) else {
        return true;
    };
    let Some(value) = variables.get(name) else { return false };
    argument.value = Value::Text(format!("{name}={value}"));
    true
}

fn services(project: &mut Node) -> impl Iterator<Item = &mut Mapping> {
    project.values_mut("services").filter_map(Node::as_map_mut)
}

fn fill(mapping: &mut Mapping, variables: &BTreeMap<String, String>) {
    for (name, entry) in mapping.iter_mut() {
        if entry.value.is_null()
            && let Some(value) = variables.get(name)
        {
            entry.value.value = Value::Text(value.clone());
        }
    }
}

impl EnvironmentSources<'_> {
    /// Merges `env_file` into `environment`. Values of the service take precedence over its files,
    /// and later files over earlier ones. Returns the variables that an environment inherits.
    fn environment(&self, name: &str, service: &mut Mapping, findings: &mut Findings) -> Vec<InheritedVariable> {
        let files = service.shift_remove("env_file");
        let mut own = service
            .get("environment")
            .and_then(|entry| entry.value.as_map())
            .cloned()
            .unwrap_or_default();
        fill(&mut own, self.variables);
        let mut known = Variables::new();
        let values = own
            .iter()
            .filter_map(|(name, entry)| Some((name.clone(), entry.value.scalar_text()?)));
        known.extend(values);
        let previous = known.clone();
        let lookup = |name: &str| {
            let outside = self.variables.get(name);
            outside.or_else(|| previous.get(name)).cloned()
        };
        let mut merged = Mapping::default();
        let mut inherited: Vec<InheritedVariable> = Vec::new();
        for entry in files.iter().flat_map(|files| files.value.as_list().unwrap_or_default()) {
            let Some(path) = entry.get("path") else { continue };
            let required = entry.get("required").is_none_or(Node::is_true);
            let format = entry.get("format").filter(|format| format.as_text() != Some(""));
            let raw = format.and_then(Node::as_text) == Some("raw");
            if let Some(format) = format
                && !raw
            {
                let hint = "remove `format` to use the syntax of `.env` files";
                findings.error_hint(
                    "the only supported `format` of environment files is `raw`",
                    &format.place,
                    hint,
                );
                continue;
            }
            let hint = "set `required: false` if the file is optional";
            let sibling = self.sibling(path, findings);
            // Those who deploy only the environment need not have the file of production.
            let hint = (required && sibling.is_none()).then_some(hint);
            if let Some(text) = self.text(path, "environment file", hint, findings) {
                let newer = sibling.as_ref().map(|(_, own)| dotenv::overrides(&text, own, &lookup));
                let lookup = |name: &str| lookup(name).or_else(|| newer.as_ref()?.get(name).cloned());
                self.merge(path, &text, raw, &lookup, &mut known, &mut merged, findings);
                self.track_inherited(name, path, &text, &known, &mut inherited);
            }
            if let Some((path, text)) = &sibling {
                self.merge(path, text, raw, &lookup, &mut known, &mut merged, findings);
                self.track_inherited(name, path, text, &known, &mut inherited);
            }
        }
        inherited.retain(|variable| !own.contains_key(&variable.name));
        if merged.is_empty() && !service.contains_key("environment") {
            return inherited;
        }
        let place = merged.values().next().map(|entry| entry.value.place.clone());
        let place = service
            .get("environment")
            .map(|entry| entry.value.place.clone())
            .or(place);
        merged.extend(own);
        if let Some(place) = place {
            service.put("environment", Node::new(Value::map(merged), place));
        }
        inherited
    }

    /// Updates the variables that a service inherits after one more of its files has been merged into `values`.
    fn track_inherited(
        &self,
        service: &str,
        path: &Node,
        text: &str,
        values: &Variables,
        inherited: &mut Vec<InheritedVariable>,
    ) {
        let (Some(derivation), Some(file)) = (self.derivation, path.as_text().map(Path::new)) else {
            return;
        };
        let named = dotenv::overrides("", text, &|name| self.variables.get(name).cloned());
        // An encrypted file that hides its names may set any of them.
        inherited.retain(|variable| !named.contains_key(&variable.name) && !named.contains_key(Encrypted::ALL));
        for name in derivation.inherited_from(file, text, values) {
            inherited.push(InheritedVariable {
                value: values[&name].clone(),
                file: file.to_owned(),
                attribute: format!("services.{service}.environment.{name}"),
                name,
            });
        }
    }

    /// Returns the path and the text of the version of a file for `--env`.
    fn sibling(&self, path: &Node, findings: &mut Findings) -> Option<(Node, String)> {
        let mut all = crate::overlay::siblings(Path::new(path.as_text()?), self.derivation?.family()).into_iter();
        all.find_map(|name| {
            let own = Node::text(name.display().to_string(), &path.place);
            self.text(&own, "environment file", None, findings)
                .map(|text| (own, text))
        })
    }

    /// Merges `label_file` into `labels`. Interpolation in label files sees only labels of these
    /// files.
    fn labels(&self, service: &mut Mapping, findings: &mut Findings) {
        let Some(files) = service.shift_remove("label_file") else {
            return;
        };
        let mut known = Variables::new();
        let mut merged = Mapping::default();
        for path in files.value.as_list().unwrap_or_default() {
            let Some(text) = self.text(
                path,
                "label file",
                Some("use a path relative to the project directory"),
                findings,
            ) else {
                continue;
            };
            self.merge(path, &text, false, &|_| None, &mut known, &mut merged, findings);
        }
        let own = service.get("labels").and_then(|entry| entry.value.as_map()).cloned();
        merged.extend(own.unwrap_or_default());
        if !merged.is_empty() {
            service.put("labels", Node::new(Value::map(merged), files.value.place.clone()));
        }
    }

    /// Returns the text of a file, or `None` if it cannot be read. Missing files are an error only
    /// if there is a `hint`; optional files have none.
    fn text(&self, path: &Node, what: &str, hint: Option<&str>, findings: &mut Findings) -> Option<String> {
        let name = path.as_text().filter(|_| !findings.is_too_large)?;
        match (self.read)(Path::new(name)) {
            Ok(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
            Err(error) if error.kind() == ErrorKind::NotFound && hint.is_none() => None,
            Err(error) => {
                let message = match error.kind() {
                    ErrorKind::NotFound => format!("the {what} `{name}` does not exist"),
                    _ => format!("cannot read the {what} `{name}`: {error}"),
                };
                findings.error_optional_hint(message, &path.place, hint.map(str::to_owned));
                None
            }
        }
    }

    /// Adds the variables of a file. Their position is that of the attribute that names the file.
    #[expect(clippy::too_many_arguments, reason = "the files of a service share this state")]
    fn merge(
        &self,
        path: &Node,
        text: &str,
        raw: bool,
        lookup: &Lookup<'_>,
        known: &mut Variables,
        merged: &mut Mapping,
        findings: &mut Findings,
    ) {
        let name = path.as_text().unwrap_or_default();
        if !limits::count_bytes(
            text.len() + limits::VALUE_BYTES * text.lines().count(),
            &path.place,
            findings,
        ) {
            return;
        }
        let mut found = known.clone();
        let parsed = match raw && !dotenv::is_literal(text) {
            true => dotenv::parse_raw(name, text, lookup, &mut found)
                .map(|()| Vec::from_iter(dotenv::lone_return(name, text))),
            false => dotenv::parse_with_warnings(name, text, lookup, &mut found),
        };
        match parsed {
            Ok(warnings) => {
                warnings.into_iter().for_each(|warning| findings.push(warning));
                for (variable, value) in &found {
                    if known.get(variable) != Some(value) || !merged.contains_key(variable) {
                        merged.put(variable, Node::text(value.clone(), &path.place));
                    }
                }
                *known = found;
            }
            Err(_) if text.contains(char::REPLACEMENT_CHARACTER) => {
                findings.error(format!("`{name}` is not a text file"), &path.place);
            }
            Err(mut found) => {
                found.trail.push(("referenced here".to_owned(), path.place.clone()));
                findings.push(*found);
            }
        }
    }
}
