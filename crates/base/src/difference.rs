//! Describes how an attribute differs between the Compose file and the existing object.
//!
//! Plain data. `plan` uses it for the objects of engines, `hosts` for machines and cloud resources,
//! and `bootstrap` for the settings of hosts.

pub mod confidential;
pub mod supplied;

use std::fmt;

use serde::Serialize;

/// An attribute whose value differs between the Compose file and the existing object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The attribute below its service, network, volume or host: `environment.MODE`,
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
    /// An entry of a list, such as a port or a mount, is new. Or a value that may be secret is.
    Added,
    /// Such an entry or value is no longer wanted.
    Removed,
    /// The values may be secret.
    Hidden,
}

impl Values {
    /// Returns the kind of a change without its values.
    pub fn hidden(was_set: bool, is_set: bool) -> Values {
        match (was_set, is_set) {
            (false, true) => Values::Added,
            (true, false) => Values::Removed,
            _ => Values::Hidden,
        }
    }
}

/// The action that an object needs for an attribute to get its new value. Ordered by the extent of
/// the change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Consequence {
    /// The object is updated. Running replicas continue.
    ChangedInPlace,
    /// The replicas of the service are replaced.
    ReplicasReplaced,
    /// The object is removed and created again. Its users stop in the meantime.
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

/// Why a step is necessary: a short text and the attributes that differ.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reason {
    pub text: String,
    pub differences: Vec<Difference>,
}

impl Difference {
    /// Returns the difference of an attribute with a short text as value.
    pub fn of(path: &str, old: &str, new: &str, consequence: Consequence) -> Difference {
        Difference {
            path: path.to_owned(),
            values: Values::Changed {
                old: Some(old.to_owned()),
                new: Some(new.to_owned()),
            },
            consequence,
        }
    }

    /// Compares two values of an attribute; `None` if they are equal. An empty text means that the
    /// attribute is not set. Hides values that may be secret.
    pub fn between(path: &str, old: &str, new: &str, consequence: Consequence) -> Option<Difference> {
        let shown = |value: &str| (!value.is_empty()).then(|| one_line(value));
        (old != new).then(|| Difference {
            path: crate::visible::line(path),
            values: if confidential::is_confidential(path, &[old.into(), new.into()]) {
                Values::hidden(!old.is_empty(), !new.is_empty())
            } else {
                Values::Changed {
                    old: shown(old),
                    new: shown(new),
                }
            },
            consequence,
        })
    }

    /// Returns the difference of an attribute whose values are not shown.
    pub fn hidden(path: &str, consequence: Consequence) -> Difference {
        Difference {
            path: crate::visible::line(path),
            values: Values::Hidden,
            consequence,
        }
    }
}

impl Reason {
    /// Returns all differences on one line, or the text if there are none.
    pub fn in_full(&self) -> String {
        let all: Vec<String> = self.differences.iter().map(Difference::to_string).collect();
        if all.is_empty() {
            self.text.clone()
        } else {
            all.join(", ")
        }
    }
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

/// Longest text of a value. The rest is cut.
pub const LONGEST: usize = 60;

/// Returns a value as a short text on one line.
pub fn one_line(text: &str) -> String {
    let text = crate::visible::line(text);
    match text.chars().count() > LONGEST {
        true => text.chars().take(LONGEST - 1).chain(['…']).collect(),
        false => text,
    }
}
