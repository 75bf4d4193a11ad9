//! Defines the options of commands that lock the project.

use clap::Args;

use hoist_deploy::Operator;

/// Behaviour if another command holds the lock.
#[derive(Debug, Default, Args)]
pub struct LockArguments {
    /// Wait for the project lock instead of failing
    #[arg(long)]
    wait_lock: bool,
}

impl LockArguments {
    /// Returns the operator with this option.
    pub fn apply(&self, operator: Operator) -> Operator {
        Operator {
            wait_for_lock: self.wait_lock,
            ..operator
        }
    }
}
