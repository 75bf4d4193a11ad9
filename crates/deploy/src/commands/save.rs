//! Runs `save`: writes all projects of a pool with their data into one encrypted file.
//!
//! It holds the locks of all projects, so that the file describes one state. It first undoes what a
//! killed run has left: paused containers, and the service that reads secrets.

mod anonymous_volumes;
mod images;
mod omissions;
mod projects;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::BoxStream;
use tokio::sync::mpsc;

use self::anonymous_volumes::NamedAs;
use self::omissions::Omission;
use super::save_file::file::{BackupWriter, Recipients};
use super::save_file::inventory::{FORMAT, Inventory, SavedAcmeSecret, SavedArchive};
use crate::commands::manage_hosts::{needs_groups, no_hosts};
use crate::data::paths;
use crate::error::BackupError;
use crate::error::DeployError;
use crate::event::{ResourceKind, ResourceProgress};
use crate::lock;
use crate::operator::Operator;
use crate::pool::{self, Pool};
use crate::state::audit;
use crate::state::contents::in_cluster;
use hoist_compose::Project;
use hoist_engine::observation::{ObservedNode, PathContent};
use hoist_engine::{Engine, EngineError, Engines, Observation, acme, labels, volume_copy};
use hoist_plan::data;

/// Number of bytes between two progress reports.
const TELL_EACH: u64 = 8 << 20;
/// Time limit for the first answer of a host.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Options of `save`.
#[derive(Debug, Clone, Default)]
pub struct SaveOptions {
    /// Do not pause the containers that use a volume while it is read.
    pub live: bool,
    /// Leave out the data of hosts that do not answer.
    pub skip_unreachable: bool,
    /// The data to leave out: names of volumes, paths of hosts, or `PROJECT/SERVICE:PATH`.
    pub without: Vec<String>,
}

/// Saves the pool of `member`, and returns what the file contains.
///
/// # Errors
///
/// A project is locked, a host does not answer, data cannot be saved, or the file cannot be written.
/// An existing file then stays as it was.
pub fn save<'a>(
    member: &'a Project,
    operator: &'a Operator,
    path: &'a Path,
    recipients: Recipients,
    options: SaveOptions,
) -> BoxFuture<'a, Result<Inventory, DeployError>> {
    Box::pin(async move {
        needs_groups(member)?;
        let writer = BackupWriter::create(path, recipients)?;
        let work = async {
            let pool = pool::reached(member, operator).await?;
            let manager = pool.engines.manager.as_ref().ok_or_else(|| no_hosts(member))?;
            let (engines, missing) = answering(&pool).await;
            if !missing.is_empty() && !options.skip_unreachable {
                return Err(BackupError::HostsMissing { hosts: missing }.into());
            }
            let names = project_names(&engines).await?;
            let mut locked = names.clone();
            locked.insert(member.name.clone());
            lock::while_holding_all(&locked, operator, "save", &pool, async |_, operator| {
                let mut saving = Saving {
                    member,
                    operator,
                    manager,
                    engines: &engines,
                    skips_hosts: !missing.is_empty(),
                    nodes: &pool.nodes,
                    writer,
                    inventory: empty_inventory(member, operator, &options),
                    options: &options,
                    anonymous: BTreeMap::new(),
                    omissions: BTreeMap::new(),
                    left_out: BTreeSet::new(),
                };
                for host in missing {
                    saving.leave_out(format!("volumes, files and images on {host}: the host does not answer"));
                }
                Box::pin(saving.save_all(&names)).await?;
                saving.inventory.format = saving.inventory.needed_format();
                saving.writer.finish(&mut saving.inventory).await?;
                Ok(saving.inventory)
            })
            .await
        };
        audit::recorded(&member.name, operator, "save", work).await
    })
}

/// Returns the engines of the hosts that are up, and the names of the other hosts.
async fn answering(pool: &Pool) -> (Engines, Vec<String>) {
    let mut engines = pool.engines.clone();
    (engines.hosts).retain(|host, _| ObservedNode::of_host(&pool.nodes, host).is_some_and(|node| node.ready));
    // The cluster notices a dead host late, and never one that only this machine cannot reach.
    let ping = async |engine: &Engine| engine.with_timeout(ANSWER_LIMIT).ping().await.is_ok();
    let mut answers = join_all(engines.hosts.values().map(ping)).await.into_iter();
    engines.hosts.retain(|_, _| answers.next() == Some(true));
    let hosts = pool.hosts.iter().map(|host| host.name.as_str());
    let all: BTreeSet<&str> = hosts.chain(pool.nodes.iter().map(ObservedNode::host_name)).collect();
    let missing = all.into_iter().filter(|host| !engines.hosts.contains_key(*host));
    let missing = missing.map(str::to_owned).collect();
    (engines, missing)
}

/// Returns the projects that have revisions, services or containers.
async fn project_names(engines: &Engines) -> Result<BTreeSet<String>, EngineError> {
    let mut names = lock::projects_in_cluster(engines).await?;
    for engine in engines.hosts.values() {
        let containers = engine.containers(&[labels::PROJECT]).await?.into_iter();
        names.extend(containers.filter_map(|mut found| found.labels.remove(labels::PROJECT)));
    }
    Ok(names)
}

fn empty_inventory(member: &Project, operator: &Operator, options: &SaveOptions) -> Inventory {
    Inventory {
        format: FORMAT,
        // It is no secret, and the simulation can seed this generator.
        id: format!("{:016x}", fastrand::u64(..)),
        pool: member.pool.name.clone(),
        at: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        user: operator.user.clone(),
        machine: operator.machine.clone(),
        live: options.live,
        ..Inventory::default()
    }
}

/// A save in progress.
struct Saving<'a> {
    member: &'a Project,
    operator: &'a Operator,
    manager: &'a Engine,
    /// Only those that answer.
    engines: &'a Engines,
    skips_hosts: bool,
    nodes: &'a [ObservedNode],
    writer: BackupWriter,
    inventory: Inventory,
    options: &'a SaveOptions,
    /// The anonymous volumes to save, by their names on the engines.
    anonymous: BTreeMap<String, NamedAs>,
    /// By their values for `--without`.
    omissions: BTreeMap<String, Omission>,
    /// The values of `--without` that name something.
    left_out: BTreeSet<String>,
}

impl Saving<'_> {
    async fn save_all(&mut self, names: &BTreeSet<String>) -> Result<(), DeployError> {
        self.resume_paused().await?;
        self.manager.remove_secret_readers().await?;
        let mut loaded = Vec::new();
        for name in names {
            loaded.extend(Box::pin(self.save_project(name)).await?);
        }
        Box::pin(self.find_unused_paths(&loaded)).await?;
        let chosen = Box::pin(self.choose_data(&loaded)).await?;
        self.check_omissions()?;
        Box::pin(self.save_certificates()).await?;
        Box::pin(self.save_data(chosen)).await?;
        Box::pin(self.save_images()).await
    }

    /// Finds the data of former bind mounts, for which a restore would have no place.
    async fn find_unused_paths(&mut self, loaded: &[(Project, Observation)]) -> Result<(), DeployError> {
        let engines = self.engines;
        for record in self.manager.data_records(None).await? {
            let is_saved = |(project, observed): &(Project, Observation)| {
                project.name == record.project && observed.paths.contains_key(&record.name)
            };
            if !data::is_path(&record.name) || loaded.iter().any(is_saved) {
                continue;
            }
            for engine in record.holders.keys().filter_map(|host| engines.hosts.get(host)) {
                if paths::content(engine, &record.name).await? == PathContent::Written {
                    self.cannot_save(Omission {
                        project: record.project.clone(),
                        path: "services".to_owned(),
                        name: record.name.clone(),
                        what_and_why: format!(
                            "the data in {} on {}: no deployed service writes to it",
                            data::shown(&record.name),
                            engine.name
                        ),
                        remedy: format!(
                            "deploy a service of project `{}` that mounts it without `:ro`",
                            record.project
                        ),
                    });
                }
            }
        }
        Ok(())
    }

    /// Saves the account and the newest certificates, also those of projects that are down.
    async fn save_certificates(&mut self) -> Result<(), DeployError> {
        let secrets = self.manager.secrets(&[labels::ACME]).await?;
        let store = acme::Store::of(&secrets, &[]);
        let issued = store.certificates.iter().filter(|one| one.directory.is_some());
        let newest = issued.filter_map(|one| store.best(&one.name, one.directory.as_deref()));
        let names = BTreeSet::from_iter(newest.map(|one| one.secret.as_str()).chain([acme::ACCOUNT]));
        let wanted = Vec::from_iter(secrets.iter().filter(|found| names.contains(found.name.as_str())));
        let contents = in_cluster::secrets(self.engines, &self.member.name, &wanted).await?;
        let saved = wanted
            .into_iter()
            .zip(contents)
            .map(|(found, content)| SavedAcmeSecret {
                name: found.name.clone(),
                description: found.labels.get(labels::ACME).cloned().unwrap_or_default(),
                content,
            });
        self.inventory.acme = saved.collect();
        Ok(())
    }

    fn leave_out(&mut self, what_and_why: String) {
        if !self.inventory.not_saved.contains(&what_and_why) {
            self.inventory.not_saved.push(what_and_why);
        }
    }

    /// Writes a tar archive as the next stream, and computes the checksum of its files.
    async fn save_archive(
        &mut self,
        kind: ResourceKind,
        name: &str,
        mut archive: BoxStream<'static, Result<Bytes, EngineError>>,
    ) -> Result<SavedArchive, DeployError> {
        let (operator, writer) = (self.operator, &mut self.writer);
        let report = |progress| operator.events.resource(kind, name, progress);
        let (to_digest, queue) = mpsc::channel(16);
        let copying = async move {
            let (mut bytes, mut told) = (0, 0);
            while let Some(chunk) = archive.next().await.transpose()? {
                writer.write(&chunk).await?;
                bytes += chunk.len() as u64;
                if bytes - told >= TELL_EACH {
                    told = bytes;
                    report(ResourceProgress::Copying { bytes });
                }
                if to_digest.send(chunk).await.is_err() {
                    break;
                }
            }
            Ok::<_, DeployError>(writer.end_stream().await?)
        };
        report(ResourceProgress::Copying { bytes: 0 });
        let what = format!("`{name}`");
        let both = async { tokio::join!(copying, volume_copy::digest(queue)) };
        let (stream, digested) = operator.unless_interrupted(&what, both).await?;
        let saved = SavedArchive::new(stream?, &digested.map_err(|error| not_read(&what, &error))?);
        report(ResourceProgress::Saved);
        Ok(saved)
    }
}

fn not_read(what: &str, reason: &dyn std::fmt::Display) -> BackupError {
    BackupError::NotRead {
        what: what.to_owned(),
        reason: reason.to_string(),
    }
}
