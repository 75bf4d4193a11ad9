//! Reports the outputs of a template, which have no equivalent in Compose.

use crate::conversion::at;
use hoist_compose::tree::Node;

use super::translator::Translator;

/// Adds a comment for each output, with its value.
pub(crate) fn translate(translator: &mut Translator<'_>) {
    let Some(outputs) = &translator.template.outputs else {
        return;
    };
    for (name, entry) in outputs.as_map().into_iter().flatten() {
        let word = |hot: &str, cfn: &str| entry.value.get(hot).or_else(|| entry.value.get(cfn)).cloned();
        let shown = word("value", "Value").map(|node| {
            let found = translator.evaluate(&node);
            translator.shown(&found)
        });
        let description = word("description", "Description").and_then(|node| node.scalar_text());
        let what = match description {
            Some(description) => format!(
                "output {name}, {}",
                description.split_whitespace().collect::<Vec<_>>().join(" ")
            ),
            None => format!("output {name}"),
        };
        let why = "Compose files have no outputs";
        translator.conversion.note(at([]), &what, shown.as_deref(), why);
        for (key, part) in entry.value.as_map().into_iter().flatten() {
            let known = ["value", "Value", "description", "Description"];
            if !known.contains(&key.as_str()) {
                let shown = part.value.scalar_text();
                let what = format!("{key} of output {name}");
                translator.conversion.note(at([]), &what, shown.as_deref(), why);
            }
        }
    }
    if outputs.as_map().is_none() && !outputs.is_null() {
        let message = format!("`outputs` must be a mapping, not {}", Node::kind(outputs));
        translator.conversion.error(message, &outputs.place, None);
    }
}
