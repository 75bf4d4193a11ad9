//! Fuzzes `hoist import` with Heat templates and Rancher stacks, including the output of findings.
//!
//! An input is one file, or several files that each follow a line `-- NAME --`. This is the format
//! of the conformance cases.
#![no_main]

use std::io;
use std::path::{Path, PathBuf};

use hoist_fuzz::case::ConformanceCase;
use hoist_fuzz::ui::diagnostics;
use hoist_import::ImportRequest;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let case = ConformanceCase::parse(&format!("{text}\n-- printed --\n")).ok();
    let texts = case.iter().flat_map(|case| &case.files).filter_map(|(name, content)| {
        let text = String::from_utf8(content.clone()).ok()?;
        Some((PathBuf::from(name), text))
    });
    let mut files: Vec<(PathBuf, String)> = texts.collect();
    if files.is_empty() {
        files.push((PathBuf::from("template.yaml"), text.to_owned()));
    }
    let answers = files.iter().position(|(name, _)| name == Path::new("answers"));
    let answers = answers.map(|index| files.remove(index));
    let others = files.clone();
    let read = |path: &Path| match others.iter().find(|(name, _)| name == path) {
        Some((_, text)) => Ok(text.clone().into_bytes()),
        None => Err(io::Error::from(io::ErrorKind::NotFound)),
    };
    let request = ImportRequest {
        files,
        from: None,
        directory: PathBuf::from("/srv/templates"),
        read: &read,
        answers,
    };
    match hoist_import::import(&request) {
        Ok(imported) => diagnostics::check(&imported.warnings),
        Err(found) => diagnostics::check(&found),
    }
});
