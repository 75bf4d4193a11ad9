//! Prints what commands outside the pipeline would do: a line for each change.

use super::error::CliError;
use super::settings::Settings;
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_deploy::commands::manage_hosts;
use hoist_deploy::pool;

/// Prints changes, each of which starts with `+`, `~` or `-`.
pub fn show(changes: impl IntoIterator<Item = String>, output: &Output) -> Result<(), CliError> {
    let text = String::from_iter(changes.into_iter().map(|line| crate::visible::line(&line) + "\n"));
    output.data(if text.is_empty() { "nothing to do" } else { &text });
    Ok(())
}

/// Returns the same change for each of the named hosts, or for all.
pub async fn on_hosts(
    change: &str,
    names: &[String],
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<Vec<String>, CliError> {
    manage_hosts::needs_groups(project)?;
    let all = pool::survey_unchecked(project, &settings.read_only_operator(output))
        .await?
        .existing;
    manage_hosts::named(project, &all, names)?;
    let named = all.iter().filter(|host| names.is_empty() || names.contains(&host.name));
    Ok(named.map(|host| format!("~ host {} {change}", host.name)).collect())
}
