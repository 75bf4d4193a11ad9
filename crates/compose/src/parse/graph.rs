//! Parses YAML into a graph of nodes: aliases are references to anchors, and scalars are still
//! text.
//!
//! Only this module uses the YAML library. It is a port of libyaml, like the library of docker
//! compose, so both accept the same syntax. The few differences are handled here and in the modules
//! next to it.

use std::collections::HashMap;
use std::sync::Arc;

use libyaml_safer::{Event, EventData, Mark, Parser, ScalarStyle};

use super::DEPTH;
use super::colons::Colons;
use super::scalar::{MERGE, STRING};
use super::syntax_error::SyntaxError;
use super::unfinished::{as_unfinished, finished};
use super::{tabs, tags};
use crate::limits;
use crate::nearest::nearest;
use crate::source::{Diagnostic, Place, SAVE_AS_UTF_8, Source, has_wide_characters};

/// The index of a node in its graph.
pub type Id = usize;

/// All nodes of a file.
#[derive(Default)]
pub struct Graph {
    pub nodes: Vec<RawNode>,
    /// The root of each document.
    pub documents: Vec<Id>,
}

pub struct RawNode {
    pub content: Content,
    /// The tag in short form (`!!str`, `!reset`); `None` for plain scalars and collections without
    /// a tag.
    pub tag: Option<String>,
    /// The byte range in the source, from `start` up to but not including `end`.
    pub start: usize,
    pub end: usize,
}

pub enum Content {
    Scalar(String),
    List(Vec<Id>),
    /// Keys and values, as written.
    Map(Vec<(Id, Id)>),
    /// The name of an alias, and the node that it refers to.
    Alias(String, Id),
}

const OWN_TAGS: &str = "tag:yaml.org,2002:";

/// Parses a whole file.
///
/// # Errors
///
/// Returns the first syntax error, unknown anchor or too deeply nested node.
pub fn graph(source: &Arc<Source>) -> Result<Graph, Box<Diagnostic>> {
    let text = &source.text;
    if let Some((at, character)) = text.char_indices().find(|(_, character)| !is_printable(*character)) {
        if has_wide_characters(text.as_bytes()) {
            let message = "not valid YAML: the file is in UTF-16 without a byte order mark, or in UTF-32";
            let found = syntax(source, message.to_owned(), at, character.len_utf8());
            return Err(Box::new(found.hint(SAVE_AS_UTF_8)));
        }
        let code = u32::from(character);
        let message = format!("not valid YAML: the control character U+{code:04X} is not allowed");
        return Err(syntax(source, message, at, character.len_utf8()));
    }
    let mut finished = finished(text);
    let mut comments = 0;
    let mut colons = Colons::default();
    loop {
        let hidden = colons.hidden(&finished);
        // Repeat this for every attempt: hiding a colon can turn the text after it into a tag.
        let readable = tags::readable(&hidden).map_err(|at| {
            let message = "not valid YAML: too many `!` before commas to distinguish them from tags";
            syntax(source, message.to_owned(), at, 1)
        })?;
        let mut builder = GraphBuilder {
            source,
            text: &readable,
            colons: &colons,
            graph: Graph::default(),
            anchors: HashMap::new(),
            open: Vec::new(),
        };
        match builder.read() {
            Ok(()) => return Ok(builder.graph),
            Err(StopReason::Found(found)) => return Err(found),
            Err(StopReason::Library(error)) => {
                let found = builder.no_yaml(&error);
                let at = error.problem_mark().and_then(|mark| usize::try_from(mark.index).ok());
                if let Some(text) = at
                    .and_then(|at| tabs::hidden(&finished, at))
                    .filter(|_| comments < tabs::MOST)
                {
                    finished = text.into();
                    comments += 1;
                } else if !at.is_some_and(|at| colons.take(&finished, at, error.problem())) {
                    return Err(found);
                }
            }
        }
    }
}

/// The reason why parsing stopped.
enum StopReason {
    Library(libyaml_safer::Error),
    Found(Box<Diagnostic>),
}

/// A collection whose end is not reached yet.
struct OpenCollection {
    id: Id,
    /// The key whose value comes next.
    key: Option<Id>,
}

struct GraphBuilder<'s> {
    source: &'s Arc<Source>,
    /// The text that the library parses, and the colons that are replaced in it.
    text: &'s str,
    colons: &'s Colons,
    graph: Graph,
    /// Anchors are valid until the end of the file, also in later documents, as in docker compose.
    anchors: HashMap<String, Id>,
    open: Vec<OpenCollection>,
}

impl GraphBuilder<'_> {
    fn read(&mut self) -> Result<(), StopReason> {
        let mut bytes = self.text.as_bytes();
        let mut parser = Parser::new();
        parser.set_input_string(&mut bytes);
        loop {
            let event = parser.parse().map_err(StopReason::Library)?;
            if matches!(event.data, EventData::StreamEnd) {
                return Ok(());
            }
            self.take(event).map_err(StopReason::Found)?;
        }
    }

    fn take(&mut self, event: Event) -> Result<(), Box<Diagnostic>> {
        let (start, end) = (self.byte(event.start_mark), self.byte(event.end_mark));
        if self.graph.nodes.len() * limits::VALUE_BYTES > limits::EXPANDED_BYTES {
            return Err(limits::too_large(place(self.source, start, end)).into());
        }
        match event.data {
            EventData::Scalar {
                anchor,
                tag,
                value,
                style,
                ..
            } => {
                let plain = matches!(style, ScalarStyle::Plain | ScalarStyle::Any);
                let block = matches!(style, ScalarStyle::Literal | ScalarStyle::Folded);
                let value = self.with_colons(value, start, end);
                let value = match block && end == self.source.text.len() {
                    true => as_unfinished(&self.source.text[start..], value),
                    false => value,
                };
                self.check_dialect(style, start, end)?;
                // A single `!` makes a string.
                let plain = plain && tag.is_none();
                let tag = short(tag).or_else(|| match (plain, value.as_str()) {
                    (false, _) => Some(STRING.to_owned()),
                    (true, "<<") => Some(MERGE.to_owned()),
                    (true, _) => None,
                });
                // An empty value has no position, so use that of the colon or dash before it.
                let before = self.source.text[..start].ends_with([':', '-']);
                let start = start - usize::from(start == end && before);
                let id = self.node(Content::Scalar(value), tag, start, end);
                self.place(id, anchor);
            }
            EventData::Alias { anchor } => {
                let Some(target) = self.anchors.get(&anchor).copied() else {
                    let message = "this alias refers to an anchor that is not defined before it";
                    let mut found = self.error(message, start, end);
                    let near = nearest(&anchor, self.anchors.keys().map(String::as_str));
                    found.hint = near.map(|near| format!("did you mean `*{near}`?"));
                    return Err(found);
                };
                let id = self.node(Content::Alias(anchor, target), None, start, end);
                self.place(id, None);
            }
            EventData::SequenceStart { anchor, tag, .. } => {
                self.begin(Content::List(Vec::new()), anchor, tag, start)?;
            }
            EventData::MappingStart { anchor, tag, .. } => {
                self.begin(Content::Map(Vec::new()), anchor, tag, start)?;
            }
            EventData::SequenceEnd | EventData::MappingEnd => {
                if let Some(closed) = self.open.pop() {
                    self.graph.nodes[closed.id].end = end.max(start);
                }
            }
            EventData::DocumentStart {
                version_directive: Some(version),
                ..
            } if (version.major, version.minor) != (1, 1) => {
                let message = "not valid YAML: the version in `%YAML` must be 1.1, as for docker compose";
                return Err(self.error(message, start, end));
            }
            EventData::StreamStart { .. }
            | EventData::StreamEnd
            | EventData::DocumentStart { .. }
            | EventData::DocumentEnd { .. } => {}
        }
        Ok(())
    }

    fn with_colons(&self, value: String, start: usize, end: usize) -> String {
        let end = end.min(self.text.len());
        let written = self.text.get(start..end).unwrap_or_default();
        let start = end - without_properties(written).len();
        self.colons.restored(value, self.text, start, end)
    }

    /// Reports syntax that this library accepts, but the older port in docker compose does not.
    fn check_dialect(&self, style: ScalarStyle, start: usize, end: usize) -> Result<(), Box<Diagnostic>> {
        let text = self.source.text.get(start..end).unwrap_or_default();
        match matches!(style, ScalarStyle::DoubleQuoted)
            .then(|| unknown_escape(text))
            .flatten()
        {
            Some(at) => Err(syntax(
                self.source,
                "not valid YAML: unknown escape `\\/`".to_owned(),
                start + at,
                2,
            )),
            None => Ok(()),
        }
    }

    fn node(&mut self, content: Content, tag: Option<String>, start: usize, end: usize) -> Id {
        self.graph.nodes.push(RawNode {
            content,
            tag,
            start,
            end,
        });
        self.graph.nodes.len() - 1
    }

    fn begin(
        &mut self,
        content: Content,
        anchor: Option<String>,
        tag: Option<String>,
        start: usize,
    ) -> Result<(), Box<Diagnostic>> {
        if self.open.len() >= DEPTH {
            let message = format!("more than {DEPTH} nested lists and mappings");
            return Err(self.error(&message, start, start + 1));
        }
        let id = self.node(content, short(tag), start, start);
        self.place(id, anchor);
        self.open.push(OpenCollection { id, key: None });
        Ok(())
    }

    /// Adds a node at the current position: as a value, a key, an item or the root of a document.
    fn place(&mut self, id: Id, anchor: Option<String>) {
        if let Some(anchor) = anchor {
            self.anchors.insert(anchor, id);
        }
        let Some(open) = self.open.last_mut() else {
            self.graph.documents.push(id);
            return;
        };
        match &mut self.graph.nodes[open.id].content {
            Content::List(items) => items.push(id),
            Content::Map(entries) => match open.key.take() {
                Some(key) => entries.push((key, id)),
                None => open.key = Some(id),
            },
            Content::Scalar(_) | Content::Alias(..) => {}
        }
    }

    fn byte(&self, mark: Mark) -> usize {
        let index = usize::try_from(mark.index).unwrap_or(usize::MAX);
        self.source.text.floor_char_boundary(index)
    }

    fn error(&self, message: &str, start: usize, end: usize) -> Box<Diagnostic> {
        Box::new(Diagnostic::error(message, Some(place(self.source, start, end))))
    }

    fn no_yaml(&self, error: &libyaml_safer::Error) -> Box<Diagnostic> {
        let context_mark = error.context_mark();
        let mark = error.problem_mark().or(context_mark).unwrap_or_default();
        let scalar = self.graph.nodes.last();
        let scalar = scalar.filter(|node| matches!(node.content, Content::Scalar(_)));
        let syntax_error = SyntaxError {
            source: self.source,
            problem: error.problem(),
            at: self.byte(mark),
            context: error.context().unwrap_or_default(),
            begin: context_mark.map(|mark| self.byte(mark)),
            scalar: scalar.map(|node| node.start..node.end),
        };
        syntax_error.explain()
    }
}

pub fn syntax(source: &Arc<Source>, message: String, start: usize, width: usize) -> Box<Diagnostic> {
    let place = place(source, start, start + width);
    Box::new(Diagnostic::error(message, Some(place)).syntax())
}

/// Returns a range of the source, up to the end of its first line.
pub fn place(source: &Arc<Source>, start: usize, end: usize) -> Place {
    let slice = source.text.get(start..end).unwrap_or_default();
    let line = slice.split(['\n', '\r']).next().unwrap_or_default();
    Place {
        source: Arc::clone(source),
        start,
        // Other white space, such as a no-break space, can be the reason of an error.
        length: line.trim_ascii_end().len(),
    }
}

/// Shortens `tag:yaml.org,2002:str` to `!!str`. A single `!` counts as no tag.
fn short(tag: Option<String>) -> Option<String> {
    let tag = tag?;
    if tag == "!" {
        return None;
    }
    Some(match tag.strip_prefix(OWN_TAGS) {
        Some(name) => format!("!!{name}"),
        None => tag,
    })
}

/// Returns a scalar without the tag, the anchor and the comments before it.
pub fn without_properties(text: &str) -> &str {
    let mut rest = text;
    loop {
        let end = match rest.chars().next() {
            Some('&' | '!') => rest.find(char::is_whitespace),
            Some('#') => rest.find(['\n', '\r']),
            _ => return rest,
        };
        rest = rest[end.unwrap_or(rest.len())..].trim_start();
    }
}

/// Returns the position of `\/` in a double-quoted scalar.
fn unknown_escape(text: &str) -> Option<usize> {
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        if byte == b'\\' && bytes.next().is_some_and(|(_, escaped)| escaped == b'/') {
            return Some(at);
        }
    }
    None
}

/// Returns whether YAML allows a character.
fn is_printable(character: char) -> bool {
    matches!(character,
        '\t' | '\n' | '\r' | ' '..='~' | '\u{85}' | '\u{a0}'..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' | '\u{10000}'..)
}
