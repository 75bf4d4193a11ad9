//! Relates the values of encrypted files to revisions.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{DiffSection, Revision};
use hoist_base::difference::confidential::SecretValues;
use hoist_compose::model::Encrypted;
use hoist_compose::{plain_yaml, print};

/// Returns the values that a canonical project has anyway. Those that only secrets get must stay out of revisions.
pub fn among<'a>(values: impl IntoIterator<Item = &'a String>, project: &str) -> Result<BTreeSet<String>, String> {
    let mut found = BTreeSet::from_iter(values.into_iter().cloned());
    if !found.is_empty() {
        let project = plain_yaml("project", project)?;
        found.retain(|value| {
            let (is_long, value) = (value.len() >= SecretValues::SHORTEST, value.replace('$', "$$"));
            any_text(&project, &|text| text == value || is_long && text.contains(&value))
        });
    }
    Ok(found)
}

fn any_text(value: &Value, fits: &dyn Fn(&str) -> bool) -> bool {
    match value {
        Value::String(text) => fits(text),
        Value::Array(items) => items.iter().any(|item| any_text(item, fits)),
        Value::Object(entries) => entries.values().any(|entry| any_text(entry, fits)),
        _ => false,
    }
}

/// Hides the changes that have one of these values.
pub fn hide<'a>(values: impl IntoIterator<Item = &'a String>, sections: &mut [DiffSection]) {
    let values = SecretValues::default().with_variables(values);
    for change in sections.iter_mut().flat_map(|section| &mut section.changes) {
        let spellings = [change.value.replace("$$", "$"), change.value.clone()];
        if spellings.iter().any(|text| values.are_in(&change.attribute, text)) {
            "(hidden)".clone_into(&mut change.value);
        }
    }
}

/// Returns a canonical project in which the values of sealed files are those of a revision.
pub fn as_in(revision: &Revision, project: &str) -> Result<String, String> {
    let mut project = plain_yaml("project", project)?;
    fill(
        &mut project,
        &plain_yaml("revision", &revision.applied.project)?,
        &revision.decrypted,
    );
    Ok(print::as_loadable_yaml(&project))
}

fn fill(own: &mut Value, then: &Value, decrypted: &BTreeSet<String>) {
    match own {
        Value::String(text) if text.contains(Encrypted::PLACEHOLDER) => {
            // What the file has around the values is still compared.
            let fits = |old: &&str| text.split(Encrypted::PLACEHOLDER).all(|part| old.contains(part));
            if let Some(old) = then.as_str().filter(fits) {
                old.clone_into(text);
            }
        }
        Value::Array(items) => (0..)
            .zip(items)
            .for_each(|(index, item): (usize, _)| fill(item, &then[index], decrypted)),
        Value::Object(entries) => {
            if entries.shift_remove(Encrypted::ALL).is_some() {
                let mut old = then.as_object().cloned().unwrap_or_default();
                old.retain(|name, value| {
                    !entries.contains_key(name) || any_text(value, &|text| decrypted.contains(&text.replace("$$", "$")))
                });
                entries.extend(old);
            }
            entries
                .iter_mut()
                .for_each(|(key, entry)| fill(entry, &then[key], decrypted));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_revision_of_format_7_opens_whole() {
        let sample: Value = serde_json::from_str(include_str!("format-7.json")).unwrap();
        let revision: Revision = serde_json::from_value(sample.clone()).unwrap();
        assert_eq!(serde_json::json!(revision), sample);
        let project = hoist_test_support::compose_text::load(&revision.applied.project)
            .unwrap()
            .project;
        assert_eq!(project.environment.name.as_deref(), Some("staging"));
        let values = ["swordfish", "of a secret", "web"].map(str::to_owned);
        assert_eq!(among(&values, &revision.applied.project).unwrap(), revision.decrypted);
    }
}
