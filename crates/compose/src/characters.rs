//! Names homoglyphs and invisible characters in hints. Without such a hint, an error about `іmage`
//! with a Cyrillic first letter would be impossible to understand.

use super::source::{Diagnostic, Place, Severity};

/// Cyrillic and Greek letters, and the ASCII letters that they resemble, in the same order.
const LETTERS: [(&str, &str); 2] = [
    ("аеорсухіјѕԁһԛԝАВЕКМНОРСТУХІЈЅ", "aeopcyxijsdhqwABEKMHOPCTYXIJS"),
    ("αονρΑΒΕΖΗΙΚΜΝΟΡΤΥΧ", "aovpABEZHIKMNOPTYX"),
];

/// Adds the first misleading character of the marked text to the hint of an error.
pub fn explain(found: &mut Diagnostic) {
    let Some(place) = found.place.as_ref().filter(|_| found.severity == Severity::Error) else {
        return;
    };
    let text = &place.source.text;
    // The YAML library marks only the character that it could not read.
    let marked = if found.syntax {
        let start = text[..text.floor_char_boundary(place.start)].rfind('\n');
        let start = start.map_or(0, |line| line + 1);
        start..text[start..].find('\n').map_or(text.len(), |length| start + length)
    } else {
        place.start..place.start + place.length
    };
    let start = marked.start;
    let Some((offset, advice)) = text.get(marked).and_then(misleading) else {
        return;
    };
    let place = Place {
        source: place.source.clone(),
        start: start + offset,
        length: 0,
    };
    let (line, column) = place.line_column();
    let advice = format!("{advice} in line {line}, column {column}");
    found.hint = Some(match found.hint.take() {
        Some(hint) => format!("{advice}; {hint}"),
        None => advice,
    });
}

/// Returns the position of the first misleading character, and how to correct it.
fn misleading(text: &str) -> Option<(usize, String)> {
    text.char_indices()
        .filter(|(_, character)| !character.is_ascii())
        .find_map(|(at, character)| {
            let code = u32::from(character);
            let advice = if is_space(character) {
                format!("replace the character U+{code:04X} by an ordinary space")
            } else if is_invisible(character) {
                format!("remove the invisible character U+{code:04X}")
            } else {
                let meant = sign(character).or_else(|| letter(text, at, character))?;
                format!("replace `{character}` (U+{code:04X}) by `{meant}`")
            };
            Some((at, advice))
        })
}

fn is_space(character: char) -> bool {
    matches!(
        character,
        '\u{a0}' | '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}' | '\u{3000}'
    )
}

fn is_invisible(character: char) -> bool {
    matches!(character,
        '\u{85}' | '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Returns the ASCII sign that a sign resembles.
fn sign(character: char) -> Option<char> {
    match character {
        '\u{2018}'..='\u{201b}' | '\u{2032}' => Some('\''),
        '\u{201c}'..='\u{201f}' | '\u{2033}' => Some('"'),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => Some('-'),
        '\u{2236}' | '\u{a789}' => Some(':'),
        // Full-width characters are in the same order as ASCII.
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(character) - 0xfee0),
        _ => None,
    }
}

/// Returns the ASCII letter that a letter at `at` resembles, if the word also has ASCII letters.
fn letter(text: &str, at: usize, character: char) -> Option<char> {
    let in_word = |character: &char| character.is_alphanumeric();
    let before = text[..at].chars().rev().take_while(in_word);
    let mut word = before.chain(text[at..].chars().take_while(in_word));
    let mut pairs = LETTERS
        .iter()
        .flat_map(|(letters, ascii)| letters.chars().zip(ascii.chars()));
    let (_, meant) = pairs.find(|(letter, _)| *letter == character)?;
    word.any(|other| other.is_ascii_alphabetic()).then_some(meant)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misleading_characters_are_named_by_code_point() {
        for (text, expected) in [
            ("im\u{430}ge", Some((2, "replace `а` (U+0430) by `a`"))),
            ("im\u{200b}age", Some((2, "remove the invisible character U+200B"))),
            (
                "\u{a0}image",
                Some((0, "replace the character U+00A0 by an ordinary space")),
            ),
            ("\u{201c}80\u{201d}", Some((0, "replace `“` (U+201C) by `\"`"))),
            ("80\u{2013}81", Some((2, "replace `–` (U+2013) by `-`"))),
            ("image\u{ff1a} x", Some((5, "replace `：` (U+FF1A) by `:`"))),
            ("café", None),
            ("сервер", None),
            ("image", None),
        ] {
            let found = misleading(text);
            let found = found.as_ref().map(|(at, advice)| (*at, advice.as_str()));
            assert_eq!(found, expected, "{text}");
        }
    }
}
