//! Parses a conformance case: files, arguments, variables, and the result of `docker compose`.
//! `README.md` describes the format.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use hoist_test_support::sections;

/// The result of `docker compose`.
#[derive(Debug)]
pub enum ComposeResult {
    /// The output of `docker compose`, which Hoist must print as well.
    Printed(String),
    /// `docker compose` rejects the files. Its message is not compared.
    Rejected,
}

#[derive(Debug)]
pub struct ConformanceCase {
    /// Arguments of both `docker compose` and `hoist`.
    pub arguments: Vec<String>,
    pub environment: BTreeMap<String, String>,
    /// The working directory, relative to the project folder.
    pub directory: String,
    pub stdin: String,
    /// Paths relative to the project folder, and contents.
    pub files: Vec<(String, Vec<u8>)>,
    pub answer: ComposeResult,
    /// What Hoist prints instead, as Docker Compose 2.40 does.
    pub kept: Option<String>,
    /// Lines that Hoist must print to stderr.
    pub expected_stderr: Vec<String>,
}

impl ConformanceCase {
    /// Parses the text of a `.case` file.
    ///
    /// # Errors
    ///
    /// The case is invalid or lacks the result of `docker compose`.
    pub fn parse(text: &str) -> Result<ConformanceCase, String> {
        let mut case = ConformanceCase {
            arguments: vec!["config".to_owned()],
            environment: BTreeMap::new(),
            directory: String::new(),
            stdin: String::new(),
            files: Vec::new(),
            answer: ComposeResult::Rejected,
            kept: None,
            expected_stderr: Vec::new(),
        };
        let mut answered = false;
        for (name, body) in sections(text).1 {
            match name {
                "arguments" => case.arguments = body.split_whitespace().map(str::to_owned).collect(),
                "environment" => {
                    let pairs = body.lines().filter_map(|line| line.split_once('='));
                    case.environment = pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
                }
                "directory" => case.directory = body.trim().to_owned(),
                "stdin" => case.stdin = body,
                "stderr" => case.expected_stderr = body.lines().map(str::to_owned).collect(),
                "printed" => {
                    answered = true;
                    case.answer = ComposeResult::Printed(body);
                }
                "kept" => case.kept = Some(body),
                "rejected" => answered = true,
                _ => match name.strip_suffix(" (escaped)") {
                    Some(name) => case.files.push((name.to_owned(), unescaped(&body)?)),
                    None => case.files.push((name.to_owned(), body.into_bytes())),
                },
            }
        }
        if !answered {
            return Err(
                "the case has no `printed` or `rejected` section: run `tests/conformance/regenerate`".to_owned(),
            );
        }
        if matches!(case.answer, ComposeResult::Rejected) && case.expected_stderr.is_empty() && case.kept.is_none() {
            return Err("a case with `rejected` needs a `stderr` section".to_owned());
        }
        Ok(case)
    }

    /// Writes the files into the project folder.
    pub fn write_files(&self, project: &Path) {
        fs::create_dir_all(project.join(&self.directory)).expect("the working folder");
        for (name, content) in &self.files {
            let path = project.join(name);
            fs::create_dir_all(path.parent().expect("a folder")).expect("the file's folder");
            fs::write(path, content).expect("the file");
        }
    }
}

/// Replaces the escapes `\n`, `\r`, `\t`, `\\` and `\xNN`. Real line breaks are ignored.
fn unescaped(text: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\n' => {}
            '\\' => match characters.next() {
                Some('n') => bytes.push(b'\n'),
                Some('r') => bytes.push(b'\r'),
                Some('t') => bytes.push(b'\t'),
                Some('\\') => bytes.push(b'\\'),
                Some('x') => {
                    let digits: String = characters.by_ref().take(2).collect();
                    bytes.push(u8::from_str_radix(&digits, 16).map_err(|found| format!("`\\x{digits}`: {found}"))?);
                }
                other => return Err(format!("`\\{other:?}` is no escape")),
            },
            other => bytes.extend_from_slice(other.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    Ok(bytes)
}
