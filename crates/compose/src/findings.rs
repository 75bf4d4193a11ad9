//! Collects the findings of all stages, so that one run reports all of them.

use std::collections::HashSet;

use super::characters;
use super::source::{Diagnostic, Place, Severity};

#[derive(Debug, Default)]
pub struct Findings {
    pub errors: Vec<Diagnostic>,
    pub warnings: Vec<Diagnostic>,
    /// Features that Hoist cannot run: errors for commands that deploy, warnings for all others.
    pub refused: Vec<Diagnostic>,
    /// Each expression of the Compose files that has become blank.
    pub unset: Vec<super::unset::UnsetUse>,
    /// The bytes that the stages have produced so far: see [`crate::limits`].
    pub expanded: usize,
    /// A limit is exceeded and reported, so the stages must not continue.
    pub is_too_large: bool,
    seen: HashSet<FindingKey>,
}

/// The identity of a finding: its message and its position. The trail does not count.
type FindingKey = (String, Option<(String, usize)>);

impl Findings {
    /// Adds a finding unless it is known. A finding in a file that is included or extended several
    /// times is reported once, with the first trail.
    pub fn push(&mut self, mut found: Diagnostic) {
        let mut nearest = found
            .trail
            .last()
            .map(|(_, place)| place)
            .or(found.place.as_ref())
            .cloned();
        while let Some(place) = nearest {
            found.trail.extend(place.source.trail.iter().cloned());
            nearest = place.source.trail.last().map(|(_, place)| place.clone());
        }
        let list = match found.severity {
            Severity::Error => &mut self.errors,
            Severity::Warning => &mut self.warnings,
        };
        let place = found.place.as_ref();
        let place = place.map(|place| (place.source.name.clone(), place.start));
        if self.seen.insert((found.message.clone(), place)) {
            characters::explain(&mut found);
            list.push(found);
        }
    }

    /// Reports a feature that loads and prints, but that Hoist cannot run.
    pub fn refuse(&mut self, message: impl Into<String>, place: &Place) {
        let mut refused = Findings::default();
        refused.error(message, place);
        self.refused.append(&mut refused.errors);
    }

    pub fn error(&mut self, message: impl Into<String>, place: &Place) {
        self.push(Diagnostic::error(message, Some(place.clone())));
    }

    pub fn error_hint(&mut self, message: impl Into<String>, place: &Place, hint: impl Into<String>) {
        self.push(Diagnostic::error(message, Some(place.clone())).hint(hint));
    }

    pub fn error_optional_hint(&mut self, message: impl Into<String>, place: &Place, hint: Option<String>) {
        let mut found = Diagnostic::error(message, Some(place.clone()));
        found.hint = hint;
        self.push(found);
    }

    pub fn warning(&mut self, message: impl Into<String>, place: &Place) {
        self.push(Diagnostic::warning(message, Some(place.clone())));
    }

    pub fn warning_hint(&mut self, message: impl Into<String>, place: &Place, hint: impl Into<String>) {
        self.push(Diagnostic::warning(message, Some(place.clone())).hint(hint));
    }

    /// Replaces secret values in messages and hints. Values of fewer than 3 bytes stay, because
    /// they also occur inside ordinary words.
    pub fn redact(&mut self, values: &[String]) {
        let values: Vec<&String> = values.iter().filter(|value| value.len() >= 3).collect();
        let clean = |text: &mut String| {
            for value in &values {
                if text.contains(value.as_str()) {
                    *text = text.replace(value.as_str(), "***");
                }
            }
        };
        for found in self
            .errors
            .iter_mut()
            .chain(&mut self.warnings)
            .chain(&mut self.refused)
        {
            clean(&mut found.message);
            found.hint.iter_mut().for_each(clean);
        }
    }

    /// Sorts the findings by file and position.
    pub fn sort(&mut self, files: &[String]) {
        let position = |found: &Diagnostic| match &found.place {
            Some(place) => {
                let file = files.iter().position(|name| *name == place.source.name);
                (file.unwrap_or(files.len()), place.source.name.clone(), place.start)
            }
            None => (usize::MAX, String::new(), 0),
        };
        self.errors.sort_by_cached_key(position);
        self.warnings.sort_by_cached_key(position);
        self.refused.sort_by_cached_key(position);
    }
}
