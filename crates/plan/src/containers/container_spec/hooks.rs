//! Converts `post_start` and `pre_stop` hooks to exec requests of the Engine API.

use crate::{digest, engine_types};
use hoist_compose::model::{Hook, Service};
use hoist_engine::models;

/// Returns the exec request for a hook's command.
pub fn command(hook: &Hook) -> models::ExecConfig {
    models::ExecConfig {
        cmd: Some(hook.command.clone()),
        env: engine_types::environment(&hook.environment),
        user: hook.user.clone(),
        privileged: hook.privileged.then_some(true),
        working_dir: hook.working_dir.clone(),
        ..Default::default()
    }
}

/// Returns the digest of some hooks, shortened for a label.
pub(super) fn digest_of(hooks: &[Hook]) -> String {
    let commands: Vec<models::ExecConfig> = hooks.iter().map(command).collect();
    digest::of(&commands).chars().take(12).collect()
}

/// Returns the digest of a service's hooks, so that a changed hook replaces the containers. `None`
/// if it has no hooks.
pub(super) fn digest(service: &Service) -> Option<String> {
    let commands = |hooks: &[Hook]| -> Vec<models::ExecConfig> { hooks.iter().map(command).collect() };
    let both = (commands(&service.post_start), commands(&service.pre_stop));
    (!both.0.is_empty() || !both.1.is_empty()).then(|| digest::of(&both))
}
