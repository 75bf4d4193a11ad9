//! Lists, compares and prunes the revisions of a project, and rolls a project back to one of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::up::FromFile;
use crate::error::DeployError;
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pipeline::{self, Command};
use crate::pool::{self, Pool};
use crate::state::contents::{Contents, withheld};
use crate::state::digest_key;
use crate::state::revisions::restorable::{Restorable, names_of};
use crate::state::revisions::{self, Revisions};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use hoist_base::difference::confidential::SecretValues;
use hoist_compose::{Project, Service};
use hoist_engine::error::Logged;
use hoist_engine::observe;
use hoist_engine::viewers::without_values;
use hoist_plan::operations::revision::{
    self, DiffSection, FailedChange, ObjectNames, Obsolete, Redaction, Revision, Side, encrypted, hooks,
};
use hoist_plan::{Note, Plan};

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
    let mut supplied = project.supplied.clone();
    for revision in revisions {
        all.push(&revision.applied.project);
        supplied.add(&revision.supplied);
    }
    Redaction::of(all, supplied)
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

/// The state that a rollback restores.
#[derive(Debug, Clone, Default)]
pub struct Destination {
    pub revision: u64,
    /// On a pool: also its passwords, in place of those of the last revision.
    pub former_secrets: bool,
    /// Leave all other services as they are.
    pub only: Option<BTreeSet<String>>,
}

impl From<u64> for Destination {
    fn from(revision: u64) -> Self {
        Destination {
            revision,
            ..Destination::default()
        }
    }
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
    destination: Destination,
) -> LocalBoxFuture<'_, Result<(), DeployError>> {
    Box::pin(async move {
        let option = if destination.former_secrets {
            " --former-secrets"
        } else {
            ""
        };
        let words = format!("rollback --to {}{option}", destination.revision);
        lock::while_holding(&project.name, operator, &words, async |lock, operator| {
            let pool = lock.reach(&project, operator).await?;
            restore(&project, operator, &pool, &destination, &words, lock).await
        })
        .await
    })
}

/// Does the work of [`roll_back_to`] for a caller that holds the lock.
pub(super) async fn restore(
    project: &Project,
    operator: &Operator,
    pool: &Pool,
    destination: &Destination,
    words: &str,
    lock: &Lock,
) -> Result<(), DeployError> {
    let (former, note) = former(project, operator, pool, destination, false).await?;
    if let Some(note) = note {
        operator.events.note(note);
    }
    let project = Arc::new(former.project);
    let command = Command::new(&project, operator, Some("rollback"), words);
    let planner = FromFile {
        intent: &former.intent,
        contents: Some(&former.contents),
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
    destination: Destination,
) -> BoxFuture<'a, Result<Plan, DeployError>> {
    Box::pin(async move {
        let pool = pool::reached(project, operator).await?;
        let (former, note) = former(project, operator, &pool, &destination, true).await?;
        let planner = FromFile {
            intent: &former.intent,
            contents: Some(&former.contents),
            words: "",
        };
        let mut plan = pipeline::dry_run::<()>(&former.project, operator, &planner).await?.plan;
        plan.notes.extend(note.map(Note::of));
        Ok(plan)
    })
}

/// Returns what to run, and a note about the passwords that stay.
async fn former(
    project: &Project,
    operator: &Operator,
    pool: &Pool,
    destination: &Destination,
    dry_run: bool,
) -> Result<(Restorable, Option<String>), DeployError> {
    let (number, engines) = (destination.revision, &pool.engines);
    let revisions = Revisions::of(&project.name, operator, engines).all().await?;
    let (mut revision, mut kept) = (find(project, &revisions, number)?.clone(), Vec::new());
    if let (Some(present), Some(_), false) = (revisions.last(), &engines.manager, destination.former_secrets) {
        (revision, kept) = revision::with_present_secrets(&revision, present)
            .map_err(|reason| DeployError::content("revision", number, reason))?;
    }
    let mut former = Restorable::of(&revision, &revisions, project, operator, engines, dry_run).await?;
    if let Some(services) = &destination.only {
        let observed = observe(engines, &project.name, &[], None).await?;
        former.limit_to(services, revision::running(&observed).into_keys());
    }
    warn_of_hooks(project, operator, pool, &revisions, number).await?;
    let note = (!kept.is_empty()).then(|| {
        let kept = kept.join(", ");
        format!("these keep their present values: {kept}; `--former-secrets` restores those of revision {number}")
    });
    Ok((former, note))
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

/// Returns the names that configs and secrets with their current contents have in the cluster.
fn contents_now(project: &Project, operator: &Operator) -> Result<(ObjectNames, ObjectNames), DeployError> {
    let contents = Contents::read(project)?.with_digests(&digest_key::of_project(project, operator)?);
    Ok(names_of(project, &contents))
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
