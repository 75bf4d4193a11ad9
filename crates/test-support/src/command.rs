//! Runs programs, and checks their exit codes and messages.

use std::ffi::OsStr;
use std::fmt;
use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

/// The result of a program that has ended.
#[derive(Debug, Clone)]
pub struct CommandResult {
    /// The program and its arguments.
    pub command: String,
    /// The exit code; `None` if a signal ended the program.
    pub code: Option<i32>,
    /// The standard output.
    pub stdout: String,
    /// The standard error output.
    pub stderr: String,
    /// The time from the start to the end.
    pub took: Duration,
}

/// Runs a program until it ends. The exit code can have any value.
#[track_caller]
pub fn run(command: &mut Command) -> CommandResult {
    let started = Instant::now();
    match command.output() {
        Ok(Output { status, stdout, stderr }) => CommandResult {
            command: words_of(command),
            code: status.code(),
            stdout: text(&stdout),
            stderr: text(&stderr),
            took: started.elapsed(),
        },
        Err(error) => panic!("cannot start `{}`: {error}", words_of(command)),
    }
}

/// Returns the program without its folder, and its arguments.
pub(crate) fn words_of(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let program = program.file_name().unwrap_or(command.get_program());
    let words: Vec<_> = std::iter::once(program)
        .chain(command.get_args())
        .map(OsStr::to_string_lossy)
        .collect();
    words.join(" ")
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

impl CommandResult {
    /// Asserts that the program succeeded.
    #[track_caller]
    pub fn succeeds(&self) -> &CommandResult {
        self.exits(0)
    }

    /// Asserts the exit code.
    #[track_caller]
    pub fn exits(&self, code: i32) -> &CommandResult {
        assert_eq!(self.code, Some(code), "{self}");
        self
    }

    /// Asserts the exit code, and that the errors on stderr contain each of `words` exactly once.
    #[track_caller]
    pub fn fails(&self, code: i32, words: &[&str]) -> &CommandResult {
        self.exits(code);
        // Warnings can precede the progress of hosts and services, which repeats their errors.
        let lines = self.error().split_inclusive('\n');
        let is_progress = |line: &str| line.starts_with(" host ") || line.starts_with(" service ");
        let error: String = lines.filter(|line| !is_progress(line)).collect();
        for expected in words {
            let times = error.matches(expected).count();
            assert_eq!(times, 1, "`{expected}` appears {times} times:\n{}", self.stderr);
        }
        self
    }

    /// Returns stderr from the first error or warning on, without the progress before it.
    pub fn error(&self) -> &str {
        let start = ["error: ", "warning: "]
            .iter()
            .filter_map(|word| {
                let at_line_start = format!("\n{word}");
                let found = self.stderr.find(&at_line_start).map(|at| at + 1);
                self.stderr.trim_start().starts_with(word).then_some(0).or(found)
            })
            .min();
        &self.stderr[start.unwrap_or(0)..]
    }

    /// Parses each line of stdout as JSON.
    #[track_caller]
    pub fn json_lines(&self) -> Vec<serde_json::Value> {
        let lines = self.stdout.lines().map(serde_json::from_str);
        lines
            .collect::<Result<_, _>>()
            .unwrap_or_else(|error| panic!("{error}: {self}"))
    }

    /// Returns stdout followed by stderr.
    pub fn output(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }
}

impl fmt::Display for CommandResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` ", self.command)?;
        match self.code {
            Some(code) => write!(f, "ended with exit code {code}")?,
            None => write!(f, "was ended by a signal")?,
        }
        write!(f, " after {:.2?}\n{}{}", self.took, self.stdout, self.stderr)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> CommandResult {
        run(Command::new("sh").args(["-c", script]))
    }

    #[test]
    fn result_has_both_outputs_and_exit_code() {
        let result = shell("echo out; echo err >&2; exit 3");
        assert_eq!((result.code, result.output().as_str()), (Some(3), "out\nerr\n"));
        assert_eq!(shell("kill -KILL $$").code, None);
    }

    #[test]
    #[should_panic(expected = "no such disk")]
    fn failure_message_contains_the_output() {
        shell("echo no such disk >&2; exit 3").succeeds();
    }

    #[test]
    fn progress_is_not_part_of_the_error() {
        let result = shell("printf 'step one\nerror: it failed\nhint: try again\n' >&2; exit 9");
        assert_eq!(result.error(), "error: it failed\nhint: try again\n");
        result.fails(9, &["it failed", "hint: "]);
    }

    #[test]
    #[should_panic(expected = "`twice` appears 2 times")]
    fn repeated_error_is_rejected() {
        shell("echo 'error: twice, twice' >&2; exit 9").fails(9, &["twice"]);
    }
}
