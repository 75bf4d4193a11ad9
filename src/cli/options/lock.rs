//! Defines the options of commands that lock the project.

use clap::Args;

use crate::cli::settings::Settings;
use crate::ui::output::Output;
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

    /// Like [`Settings::with_progress`], with this option.
    pub async fn with_progress<T>(
        &self,
        settings: &Settings,
        output: &Output,
        service_timeout: Option<u64>,
        command: impl AsyncFnOnce(&Operator) -> T,
    ) -> T {
        let progress = settings.progress(output);
        let operator = self.apply(settings.operator(progress.events(), service_timeout));
        Box::pin(command(&operator)).await
    }
}
