//! Limits the memory, time and stack that functions can use. Nested functions can multiply the size
//! of a value, and an entry of `Mappings` or the default of a parameter can refer to itself.

use hoist_compose::tree::Node;

use super::{HeatValue, Piece, Translator};

/// Maximum size of the result of one function, in bytes.
pub(crate) const SIZE: usize = 8 << 20;
/// Maximum size of all results together.
const TOTAL: usize = 16 * SIZE;
/// Maximum depth of values and functions at which a function is evaluated.
const DEPTH: usize = 100;

/// The resources that the evaluation has used.
#[derive(Default)]
pub(crate) struct EvaluationUsage {
    bytes: usize,
    pub(super) depth: usize,
}

impl Translator<'_> {
    /// Evaluates a function. Reports an error at the first function that exceeds a limit.
    pub(super) fn call_within_limits(&mut self, name: &str, argument: &Node) -> HeatValue {
        if self.usage.bytes > TOTAL {
            return HeatValue::Null;
        }
        let value = (self.usage.depth < DEPTH).then(|| self.call(name, argument));
        let bytes = value.as_ref().map_or(usize::MAX, size);
        if self.usage.bytes <= TOTAL {
            self.usage.bytes += if bytes > SIZE { TOTAL + 1 } else { bytes };
            if self.usage.bytes > TOTAL {
                let message = format!("the result of `{name}` is too large or refers to itself");
                self.conversion.error(message, &argument.place, None);
            }
        }
        value.filter(|_| self.usage.bytes <= TOTAL).unwrap_or(HeatValue::Null)
    }
}

/// Returns the approximate size of a value in bytes.
pub(crate) fn size(value: &HeatValue) -> usize {
    size_of::<HeatValue>()
        + match value {
            HeatValue::Text(pieces) => text_size(pieces),
            HeatValue::List(list) => list.iter().map(|item| size(&item.value)).sum(),
            HeatValue::Map(map) => map.iter().map(|(key, (_, item))| key.len() + size(&item.value)).sum(),
            HeatValue::Null | HeatValue::Bool(_) | HeatValue::Number(_) => 0,
        }
}

/// Returns the approximate size of a text in bytes.
pub(crate) fn text_size(pieces: &[Piece]) -> usize {
    let length = |piece: &Piece| match piece {
        Piece::Literal(text)
        | Piece::File(_, text)
        | Piece::Parameter(text)
        | Piece::Resource(text)
        | Piece::FixedDefault(text)
        | Piece::Index(text) => text.len(),
        Piece::Attribute(name, path) => name.len() + path.iter().map(String::len).sum::<usize>(),
        Piece::Unknown(unknown) => unknown.shown.len() + unknown.why.len(),
        Piece::StackName => 0,
    };
    size_of_val(pieces) + pieces.iter().map(length).sum::<usize>()
}
