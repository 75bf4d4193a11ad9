//! Implements `hoist hosts up`, `drain`, `activate`, `label`, `rm` and `down`.

use clap::Args;

use crate::cli::error::CliError;
use crate::cli::options::waiting::HostWait;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_deploy::commands::manage_hosts::{self, LabelChange, NodeRequest};
use hoist_deploy::state::{audit, command_text};
use hoist_deploy::{DeployError, HostOptions, Operator};
use hoist_plan::Plan;

#[derive(Debug, Args)]
pub struct HostsUpArguments {
    /// Drain and replace hosts whose image or other creation settings changed, one at a time
    #[arg(long)]
    replace_hosts: bool,
    /// Restart engines with changed settings all at once instead of one host at a time
    #[arg(long)]
    all_at_once: bool,
    /// Make hosts that cannot reconnect leave the cluster and join it again; restarts their
    /// replicas
    #[arg(long)]
    rejoin: bool,
}

#[derive(Debug, Args)]
pub struct DrainArguments {
    /// Names of the hosts, as in `hoist hosts ls`
    #[arg(required = true, value_name = "HOST")]
    names: Vec<String>,
    #[command(flatten)]
    waiting: HostWait,
}

#[derive(Debug, Args)]
pub struct ActivateArguments {
    /// Names of the hosts, as in `hoist hosts ls`
    #[arg(required = true, value_name = "HOST")]
    names: Vec<String>,
}

pub const LABEL_EXAMPLES: &str = "\
Examples:
  hoist hosts label lab-1 disk=ssd
  hoist hosts label lab-1 disk-";

#[derive(Debug, Args)]
pub struct LabelArguments {
    /// Name of the host, as in `hoist hosts ls`
    #[arg(value_name = "HOST")]
    name: String,
    /// Label to set, or `KEY-` to remove it
    #[arg(required = true, value_name = "KEY=VALUE|KEY-", value_parser = parse_label)]
    labels: Vec<(String, Option<String>)>,
}

#[derive(Debug, Args)]
pub struct HostsRmArguments {
    /// Names of the hosts, as in `hoist hosts ls`
    #[arg(required = true, value_name = "HOST")]
    names: Vec<String>,
    /// Remove hosts even if they have data or do not answer, or if the cluster has no manager. The
    /// data of any project on a server or a local host is lost
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    waiting: HostWait,
}

#[derive(Debug, Args)]
pub struct HostsDownArguments {
    /// Delete the project's data on servers and local hosts; Cinder volumes are kept
    #[arg(short, long)]
    volumes: bool,
    /// Remove the hosts even if projects run on them, if hosts do not answer, or if DNS records stay.
    /// The data of all projects on servers and local hosts is lost, also that of other projects
    #[arg(long)]
    force: bool,
}

/// Creates and updates the hosts of the Compose files, without services.
pub async fn up(
    arguments: HostsUpArguments,
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let options = HostOptions {
        replace: arguments.replace_hosts,
        all_at_once: arguments.all_at_once,
        rejoin: arguments.rejoin,
        ..HostOptions::default()
    };
    if settings.dry_run {
        let reader = &settings.read_only_operator(output);
        return show(manage_hosts::planned_up(project, reader, &options).await, output);
    }
    let story = async |operator: &Operator| manage_hosts::up(project, operator, options).await;
    let flags = [
        ("--replace-hosts", arguments.replace_hosts),
        ("--all-at-once", arguments.all_at_once),
        ("--rejoin", arguments.rejoin),
    ];
    let words = command_text::of("hosts up", &flags, &[]);
    shown(project, &words, settings, output, None, story).await
}

/// Drains hosts.
pub async fn drain(
    arguments: DrainArguments,
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    if settings.dry_run {
        let reader = &settings.read_only_operator(output);
        let planned = manage_hosts::planned_drain(project, reader, &arguments.names).await;
        return show(planned.map(|planned| planned.plan), output);
    }
    let story = async |operator: &Operator| manage_hosts::drain(project, operator, &arguments.names).await;
    let words = command_text::of("hosts drain", &[], &arguments.names);
    shown(project, &words, settings, output, arguments.waiting.wait_timeout, story).await
}

/// Activates drained hosts.
pub async fn activate(
    arguments: ActivateArguments,
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    if settings.dry_run {
        let reader = &settings.read_only_operator(output);
        let planned = NodeRequest::Activate(&arguments.names).planned(project, reader).await;
        return show(planned, output);
    }
    let story = async |operator: &Operator| manage_hosts::activate(project, operator, &arguments.names).await;
    let words = command_text::of("hosts activate", &[], &arguments.names);
    shown(project, &words, settings, output, None, story).await
}

/// Sets and removes labels.
pub async fn label(
    arguments: LabelArguments,
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let mut change = LabelChange::default();
    // Values may be secret, so audit records have only the keys.
    let mut named = vec![arguments.name.clone()];
    for (key, value) in arguments.labels {
        named.push(format!("{key}{}", if value.is_some() { "=…" } else { "-" }));
        match value {
            Some(value) => {
                change.set.insert(key, value);
            }
            None => change.remove.push(key),
        }
    }
    if settings.dry_run {
        let reader = &settings.read_only_operator(output);
        let planned = NodeRequest::Label(&arguments.name, &change)
            .planned(project, reader)
            .await;
        return show(planned, output);
    }
    let story = async |operator: &Operator| manage_hosts::label(project, operator, &arguments.name, &change).await;
    let words = command_text::of("hosts label", &[], &named);
    shown(project, &words, settings, output, None, story).await
}

/// Removes single hosts.
pub async fn rm(
    arguments: HostsRmArguments,
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    if settings.dry_run {
        let reader = &settings.read_only_operator(output);
        let planned = manage_hosts::planned_removal(project, reader, &arguments.names, arguments.force).await;
        return show(planned, output);
    }
    let story =
        async |operator: &Operator| manage_hosts::remove(project, operator, &arguments.names, arguments.force).await;
    let words = command_text::of("hosts rm", &[("--force", arguments.force)], &arguments.names);
    shown(project, &words, settings, output, arguments.waiting.wait_timeout, story).await
}

/// Removes all hosts of the Compose files.
pub async fn down(
    arguments: HostsDownArguments,
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    if arguments.force && project.environment.shares_pool {
        return Err(CliError::Usage {
            message: format!(
                "`--force` would delete pool `{}` with all its environments",
                project.pool.name
            ),
            hint: Some("if you mean that, run `hoist --env '' hosts down --force`".to_owned()),
        });
    }
    let HostsDownArguments { volumes, force } = arguments;
    let removal = manage_hosts::HostRemoval::Alone { volumes, force };
    if settings.dry_run {
        manage_hosts::needs_groups(project)?;
        let reader = &settings.read_only_operator(output);
        let planned = manage_hosts::planned_down(project, reader, removal).await;
        return show(planned, output);
    }
    let story = async |operator: &Operator| manage_hosts::down(project, operator, removal).await;
    let words = command_text::of("hosts down", &[("--volumes", volumes), ("--force", force)], &[]);
    shown(project, &words, settings, output, None, story).await
}

fn show(plan: Result<Plan, DeployError>, output: &Output) -> Result<(), CliError> {
    output.data(&crate::ui::plan::render(&plan?));
    Ok(())
}

/// Runs a command, writes its audit records and shows its progress.
async fn shown(
    project: &Project,
    words: &str,
    settings: &Settings,
    output: &Output,
    timeout: Option<u64>,
    story: impl AsyncFnOnce(&Operator) -> Result<(), DeployError>,
) -> Result<(), CliError> {
    let recorded = async |operator: &Operator| audit::recorded(&project.name, operator, words, story(operator)).await;
    Ok(settings.with_progress(output, timeout, recorded).await?)
}

/// Parses `KEY=VALUE` or `KEY-`. Label keys of Swarm constraints cannot contain `=`; the engine
/// accepts all other characters.
fn parse_label(text: &str) -> Result<(String, Option<String>), String> {
    let (key, value) = match (text.split_once('='), text.strip_suffix('-')) {
        (Some((key, value)), _) => (key, Some(value.to_owned())),
        (None, Some(key)) => (key, None),
        (None, None) => return Err("expected KEY=VALUE, or KEY- to remove the label".to_owned()),
    };
    if key.is_empty() || key.contains(char::is_whitespace) {
        return Err(format!("`{key}` is not a valid label name"));
    }
    Ok((key.to_owned(), value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_is_set_with_equals_sign_and_removed_with_dash() {
        let set = |key: &str, value: &str| Ok((key.to_owned(), Some(value.to_owned())));
        assert_eq!(parse_label("disk=ssd"), set("disk", "ssd"));
        assert_eq!(parse_label("disk="), set("disk", ""));
        assert_eq!(parse_label("rack=a-"), set("rack", "a-"));
        assert_eq!(parse_label("disk-"), Ok(("disk".to_owned(), None)));
        for wrong in ["disk", "=ssd", "-", "a b=c"] {
            assert!(parse_label(wrong).is_err(), "{wrong}");
        }
    }
}
