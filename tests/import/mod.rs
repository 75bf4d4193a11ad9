//! Tests `hoist import`. Each file in `cases/` is one test. It also loads the resulting Compose
//! file and compares the typed project.
//!
//! `README.md` describes the format of the cases. With `REWRITE_CASES=1`, the test writes the
//! results into the cases instead.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hoist_compose::Diagnostic;
use hoist_compose::source::Source;
use hoist_compose::tree::Node;
use hoist_import::{Imported, InputKind};
use hoist_test_support::sections;

mod comparison;
mod planned;
mod typed;

use comparison::VariableValues;

type ExpectedSections = Result<(), Box<dyn std::error::Error>>;

/// Sections with expected results. All sections that are neither these nor settings are input
/// files.
const OUTCOMES: [&str; 4] = ["written", "warned", "loaded", "refused"];
const SETTINGS: [&str; 3] = ["from", "environment", "answers"];

/// Imports the input files of a case.
fn imported(sections: &[(&str, String)]) -> Result<Imported, Vec<Diagnostic>> {
    let find = |name: &str| body(sections, name);
    let read = |path: &Path| {
        let path = path.trim_prefix("/srv/imported");
        let body = find(&format!("files/{}", path.display()));
        body.map(|body| body.as_bytes().to_vec())
            .ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
    };
    hoist_import::import(&hoist_import::ImportRequest {
        files: inputs(sections)
            .map(|(name, body)| (PathBuf::from(name), body.to_owned()))
            .collect(),
        from: find("from").map(|from| {
            if from.trim() == "heat" {
                InputKind::Heat
            } else {
                InputKind::Rancher
            }
        }),
        directory: PathBuf::from("/srv/imported"),
        read: &read,
        answers: find("answers").map(|text| (PathBuf::from("answers"), text.to_owned())),
    })
}

fn body<'s>(sections: &'s [(&str, String)], name: &str) -> Option<&'s str> {
    let found = sections.iter().find(|(known, _)| *known == name);
    found.map(|(_, body)| body.as_str())
}

/// Returns the names and texts of the input files. `get_file` reads the sections below `files/`.
fn inputs<'s>(sections: &'s [(&str, String)]) -> impl Iterator<Item = (&'s str, &'s str)> {
    let others = |name: &str| OUTCOMES.contains(&name) || SETTINGS.contains(&name) || name.starts_with("files/");
    let inputs = sections.iter().filter(move |(name, _)| !others(name));
    inputs.map(|(name, body)| (*name, body.as_str()))
}

pub fn source_values_are_in_result_or_warnings(path: &Path, text: String) -> ExpectedSections {
    let (_, sections) = sections(&text);
    // The cases contain the expected errors of inputs that the importer refuses.
    let Ok(imported) = imported(&sections) else {
        return Ok(());
    };
    let parse = |name: &str, text: &str| {
        let source = Arc::new(Source::new(name, text));
        let parsed = hoist_compose::parse::parse_foreign(&source);
        parsed.map(|parsed| parsed.documents).map_err(|found| found.message)
    };
    let sources = imported.sources;
    let answers = body(&sections, "answers").unwrap_or_default();
    let answers = answers.lines().filter_map(|line| line.split_once(['=', ':']));
    let answers = answers.map(|(name, value)| {
        (
            name.trim().to_owned(),
            value.trim().trim_matches(['"', '\'']).to_owned(),
        )
    });
    let result = parse("result", &imported.text)?.remove(0);
    let has_services = result
        .get("services")
        .and_then(Node::as_map)
        .is_some_and(|all| !all.is_empty());
    let nothing = parse("nothing", "services: {}")?.remove(0);
    if has_services && comparison::differences(&sources, nothing, &[], VariableValues::new()).is_empty() {
        return Err(format!("{}: the comparison does not notice an empty result", path.display()).into());
    }
    let found = comparison::differences(&sources, result, &imported.warnings, answers.collect());
    match found.is_empty() {
        true => Ok(()),
        false => Err(format!("{}:\n{}\n{}", path.display(), found.join("\n"), imported.text).into()),
    }
}

pub fn import_matches_expected_output(path: &Path, text: String) -> ExpectedSections {
    let (comment, sections) = sections(&text);
    let find = |name: &str| body(&sections, name);
    let outcome = match imported(&sections) {
        Ok(imported) => vec![
            ("warned", lines(&imported.warnings)),
            (
                "loaded",
                loaded(&imported.text, find("environment").unwrap_or_default())?,
            ),
            ("written", imported.text),
        ],
        Err(errors) => vec![("refused", lines(&errors))],
    };
    if std::env::var_os("REWRITE_CASES").is_some() {
        let kept = sections.iter().filter(|(name, _)| !OUTCOMES.contains(name));
        let kept = kept.map(|(name, body)| (*name, body.as_str()));
        let generated = outcome.iter().map(|(name, body)| (*name, body.as_str()));
        let parts = kept.chain(generated).filter(|(_, body)| !body.is_empty());
        let text: String = parts.map(|(name, body)| format!("-- {name} --\n{body}")).collect();
        std::fs::write(path, format!("{comment}{text}"))?;
        return Ok(());
    }
    for name in OUTCOMES {
        let expected = find(name).unwrap_or_default();
        let got = outcome
            .iter()
            .find(|(known, _)| *known == name)
            .map_or("", |(_, body)| body);
        if got != expected {
            return Err(format!("{}: `{name}` is\n{got}\nand should be\n{expected}", path.display()).into());
        }
    }
    Ok(())
}

/// Loads a Compose file with these variables and returns the typed project as text.
fn loaded(text: &str, environment: &str) -> Result<String, Box<dyn std::error::Error>> {
    let pairs = environment.lines().filter_map(|line| line.split_once('='));
    let read = |_: &Path| Ok(Vec::new());
    let request = hoist_compose::LoadRequest {
        files: vec![(PathBuf::from("compose.yaml"), text.to_owned())],
        directory: PathBuf::from("/srv/imported"),
        environment: pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect::<BTreeMap<_, _>>(),
        ..request(&read)
    };
    match hoist_compose::load(&request) {
        Ok(loaded) => match planned::refusals(&loaded).join("\n") {
            refusals if refusals.is_empty() => Ok(typed::lines(&loaded.project)),
            refusals => Err(format!("`plan` refuses the output: {refusals}").into()),
        },
        Err(found) => Err(format!("the output does not load: {}\n{text}", lines(&found)).into()),
    }
}

fn request<'a>(read: &'a hoist_compose::load::FileReader<'a>) -> hoist_compose::LoadRequest<'a> {
    hoist_compose::LoadRequest {
        files: Vec::new(),
        directory: PathBuf::new(),
        name: None,
        environment: BTreeMap::new(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: hoist_compose::Stages::default(),
        read,
    }
}

/// Formats messages as `FILE:LINE:COLUMN message [hint]`, one per line.
fn lines(found: &[Diagnostic]) -> String {
    let line = |found: &Diagnostic| {
        let place = found.place.as_ref().map_or_else(|| "-".to_owned(), ToString::to_string);
        let hint = found.hint.as_ref().map(|hint| format!(" [{hint}]")).unwrap_or_default();
        format!("{place} {}{hint}\n", found.message)
    };
    found.iter().map(line).collect()
}
