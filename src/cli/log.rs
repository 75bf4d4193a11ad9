//! Writes a log of what a command does, for `-v`, `HOIST_LOG` and `--log-file`.
//!
//! The log has the calls to engines and clouds and the steps on hosts, but neither their content
//! nor messages of other libraries: both can contain secrets. Spans add the command, the project
//! and the host to each line. A spawned task needs its own span, or `in_current_span`.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

use super::error::CliError;
use super::options::global::GlobalArguments;
use super::settings::Environment;
use crate::ui::output::Output;
use crate::visible;

/// Starts the log if the arguments or the environment request one.
///
/// # Errors
///
/// `HOIST_LOG` is not a level, or the file cannot be written.
pub fn start(arguments: &GlobalArguments, environment: &Environment, output: &Output) -> Result<(), CliError> {
    let Some(level) = level(arguments, environment)? else {
        return Ok(());
    };
    let destination = match &arguments.log_file {
        Some(path) => Destination::File(open(path).map_err(CliError::unwritable(path))?),
        None => Destination::Stderr(output.clone()),
    };
    let format = tracing_subscriber::fmt::layer()
        .with_target(false)
        .with_ansi(false)
        .with_writer(Arc::new(destination));
    // The names of all targets in this workspace start with `hoist`.
    let own = Targets::new().with_target("hoist", level);
    // Fails only if this process already has a log.
    let _already_set = tracing_subscriber::registry().with(format.with_filter(own)).try_init();
    Ok(())
}

fn level(arguments: &GlobalArguments, environment: &Environment) -> Result<Option<LevelFilter>, CliError> {
    match (arguments.verbose, environment.get("HOIST_LOG")) {
        (0, Some(text)) => text.parse().map(Some).map_err(|_| CliError::Usage {
            message: format!("invalid value `{text}` of `HOIST_LOG`"),
            hint: Some("use `debug` for calls that fail and steps on hosts, or `trace` for all calls".to_owned()),
        }),
        (0, None) => Ok(arguments.log_file.as_ref().map(|_| LevelFilter::DEBUG)),
        (1, _) => Ok(Some(LevelFilter::DEBUG)),
        _ => Ok(Some(LevelFilter::TRACE)),
    }
}

/// Opens the file for appending. Other users cannot read it: it has names of hosts and services.
fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(0o600).open(path)
}

/// Where the log is written. Each record becomes one line, whatever its values contain.
enum Destination {
    File(File),
    /// Above the progress display.
    Stderr(Output),
}

impl Write for &Destination {
    fn write(&mut self, record: &[u8]) -> io::Result<usize> {
        let line = visible::line(String::from_utf8_lossy(record).trim_end()) + "\n";
        match self {
            Destination::File(file) => (&*file).write_all(line.as_bytes())?,
            Destination::Stderr(output) => output.message(&line),
        }
        Ok(record.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn level_of(verbose: u8, variable: Option<&str>) -> Result<Option<LevelFilter>, CliError> {
        let arguments = GlobalArguments {
            verbose,
            ..GlobalArguments::default()
        };
        let variables = variable.map(|text| ("HOIST_LOG".to_owned(), text.to_owned()));
        let environment = Environment {
            variables: variables.into_iter().collect(),
            ..Environment::default()
        };
        level(&arguments, &environment)
    }

    #[test]
    fn options_take_precedence_over_the_variable() {
        assert_eq!(level_of(0, None).unwrap(), None);
        assert_eq!(level_of(0, Some("trace")).unwrap(), Some(LevelFilter::TRACE));
        assert_eq!(level_of(1, Some("trace")).unwrap(), Some(LevelFilter::DEBUG));
        assert_eq!(level_of(2, None).unwrap(), Some(LevelFilter::TRACE));
        assert!(level_of(0, Some("loud")).is_err());
    }
}
