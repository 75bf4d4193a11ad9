//! Defines revisions: applied projects that are kept for comparisons and rollbacks.
//!
//! Combines the Compose file with the observed services. If only a part of the project was applied,
//! the rest comes from earlier revisions. A revision has the names of configs and secrets, never
//! the content of a secret. `deploy` stores revisions.

mod departed;
mod difference;
#[doc(hidden)]
pub mod encrypted;
mod failed;
pub mod going_back;
#[doc(hidden)]
pub mod hooks;
mod other_folder;
mod present_secrets;
mod prune;
mod redaction;
#[cfg(test)]
mod tests;
mod unverified;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use departed::deployed_by;
pub use difference::{DiffSection, Side, ValueChange, differences};
pub use failed::{FailedChange, FailedResult};
pub use present_secrets::with_present_secrets;
pub use prune::{Obsolete, obsolete};
pub use redaction::Redaction;
pub use unverified::{are_same, before_failure, changed_since, commit_of, unrecorded, way_back, without_unverified};

use crate::digest;
use crate::resources::{images, objects, own_names};
use crate::swarm::service_changes;
use hoist_base::difference::supplied::SuppliedAttributes;
use hoist_compose::jobs::{BACKUP, as_services, as_written};
use hoist_compose::model::{Project, Service};
use hoist_compose::{plain_yaml, print};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Observation, labels};

/// One applied project.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// Starts at 1 and increases with each revision.
    pub number: u64,
    /// When it was applied: RFC 3339, by the clock of the operator's machine.
    pub at: String,
    pub user: String,
    pub machine: String,
    /// The command with its main arguments, such as `up` or `scale web=3`.
    pub command: String,
    /// The Compose files as the operator named them. `directory` is the folder that they were
    /// loaded from.
    pub files: Vec<String>,
    pub directory: String,
    /// The commit of that folder. For promoted images, the one that they were built from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<hoist_base::git::Commit>,
    /// The services that differ from the previous revision.
    pub changed: Vec<String>,
    /// The exact images that come from another environment, by their name in the file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub promoted: BTreeMap<String, String>,
    /// The values in the project that come from encrypted files. No command shows them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub decrypted: BTreeSet<String>,
    /// The attributes whose values stood in no Compose file. Revisions before storage format 13 do not say.
    #[serde(default = "SuppliedAttributes::unknown", skip_serializing_if = "is_unknown")]
    pub supplied: SuppliedAttributes,
    #[serde(flatten)]
    pub applied: Applied,
}

fn is_unknown(supplied: &SuppliedAttributes) -> bool {
    *supplied == SuppliedAttributes::unknown()
}

impl Revision {
    /// Returns whether both revisions come from the same Compose files.
    ///
    /// Two operators may have the files in different folders, so only file names count. For the
    /// same operator, the folder must match too.
    fn is_of_same_files(&self, other: &Revision) -> bool {
        let names = |revision: &Revision| -> Vec<String> {
            let names = revision
                .files
                .iter()
                .map(|file| file.rsplit('/').next().unwrap_or(file).to_owned());
            names.collect()
        };
        let same_operator = (&self.user, &self.machine) == (&other.user, &other.machine);
        names(self) == names(other) && (!same_operator || self.directory == other.directory)
    }

    /// Returns the services that other Compose files added to the project, according to all kept
    /// revisions. A rollback to this revision does not affect them.
    pub fn services_of_other_files(&self, kept: &[Revision]) -> BTreeSet<String> {
        let others = kept.iter().filter(|revision| !revision.is_of_same_files(self));
        let names = others.flat_map(|revision| revision.applied.services.keys());
        let own = |name: &&String| self.applied.services.contains_key(*name);
        names.filter(|name| !own(name)).cloned().collect()
    }
}

/// The content of a revision. If it is equal for two revisions, nothing has to change between them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// The canonical project as a Compose file. Unlike the output of `hoist config`, it always
    /// loads again.
    pub project: String,
    /// By service name in the Compose file.
    pub services: BTreeMap<String, AppliedService>,
    /// The names of the Swarm configs with the contents, by config key. `secrets` has the same for
    /// secrets.
    pub configs: BTreeMap<String, String>,
    pub secrets: BTreeMap<String, String>,
}

impl Applied {
    /// Returns this project as one side of a comparison.
    pub fn side(&self) -> Side<'_> {
        Side {
            project: &self.project,
            services: Some(&self.services),
            configs: &self.configs,
            secrets: &self.secrets,
        }
    }

    /// Returns the services that differ from `before`, including those where only the content of a
    /// config or secret differs.
    ///
    /// # Errors
    ///
    /// The parser's message if one of the projects is not valid YAML.
    pub fn changed_since(&self, before: &Applied) -> Result<Vec<String>, String> {
        let sections = differences(before.side(), self.side())?;
        let services = sections
            .into_iter()
            .filter(|section| ["services", "jobs"].contains(&section.kind.as_str()));
        let mut changed: BTreeSet<String> = services.map(|section| section.name).collect();
        let differs = |(name, applied): &(&String, &AppliedService)| before.services.get(*name) != Some(*applied);
        changed.extend(self.services.iter().filter(differs).map(|(name, _)| name.clone()));
        Ok(changed.into_iter().collect())
    }
}

/// The applied state of one service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedService {
    /// The exact image: `name@sha256:…`, or the id of an image without a registry digest.
    pub image: Option<String>,
    /// `None` for a global service.
    pub replicas: Option<u64>,
    /// Digest of the definition.
    pub hash: Option<String>,
    /// Digest of the ingress routes, which are no part of `hash`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routes: Option<String>,
}

impl AppliedService {
    /// Returns whether a running service has this definition, whatever its image and replicas.
    pub fn has_definition_of(&self, other: &AppliedService) -> bool {
        // Older revisions have no digest of the routes.
        self.hash == other.hash && (self.routes.is_none() || self.routes == other.routes)
    }
}

/// The names of the Swarm configs or secrets with the contents, by their key in the file.
pub type ObjectNames = BTreeMap<String, String>;

/// Keyed digests of the contents of configs and secrets, by key.
#[derive(Debug, Clone, Copy)]
pub struct Digests<'a> {
    pub configs: &'a BTreeMap<String, String>,
    pub secrets: &'a BTreeMap<String, String>,
}

/// Returns the currently applied state.
///
/// `taken`: whether this run applied a service from the file. The definition of any other service
/// comes from the newest of the `kept` revisions that has it, preferably with the same digest.
/// Services that do not exist are left out.
///
/// # Errors
///
/// The parser's message if one of the projects is not valid YAML.
pub fn applied(
    project: &Project,
    observed: &Observation,
    digests: Digests<'_>,
    kept: &[Revision],
    taken: &dyn Fn(&Service) -> bool,
) -> Result<Applied, String> {
    applied_with(project, running(observed), digests, kept, taken)
}

/// Does the same as [`applied`] for these services.
///
/// # Errors
///
/// The same as [`applied`].
pub fn applied_with(
    project: &Project,
    mut services: BTreeMap<String, AppliedService>,
    digests: Digests<'_>,
    kept: &[Revision],
    taken: &dyn Fn(&Service) -> bool,
) -> Result<Applied, String> {
    let (configs, secrets) = object_names(project, digests);
    let text = project.canonical.loadable_yaml();
    let present = SourceProject {
        document: as_services(plain_yaml("the project", &text)?),
        configs: &configs,
        secrets: &secrets,
    };
    let is_taken = |name: &String| project.services.get(name).is_some_and(taken);
    let whole = |name: &String| is_taken(name) && (services.contains_key(name) || project.services[name].job.is_some());
    // A rollback to a revision without backups leaves their job, so the new revision has it too.
    let keeps_backups = services.contains_key(BACKUP) && project.disabled.iter().any(|name| name == BACKUP);
    if !project.services.is_empty() && project.services.keys().all(whole) && !keeps_backups {
        // Other running services do not belong to the file.
        services.retain(|name, _| project.services.contains_key(name));
        return Ok(Applied {
            project: text,
            services,
            configs,
            secrets,
        });
    }
    let before = kept.iter().map(SourceProject::of).collect::<Result<Vec<_>, _>>()?;
    let mut merged = MergedProject::over(before.last().unwrap_or(&present));
    if project.services.keys().any(is_taken) {
        merged.define_all(&present);
    }
    services.retain(|name, applied| {
        let same = kept.iter().zip(&before).rev().find(|(revision, origin)| {
            origin.service(name).is_some()
                && revision
                    .applied
                    .services
                    .get(name)
                    .is_some_and(|then| then.has_definition_of(applied))
        });
        let newest = || before.iter().rev().find(|origin| origin.service(name).is_some());
        let origin = match is_taken(name) {
            true => Some(&present),
            false => same.map(|(_, origin)| origin).or_else(newest),
        };
        let origin = origin.or_else(|| present.service(name).map(|_| &present));
        origin.is_some_and(|origin| merged.take(origin, name))
    });
    // On one engine, nothing runs for a job.
    for job in project
        .services
        .values()
        .filter(|own| own.job.is_some() && !services.contains_key(&own.name))
    {
        let origin = if taken(job) { Some(&present) } else { before.last() };
        if let Some(origin) = origin.filter(|_| project.hosts.is_empty()) {
            merged.take(origin, &job.name);
        }
    }
    Ok(merged.finished(services))
}

/// A project that service definitions come from.
struct SourceProject<'a> {
    document: Value,
    configs: &'a BTreeMap<String, String>,
    secrets: &'a BTreeMap<String, String>,
}

impl<'a> SourceProject<'a> {
    fn of(revision: &'a Revision) -> Result<Self, String> {
        Ok(SourceProject {
            document: as_services(plain_yaml("revision", &revision.applied.project)?),
            configs: &revision.applied.configs,
            secrets: &revision.applied.secrets,
        })
    }

    fn service(&self, name: &str) -> Option<&Value> {
        self.document.get("services")?.get(name)
    }
}

/// A project with services from several others.
struct MergedProject {
    document: Map<String, Value>,
    services: Map<String, Value>,
    configs: BTreeMap<String, String>,
    secrets: BTreeMap<String, String>,
}

impl MergedProject {
    /// Starts with a copy of a project without its services.
    fn over(before: &SourceProject<'_>) -> MergedProject {
        let mut document = before.document.as_object().cloned().unwrap_or_default();
        document.remove("services");
        MergedProject {
            document,
            services: Map::new(),
            configs: BTreeMap::new(),
            secrets: BTreeMap::new(),
        }
    }

    /// Adds everything except the services of another project, and replaces existing entries.
    fn define_all(&mut self, present: &SourceProject<'_>) {
        for (kind, value) in present.document.as_object().into_iter().flatten() {
            if kind != "services" {
                self.define(kind, value, true);
            }
        }
    }

    /// Adds the entries of a top-level key. `anew`: replace existing entries.
    fn define(&mut self, kind: &str, value: &Value, anew: bool) {
        let own = self.document.entry(kind).or_insert_with(|| match value {
            Value::Object(_) => Value::Object(Map::new()),
            other => other.clone(),
        });
        if let (Some(own), Some(entries)) = (own.as_object_mut(), value.as_object()) {
            for (key, value) in entries {
                if anew || !own.contains_key(key) {
                    own.insert(key.clone(), value.clone());
                }
            }
        }
    }

    /// Adds a service and the resources that it uses. Returns whether `origin` has the service.
    fn take(&mut self, origin: &SourceProject<'_>, name: &str) -> bool {
        let Some(service) = origin.service(name) else {
            return false;
        };
        for kind in ["networks", "volumes", "configs", "secrets"] {
            if let Some(value) = origin.document.get(kind) {
                self.define(kind, value, false);
            }
        }
        let used = |kind: &str| {
            let references = service.get(kind).and_then(Value::as_array);
            let sources = references
                .into_iter()
                .flatten()
                .filter_map(|reference| reference.get("source")?.as_str());
            sources.map(str::to_owned).collect::<Vec<_>>()
        };
        for (kind, names, from) in [
            ("configs", &mut self.configs, origin.configs),
            ("secrets", &mut self.secrets, origin.secrets),
        ] {
            let known = used(kind)
                .into_iter()
                .filter_map(|key| Some((from.get(&key)?.clone(), key)));
            names.extend(known.map(|(name, key)| (key, name)));
        }
        self.services.insert(name.to_owned(), service.clone());
        true
    }

    fn finished(mut self, services: BTreeMap<String, AppliedService>) -> Applied {
        // On one engine, `services` lacks the jobs.
        let jobs = self.services.iter().filter(|(_, own)| own.get("triggers").is_some());
        let jobs = Vec::from_iter(jobs.map(|(name, _)| name.clone()));
        for service in self.services.values_mut() {
            if let Some(dependencies) = service.get_mut("depends_on").and_then(Value::as_object_mut) {
                dependencies.retain(|name, _| services.contains_key(name) || jobs.contains(name));
            }
        }
        self.document
            .insert("services".to_owned(), Value::Object(self.services));
        Applied {
            project: print::as_loadable_yaml(&as_written(Value::Object(self.document))),
            services,
            configs: self.configs,
            secrets: self.secrets,
        }
    }
}

/// Returns the names of the Swarm objects with the contents of a project's configs and secrets, by
/// key.
pub fn object_names(project: &Project, digests: Digests<'_>) -> (ObjectNames, ObjectNames) {
    let names = objects::names(project, digests.configs, digests.secrets);
    (names.configs.into_iter().collect(), names.secrets.into_iter().collect())
}

/// Returns all existing services with their exact images and numbers of replicas.
pub fn running(observed: &Observation) -> BTreeMap<String, AppliedService> {
    let mut services = BTreeMap::new();
    for found in &observed.services {
        if let Some(name) = found.labels.get(labels::SERVICE) {
            let applied = AppliedService {
                image: images::image_of(found).map(|image| image.to_string()),
                replicas: service_changes::replicas_wanted(found),
                hash: found.labels.get(labels::CONFIG_HASH).cloned(),
                routes: found.labels.get(labels::INGRESS).map(digest::of),
            };
            services.insert(name.clone(), applied);
        }
    }
    let mut numbers: BTreeMap<&String, BTreeSet<&str>> = BTreeMap::new();
    for found in observed.containers.iter().filter(|found| !found.is_one_off()) {
        let (Some(name), Some(number)) = (
            found.labels.get(labels::SERVICE),
            found.labels.get(labels::CONTAINER_NUMBER),
        ) else {
            continue;
        };
        let numbers = numbers.entry(name).or_default();
        numbers.insert(number);
        let applied = AppliedService {
            image: Some(exact_image(observed, found)),
            replicas: Some(numbers.len() as u64),
            hash: found.digest().cloned(),
            routes: None,
        };
        services.insert(name.clone(), applied);
    }
    services
}

/// Returns a container's image with its registry digest, or else the image id.
fn exact_image(observed: &Observation, found: &ObservedContainer) -> String {
    let images = observed.images.get(&found.host);
    // Only the name of builds for several platforms is valid on all hosts.
    let mut named = images.into_iter().flatten();
    if let Some((name, _)) = named.find(|(name, image)| own_names::is_own(name.as_str()) && image.id == found.image_id)
    {
        return name.to_string();
    }
    let mut known = images.into_iter().flat_map(|images| images.values());
    let digest = known
        .find(|image| image.id == found.image_id)
        .and_then(|image| image.digest.clone());
    digest.unwrap_or_else(|| found.image_id.clone())
}
