//! Defines the values of `--format`.

use std::ffi::OsStr;

use clap::builder::{PossibleValue, PossibleValuesParser, StringValueParser, TypedValueParser, ValueParserFactory};
use clap::{Args, ValueEnum};

use crate::cli::error::CliError;
use crate::ui::output::Output;
use crate::ui::template::RowTemplate;

#[derive(Debug, Args)]
pub struct FormatOption {
    /// Output format; can also be a Go template
    #[arg(long, default_value = "table", value_name = "FORMAT")]
    format: TableFormat,
}

impl FormatOption {
    /// See [`TableFormat::choose`].
    pub fn choose(&self, table: String, json: String) -> Result<String, CliError> {
        self.format.choose(table, json)
    }

    /// Prints a list in this format.
    pub fn print(&self, table: String, json: String, output: &Output) -> Result<(), CliError> {
        output.data(&self.choose(table, json)?);
        Ok(())
    }
}

/// Formats of commands that print a table.
#[derive(Debug, Clone)]
pub enum TableFormat {
    Table,
    Json,
    Template(RowTemplate),
}

impl TableFormat {
    /// Refuses a format that would have no effect. clap cannot, because `--dry-run` is also global.
    pub fn only_with_dry_run(&self, dry_run: bool) -> Result<(), CliError> {
        match dry_run || matches!(self, TableFormat::Table) {
            true => Ok(()),
            false => Err(CliError::Usage {
                message: "`--format` needs `--dry-run`".to_owned(),
                hint: Some("use `--progress json` to get the progress as JSON".to_owned()),
            }),
        }
    }

    /// Returns the text to print. A template is applied to each object of `json`.
    pub fn choose(&self, table: String, json: String) -> Result<String, CliError> {
        match self {
            TableFormat::Table => Ok(table),
            TableFormat::Json => Ok(json),
            TableFormat::Template(template) => template.render(&json).map_err(|error| CliError::Usage {
                message: format!("the template of `--format` failed: {error}"),
                hint: Some("use `--format json` to list the fields".to_owned()),
            }),
        }
    }
}

impl ValueParserFactory for TableFormat {
    type Parser = TableFormatParser;

    fn value_parser() -> TableFormatParser {
        TableFormatParser
    }
}

/// Accepts templates, and lists the named formats in help, errors and completions.
#[derive(Clone)]
pub struct TableFormatParser;

fn named_formats() -> [PossibleValue; 2] {
    [
        PossibleValue::new("table").aliases(["pretty", "text"]),
        PossibleValue::new("json"),
    ]
}

impl TypedValueParser for TableFormatParser {
    type Value = TableFormat;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<TableFormat, clap::Error> {
        if value.to_string_lossy().contains("{{") {
            let parser =
                StringValueParser::new().try_map(|text| RowTemplate::parse(&text).map_err(|error| error.to_string()));
            return parser.parse_ref(command, argument, value).map(TableFormat::Template);
        }
        let name = PossibleValuesParser::new(named_formats()).parse_ref(command, argument, value)?;
        Ok(if name == "json" {
            TableFormat::Json
        } else {
            TableFormat::Table
        })
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(named_formats().into_iter()))
    }
}

/// Formats of commands that print text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TextFormat {
    // `docker compose version` says `pretty`.
    #[value(aliases = ["pretty", "table"])]
    Text,
    Json,
}

/// Formats of `hoist config`. An unknown word is an error only if the output has a format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestedFormat {
    /// YAML, or a table for `--variables`.
    Default,
    Yaml,
    Json,
    Other(String),
}

impl From<&str> for RequestedFormat {
    fn from(word: &str) -> Self {
        match word {
            "" => RequestedFormat::Default,
            "yaml" => RequestedFormat::Yaml,
            "json" => RequestedFormat::Json,
            other => RequestedFormat::Other(other.to_owned()),
        }
    }
}

impl RequestedFormat {
    /// Returns the format of `--variables`, which ignores case and has names for its table.
    pub fn of_variables(&self) -> Self {
        match self {
            RequestedFormat::Other(word) => match word.to_lowercase().as_str() {
                "table" | "pretty" | "text" => RequestedFormat::Default,
                other => other.into(),
            },
            known => known.clone(),
        }
    }
}
