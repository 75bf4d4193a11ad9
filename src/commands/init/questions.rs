//! Asks questions in plain lines. Without a terminal, it takes the defaults and prints them.

use std::io::{self, IsTerminal};

use super::usage;
use crate::cli::error::CliError;
use crate::ui::output::Output;

pub struct Questions<'a> {
    pub has_terminal: bool,
    output: &'a Output,
}

impl<'a> Questions<'a> {
    pub fn new(output: &'a Output) -> Self {
        Questions {
            has_terminal: io::stdin().is_terminal() && io::stderr().is_terminal(),
            output,
        }
    }

    /// Asks until `parse` accepts the answer. An empty answer means the default.
    pub fn ask<T>(
        &self,
        subject: &str,
        default: Option<&str>,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<T, CliError> {
        let unanswered = || {
            usage(
                format!("no answer to \"{subject}\""),
                "run `hoist init` on a terminal, and answer its questions",
            )
        };
        if !self.has_terminal {
            let answer = default.ok_or_else(unanswered)?;
            self.output.remark(&format!("{subject}: {answer}"));
            return parse(answer).map_err(|_| unanswered());
        }
        let shown_default = default.map(|text| format!(" [{text}]")).unwrap_or_default();
        loop {
            self.output.message(&format!("{subject}{shown_default}:"));
            let mut line = String::new();
            if !matches!(io::stdin().read_line(&mut line), Ok(1..)) {
                return Err(unanswered());
            }
            let answer = Some(line.trim()).filter(|text| !text.is_empty()).or(default);
            match answer.map(&parse) {
                Some(Ok(value)) => return Ok(value),
                Some(Err(reason)) => self.output.message(&reason),
                None => {}
            }
        }
    }

    /// Returns the index of a choice. There must be at least one; the first is the default.
    pub fn choose(&self, subject: &str, choices: &[&str]) -> Result<usize, CliError> {
        if !self.has_terminal || choices.len() == 1 {
            self.output.remark(&format!("{subject}: {}", choices[0]));
            return Ok(0);
        }
        for (index, choice) in choices.iter().enumerate() {
            self.output.message(&format!("{:>3}. {choice}", index + 1));
        }
        self.ask(subject, Some("1"), |answer| match answer.parse::<usize>() {
            Ok(number) if (1..=choices.len()).contains(&number) => Ok(number - 1),
            _ => Err(format!("expected a number from 1 to {}", choices.len())),
        })
    }
}

/// Splits an answer at spaces and commas.
pub fn items(answer: &str) -> Result<Vec<String>, String> {
    let items: Vec<String> = answer.replace(',', " ").split_whitespace().map(str::to_owned).collect();
    if items.is_empty() {
        return Err("expected at least one entry".to_owned());
    }
    Ok(items)
}
