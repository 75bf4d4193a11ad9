//! Implements `hoist ls`.

use std::collections::BTreeMap;

use clap::Args;
use futures_util::future::join_all;

use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use crate::ui::{lists, tables};
use hoist_deploy::commands::projects::{self, ProjectStatus};
use hoist_deploy::state::known_projects;
use hoist_engine::error::cause_chain;

/// List the projects on the current engine, and on the pools that this machine has deployed to.
///
/// With `--env`, also lists those on the pool of that environment. Previews have their address, age and expiry.
#[derive(Debug, Args)]
pub struct LsArguments {
    /// Include stopped projects and containers
    #[arg(short, long)]
    all: bool,
    /// Limit to names that contain this text; `^` and `$` match the start and the end
    #[arg(long, value_name = "name=TEXT", value_parser = parse_filter)]
    filter: Vec<String>,
    /// Print only names
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    format: FormatOption,
}

fn parse_filter(text: &str) -> Result<String, String> {
    let is_plain = |part: &&str| part.chars().all(|c| c.is_alphanumeric() || "-_^$".contains(c));
    let part = text.strip_prefix("name=").filter(is_plain).map(str::to_owned);
    part.ok_or_else(|| "expected `name=` and a part of a project name, optionally with `^` and `$`".to_owned())
}

/// Prints the projects. A pool that does not answer does not hide the others.
pub async fn ls(arguments: LsArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let mut failures: Vec<CliError> = Vec::new();
    let mut pools = BTreeMap::new();
    for (name, known) in known_projects::all(&settings.state) {
        match project::recalled(&name, known, settings, output) {
            Ok(project) if project.hosts.is_empty() => {}
            Ok(project) => {
                pools.insert(project.pool.name.clone(), project);
            }
            Err(error) => failures.push(error),
        }
    }
    // A pipeline has deployed the previews, and remembers nothing itself.
    match settings.env.as_ref().map(|_| project::load(settings, output)) {
        Some(Ok(project)) if !project.hosts.is_empty() => drop(pools.insert(project.pool.name.clone(), project)),
        None | Some(Ok(_) | Err(CliError::NoFile { .. })) => {}
        Some(Err(error)) => output.warning(
            &format!("the pool of `--env` is left out: {}", cause_chain(&error)),
            None,
        ),
    }
    let operator = settings.read_only_operator(output);
    let mut members = vec![None];
    if let Some(pool) = &settings.viewed {
        let project = project::by_name(pool.project.as_ref().unwrap_or(&pool.name), settings, output)?;
        pools.insert(pool.name.clone(), project);
        members.clear();
    }
    members.extend(pools.values().map(|project| Some(&**project)));
    let reports = join_all(
        members
            .iter()
            .map(|member| projects::list(*member, &operator, arguments.all)),
    )
    .await;
    let mut rows: Vec<ProjectStatus> = Vec::new();
    for (member, report) in members.iter().zip(reports) {
        let errors: Vec<CliError> = match report {
            Ok(report) => {
                rows.extend(report.rows);
                report.failures.into_iter().map(CliError::from).collect()
            }
            Err(error) => vec![error.into()],
        };
        // An operator of pools needs no engine on this machine.
        match member.is_none() && !pools.is_empty() {
            true => errors
                .iter()
                .for_each(|error| output.warning(&cause_chain(error), None)),
            false => failures.extend(errors),
        }
    }
    let parts = &arguments.filter;
    rows.retain(|row| parts.is_empty() || parts.iter().any(|part| format!("^{}$", row.name).contains(part)));
    rows.sort_by(|one, other| one.name.cmp(&other.name));
    let (table, json) = lists::projects(&rows);
    output.data(&match arguments.quiet {
        true => tables::distinct(rows.iter().map(|row| row.name.as_str())),
        false => arguments.format.choose(table, json)?,
    });
    failures.iter().for_each(|failure| failure.show(output));
    if failures.is_empty() {
        Ok(())
    } else {
        Err(CliError::Exit(1))
    }
}
