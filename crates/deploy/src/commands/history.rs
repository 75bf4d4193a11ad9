//! Lists, compares and prunes the revisions of a project, and rolls a project back to one of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::up::FromFile;
use crate::error::DeployError;
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pipeline::{self, Command};
use crate::pool::{self, Pool};
use crate::state::contents::{Contents, in_cluster, withheld};
use crate::state::digest_key;
use crate::state::revisions::{self, Revisions};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use hoist_base::difference::confidential::SecretValues;
use hoist_compose::model::{FileObject, FileSource};
use hoist_compose::{Project, Service};
use hoist_engine::error::Logged;
use hoist_engine::jobs::BACKUP;
use hoist_engine::viewers::without_values;
use hoist_engine::{ImageName, labels, observe};
use hoist_plan::operations::revision::{
    self, AppliedService, DiffSection, Digests, FailedChange, ObjectNames, Obsolete, Redaction, Revision, Side,
    encrypted, hooks,
};
use hoist_plan::swarm::runtime::{self, Runtime};
use hoist_plan::swarm::service_changes;
use hoist_plan::{Intent, Plan};

/// The recorded changes of a project. Each list starts with the oldest.
#[derive(Debug, Clone, Default)]
pub struct History {
    pub revisions: Vec<Revision>,
    pub failed: Vec<FailedChange>,
    /// The requests in the time of each revision, by its number, as far as they are known.
    pub traffic: std::collections::BTreeMap<u64, hoist_engine::traffic::Counts>,
}

impl History {
    /// Compares each revision but the first with the one before it. Hides values that may be secret.
    pub fn redacted_steps(&self, project: &Project) -> Vec<Result<RevisionComparison, DeployError>> {
        let compare = |(old, new): (&Revision, &Revision)| {
            let sections = between(project, old, new, &self.revisions)?;
            let mut comparison = RevisionComparison {
                old: old.clone(),
                new: Some(new.clone()),
                sections,
            };
            comparison.redact(project);
            Ok(comparison)
        };
        self.revisions
            .iter()
            .zip(self.revisions.iter().skip(1))
            .map(compare)
            .collect()
    }

    /// Hides values that may be secret.
    pub fn redact(&mut self, project: &Project) {
        let redaction = redaction(project, &self.revisions);
        let values = SecretValues::default().with_variables(decrypted(project, &self.revisions));
        for change in &mut self.failed {
            change.reason = values.hide(&redaction.reason(&change.reason));
        }
    }
}

fn redaction<'a>(project: &Project, revisions: impl IntoIterator<Item = &'a Revision>) -> Redaction {
    let current = project.canonical.loadable_yaml();
    let mut all = vec![current.as_str()];
    for revision in revisions {
        all.push(&revision.applied.project);
    }
    Redaction::of(all)
}

/// Removes all but the last `keep` revisions, the failed changes, and the configs and secrets that
/// nothing needs any more. With `dry_run`, only returns them.
///
/// # Errors
///
/// No engine answers, the project is locked, or a revision cannot be read.
pub fn prune<'a>(
    project: &'a Project,
    operator: &'a Operator,
    keep: usize,
    dry_run: bool,
) -> BoxFuture<'a, Result<Obsolete, DeployError>> {
    Box::pin(async move {
        if dry_run {
            return obsolete(project, operator, &pool::reached(project, operator).await?, keep).await;
        }
        let words = format!("history prune --keep {keep}");
        lock::while_holding(&project.name, operator, &words, async |lock, operator| {
            let pool = lock.reach(project, operator).await?;
            let obsolete = obsolete(project, operator, &pool, keep).await?;
            Revisions::of(&project.name, operator, &pool.engines)
                .prune(obsolete)
                .await
        })
        .await
    })
}

async fn obsolete(project: &Project, operator: &Operator, pool: &Pool, keep: usize) -> Result<Obsolete, DeployError> {
    let all = Revisions::of(&project.name, operator, &pool.engines).all().await?;
    let observed = observe(&pool.engines, &project.name, &[], None).await?;
    Ok(revision::obsolete(&all, &observed, keep))
}

/// Returns the recorded changes of a project.
///
/// # Errors
///
/// No engine answers, or a revision cannot be read.
pub fn history<'a>(project: &'a Project, operator: &'a Operator) -> BoxFuture<'a, Result<History, DeployError>> {
    Box::pin(async move {
        let pool = pool::reached(project, operator).await?;
        let kept = Revisions::of(&project.name, operator, &pool.engines);
        let (revisions, failed) = tokio::try_join!(kept.all(), kept.failed())?;
        let traffic = super::traffic::by_revision(&project.name, &pool.engines, &revisions).await?;
        Ok(History {
            revisions,
            failed,
            traffic,
        })
    })
}

/// A comparison of two revisions, or of a revision with the current Compose file.
#[derive(Debug, Clone)]
pub struct RevisionComparison {
    pub old: Revision,
    /// `None` stands for the current Compose file.
    pub new: Option<Revision>,
    pub sections: Vec<DiffSection>,
}

impl RevisionComparison {
    /// Hides values that may be secret.
    pub fn redact(&mut self, project: &Project) {
        let redaction = redaction(project, self.new.iter().chain([&self.old]));
        for change in self.sections.iter_mut().flat_map(|section| &mut section.changes) {
            redaction.apply(change);
        }
    }
}

/// Compares two revisions. Without `new`, compares `old` with the Compose file. Without `old`, uses
/// the last revision.
///
/// # Errors
///
/// [`DeployError::NoSuchRevision`], or no engine answers.
pub fn compare<'a>(
    project: &'a Project,
    operator: &'a Operator,
    old: Option<u64>,
    new: Option<u64>,
) -> BoxFuture<'a, Result<RevisionComparison, DeployError>> {
    Box::pin(async move {
        let pool = pool::reached(project, operator).await?;
        let revisions = Revisions::of(&project.name, operator, &pool.engines).all().await?;
        let last = revisions.last().map_or(0, |last| last.number);
        let old = find(project, &revisions, old.unwrap_or(last))?.clone();
        if let Some(new) = new {
            let new = find(project, &revisions, new)?.clone();
            let sections = between(project, &old, &new, &revisions)?;
            return Ok(RevisionComparison {
                old,
                new: Some(new),
                sections,
            });
        }
        let mut sections = differences_to_file(project, operator, &old)?;
        encrypted::hide(decrypted(project, &revisions), &mut sections);
        if let Some(message) = withheld::not_compared(project) {
            operator
                .events
                .warn_with(message, "`hoist plan` compares them on a terminal");
        }
        Ok(RevisionComparison {
            old,
            new: None,
            sections,
        })
    })
}

fn decrypted<'a>(project: &'a Project, all: &'a [Revision]) -> impl Iterator<Item = &'a String> {
    all.iter()
        .flat_map(|own| &own.decrypted)
        .chain(&project.encrypted.values)
}

fn between(
    project: &Project,
    old: &Revision,
    new: &Revision,
    all: &[Revision],
) -> Result<Vec<DiffSection>, DeployError> {
    let mut sections = differences(&project.name, old.applied.side(), new.applied.side())?;
    encrypted::hide(decrypted(project, all), &mut sections);
    Ok(sections)
}

/// Compares a revision with the Compose file.
pub(super) fn differences_to_file(
    project: &Project,
    operator: &Operator,
    old: &Revision,
) -> Result<Vec<DiffSection>, DeployError> {
    let is_viewer = pool::viewing::access(project, operator).is_some();
    let contents = (!is_viewer).then(|| contents_now(&withheld::assuming(project, Some(old)), operator));
    let (configs, secrets) = match contents.transpose() {
        Ok(Some(names)) => names,
        Ok(None) => (old.applied.configs.clone(), old.applied.secrets.clone()),
        Err(error) => {
            operator
                .events
                .warn(format!("contents of configs and secrets are not compared: {error}"));
            (old.applied.configs.clone(), old.applied.secrets.clone())
        }
    };
    let mut text = project.canonical.loadable_yaml();
    if !project.encrypted.sealed_files.is_empty() {
        text = encrypted::as_in(old, &text).unwrap_or(text);
    }
    if is_viewer {
        text = without_values(&text, &[]).map_err(|reason| DeployError::content("project", &project.name, reason))?;
    }
    let file = Side {
        project: &text,
        services: None,
        configs: &configs,
        secrets: &secrets,
    };
    differences(&project.name, old.as_seen_from(project, &text).side(), file)
}

/// Rolls the whole project back to a revision and records the result as a new one.
///
/// Restores its services with their exact images and numbers of replicas, and removes all others but
/// the job of the backups. Hosts stay as the current Compose file defines them.
///
/// # Errors
///
/// [`DeployError::NoSuchRevision`], a revision that cannot be loaded, and all errors of [`up`](super::up::up).
pub fn roll_back_to(
    project: Arc<Project>,
    operator: &Operator,
    number: u64,
) -> LocalBoxFuture<'_, Result<(), DeployError>> {
    Box::pin(async move {
        let words = format!("rollback --to {number}");
        lock::while_holding(&project.name, operator, &words, async |lock, operator| {
            let pool = lock.reach(&project, operator).await?;
            restore(&project, operator, &pool, number, &words, lock).await
        })
        .await
    })
}

/// Does the work of [`roll_back_to`] for a caller that holds the lock.
pub(super) async fn restore(
    project: &Project,
    operator: &Operator,
    pool: &Pool,
    number: u64,
    words: &str,
    lock: &Lock,
) -> Result<(), DeployError> {
    let (former, contents, intent) = former(project, operator, pool, number, false).await?;
    let former = Arc::new(former);
    let command = Command::new(&former, operator, Some("rollback"), words);
    let planner = FromFile {
        intent: &intent,
        contents: Some(&contents),
        words,
    };
    command.change_under(lock, &planner).await.map(drop)
}

/// Plans [`roll_back_to`] without changing anything.
///
/// # Errors
///
/// The same as [`roll_back_to`], as far as they occur while reading files and querying engines.
pub fn planned<'a>(
    project: &'a Project,
    operator: &'a Operator,
    number: u64,
) -> BoxFuture<'a, Result<Plan, DeployError>> {
    Box::pin(async move {
        let pool = pool::reached(project, operator).await?;
        let (former, contents, intent) = former(project, operator, &pool, number, true).await?;
        let planner = FromFile {
            intent: &intent,
            contents: Some(&contents),
            words: "",
        };
        Ok(pipeline::dry_run::<()>(&former, operator, &planner).await?.plan)
    })
}

/// Returns the project of a revision, its contents and the intent to restore it.
async fn former(
    project: &Project,
    operator: &Operator,
    pool: &Pool,
    number: u64,
    dry_run: bool,
) -> Result<(Project, Contents, Intent), DeployError> {
    let revisions = Revisions::of(&project.name, operator, &pool.engines).all().await?;
    let revision = find(project, &revisions, number)?;
    let mut former = revisions::load(project, revision)?;
    former.disabled.extend(revision.services_of_other_files(&revisions));
    // The data does not go back, so its backups continue as they are.
    if !former.services.contains_key(BACKUP) {
        former.disabled.push(BACKUP.to_owned());
    }
    let mut contents = Contents::default();
    if let Some(manager) = &pool.engines.manager {
        // Verify the configs of the revision, because someone may have replaced one.
        let verified = manager
            .configs(&[&format!("{}={}", labels::PROJECT, project.name)])
            .await?;
        let mut usable = revision.clone();
        usable
            .applied
            .configs
            .retain(|_, name| verified.iter().any(|config| config.name == *name));
        recall_contents(&mut former, &usable);
        contents = in_cluster::lost(&former, &usable.applied, &pool.engines, dry_run).await?;
        revisions::check_files(&former, project, &contents, &operator.state, number)?;
    }
    if dry_run {
        contents = contents.with_files(&withheld::assuming(&former, Some(revision)))?;
    }
    // The sources of bind mounts are not read, so the hosts keep what they have.
    let contents = contents.with_files(&former)?.with_sources(&former, false)?;
    let contents = contents.with_digests(&digest_key::of_project(&former, operator)?);
    warn_of_changed_contents(&former, &contents, revision, operator);
    warn_of_hooks(project, operator, pool, &revisions, number).await?;
    let restore = intent_of(&former, revision);
    Ok((former, contents, restore))
}

/// Returns the intent to run the exact images and numbers of replicas of a revision.
pub fn intent_of(former: &Project, revision: &Revision) -> Intent {
    let services = &revision.applied.services;
    // Revisions count the containers of global services too, but these cannot be scaled.
    let is_global = |name: &String| former.services.get(name).is_some_and(service_changes::is_global);
    let replicas = |(name, applied): (&String, &AppliedService)| {
        Some((name.clone(), applied.replicas.filter(|_| !is_global(name))?))
    };
    let image = |(name, applied): (&String, &AppliedService)| {
        let image = applied.image.as_deref()?;
        Some((name.clone(), ImageName::parse(image)))
    };
    Intent::Restore {
        replicas: services.iter().filter_map(replicas).collect(),
        images: services.iter().filter_map(image).collect(),
    }
}

fn find<'a>(project: &Project, revisions: &'a [Revision], number: u64) -> Result<&'a Revision, DeployError> {
    let found = revisions.iter().find(|revision| revision.number == number);
    found.ok_or_else(|| DeployError::NoSuchRevision {
        project: project.name.clone(),
        number,
        known: revisions.iter().map(|revision| revision.number).collect(),
    })
}

fn differences(project: &str, old: Side<'_>, new: Side<'_>) -> Result<Vec<DiffSection>, DeployError> {
    revision::differences(old, new).map_err(|reason| DeployError::content("revision", project, reason))
}

/// Makes configs and secrets refer to the existing objects in the cluster, which still have the
/// contents of the revision. This works only for those that no container uses, because containers
/// get their contents from files.
fn recall_contents(former: &mut Project, revision: &Revision) {
    let is_placed = |service: &&Service| !matches!(runtime::of(former, service), Ok(Runtime::Service));
    let (mut configs, mut secrets) = (BTreeSet::new(), BTreeSet::new());
    for service in former.services.values().filter(is_placed) {
        configs.extend(service.configs.iter().map(|reference| reference.source.clone()));
        secrets.extend(service.secrets.iter().map(|reference| reference.source.clone()));
    }
    for (all, names, in_containers) in [
        (&mut former.configs, &revision.applied.configs, configs),
        (&mut former.secrets, &revision.applied.secrets, secrets),
    ] {
        for (key, object) in all.iter_mut().filter(|(key, _)| !in_containers.contains(*key)) {
            if let Some(name) = names.get(key) {
                *object = FileObject {
                    name: name.clone(),
                    external: true,
                    source: FileSource::External,
                    labels: object.labels.clone(),
                };
            }
        }
    }
}

/// Returns the names that configs and secrets with their current contents have in the cluster.
fn contents_now(project: &Project, operator: &Operator) -> Result<(ObjectNames, ObjectNames), DeployError> {
    let contents = Contents::read(project)?.with_digests(&digest_key::of_project(project, operator)?);
    Ok(names_of(project, &contents))
}

fn names_of(project: &Project, contents: &Contents) -> (ObjectNames, ObjectNames) {
    let digests = Digests {
        configs: &contents.config_digests,
        secrets: &contents.secret_digests,
    };
    revision::object_names(project, digests)
}

/// Warns about the hooks of the versions after a revision.
async fn warn_of_hooks(
    project: &Project,
    operator: &Operator,
    pool: &Pool,
    all: &[Revision],
    number: u64,
) -> Result<(), DeployError> {
    let mut versions = Vec::new();
    for [before, later] in all.array_windows().filter(|[_, later]| later.number > number) {
        let is_new = |own: &Service| {
            let version = |revision: &Revision| {
                let found = revision.applied.services.get(&own.name)?;
                Some((found.image.clone(), found.hash.clone()))
            };
            version(before) != version(later)
        };
        let services = revisions::load(project, later).logged().map(|own| own.services);
        versions.extend(services.into_iter().flat_map(|own| own.into_values()).filter(is_new));
    }
    let failed = Revisions::of(&project.name, operator, &pool.engines).failed().await?;
    // No revision has the file of a failed change. It is most likely the present one.
    let has_failed = failed.iter().any(|own| all.last().is_none_or(|last| own.at >= last.at));
    let of_file = project.services.values().filter(|_| has_failed);
    let messages = [hooks::that_stay(&versions, true), hooks::that_stay(of_file, false)];
    messages.into_iter().flatten().for_each(|own| operator.events.warn(own));
    Ok(())
}

/// Warns about contents that cannot be restored, because their files have changed since.
fn warn_of_changed_contents(former: &Project, contents: &Contents, revision: &Revision, operator: &Operator) {
    let (configs, secrets) = names_of(former, contents);
    let pairs = [
        ("config", configs, &revision.applied.configs),
        ("secret", secrets, &revision.applied.secrets),
    ];
    for (kind, now, then) in pairs {
        for (key, name) in now {
            if then.get(&key).is_some_and(|then| *then != name) {
                operator.events.warn(format!(
                    "{kind} `{key}` uses its current content: Hoist does not store former contents"
                ));
            }
        }
    }
}
