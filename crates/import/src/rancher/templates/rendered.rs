//! Collects the output of a template, and maps positions in it back to the template.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use hoist_compose::parse::{self, ForeignYaml};
use hoist_compose::source::{Diagnostic, Place, Source};
use hoist_compose::tree::{Node, Value};

use super::limits::LIMIT;

/// First character of a mark. YAML does not allow it in a file.
const MARK: char = '\0';

/// Returns the text that announces the output of the node with this number.
pub(crate) fn mark(number: usize) -> String {
    format!("{MARK}{number}")
}

/// A node of a template.
#[derive(Clone)]
pub(crate) struct TemplateNode {
    pub place: Place,
    /// Whether the output is a copy of the node. Otherwise the node is an action.
    pub is_text: bool,
}

/// The output of a template.
pub(crate) struct Rendered {
    template: Arc<Source>,
    origins: Vec<TemplateNode>,
    text: String,
    /// The executed nodes, each with the offset at which its output begins.
    parts: Vec<(usize, TemplateNode)>,
    /// Actions that printed a missing value.
    pub without_value: Vec<Place>,
}

impl fmt::Write for Rendered {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if self.text.len() + text.len() > LIMIT || self.parts.len() > LIMIT {
            return Err(fmt::Error);
        }
        let number = text.strip_prefix(MARK).and_then(|number| number.parse::<usize>().ok());
        match number.and_then(|number| self.origins.get(number)) {
            Some(origin) => self.parts.push((self.text.len(), origin.clone())),
            None => self.text.push_str(text),
        }
        if text == "<no value>" {
            self.without_value.extend(self.last_place());
        }
        Ok(())
    }
}

impl Rendered {
    pub(crate) fn new(template: &Arc<Source>, origins: Vec<TemplateNode>) -> Self {
        Rendered {
            template: Arc::clone(template),
            origins,
            text: String::new(),
            parts: Vec::new(),
            without_value: Vec::new(),
        }
    }

    /// Returns the location of the node that was executed last.
    pub(crate) fn last_place(&self) -> Option<Place> {
        self.parts.last().map(|(_, origin)| origin.place.clone())
    }

    /// Returns the byte offsets of the executed nodes in the template.
    pub(crate) fn executed(&self) -> BTreeSet<usize> {
        self.parts.iter().map(|(_, origin)| origin.place.start).collect()
    }

    /// Parses the output as YAML. Documents and messages have locations in the template.
    pub(crate) fn parse(&self) -> Result<ForeignYaml, Box<Diagnostic>> {
        let source = Arc::new(Source::new(&self.template.name, &self.text));
        let mut parsed = parse::parse_foreign(&source).map_err(|mut found| {
            self.map_message(&mut found);
            found.message = format!("in the rendered template: {}", found.message);
            found
        })?;
        parsed.documents.iter_mut().for_each(|node| self.map_node(node));
        parsed
            .overridden
            .iter_mut()
            .for_each(|one| self.map_message(&mut one.warning));
        Ok(parsed)
    }

    fn map_message(&self, found: &mut Diagnostic) {
        let trail = found.trail.iter_mut().map(|(_, place)| place);
        trail.chain(&mut found.place).for_each(|place| self.map(place));
    }

    fn map_node(&self, node: &mut Node) {
        self.map(&mut node.place);
        match &mut node.value {
            Value::List(list) => list.iter_mut().for_each(|item| self.map_node(item)),
            Value::Map(mapping) => {
                for entry in mapping.values_mut() {
                    self.map(&mut entry.key);
                    self.map_node(&mut entry.value);
                }
            }
            _ => {}
        }
    }

    fn map(&self, place: &mut Place) {
        let text = &self.template.text;
        let start = text.floor_char_boundary(self.origin_of(place.start).0);
        let end = match place.length {
            0 => start,
            length => text.ceil_char_boundary(self.origin_of(place.start + length - 1).1),
        };
        // In a loop, the end of a value can come from an earlier position than its start.
        *place = Place {
            source: Arc::clone(&self.template),
            start,
            length: end.saturating_sub(start),
        };
    }

    /// Returns start and end of the part of the template that yields a byte of the output.
    fn origin_of(&self, byte: usize) -> (usize, usize) {
        match self.parts[..self.parts.partition_point(|(begin, _)| *begin <= byte)].last() {
            Some((begin, TemplateNode { place, is_text: true })) => {
                let start = place.start + byte - begin;
                (start, start + 1)
            }
            Some((_, TemplateNode { place, .. })) => (place.start, place.start + place.length),
            None => (0, 0),
        }
    }
}
