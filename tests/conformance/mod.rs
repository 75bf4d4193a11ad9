//! Compares `hoist config` with `docker compose config`. Each file in `cases/` is one test that
//! runs the built `hoist`.
//!
//! `README.md` describes the format of the cases and how to update the expected results.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

mod case;

use case::{ComposeResult, ConformanceCase};

/// Stands for the parent of the project folder in expected outputs.
const ROOT: &str = "/srv";

type CaseResult = Result<(), Box<dyn std::error::Error>>;

pub fn output_matches_docker_compose(path: &Path, text: String) -> CaseResult {
    let case = ConformanceCase::parse(&text)?;
    let scratch = tempfile::Builder::new().prefix("hoist-conformance-").tempdir()?;
    let root = scratch.path().canonicalize()?;
    let project = root.join("project");
    case.write_files(&project);

    let mut command = Command::new(env!("CARGO_BIN_EXE_hoist"));
    command.args(&case.arguments);
    command.current_dir(project.join(&case.directory));
    // `config` can print the environment, so it must be exactly that of `regenerate`.
    command
        .env_clear()
        .env("HOME", "/home/ann")
        .env("PATH", "/usr/bin:/bin")
        .envs(&case.environment);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn()?;
    // `hoist` may exit without reading stdin, for example if it rejects its arguments.
    let _ = child.stdin.take().expect("piped").write_all(case.stdin.as_bytes());
    let done = child.wait_with_output()?;
    let normalized = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace(root.to_str().expect("text"), ROOT);
    let (mut printed, stderr) = (normalized(&done.stdout), normalized(&done.stderr));
    // The JSON output of `docker compose` has no final line break, but every section of a case ends
    // with one.
    if !printed.is_empty() && !printed.ends_with('\n') {
        printed.push('\n');
    }

    let mut wrong = Vec::new();
    match &case.kept.map_or(case.answer, ComposeResult::Printed) {
        ComposeResult::Printed(_) if !done.status.success() => {
            wrong.push(format!("Hoist rejected the files:\n{stderr}"))
        }
        ComposeResult::Printed(expected) if respelled(expected) != respelled(&printed) => {
            wrong.push(difference(expected, &printed))
        }
        ComposeResult::Rejected if done.status.success() => {
            wrong.push(format!("Hoist accepted the files and printed:\n{printed}"))
        }
        _ => {}
    }
    let missing = case
        .expected_stderr
        .iter()
        .filter(|line| !stderr.contains(line.as_str()));
    wrong.extend(missing.map(|line| format!("stderr does not contain `{line}`:\n{stderr}")));
    if wrong.is_empty() {
        return Ok(());
    }
    Err(format!("{}:\n{}", path.display(), wrong.join("\n")).into())
}

/// Evens out what Docker Compose 2 and 5 spell differently: the kind of quotes, and whether the
/// default of `create_host_path` is printed.
fn respelled(text: &str) -> Vec<String> {
    let lines = text.split('\n').filter(|line| line.trim() != "create_host_path: true");
    lines
        .map(|line| line.replace("bind: {}", "bind:").replace('\'', "\""))
        .collect()
}

/// Shows 12 lines of both texts, from three lines before the first difference.
fn difference(expected: &str, printed: &str) -> String {
    let expected: Vec<&str> = expected.lines().collect();
    let printed: Vec<&str> = printed.lines().collect();
    let same = expected.iter().zip(&printed).take_while(|(a, b)| a == b).count();
    let show = |lines: &[&str]| {
        let from = same.saturating_sub(3).min(lines.len());
        lines[from..lines.len().min(from + 12)].join("\n")
    };
    format!("expected:\n{}\nprinted:\n{}", show(&expected), show(&printed))
}
