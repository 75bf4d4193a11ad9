//! Defines hazards: changes of which the planner can tell that they would do harm, such as a loss of data.
//!
//! Where a safe variant of a change exists, the planner takes it and there is no hazard. Otherwise the command is
//! refused before its first change, with all of its hazards. Only the line or the option that a hazard names accepts
//! it: `--yes` and a missing terminal never do.

use std::fmt;

/// A harmful change that a command would make.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hazard {
    /// The attribute path in the Compose file, such as `volumes.data`.
    pub path: String,
    /// What would happen.
    pub harm: String,
    /// How to reach the goal without the harm.
    pub remedy: String,
    /// `None` if nobody can want the harm.
    pub acceptance: Option<Acceptance>,
}

/// How an operator states that the consequence of a hazard is intended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Acceptance {
    /// A lasting wish, which the next operator and the pipeline must have too.
    Line {
        /// Such as `if the replicas can share it`.
        purpose: String,
        /// Such as `x-shared: true`.
        line: String,
        /// What gets the line, such as ``volume `data` ``.
        within: String,
    },
    /// A single loss.
    Option {
        /// Such as `to start without the data`.
        purpose: String,
        /// A command with the option that names the loss, such as `hoist up --start-empty data`.
        command: String,
    },
}

impl Hazard {
    /// Returns the remedy, followed by the way to accept the hazard.
    pub fn hint(&self) -> String {
        match &self.acceptance {
            Some(acceptance) => format!("{}; {acceptance}", self.remedy),
            None => self.remedy.clone(),
        }
    }
}

impl fmt::Display for Hazard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.harm)
    }
}

impl fmt::Display for Acceptance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Acceptance::Line { purpose, line, within } => write!(f, "{purpose}, add `{line}` to {within}"),
            Acceptance::Option { purpose, command } => write!(f, "{purpose}, run `{command}`"),
        }
    }
}
