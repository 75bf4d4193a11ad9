//! Runs the lines of a day of work on the project in `sequence/`.

use std::process::Command;

use hoist_test_support::{CommandResult, Project, run};

pub const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/areas/shared/sequence");

/// Runs a line, which may begin with variables.
pub fn step(project: &Project, line: &str, program: fn(&Project, &[&str]) -> Command) -> CommandResult {
    let words = shlex::split(&line.replace("PROJECT", &project.name)).unwrap();
    let variables: Vec<_> = words.iter().map_while(|word| word.split_once('=')).collect();
    let words: Vec<&str> = words[variables.len()..].iter().map(String::as_str).collect();
    run(program(project, &words).envs(variables))
}

pub fn label(project: &Project) -> String {
    format!("label=com.docker.compose.project={}", project.name)
}

pub fn sorted(parts: impl IntoIterator<Item = impl ToString>) -> String {
    let mut parts: Vec<String> = parts.into_iter().map(|part| part.to_string()).collect();
    parts.sort();
    parts.join(" ")
}
