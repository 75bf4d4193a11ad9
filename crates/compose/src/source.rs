//! Defines source texts, positions in them, and the diagnostics that refer to these positions.

use std::sync::Arc;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// A source text and its name in messages.
#[derive(Debug, PartialEq, Eq)]
pub struct Source {
    /// Usually the path of the file, as messages show it.
    pub name: String,
    /// The whole text without a byte order mark. The positions refer to it.
    pub text: Arc<str>,
    /// The references that led to this text (extended from, included from), nearest first. Empty
    /// for a requested file. All findings in the text include them.
    pub trail: Vec<(String, Place)>,
}

impl Source {
    /// Creates the source of a requested file. Ignores a byte order mark at its beginning.
    pub fn new(name: impl Into<String>, text: impl AsRef<str>) -> Self {
        let text = text.as_ref();
        Source {
            name: name.into(),
            text: text.trim_prefix(BYTE_ORDER_MARK).into(),
            trail: Vec::new(),
        }
    }

    /// Returns the same text with a reference that led to it.
    pub(crate) fn referenced(&self, why: &str, place: Place) -> Self {
        Source {
            name: self.name.clone(),
            text: Arc::clone(&self.text),
            trail: vec![(why.to_owned(), place)],
        }
    }
}

/// Decodes a file as UTF-8, or as UTF-16 if it begins with a byte order mark.
///
/// # Errors
///
/// Returns a message if the bytes are not valid text.
pub fn text_of(bytes: Vec<u8>) -> Result<String, String> {
    let wide = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => Some((rest, u16::from_le_bytes as fn([u8; 2]) -> u16)),
        [0xfe, 0xff, rest @ ..] => Some((rest, u16::from_be_bytes as fn([u8; 2]) -> u16)),
        _ => None,
    };
    if let Some((rest, unit)) = wide {
        let units: Vec<u16> = rest
            .chunks(2)
            .map(|pair| unit([pair[0], *pair.get(1).unwrap_or(&0)]))
            .collect();
        return String::from_utf16(&units).map_err(|_| format!("invalid UTF-16: {SAVE_AS_UTF_8}"));
    }
    String::from_utf8(bytes).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid.iter().filter(|byte| **byte == b'\n').count() + 1;
        let column = String::from_utf8_lossy(valid)
            .chars()
            .rev()
            .take_while(|c| *c != '\n')
            .count()
            + 1;
        let at = format!("invalid UTF-8 in line {line}, column {column}");
        if has_wide_characters(error.as_bytes()) {
            return format!("{at}: the file is in UTF-16 or UTF-32; {SAVE_AS_UTF_8}");
        }
        if error.as_bytes().iter().take(64).any(|byte| *byte < b'\t') {
            return format!("{at}: the file is not a text file");
        }
        let byte = error.as_bytes()[valid.len()];
        format!("{at}: the byte 0x{byte:02X} is probably a character in Latin-1 or Windows-1252; {SAVE_AS_UTF_8}")
    })
}

pub(crate) const SAVE_AS_UTF_8: &str = "save the file as UTF-8";

/// Returns whether a text without a byte order mark is probably in UTF-16 or UTF-32. In these
/// encodings, at least every second byte of English text is zero.
pub(crate) fn has_wide_characters(text: &[u8]) -> bool {
    let start = &text[..text.len().min(64)];
    start.iter().filter(|byte| **byte == 0).count() * 3 > start.len()
}

/// A range of a source text, in bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// The text that contains the range.
    pub source: Arc<Source>,
    /// The offset of the first byte.
    pub start: usize,
    /// The number of bytes. 0: a position between two characters.
    pub length: usize,
}

impl Place {
    /// Returns the same line and column in a copy of the text that consists of `*`, for files in
    /// which any part may be a secret.
    pub(crate) fn masked(&self) -> Place {
        let text = &self.source.text;
        let mask = |character: char| {
            if character.is_ascii_whitespace() {
                character
            } else {
                '*'
            }
        };
        let position = |byte: usize| text[..text.floor_char_boundary(byte)].chars().count();
        Place {
            source: Arc::new(Source::new(
                &self.source.name,
                text.chars().map(mask).collect::<String>(),
            )),
            start: position(self.start),
            length: position(self.start + self.length) - position(self.start),
        }
    }

    /// Returns the range as it is written.
    pub fn text(&self) -> &str {
        (self.source.text.get(self.start..self.start + self.length)).unwrap_or_default()
    }

    /// Returns line and column, both starting at 1. The column counts characters.
    pub fn line_column(&self) -> (usize, usize) {
        let start = self.source.text.floor_char_boundary(self.start);
        let before = &self.source.text[..start];
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        (line, column)
    }
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (line, column) = self.line_column();
        write!(f, "{}:{line}:{column}", self.source.name)
    }
}

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// The project does not load, or cannot be deployed.
    Error,
    /// The project loads, but may not run as the author of the file expects.
    Warning,
}

/// A finding of the loader, as a message for users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    /// Whether the finding prevents the load.
    pub severity: Severity,
    /// Whether the text is not valid YAML. In this case the rest of the file is not checked.
    pub syntax: bool,
    /// The description of the problem, as a lowercase fragment.
    pub message: String,
    /// The position in the source, if there is one.
    pub place: Option<Place>,
    /// A short text for the underlined range.
    pub label: Option<String>,
    /// A suggestion for how to solve the problem.
    pub hint: Option<String>,
    /// The references that led to the file (extended from, included from), nearest first.
    pub trail: Vec<(String, Place)>,
    /// For a warning about an unset variable that the project uses: what to do instead of deploying a blank value.
    pub instead_of_blank: Option<String>,
}

impl Diagnostic {
    /// Creates an error at a position.
    pub fn error(message: impl Into<String>, place: Option<Place>) -> Self {
        Diagnostic {
            severity: Severity::Error,
            syntax: false,
            message: message.into(),
            place,
            label: None,
            hint: None,
            trail: Vec::new(),
            instead_of_blank: None,
        }
    }

    /// Creates a warning at a position.
    pub fn warning(message: impl Into<String>, place: Option<Place>) -> Self {
        Diagnostic {
            severity: Severity::Warning,
            ..Diagnostic::error(message, place)
        }
    }

    /// Returns the finding as an error.
    pub fn as_error(mut self) -> Self {
        self.severity = Severity::Error;
        self
    }

    /// Marks the finding as a YAML syntax error.
    pub(crate) fn syntax(mut self) -> Self {
        self.syntax = true;
        self
    }

    /// Adds a hint.
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Adds a label for the underlined text.
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.label = Some(label.into());
        self
    }
}
