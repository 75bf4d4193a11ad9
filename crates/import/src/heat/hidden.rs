//! Overwrites the defaults of hidden parameters in a template.
//!
//! This happens before any other step reads the template, so the output and its warnings do not
//! contain them. There are two limits: invalid YAML stays unchanged, and so do environment files.

use std::path::Path;
use std::sync::Arc;

use hoist_compose::parse;
use hoist_compose::source::Source;
use hoist_compose::tree::Node;

use super::template::truth;

/// Returns the text with these defaults overwritten. All other characters keep their positions.
/// Invalid YAML is returned unchanged.
pub(crate) fn without_secrets(name: &Path, text: &str) -> String {
    let source = Arc::new(Source::new(name.display().to_string(), text));
    let Ok(found) = parse::parse_foreign(&source) else {
        return text.to_owned();
    };
    // Positions do not count a byte order mark.
    let text = &*source.text;
    let mut defaults = Vec::new();
    for document in &found.documents {
        let parameters = document.get("parameters").or_else(|| document.get("Parameters"));
        for (_, entry) in parameters.and_then(Node::as_map).into_iter().flatten() {
            defaults.extend(hidden_default(&entry.value));
        }
    }
    // Messages show the lines around a location, which can include ignored duplicates of a key.
    for one in &found.overridden {
        match one.key.as_str() {
            "default" | "Default" => defaults.push(&one.value),
            _ => hidden_defaults(&one.value, &mut defaults),
        }
    }
    let mut bytes = text.as_bytes().to_vec();
    for default in defaults {
        overwrite(&mut bytes, text, default);
    }
    // Each character was overwritten as a whole, so the text is still valid UTF-8.
    String::from_utf8(bytes).unwrap_or_default()
}

/// Returns the default of a parameter if the parameter is hidden.
fn hidden_default(parameter: &Node) -> Option<&Node> {
    let word = |hot: &str, cfn: &str| parameter.get(hot).or_else(|| parameter.get(cfn));
    word("default", "Default").filter(|_| word("hidden", "NoEcho").and_then(truth) == Some(true))
}

/// Collects the defaults of all hidden parameters in a node.
fn hidden_defaults<'n>(node: &'n Node, defaults: &mut Vec<&'n Node>) {
    defaults.extend(hidden_default(node));
    for (_, entry) in node.as_map().into_iter().flatten() {
        hidden_defaults(&entry.value, defaults);
    }
}

/// Overwrites a scalar without its quotes. In a block scalar, overwrites the lines with a deeper
/// indentation than the key.
fn overwrite(bytes: &mut [u8], text: &str, default: &Node) {
    let start = default.place.start;
    let end = (start + default.place.length).min(text.len());
    let line_start = text[..start].rfind('\n').map_or(0, |at| at + 1);
    let key_indent = text[line_start..].len() - text[line_start..].trim_start_matches([' ', '-']).len();
    // The location of a block scalar is its indicator or its first line. Neither is above the key's
    // line.
    let rest_of_line = text[start..].lines().next().unwrap_or_default();
    let mut at = start;
    for (number, line) in text[start..].split_inclusive('\n').enumerate() {
        let indent = line.len() - line.trim_start().len();
        if number > 0 && !line.trim().is_empty() && indent <= key_indent.min(line.len()) {
            break;
        }
        let block = rest_of_line.starts_with(['|', '>']);
        let upto = if number == 0 && !block { end - start } else { line.len() };
        if !(number == 0 && block) {
            for (offset, byte) in bytes[at..at + upto].iter_mut().enumerate() {
                let character = text.as_bytes()[at + offset];
                if !matches!(character, b'\n' | b'\r' | b' ' | b'"' | b'\'') {
                    *byte = b'x';
                }
            }
        }
        at += line.len();
        if number == 0 && !block && !default.as_text().is_some_and(|text| text.contains('\n')) {
            break;
        }
    }
}
