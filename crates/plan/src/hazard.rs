//! Defines hazards: changes of which the planner can tell that they would do harm, such as a loss of data.
//!
//! Where a safe variant of a change exists, the planner takes it and there is no hazard. Otherwise the command is
//! refused before its first change, with all of its hazards. Only the line or the option that a hazard names accepts
//! it: `--yes` and a missing terminal never do.

mod anonymous;
mod empty_start;
mod exposure;
mod inheritance;
mod release;
mod replicas;
mod running;

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

pub use self::anonymous::{of_missing_copy, of_new_replicas};
pub use self::empty_start::{of_deleted, of_other_names};
pub use self::inheritance::inherits_secret_variables;
pub use self::running::problems;
use crate::data::DataSource;
use crate::databases::postgres;
use crate::operations::orphans;
use crate::plan_builder::PlanBuilder;
use crate::shell::word;
use crate::{Action, Intent, PlanError};
use hoist_compose::model::{Project, Service};

/// Returns the hazards that the files of a project have for these services, if nothing of it runs yet.
pub fn of_files<'a>(project: &Project, services: impl Iterator<Item = &'a Service>) -> Vec<Hazard> {
    let mut hazards = inheritance::find(project);
    hazards.extend(services.flat_map(|service| exposure::find(project, service)));
    hazards
}

/// Returns the hazards of a plan for these services, followed by its other errors. Without a pool, Hoist does what
/// Docker Compose does, and only an environment has hazards.
pub(crate) fn with_errors(
    builder: &PlanBuilder<'_>,
    services: &[&Service],
    mut errors: Vec<PlanError>,
) -> Vec<PlanError> {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    // A move plans only after it has stopped services, and keeps their definitions.
    if matches!(intent, Intent::Move { .. }) {
        return errors;
    }
    let mut hazards = Vec::new();
    let redefined = redefined(builder, services);
    if !redefined.is_empty() || intent.one_off().is_some() {
        hazards = of_files(project, redefined.into_iter());
    }
    if !observed.target().is_cluster() {
        return hazards.into_iter().map(PlanError::from).chain(errors).collect();
    }
    hazards.extend(of_other_names(project, observed, intent));
    for service in services {
        let of_replicas = replicas::find(builder, service);
        if !of_replicas.is_empty() {
            // The replicas do not fit on the host of their data, and the hazard says why they should.
            errors.retain(|error| !error.is_lack_of_hosts_for(&service.name));
        }
        hazards.extend(of_replicas);
        hazards.extend(orphans::second_writers(builder, service));
        hazards.extend(of_major_version(builder, service));
        hazards.extend(anonymous::find(builder, service));
        hazards.extend(empty_start::find(builder, service));
        hazards.extend(release::of_lost_variables(builder, service));
    }
    hazards.extend(release::of_older_commit(builder));
    hazards.extend(release::of_unread_override(builder));
    hazards.extend(release::of_forgotten_environment(builder));
    hazards.extend(anonymous::of_leaving(builder));
    hazards.extend(empty_start::of_changed_drivers(builder, services));
    hazards.into_iter().map(PlanError::from).chain(errors).collect()
}

/// Returns the services that change and get the definition of the file. A hazard of the others runs already.
fn redefined<'a>(builder: &PlanBuilder<'_>, services: &[&'a Service]) -> Vec<&'a Service> {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    if matches!(intent, Intent::Restore { .. }) {
        return Vec::new();
    }
    let actions = builder.steps().map(|step| &step.action);
    let changes =
        actions.filter(|action| !matches!(action, Action::AwaitService { .. } | Action::AwaitDependency { .. }));
    let changed: BTreeSet<&str> = changes.filter_map(Action::service).collect();
    let is_redefined =
        |service: &&Service| changed.contains(service.name.as_str()) && intent.redefines(project, service, observed);
    services.iter().copied().filter(is_redefined).collect()
}

fn of_major_version(builder: &PlanBuilder<'_>, service: &Service) -> Option<Hazard> {
    let (project, observed, name) = (builder.project(), builder.observed(), &service.name);
    let of_data = *observed.postgres_versions.get(name)?;
    let of_image = postgres::major(project, service, observed)?;
    let files = postgres::version_files(project, service, observed);
    let is_deleted = |source: &str| builder.deletes(&DataSource::named(project, observed, source));
    if of_data == of_image || files.iter().all(|files| is_deleted(&files.source)) {
        return None;
    }
    Some(Hazard {
        path: format!("services.{name}.image"),
        harm: format!(
            "PostgreSQL {of_image} cannot open the data of service `{name}`, which version {of_data} has written"
        ),
        remedy: format!(
            "use an image of version {of_data}; the guide \"Upgrade PostgreSQL\" moves the data to a new version"
        ),
        acceptance: None,
    })
}

/// Returns the attribute path of a service's mounts.
pub(crate) fn mounts_of(service: &Service) -> String {
    format!("services.{}.volumes", service.name)
}

/// Returns the path of a file for a message: relative to the project folder, if it is in there.
pub fn shown_file(project: &Project, file: &Path) -> String {
    file.strip_prefix(&project.directory)
        .unwrap_or(file)
        .display()
        .to_string()
}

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
    /// A lasting choice, which the next operator and the pipeline must have too.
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
    /// A single loss, in a command whose arguments are too long for a hint.
    Addition {
        purpose: String,
        /// Such as `--without shop_media`.
        options: String,
    },
}

impl Acceptance {
    /// Returns the option that lets these volumes or paths start without their former data.
    pub fn start_empty<'a>(keys: impl IntoIterator<Item = &'a String>) -> Acceptance {
        let options: String = keys
            .into_iter()
            .map(|key| format!(" --start-empty {}", word(key)))
            .collect();
        Acceptance::Option {
            purpose: "to start without the data".to_owned(),
            command: format!("hoist up{options}"),
        }
    }

    /// Returns the line that lets several replicas write to a volume or path.
    pub(crate) fn shared(source: &DataSource) -> Acceptance {
        Acceptance::Line {
            purpose: "if they are made to share the files".to_owned(),
            line: "x-shared: true".to_owned(),
            within: if source.is_path() {
                "the mount, in its long syntax".to_owned()
            } else {
                format!("volume `{}`", source.key)
            },
        }
    }

    /// Returns the line that gives each replica an anonymous volume of its own.
    fn not_kept(service: &Service, path: &str) -> Acceptance {
        Acceptance::Line {
            purpose: "if it need not be kept".to_owned(),
            line: format!("{{type: volume, target: {path}, x-shared: true}}"),
            within: format!("the `volumes` of `{}`", service.name),
        }
    }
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
            Acceptance::Addition { purpose, options } => write!(f, "{purpose}, add `{options}` to the command"),
        }
    }
}
