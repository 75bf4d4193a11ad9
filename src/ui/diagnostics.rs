//! Writes the findings of the Compose loader to stderr.

mod excerpt;
mod render;

pub use render::{count, render};

use super::output::{Output, Stream};
use hoist_compose::Diagnostic;

/// Writes the findings to stderr.
pub fn report(output: &Output, diagnostics: &[Diagnostic]) {
    if diagnostics.is_empty() {
        return;
    }
    // Rendering wraps the lines.
    let worded = |own: &Diagnostic| Diagnostic {
        message: output.worded(&own.message),
        hint: own.hint.as_deref().map(|hint| output.worded(hint)),
        ..own.clone()
    };
    let diagnostics = &Vec::from_iter(diagnostics.iter().map(worded));
    let width = output.width(Stream::Stderr);
    // `render` replaces the control characters of files, so the remaining codes are its styles.
    let rendered = render(diagnostics, width, output.has_colour(Stream::Stderr));
    output.message(&super::style::trusted(&rendered));
}

#[cfg(test)]
mod tests;
