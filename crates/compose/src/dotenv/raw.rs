//! Parses environment files with `format: raw`: no quotes, no interpolation, no comments after
//! values.

use std::sync::Arc;

use super::{Lookup, Variables};
use crate::source::{Diagnostic, Place, Source};

/// Parses the variables of a raw file and adds them to those of previous files. A bare name takes
/// its value from `lookup`.
///
/// # Errors
///
/// Returns the first line whose name is missing or contains a space.
pub fn parse_raw(
    name: &str,
    text: &str,
    lookup: &Lookup<'_>,
    variables: &mut Variables,
) -> Result<(), Box<Diagnostic>> {
    let source = Arc::new(Source::new(name, text));
    let mut start = 0;
    for line in source.text.split_inclusive('\n') {
        let content = line.trim_suffix('\n');
        let content = content.trim_suffix('\r');
        let statement = content.trim_start();
        let at = start + content.len() - statement.len();
        start += line.len();
        if statement.is_empty() || statement.starts_with('#') {
            continue;
        }
        let (variable, value) = match statement.split_once('=') {
            Some((variable, value)) => (variable, Some(value.to_owned())),
            None => (statement, lookup(statement)),
        };
        let error = |message: &str, offset: usize| {
            let place = Place {
                source: Arc::clone(&source),
                start: at + offset,
                length: 1,
            };
            Box::new(Diagnostic::error(message, Some(place.masked())))
        };
        if let Some(space) = variable.find([' ', '\t']) {
            return Err(error("a variable name cannot contain a space", space));
        }
        if variable.is_empty() {
            return Err(error("missing variable name before `=`", 0));
        }
        if let Some(value) = value {
            let bare = !statement.contains('=');
            let variable = if bare { variable.trim() } else { variable };
            variables.insert(variable.to_owned(), value);
        }
    }
    Ok(())
}
