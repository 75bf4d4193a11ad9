//! Provides functions for the tests of all stages: loading texts, and formatting findings.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::load::{LoadRequest, Loaded, Stages, load};
use super::source::Diagnostic;

/// Loads files named `compose.yaml`, `second.yaml`, … as the project `app` in `/srv/app`.
pub fn load_texts(texts: &[&str]) -> Result<Loaded, Vec<Diagnostic>> {
    load_with_files(texts, &[])
}

/// Loads files like [`load_texts`], with `others` in the project directory.
pub fn load_with_files(texts: &[&str], others: &[(&str, &str)]) -> Result<Loaded, Vec<Diagnostic>> {
    let names = ["compose.yaml", "second.yaml", "third.yaml"];
    let environment = [("HOME", "/home/ann"), ("TAG", "1.27"), ("PASSWORD", "swordfish")];
    let read = |path: &Path| {
        let name = path
            .strip_prefix("/srv/app")
            .ok()
            .and_then(Path::to_str)
            .unwrap_or_default();
        if let Some((_, text)) = others.iter().find(|(other, _)| *other == name) {
            return Ok(text.as_bytes().to_vec());
        }
        match name {
            "good.env" => Ok(b"A=1\nB=2\n".to_vec()),
            "bad.env" => Ok(b"A=1\nB B=swordfish\n".to_vec()),
            "binary.env" => Ok(vec![0xff, 0xfe]),
            _ => Err(io::Error::from(io::ErrorKind::NotFound)),
        }
    };
    load(&LoadRequest {
        files: names
            .iter()
            .zip(texts)
            .map(|(name, text)| (PathBuf::from(name), (*text).to_owned()))
            .collect(),
        directory: PathBuf::from("/srv/app"),
        name: None,
        environment: environment
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect::<BTreeMap<_, _>>(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: Stages::default(),
        read: &read,
    })
}

/// Returns the position of a finding, and the references that led there as `REFERENCE POSITION`.
pub fn trail(found: &Diagnostic) -> Vec<String> {
    let place = found.place.iter().map(ToString::to_string);
    place
        .chain(found.trail.iter().map(|(why, place)| format!("{why} {place}")))
        .collect()
}

/// Formats a finding as `LINE:COLUMN message [hint]`.
pub fn line(found: &Diagnostic) -> String {
    let hint = found
        .hint
        .as_deref()
        .map(|hint| format!(" [{hint}]"))
        .unwrap_or_default();
    match &found.place {
        Some(place) => {
            let (line, column) = place.line_column();
            format!("{line}:{column} {}{hint}", found.message)
        }
        None => format!("- {}{hint}", found.message),
    }
}

/// Loads a text. Panics if it does not load.
#[track_caller]
pub fn loaded(text: &str) -> Loaded {
    match load_texts(&[text]) {
        Ok(loaded) => loaded,
        Err(found) => panic!("{:#?}", found.iter().map(line).collect::<Vec<_>>()),
    }
}

/// Returns the errors of a text that does not load or cannot be deployed. Panics if there are none.
#[track_caller]
pub fn errors(text: &str) -> Vec<String> {
    match load_texts(&[text]) {
        Ok(loaded) if loaded.refused.is_empty() => panic!("loads, but should not"),
        Ok(loaded) => loaded.refused.iter().map(line).collect(),
        Err(found) => found.iter().map(line).collect(),
    }
}

/// Returns the warnings of a text. Panics if it does not load.
#[track_caller]
pub fn warnings(text: &str) -> Vec<String> {
    loaded(text).warnings.iter().map(line).collect()
}
