//! Defines the timeouts of commands that change a project.

use clap::Args;
use tokio_util::sync::CancellationToken;

use crate::cli::options::lock::LockArguments;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_deploy::event::Events;
use hoist_deploy::operator::Operator;

/// The same limit for commands that empty hosts.
#[derive(Debug, Args)]
pub struct HostWait {
    /// Time to wait until a host is empty, or is back [default: 10m]
    #[arg(long, alias = "timeout", short_alias = 't', value_name = "TIME", value_parser = super::time::seconds)]
    pub wait_timeout: Option<u64>,
}

/// Wait options of these commands.
#[derive(Debug, Default, Args)]
pub struct WaitFlags {
    /// Time to wait until a service has started or stopped [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = super::time::seconds)]
    wait_timeout: Option<u64>,
    #[command(flatten)]
    lock: LockArguments,
}

impl WaitFlags {
    /// Runs a command with these timeouts, and shows its progress.
    pub async fn with_progress<T>(
        &self,
        settings: &Settings,
        output: &Output,
        command: impl AsyncFnOnce(&Operator) -> T,
    ) -> T {
        self.lock
            .with_progress(settings, output, self.wait_timeout, command)
            .await
    }

    /// Returns the operator with these timeouts.
    pub fn operator(&self, settings: &Settings, events: Events) -> Operator {
        self.lock.apply(settings.operator(events, self.wait_timeout))
    }

    /// Returns the same operator for a command that handles signals itself.
    pub fn operator_until(&self, settings: &Settings, events: Events, interrupt: CancellationToken) -> Operator {
        self.lock
            .apply(settings.operator_until(events, self.wait_timeout, interrupt))
    }
}
