//! Hides values that may be secret in the output of `hoist diff` and `hoist history`.

use std::collections::BTreeSet;

use serde_json::Value;

use super::ValueChange;
use hoist_base::difference::confidential::{is_confidential, mentions_secret};
use hoist_base::difference::supplied::SuppliedAttributes;
use hoist_compose::plain_yaml;

const HIDDEN: &str = "(hidden)";
/// Shorter values, such as `true`, occur in other attributes by chance.
const SHORTEST: usize = 6;
/// Attributes that only name other objects, such as the image `auth:2`.
const NAMES: [&str; 7] = [
    "(content)",
    "(exact image)",
    "image",
    "configs",
    "secrets",
    "depends_on",
    "networks",
];

/// The values of variables that seem to be secret. Interpolation can repeat them in any attribute.
pub struct Redaction {
    values: BTreeSet<String>,
    supplied: SuppliedAttributes,
}

impl Redaction {
    /// Collects the values from canonical projects. `supplied` are hidden whatever their values are.
    pub fn of<'a>(projects: impl IntoIterator<Item = &'a str>, supplied: SuppliedAttributes) -> Redaction {
        let mut values = BTreeSet::new();
        for project in projects.into_iter().filter_map(|text| plain_yaml("project", text).ok()) {
            let project = hoist_compose::jobs::as_services(project);
            let services = project["services"].as_object().into_iter().flatten();
            let variables = services.flat_map(|(_, service)| [&service["environment"], &service["build"]["args"]]);
            for (name, value) in variables.filter_map(Value::as_object).flatten() {
                if let Some(text) = value
                    .as_str()
                    .filter(|text| text.len() >= SHORTEST && is_confidential(name, [value]))
                {
                    // The value has three spellings: in the project, unescaped in a message, and
                    // JSON-escaped in a list.
                    let quoted = value.to_string();
                    values.extend([
                        text.to_owned(),
                        text.replace("$$", "$"),
                        quoted[1..quoted.len() - 1].to_owned(),
                    ]);
                }
            }
        }
        Redaction { values, supplied }
    }

    /// Hides the value of a changed attribute if it may be secret.
    pub fn apply(&self, change: &mut ValueChange) {
        let ValueChange { attribute, value, .. } = change;
        let is_name = attribute.split('.').next().is_some_and(|first| NAMES.contains(&first));
        let repeats = self.values.iter().any(|secret| value.contains(secret));
        let is_supplied = self.supplied.cover(attribute);
        if !is_name && (is_supplied || repeats || is_confidential(attribute, []) || mentions_secret(value)) {
            HIDDEN.clone_into(value);
        }
    }

    /// Returns the reason of a failure without the commands of hooks and values that may be secret.
    pub fn reason(&self, reason: &str) -> String {
        const HOOK: &str = "`post_start` `";
        let mut text = reason.to_owned();
        // No revision has the variables of a failed change, so any part of the command may be
        // secret.
        let hook = ["hook exited", "hook did not finish"]
            .iter()
            .filter_map(|words| reason.find(words))
            .min();
        if let Some(command) = hook.and_then(|hook| Some(hook + reason[hook..].find('`')?)) {
            text = format!("{}`{HIDDEN}`", &reason[..command]);
        } else if let Some((before, rest)) = reason.split_once(HOOK) {
            // Former versions stored this wording.
            let end = rest.rfind("` exited with").max(rest.rfind("` did not finish"));
            text = format!("{before}{HOOK}{HIDDEN}{}", end.map_or("`", |end| &rest[end..]));
        }
        // Longer values come before their prefixes.
        for secret in self.values.iter().rev() {
            text = text.replace(secret, HIDDEN);
        }
        let is_secret = |word: &str| word.contains(['=', '@']) && mentions_secret(word);
        let words = text.split(' ').map(|word| if is_secret(word) { HIDDEN } else { word });
        words.collect::<Vec<_>>().join(" ")
    }
}
