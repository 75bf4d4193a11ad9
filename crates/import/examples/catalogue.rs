//! Imports all Rancher stacks and Heat templates below a folder, loads each result, and compares it
//! with its source. `make check-catalogue FOLDER=…` runs it; see `tests/import/README.md`.

#![expect(clippy::print_stdout, reason = "the report is the result of this program")]

#[path = "../../../tests/import/comparison/mod.rs"]
mod comparison;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::{fs, io};

use hoist_compose::source::Source;
use hoist_compose::tree::Node;
use hoist_compose::{Diagnostic, parse, variables};

/// Values that the program tries for a variable that must be set.
const VALUES: [&str; 10] = [
    "1",
    "true",
    "10.0.0.0/24",
    "10.0.0.1",
    "/data",
    "a=b",
    "tcp",
    "always",
    "affinity",
    "a:10.0.0.1",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ImportOutcome {
    Matches,
    InvalidYaml,
    Refused,
    DoesNotLoad,
    Differs,
}

impl ImportOutcome {
    fn text(self) -> &'static str {
        match self {
            ImportOutcome::Matches => "loads and matches its source",
            ImportOutcome::InvalidYaml => "not valid YAML",
            ImportOutcome::Refused => "refused by import",
            ImportOutcome::DoesNotLoad => "FAILED, the result does not load",
            ImportOutcome::Differs => "FAILED, the result differs without a warning",
        }
    }
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let folder = std::env::args_os().nth(1).ok_or("usage: catalogue FOLDER")?;
    let mut inputs = Vec::new();
    find(&fs::canonicalize(folder)?, &mut inputs)?;
    if inputs.is_empty() {
        return Err("the folder has no stacks and no templates".into());
    }
    let mut counts = BTreeMap::new();
    for (kind, files) in inputs {
        let (outcome, reasons) = check(&files)?;
        *counts.entry((kind, outcome)).or_insert(0) += 1;
        if outcome != ImportOutcome::Matches {
            println!(
                "{} ({kind}): {}\n  {}",
                files[0].display(),
                outcome.text(),
                reasons.join("\n  ")
            );
        }
    }
    for ((kind, outcome), count) in &counts {
        println!("{count:6} {kind}: {}", outcome.text());
    }
    let failed = counts
        .keys()
        .any(|(_, outcome)| matches!(outcome, ImportOutcome::DoesNotLoad | ImportOutcome::Differs));
    Ok(ExitCode::from(u8::from(failed)))
}

/// Collects the kind and the files of each input.
fn find(path: &Path, inputs: &mut Vec<(&str, Vec<PathBuf>)>) -> io::Result<()> {
    if path.is_dir() && !path.is_symlink() {
        let files = hoist_import::files_for(path, &Path::is_file);
        if files != [path] {
            inputs.push(("Rancher stack", files));
        }
        let mut below = fs::read_dir(path)?
            .map(|entry| Ok(entry?.path()))
            .collect::<io::Result<Vec<_>>>()?;
        below.sort();
        return below.iter().try_for_each(|path| find(path, inputs));
    }
    let end = path.extension().and_then(|end| end.to_str());
    if path.is_file() && matches!(end, Some("yaml" | "yml" | "json" | "template" | "hot")) {
        let text = text_of(path)?;
        let is_word = |(at, word): (usize, &str)| !text[at + word.len()..].starts_with(char::is_alphabetic);
        let has = |words: &[&str]| words.iter().any(|word| text.match_indices(word).any(is_word));
        if has(&["heat_template_version", "TemplateFormatVersion"]) {
            let kind = match has(&[
                "::Server",
                "::EC2::Instance",
                "::LaunchConfiguration",
                "::Docker::Container",
            ]) {
                true => "Heat template with servers",
                false => "other Heat template",
            };
            inputs.push((kind, vec![path.to_owned()]));
        }
    }
    Ok(())
}

fn text_of(path: &Path) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned())
}

fn check(files: &[PathBuf]) -> Result<(ImportOutcome, Vec<String>), Box<dyn Error>> {
    let directory = files[0].parent().ok_or("a file has no directory")?;
    let named = |file: &PathBuf| Ok((file.file_name().unwrap_or_default().into(), text_of(file)?));
    let request = hoist_import::ImportRequest {
        files: files.iter().map(named).collect::<io::Result<_>>()?,
        from: None,
        directory: directory.to_owned(),
        read: &|path| fs::read(directory.join(path)),
        answers: None,
    };
    let imported = match hoist_import::import(&request) {
        Ok(imported) => imported,
        Err(errors) if errors.iter().any(|error| error.syntax) => {
            return Ok((ImportOutcome::InvalidYaml, lines(&errors)));
        }
        Err(errors) => return Ok((ImportOutcome::Refused, lines(&errors))),
    };
    let result = match parse::parse(&Arc::new(Source::new("result", &imported.text))) {
        Ok(mut documents) => documents.remove(0),
        Err(error) => return Ok((ImportOutcome::DoesNotLoad, lines(&[*error]))),
    };
    let errors = load_errors(&imported.text, &result, directory);
    if !errors.is_empty() {
        return Ok((ImportOutcome::DoesNotLoad, lines(&errors)));
    }
    let found = comparison::differences(&imported.sources, result, &imported.warnings, BTreeMap::new());
    Ok((
        if found.is_empty() {
            ImportOutcome::Matches
        } else {
            ImportOutcome::Differs
        },
        found,
    ))
}

/// Loads a result with values for the variables that it declares as required, and for no others.
fn load_errors(text: &str, result: &Node, directory: &Path) -> Vec<Diagnostic> {
    let load = |environment: &BTreeMap<String, String>| {
        let request = hoist_compose::LoadRequest {
            files: vec![("result".into(), text.to_owned())],
            directory: directory.to_owned(),
            name: Some("checked".to_owned()),
            environment: environment.clone(),
            profiles: Vec::new(),
            services: Vec::new(),
            stages: hoist_compose::Stages::default(),
            read: &|path| fs::read(directory.join(path)),
        };
        hoist_compose::load(&request).err().unwrap_or_default()
    };
    let names = variables::of(&result.to_json()).into_keys();
    let required: Vec<String> = names.filter(|name| text.contains(&format!("${{{name}:?"))).collect();
    let mut environment: BTreeMap<_, _> = required
        .iter()
        .zip(1..)
        .map(|(name, n)| (name.clone(), n.to_string()))
        .collect();
    let mut errors = load(&environment);
    // The loader reports some errors only after others are gone.
    for name in required.iter().cycle().take(3 * required.len()) {
        let is_at_variable = |error: &Diagnostic| {
            let mut places = error.place.iter();
            places.any(|place| place.source.text[place.start..][..place.length].contains(&format!("{{{name}:")))
        };
        for value in VALUES {
            if errors.iter().any(is_at_variable) {
                let mut tried = environment.clone();
                tried.insert(name.clone(), value.to_owned());
                let found = load(&tried);
                if !found.iter().any(is_at_variable) {
                    (environment, errors) = (tried, found);
                }
            }
        }
    }
    errors
}

fn lines(errors: &[Diagnostic]) -> Vec<String> {
    let line = |error: &Diagnostic| match &error.place {
        Some(place) => format!("{place}: {}", error.message),
        None => error.message.clone(),
    };
    errors.iter().map(line).collect()
}
