//! Translates a Heat template or a Rancher stack to a Compose file.
//!
//! Values without an equivalent in Compose or in Hoist's extensions become comments in the output,
//! and most of them also warnings. Each translation step takes the properties that it handles. All
//! other properties are reported. The module reads further files only with the reader of the
//! caller, and uses no network, clock or terminal.

#![deny(missing_docs)]

mod check;
mod conversion;
mod heat;
mod input;
mod links;
mod print;
mod rancher;
mod recognise;
mod template;
mod variables;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use hoist_compose::load::FileReader;
use hoist_compose::nearest;
use hoist_compose::source::{Diagnostic, Place};
use hoist_compose::tree::Node;

use check::Fault;
use conversion::Conversion;
use input::Input;
pub use input::files_for;
pub use recognise::Kind;

/// Input of an import.
pub struct Request<'a> {
    /// Name and text of each file. Messages and the first line of the output show the name.
    pub files: Vec<(PathBuf, String)>,
    /// Kind of the files. `None` detects it from their content.
    pub from: Option<Kind>,
    /// Directory of the first file, as an absolute path.
    pub directory: PathBuf,
    /// Reads the files that the input refers to. Paths are absolute or relative to that directory.
    pub read: &'a FileReader<'a>,
    /// Name and text of a file with answers to the questions of a Rancher catalogue. Without it,
    /// the defaults of the questions apply.
    pub answers: Option<(PathBuf, String)>,
}

/// A Compose file with the warnings about it.
#[derive(Debug)]
pub struct Imported {
    /// Text of the Compose file, with a comment for each value without an equivalent.
    pub text: String,
    /// Warnings only, mostly about values without an equivalent.
    pub warnings: Vec<Diagnostic>,
    /// The input files as YAML documents, after templates are rendered and before any translation.
    pub sources: Vec<Node>,
}

/// Translates the files to one Compose file.
///
/// # Errors
///
/// Returns all errors of the input: invalid YAML, an invalid template, a reference to a missing
/// resource, a dependency cycle. If there are none, returns the errors from loading the output.
pub fn import(request: &Request<'_>) -> Result<Imported, Vec<Diagnostic>> {
    let mut conversion = Conversion::default();
    let Input { documents, rendered } = input::read(request, &mut conversion)?;
    let kind = match request.from {
        Some(kind) => kind,
        None => recognise::kind(&documents).map_err(|found| vec![*found])?,
    };
    let names: Vec<String> = request.files.iter().map(|(name, _)| file_name(name)).collect();
    conversion
        .head
        .push(format!("Made by `hoist import` from {}.", names.join(" and ")));
    match kind {
        Kind::Heat if request.answers.is_some() => {
            let message = "`--answers` is for Rancher stacks, and this is a Heat template";
            let hint = "import the template together with its environment file";
            conversion.errors.push(Diagnostic::error(message, None).hint(hint));
        }
        Kind::Heat => heat::translate(&documents, request.read, &mut conversion),
        Kind::Rancher => rancher::translate(&documents, request.answers.as_ref(), &rendered, &mut conversion),
    }
    if !conversion.errors.is_empty() {
        return Err(conversion.errors);
    }
    let print = |conversion: &Conversion| {
        print::yaml(conversion).map_err(|error| vec![Diagnostic::error(error.to_string(), None)])
    };
    let mut text = print(&conversion)?;
    // A value that is left out can cause new errors, for example in `depends_on`.
    for round in 0.. {
        let faults = output(&text, request).faults(&documents);
        if faults.is_empty() {
            break;
        }
        if round == ROUNDS || faults.iter().any(|fault| fault.value.is_none()) {
            return Err(faults.into_iter().map(refused).collect());
        }
        leave_out(faults, &documents[0].place, &mut conversion);
        text = print(&conversion)?;
    }
    conversion
        .warnings
        .extend(output(&text, request).undeployable(&documents));
    let needed = output(&text, request).needed_variables();
    if !needed.is_empty() {
        for document in &documents {
            warn_of_needed(document, &needed, &text, &mut conversion);
        }
        conversion.needed = needed;
        text = print(&conversion)?;
    }
    Ok(Imported {
        text,
        warnings: conversion.warnings,
        sources: documents,
    })
}

/// Maximum number of times that the output is checked after values were left out.
const ROUNDS: usize = 10;

fn output<'o>(text: &'o str, request: &'o Request<'_>) -> check::Output<'o> {
    check::Output {
        text,
        directory: &request.directory,
        read: request.read,
    }
}

fn refused(fault: Fault) -> Diagnostic {
    let message = format!("the resulting Compose file is not valid: {}", fault.found.message);
    Diagnostic { message, ..fault.found }
}

/// Replaces the values that Hoist refuses by comments.
fn leave_out(faults: Vec<Fault>, whole: &Place, conversion: &mut Conversion) {
    let mut invalid = Vec::new();
    for Fault { found, value } in faults {
        let Some(value) = value else { continue };
        let (key, parent) = value.at.split_last().expect("the path has a section and a name");
        let hint = found.hint.map(|hint| format!("; {hint}")).unwrap_or_default();
        let what = match parent {
            [_, owner, ..] => format!("{key} of {owner}"),
            _ => key.clone(),
        };
        let place = found.place.as_ref().unwrap_or(whole);
        let set = value
            .variable
            .as_ref()
            .map(|name| format!("; set `{name}` instead"))
            .unwrap_or_default();
        let why = format!("{}{hint}{set}", found.message);
        if !(key == "depends_on" && conversion.has_reported(&value.shown)) {
            conversion.not_converted_value(parent.to_vec(), &what, Some(&value.shown), &why, place);
        }
        if parent == ["services"] {
            conversion.report_references(key);
        }
        invalid.push(value);
    }
    // The last items of a list go first, so the indexes of the others stay valid.
    invalid.sort();
    invalid.dedup();
    invalid.reverse();
    conversion.invalid.extend(invalid);
}

/// Warns where the input uses a variable that may be empty there, but must be set in the output.
fn warn_of_needed(node: &Node, needed: &BTreeSet<String>, output: &str, conversion: &mut Conversion) {
    let entries = node.as_map().into_iter().flatten().map(|(_, entry)| &entry.value);
    for inner in entries.chain(node.as_list().unwrap_or_default()) {
        warn_of_needed(inner, needed, output, conversion);
    }
    for name in hoist_compose::variables::of(&node.as_text().into()).into_keys() {
        if needed.contains(&name) && output.contains(&format!("${{{name}:-}}")) {
            let message = format!("the answer to `{name}` is empty, but the output does not load without a value");
            let hint = format!("set `{name}`, or remove the settings that use it");
            conversion
                .warnings
                .push(Diagnostic::warning(message, Some(node.place.clone())).hint(hint));
        }
    }
}

fn file_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or(path.as_os_str());
    name.to_string_lossy().into_owned()
}

/// Returns the hint for a misspelled name: the most similar known name.
fn did_you_mean<'n>(typed: &str, names: impl IntoIterator<Item = &'n str>) -> Option<String> {
    nearest::nearest(typed, names).map(|name| format!("did you mean `{name}`?"))
}

#[cfg(test)]
mod tests;
