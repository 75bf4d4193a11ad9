//! Says why a command has failed, for audit records and alerts. These leave the operator's machine, so they get
//! only fixed words, names and numbers: messages of engines and hooks can quote values of the project.

use super::{DeployError, StepError};

const MOST_FAILURES: usize = 4;

impl DeployError {
    pub(crate) fn summary(&self) -> String {
        let joined = |all: Vec<String>| all[..all.len().min(MOST_FAILURES)].join("; ");
        match self {
            DeployError::Steps { failed, .. } => joined(
                failed
                    .iter()
                    .map(|own| format!("{}: {}", own.subject, of_step(&own.error)))
                    .collect(),
            ),
            DeployError::Hosts { failed, .. } => joined(
                failed
                    .iter()
                    .map(|own| format!("the change of host `{}` has failed", own.host))
                    .collect(),
            ),
            DeployError::Content { kind, key, .. } => format!("{kind} `{key}` cannot be read"),
            DeployError::Locked { .. } | DeployError::OtherProjectLocked { .. } => {
                "another command holds the lock".into()
            }
            DeployError::UpgradeStopped { .. } => "the new service does not come up".into(),
            DeployError::Plan(_) | DeployError::Environment { .. } => "the file cannot be applied to the pool".into(),
            DeployError::Provider(hoist_hosts::HostError::Dns { .. }) => "DNS is not up to date".into(),
            DeployError::NoCertificate { .. } => self.to_string(),
            DeployError::Provider(_) => "a call to the provider of the hosts has failed".into(),
            DeployError::Engine(_) | DeployError::Silent { .. } => "a call to an engine has failed".into(),
            DeployError::Cluster(_) | DeployError::NotReady { .. } | DeployError::NoLeader { .. } => {
                "the cluster is not ready".into()
            }
            DeployError::NoBuilder { .. } | DeployError::Image { .. } => "an image cannot be provided".into(),
            DeployError::HostsHoldData { .. } | DeployError::Unchecked { .. } => "it could have lost data".into(),
            _ => "see the output of the command".into(),
        }
    }
}

fn of_step(error: &StepError) -> String {
    let reason = error.reason();
    let words = match error {
        StepError::FailsRequests { .. }
        | StepError::RestoredFails { .. }
        | StepError::PortTaken { .. }
        | StepError::NoHost { .. }
        | StepError::NoAddress { .. }
        | StepError::WaitsForData(_)
        | StepError::ImageMissing { .. }
        | StepError::Glance { .. }
        | StepError::Cancelled { .. }
        | StepError::PreviousVersionLost { .. }
        | StepError::FileConflict { .. }
        | StepError::Engine(hoist_engine::EngineError::Build { .. } | hoist_engine::EngineError::Image { .. })
        | StepError::Interrupted => return reason,
        StepError::Engine(_) => "a call to an engine has failed",
        StepError::ServiceFailed { .. } => "it does not start",
        StepError::NotCompleted { .. } => "it did not complete",
        StepError::PreStartFailed { .. } => "`pre_start` has failed",
        StepError::DependencyFailed { .. } => "a dependency does not start",
        StepError::Unhealthy { .. } => "its healthcheck fails",
        StepError::RouteFailed { .. } => "it does not serve its route",
        StepError::TimedOut { .. } => "it was not up in time",
        StepError::UpdateStopped { .. } => "the new version does not come up",
        StepError::RolledBack { .. } => "the new version does not come up, and was rolled back",
        StepError::NetworkKept { .. } | StepError::NetworkNotAllocated { .. } => "it cannot be created",
        StepError::Ingress(_) => "routes conflict",
    };
    let rest = reason.split_once("exited with code ").map_or("", |(_, rest)| rest);
    let code = rest
        .split(|own: char| !own.is_ascii_digit())
        .next()
        .and_then(|own| own.parse::<u8>().ok());
    code.map_or_else(|| words.to_owned(), |code| format!("{words} (exit code {code})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_has_the_exit_code_and_no_command() {
        let error = StepError::failed("web", "hook exited with code 3: `login swordfish`").of_service("web");
        assert_eq!(error.summary(), "service `web`: it does not start (exit code 3)");
    }
}
