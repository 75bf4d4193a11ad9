//! Evaluates the function `repeat`.

use hoist_compose::tree::Node;

use super::{HeatValue, LocatedValue, Piece, Translator, limits, substitute, within};
use crate::heat::template::truth;

/// Maximum number of copies.
const LIMIT: usize = 1000;

impl Translator<'_> {
    /// Returns a copy of `template` for each combination of the lists in `for_each`. With
    /// `permutations: false`, only items at the same position are combined.
    pub(super) fn repetitions(&mut self, argument: &Node) -> Option<HeatValue> {
        let all_pairs = argument.get("permutations").map_or(Some(true), truth)?;
        let mut copies = vec![self.evaluate(argument.get("template")?)];
        for (number, (name, entry)) in argument.get("for_each")?.as_map()?.iter().enumerate() {
            let HeatValue::List(items) = self.evaluate(&entry.value).value else {
                return None;
            };
            if name.is_empty() || copies.len() * items.len() > LIMIT {
                return None;
            }
            let mut free = limits::SIZE;
            let filled = |(copy, item): (&LocatedValue, &LocatedValue)| {
                free = free.checked_sub(limits::size(&copy.value))?;
                let mut copy = copy.clone();
                fill(&mut copy, name, item, &mut free).map(|()| copy)
            };
            copies = match all_pairs || number == 0 {
                true => copies
                    .iter()
                    .flat_map(|copy| items.iter().map(move |item| (copy, item)))
                    .map(filled)
                    .collect::<Option<_>>()?,
                false => copies.iter().zip(&items).map(filled).collect::<Option<_>>()?,
            };
        }
        Some(HeatValue::List(copies))
    }
}

/// Replaces a placeholder in all texts and keys. Returns `None` if a key would contain a variable,
/// or if the inserted values need more than `free` bytes.
fn fill(found: &mut LocatedValue, name: &str, item: &LocatedValue, free: &mut usize) -> Option<()> {
    match &mut found.value {
        HeatValue::List(list) => list.iter_mut().try_for_each(|inner| fill(inner, name, item, free))?,
        HeatValue::Map(map) => {
            for (mut key, (place, mut inner)) in std::mem::take(map) {
                fill(&mut inner, name, item, free)?;
                if key.contains(name) {
                    let text = item.literal()?;
                    *free = free.checked_sub(key.matches(name).count().checked_mul(text.len())?)?;
                    key = key.replace(name, &text);
                }
                map.insert(key, (place, inner));
            }
        }
        HeatValue::Text(pieces) => {
            for piece in std::mem::take(pieces) {
                match piece {
                    Piece::Literal(text) => substitute(&text, &[(name.to_owned(), within(item))], pieces, free)?,
                    other => pieces.push(other),
                }
            }
        }
        HeatValue::Null | HeatValue::Bool(_) | HeatValue::Number(_) => {}
    }
    Some(())
}
