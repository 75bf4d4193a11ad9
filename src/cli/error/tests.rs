//! Renders all samples to `messages.txt`, so that wording is reviewed as text. Compares their exit
//! codes with the documentation.

use std::collections::BTreeSet;

use super::CliError;
use super::samples::{Sample, all};
use crate::cli::{interrupt, panic};
use crate::commands::{doctor, plan};
use crate::ui::output::tests::{captured, plain};

const MESSAGES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/cli/error/messages.txt");
const HEAD: &str = "\
All errors that users see, with sample data. `make docs` generates this file from the samples in
`src/cli/error/samples`. Each message follows its exit code and the name of the error.
";

/// Returns what the command prints to stderr without a terminal.
fn shown(error: &CliError) -> String {
    let (output, out, err) = captured(plain(), false);
    error.show(&output);
    assert_eq!(out.text(), "");
    err.text()
}

/// Appends a sample with its message, indented by 4 spaces.
fn describe(sample: &Sample, text: &mut String) {
    text.push_str(&format!("\n{:<2}  {}\n", sample.error.exit_code(), sample.name));
    for line in shown(&sample.error).trim_end().lines() {
        text.push_str(format!("    {line}").trim_end());
        text.push('\n');
    }
}

/// Compares the file with the messages. With `HOIST_WRITE_DOCS=1`, as `make docs` sets it, writes
/// the file.
#[test]
fn message_list_is_up_to_date() {
    let mut fresh = HEAD.to_owned();
    for sample in all() {
        describe(&sample, &mut fresh);
    }
    if std::env::var_os("HOIST_WRITE_DOCS").is_some() {
        std::fs::write(MESSAGES, &fresh).expect("the file can be written");
    }
    let current = std::fs::read_to_string(MESSAGES).unwrap_or_default();
    assert!(
        current == fresh,
        "src/cli/error/messages.txt is out of date: run `make docs` and review the changed messages"
    );
}

#[test]
fn documentation_lists_all_exit_codes() {
    let page = include_str!("../../../docs/reference/output.md");
    let rows = page.lines().filter_map(|line| line.strip_prefix("| "));
    let listed: Vec<u8> = rows.filter_map(|row| row.split(' ').next()?.parse().ok()).collect();
    assert!(listed.is_sorted(), "{listed:?}");
    let errors = all().into_iter().map(|sample| sample.error.exit_code());
    let errors = errors.chain([doctor::WARNINGS, doctor::ERRORS, plan::DIFFERS]);
    let codes: BTreeSet<u8> = errors.chain([0, panic::EXIT_CODE, interrupt::EXIT_CODE]).collect();
    assert_eq!(listed.into_iter().collect::<BTreeSet<u8>>(), codes);
}
