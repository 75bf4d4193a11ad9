//! Names the attributes whose values stand in no Compose file, because variables or environment files supply them.
//! Any such value may be secret, so plans and diffs leave it out.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Difference, Values};

/// Paths below a service, network, volume or config, such as `environment.MODE` or `command`. A path counts for all
/// services, and for all attributes below it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SuppliedAttributes(pub BTreeSet<String>);

impl SuppliedAttributes {
    /// Returns all attributes with free text, for a definition whose files are not known.
    pub fn unknown() -> Self {
        const FREE_TEXT: &str = "environment build.args command entrypoint healthcheck.test labels deploy.labels \
            annotations logging.options pre_start post_start pre_stop driver_opts content x-backup";
        SuppliedAttributes(FREE_TEXT.split(' ').map(str::to_owned).collect())
    }

    /// Adds the attributes of another definition.
    pub fn add(&mut self, other: &SuppliedAttributes) {
        self.0.extend(other.0.iter().cloned());
    }

    /// Returns whether the value of an attribute has a supplied part.
    pub fn cover(&self, attribute: &str) -> bool {
        let is_below = |inner: &str, outer: &str| {
            (inner.strip_prefix(outer)).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
        };
        (self.0.iter()).any(|path| is_below(attribute, path) || is_below(path, attribute))
    }

    /// Hides both values of a difference, unless they are known to come from a Compose file.
    pub fn hide_in(&self, difference: &mut Difference) {
        let Values::Changed { old, new } = &difference.values else {
            return;
        };
        // Someone may have added it to the running service by hand.
        let is_removed_variable = new.is_none() && difference.path.starts_with("environment.");
        if is_removed_variable || self.cover(&difference.path) {
            difference.values = Values::hidden(old.is_some(), new.is_some());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::SuppliedAttributes;

    #[test]
    fn path_covers_what_is_above_and_below_it() {
        let supplied = SuppliedAttributes(["environment.DB".to_owned(), "pre_start".to_owned()].into());
        for (attribute, expected) in [
            ("environment.DB", true),
            ("environment", true),
            ("pre_start[0].command", true),
            ("environment.DB_HOST", false),
            ("command", false),
        ] {
            assert_eq!(supplied.cover(attribute), expected, "{attribute}");
        }
    }
}
