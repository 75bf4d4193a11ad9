//! Adds top-level keys to the text of a Compose file, and keeps every byte of it.
//!
//! The keys go to the end. If they would change a block scalar there, or follow `...`, they go
//! before the first key. The loader's parser decides that, so this module needs no rules of YAML.

use std::sync::Arc;

use serde_json::Value;

use hoist_compose::source::Source;
use hoist_compose::tree::Node;

/// Prints data with an indentation of two spaces. Interpolation leaves its strings as they are.
pub fn yaml(data: &Value) -> String {
    hoist_compose::print::as_portable_yaml(data).replace('$', "$$")
}

/// Returns the text with the keys of a mapping; `None` if that would change anything else.
pub fn insert(text: &str, keys: &Value) -> Option<String> {
    let body = text.trim_prefix('\u{feff}');
    let header = body.split_inclusive('\n').take_while(|line| !has_content(line));
    let (head, rest) = text.split_at(text.len() - body.len() + header.map(str::len).sum::<usize>());
    let root = indentation(rest);
    let mut depths = rest.lines().filter(|line| has_content(line)).map(indentation);
    let width = depths.find(|depth| *depth > root).map_or(2, |depth| depth - root);
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };

    let (added, mut block) = (yaml(keys), String::new());
    for line in added.lines() {
        let spaces = " ".repeat(root + indentation(line) / 2 * width);
        block.extend([spaces.as_str(), line.trim_start(), newline]);
    }
    let missing_breaks = (1..=2).filter(|count| !text.ends_with(&newline.repeat(*count)));
    let gap = newline.repeat(missing_breaks.count());

    let (before, added) = (documents(text)?, documents(&added)?.pop()?);
    let at_end = (before.len().checked_sub(1)?, format!("{text}{gap}{block}"));
    let at_start = (0, format!("{head}{block}{newline}{rest}"));
    [at_end, at_start].into_iter().find_map(|(document, changed)| {
        let mut expected = before.clone();
        expected[document].as_object_mut()?.extend(added.as_object()?.clone());
        (documents(&changed)? == expected).then_some(changed)
    })
}

fn documents(text: &str) -> Option<Vec<Value>> {
    let parsed = hoist_compose::parse::parse(&Arc::new(Source::new("", text))).ok()?;
    Some(parsed.iter().map(Node::to_json).collect())
}

fn has_content(line: &str) -> bool {
    let line = line.trim();
    !(line.is_empty() || line.starts_with(['#', '%']) || line.starts_with("---"))
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_are_added_in_the_style_of_the_file() {
        // The inserted text is between `<` and `>`.
        for marked in [
            "# one\na: 1 # two\n# three\n<\nx:\n  k: v\n>",
            "a: 1<\n\nx:\n  k: v\n>",
            "a: 1\n\n<x:\n  k: v\n>",
            "\u{feff}a:\r\n    b: 1\r\n<\r\nx:\r\n    k: v\r\n>",
            "  a:\n     b: 1\n<\n  x:\n     k: v\n>",
            "---\na: 1\n---\nb: 2\n<\nx:\n  k: v\n>",
            "# one\n---\n<x:\n  k: v\n\n>a: 1\n...\n",
            "<x:\n  k: v\n\n>a: 1\n---\n{b: 2}\n",
            "a: |\n  text\n<\nx:\n  k: v\n>",
            "<x:\n  k: v\n\n>a: |+\n  text\n",
            "\u{feff}<x:\n  k: v\n\n>a: |\n  text",
        ] {
            let parts: Vec<&str> = marked.split(['<', '>']).collect();
            let text = [parts[0], parts[2]].concat();
            assert_eq!(insert(&text, &json!({"x": {"k": "v"}})), Some(parts.concat()));
        }
    }

    #[test]
    fn flow_style_and_existing_keys_are_refused() {
        for text in ["{\"a\": 1}\n", "--- {\n  a: 1\n}\n", "x: 1\n", ""] {
            assert_eq!(insert(text, &json!({"x": {"k": "v"}})), None, "{text}");
        }
    }
}
