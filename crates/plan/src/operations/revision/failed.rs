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
