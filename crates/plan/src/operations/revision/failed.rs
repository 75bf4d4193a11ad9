//! Defines the record of a change that failed or was interrupted.
//!
//! These records are stored separately from revisions, because a rollback to them is impossible.

use serde::{Deserialize, Serialize};

/// A command that failed or was interrupted after it may have changed something.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedChange {
    /// When the command ended, or when it began if its process was killed. RFC 3339, by the clock
    /// of the operator's machine.
    pub at: String,
    pub user: String,
    pub machine: String,
    /// The command with its arguments, as in [`super::Revision::command`].
    pub command: String,
    pub result: FailedResult,
    pub reason: String,
    /// Since storage format 13.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub goes_back: Option<super::going_back::Return>,
}

impl FailedChange {
    /// Returns whether the command was an upgrade in place.
    pub(super) fn is_in_service(&self) -> bool {
        self.has_option("--upgrade") || self.has_option("--force-upgrade")
    }

    /// Returns whether the command was a rollback without a chosen revision.
    pub(super) fn is_plain_rollback(&self) -> bool {
        self.command.starts_with("rollback") && !self.has_option("--to")
    }

    fn has_option(&self, option: &str) -> bool {
        self.command.split(' ').any(|word| word == option)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FailedResult {
    Interrupted,
    /// Also stands for the results that only a newer version of Hoist knows.
    #[serde(other)]
    Failed,
}

impl FailedResult {
    pub fn as_str(self) -> &'static str {
        match self {
            FailedResult::Failed => "failed",
            FailedResult::Interrupted => "interrupted",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_a_service_is_no_option() {
        for (command, expected) in [
            ("up --upgrade web", (true, false)),
            ("up --force-upgrade", (true, false)),
            ("up db-upgrade", (false, false)),
            ("rollback web--tools", (false, true)),
            ("rollback --to 3", (false, false)),
        ] {
            let change = FailedChange {
                goes_back: None,
                at: String::new(),
                user: String::new(),
                machine: String::new(),
                command: command.to_owned(),
                result: FailedResult::Failed,
                reason: String::new(),
            };
            assert_eq!(
                (change.is_in_service(), change.is_plain_rollback()),
                expected,
                "{command}"
            );
        }
    }
}
