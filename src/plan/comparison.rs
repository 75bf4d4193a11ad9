//! Compares definitions attribute by attribute: what the Compose file asks for, with what the
//! engines report.
//!
//! Both sides are objects of the Engine API. For each kind of object, a table says which attribute
//! of the Compose file a field belongs to, and what happens if it differs: [`service`],
//! [`container`], [`network`], [`volume`]. A field that is in no table is compared too, under its
//! name in the Engine API, so that no change on an engine goes unnoticed.

mod attributes;
mod confidential;
pub(in crate::plan) mod container;
mod fields;
pub(in crate::plan) mod network;
pub(in crate::plan) mod object;
pub(in crate::plan) mod routes;
pub(in crate::plan) mod service;
mod shown;
#[cfg(test)]
mod tests;
pub(in crate::plan) mod volume;

use std::fmt;

use serde::Serialize;

/// An attribute whose value differs between the Compose file and the engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The attribute below its service, network or volume: `environment.MODE`,
    /// `ports[80/tcp].published`.
    pub path: String,
    pub values: Values,
    pub consequence: Consequence,
}

/// The two values of an attribute, as text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Values {
    /// `None`: not set.
    Changed { old: Option<String>, new: Option<String> },
    /// An entry of a list, such as a port or a mount, is new.
    Added,
    /// An entry of a list is no longer wanted.
    Removed,
    /// The values may be secret.
    Hidden,
}

/// What must happen to an object so that an attribute gets its new value. Ordered by the extent of
/// the change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Consequence {
    /// The object changes. What runs goes on.
    ChangedInPlace,
    /// The replicas of the service are replaced.
    ReplicasReplaced,
    /// The object is removed and created again. What uses it stops in the meantime.
    Recreated,
    /// The object and its data would have to be deleted. This happens only if the operator asks for
    /// it.
    NeedsConsent,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |value: &Option<String>| value.clone().unwrap_or_else(|| "(not set)".to_owned());
        write!(f, "{}: ", self.path)?;
        match &self.values {
            Values::Changed { old, new } => write!(f, "{} → {}", shown(old), shown(new)),
            Values::Added => f.write_str("added"),
            Values::Removed => f.write_str("removed"),
            Values::Hidden => f.write_str("changed"),
        }
    }
}

/// Why a step is necessary: some words, and the attributes that differ.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reason {
    pub text: String,
    pub differences: Vec<Difference>,
}

/// Removes the differences that remain because engines ignore an attribute of the file.
pub(in crate::plan) fn without_ignored(differences: &mut Vec<Difference>, ignored: &[String]) {
    let is_unset = |difference: &Difference| matches!(difference.values, Values::Changed { old: None, .. });
    let is_ignored = |path: &str| ignored.iter().any(|attribute| path.contains(attribute));
    differences.retain(|difference| !(is_unset(difference) && is_ignored(&difference.path)));
}

impl Difference {
    /// Returns the difference of an attribute with a short text as value.
    pub(in crate::plan) fn of(path: &str, old: &str, new: &str, consequence: Consequence) -> Difference {
        Difference {
            path: path.to_owned(),
            values: Values::Changed {
                old: Some(old.to_owned()),
                new: Some(new.to_owned()),
            },
            consequence,
        }
    }
}

/// Returns whether replicas are replaced because of these differences.
pub(in crate::plan) fn replaces_replicas(differences: &[Difference]) -> bool {
    let mut all = differences.iter();
    all.any(|difference| difference.consequence >= Consequence::ReplicasReplaced)
}

impl From<String> for Reason {
    fn from(text: String) -> Reason {
        Reason {
            text,
            differences: Vec::new(),
        }
    }
}

impl From<&str> for Reason {
    fn from(text: &str) -> Reason {
        text.to_owned().into()
    }
}

/// The text is the only difference, or the number of them.
impl From<Vec<Difference>> for Reason {
    fn from(differences: Vec<Difference>) -> Reason {
        let text = match differences.as_slice() {
            [only] => only.to_string(),
            all => format!("{} attributes changed", all.len()),
        };
        Reason { text, differences }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Returns whether a label identifies an object for Docker or Hoist, and does not come from
/// `labels` in the file.
fn is_own_label(label: &str) -> bool {
    ["com.docker.compose.", "com.docker.stack.", hoist_engine::labels::OWN]
        .iter()
        .any(|prefix| label.starts_with(prefix))
}
