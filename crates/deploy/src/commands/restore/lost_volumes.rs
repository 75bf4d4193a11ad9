//! Runs `restore --volume`: writes lost volumes and paths of a running project to other hosts, and
//! starts their services there with the definitions that they have. Other services stay as they
//! are.
//!
//! The record of the data is marked as incomplete until the copy is verified, so `up` refuses it
//! and the next run continues on the same host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;

use super::data::MissingCopy;
use super::{Restoring, check, make_ready_keeping_hosts, projects};
use crate::commands::backup::{self, Snapshot};
use crate::commands::manage_hosts::needs_groups;
use crate::commands::save_file::file::{BackupReader, Identities};
use crate::commands::save_file::inventory::Inventory;
use crate::commands::save_file::inventory::lost_volumes::{self, RestoreFailure, VolumeRestore};
use crate::data::{guard, paths};
use crate::error::BackupError;
use crate::error::{DeployError, LocatedError, UnattendedError};
use crate::lock::held::Held;
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::pipeline::{Command, Planned};
use crate::pool;
use crate::session::Session;
use crate::state::digest_key;
use crate::step_context::engine_of;
use hoist_compose::Project;
use hoist_engine::{Observation, labels};
use hoist_plan::data::DataSource;
use hoist_plan::data::location::Location;
use hoist_plan::operations::revision;
use hoist_plan::{Intent, Plan, UpOptions};

/// Restores some volumes of `project`, by key or name, and waits until their services are up.
/// Returns the part of the backup that has them.
///
/// # Errors
///
/// The errors of [`check`] and [`BackupError::NotSaved`], before anything changes;
/// [`BackupError::NotLost`] before any data is written; and all errors of `up`.
pub fn restore_volumes<'a>(
    project: &'a Arc<Project>,
    operator: &'a Operator,
    path: &'a Path,
    identities: &'a Identities,
    volumes: &'a [String],
) -> LocalBoxFuture<'a, Result<Inventory, DeployError>> {
    Box::pin(async move {
        needs_groups(project)?;
        let project = &hoist_plan::data::implicit::with_keys(project, volumes);
        let verifying = operator.unless_interrupted("verifying the file", check(path, identities));
        let mut inventory = verifying.await??;
        let sources = lost_volumes::select(project, &mut inventory, volumes)?;
        let words = format!("restore {} --volume {}", inventory.id, volumes.join(" --volume "));
        let work = async |lock: &Lock, operator: &Operator| {
            create_missing_hosts(project, operator).await?;
            let command = Command::new(project, operator, None, &words);
            let planner = LostVolumes {
                origin: Origin::File { path, identities },
                to: None,
                inventory: &inventory,
                sources: &sources,
                words: &words,
            };
            command.change_under(lock, &planner).await.map(drop)
        };
        lock::while_holding(&project.name, operator, &words, work).await?;
        Ok(inventory)
    })
}

pub(super) async fn create_missing_hosts(project: &Project, operator: &Operator) -> Result<(), DeployError> {
    // The services may fit no other hosts than missing ones. Machines that exist and are down
    // are not waited for.
    if !pool::survey(project, operator).await?.difference.create.is_empty() {
        // The other hosts may be enough, and the progress has shown each failure.
        make_ready_keeping_hosts(project, operator).await?;
    }
    Ok(())
}

/// Has the data that an inventory describes.
pub(super) enum Origin<'a> {
    File {
        path: &'a Path,
        identities: &'a Identities,
    },
    /// The chosen snapshots of `x-backup` by the numbers that stand for their streams, and all others.
    Repository(BTreeMap<usize, (&'a DataSource, &'a Snapshot)>, &'a [Snapshot]),
}

pub(super) struct LostVolumes<'a> {
    pub origin: Origin<'a>,
    /// The new host. `None`: any that fits.
    pub to: Option<&'a str>,
    pub inventory: &'a Inventory,
    pub sources: &'a BTreeSet<DataSource>,
    pub words: &'a str,
}

/// Adds the dependencies that are not deployed, as on a new pool.
fn add_dependencies(project: &Project, observed: &Observation, services: &mut Vec<String>) {
    let with_all = Intent::Apply(UpOptions {
        services: services.clone(),
        ..UpOptions::default()
    });
    let running = revision::running(observed);
    for service in project
        .services
        .values()
        .filter(|service| with_all.involves(project, service))
    {
        if !running.contains_key(&service.name) && !services.contains(&service.name) {
            services.push(service.name.clone());
        }
    }
}

/// Returns the lost data of these services that the file excludes from backups.
fn expendable(project: &Project, observed: &Observation, services: &[String]) -> Vec<String> {
    let (lost, skipped) = (
        hoist_plan::data::lost(project, observed),
        hoist_plan::backups::skipped(project),
    );
    let is_lost = |key| {
        lost.iter()
            .any(|one| services.contains(&one.service) && one.volumes.contains(key))
    };
    let own = observed
        .data_records
        .iter()
        .filter(|record| skipped.contains(&record.name) && is_lost(&record.key));
    own.map(|record| record.key.clone()).collect()
}

impl LostVolumes<'_> {
    /// Fails if the services would start on a new volume although it has a snapshot. A new pool has no
    /// record that says so.
    fn check_other_data(
        &self,
        project: &Project,
        observed: &Observation,
        services: &[String],
        all: &[Snapshot],
    ) -> Result<(), UnattendedError> {
        let used = services
            .iter()
            .flat_map(|name| hoist_plan::backups::of_service(project, &project.services[name]));
        let mut missing = &(&BTreeSet::from_iter(used) & &hoist_plan::data::of_project(project)) - self.sources;
        missing.retain(|source| {
            let location = Location::of(project, source, observed);
            all.iter().any(|one| one.volume == source.key)
                && location.holders().is_empty()
                && location.hosts_with_files().is_empty()
        });
        let all = Vec::from_iter(
            missing
                .union(self.sources)
                .map(|source| hoist_plan::shell::word(&source.key)),
        )
        .join(" ");
        missing.pop_first().map_or(Ok(()), |source| {
            Err(UnattendedError::AlsoMissing {
                volume: source.key,
                all,
            })
        })
    }
}

impl Planner for LostVolumes<'_> {
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description::RESTORING)
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let mut observed = observed.clone();
            paths::examine(self.sources, &session.pool.engines, &mut observed).await?;
            let planned = self.planned(session, &observed)?;
            Ok(planned.run_by(move |held, planned| async move { self.run(held, session, &observed, &planned).await }))
        })
    }
}

impl LostVolumes<'_> {
    fn planned(&self, session: &Session, observed: &Observation) -> Result<Planned<VolumeRestore>, DeployError> {
        let is_allowed = |host: &str| self.to.is_none_or(|to| to == host);
        let nodes = Vec::from_iter(
            observed
                .nodes()
                .iter()
                .filter(|node| is_allowed(node.host_name()))
                .cloned(),
        );
        if let Some(host) = self.to.filter(|_| nodes.is_empty()) {
            let (pool, known) = (
                session.project.pool.name.clone(),
                session.pool.engines.hosts.keys().cloned().collect(),
            );
            return Err(DeployError::NoSuchHost {
                host: host.to_owned(),
                pool,
                known,
            });
        }
        let restore = lost_volumes::plan_on(&session.project, observed, self.inventory, self.sources, &nodes);
        let mut restore = restore.map_err(|failure| match failure {
            RestoreFailure::Backup(error) => error.into(),
            RestoreFailure::Placement(error) => LocatedError::all(&session.project, vec![error]),
        })?;
        if let Some((_, host)) = restore.copies.iter().find(|(_, host)| !is_allowed(host)) {
            return Err(UnattendedError::OtherHost { host: host.clone() }.into());
        }
        if let Origin::Repository(_, all) = self.origin {
            add_dependencies(&session.project, observed, &mut restore.services);
            self.check_other_data(&session.project, observed, &restore.services, all)?;
        }
        let mut planned = Planned::new(Plan::default(), restore);
        planned.services = planned.sequence.services.iter().cloned().collect();
        Ok(planned)
    }

    async fn run(
        &self,
        held: &Held,
        session: &Session,
        observed: &Observation,
        planned: &VolumeRestore,
    ) -> Result<usize, DeployError> {
        let (project, context) = (&session.project, session.step_context());
        let restoring = Restoring {
            target: project,
            operator: &session.operator,
            pool: &session.pool,
            manager: context.manager()?,
            inventory: self.inventory,
            key: digest_key::of_pool(project, &session.operator)?,
            words: self.words,
        };
        for (volume, host) in &planned.copies {
            if restoring
                .occupied_folder(volume, context.engine(host)?)
                .await?
                .is_some()
            {
                let (volume, host) = (volume.name.clone(), host.clone());
                return Err(BackupError::NotLost { volume, host }.into());
            }
        }
        restoring.begin(planned, observed).await?;
        match &self.origin {
            Origin::File { path, identities } => {
                let mut reader = BackupReader::open(path, identities, self.inventory);
                restoring.write_lost(planned, &mut reader).await?;
                restoring.complete_records(planned.records.clone()).await?;
                // An image that no registry has may have been only on the lost host.
                restoring.load_images(observed.nodes(), &mut reader).await?;
                restoring.name_images(project).await?;
            }
            Origin::Repository(snapshots, _) => {
                let copies = planned.copies.iter().map(|(saved, host)| {
                    let (source, snapshot) = snapshots[&saved.archive.stream];
                    (source, snapshot, host.as_str())
                });
                Box::pin(backup::write(session, &Vec::from_iter(copies))).await?;
                restoring.complete_records(planned.records.clone()).await?;
            }
        }
        let running = revision::running(observed).into_iter();
        let in_swarm = running.filter(|(name, _)| observed.service(name).is_some());
        let counts = in_swarm.filter_map(|(name, service)| Some((name, service.replicas?)));
        let intent = Intent::Apply(UpOptions {
            scale: counts.collect(),
            start_empty: match self.origin {
                Origin::Repository(..) => expendable(project, observed, &planned.services),
                Origin::File { .. } => Vec::new(),
            },
            services: planned.services.clone(),
            no_deps: true,
            no_recreate: true,
            ignore_orphans: true,
            ..UpOptions::default()
        });
        session.change(held, &intent).await
    }
}

impl Restoring<'_> {
    /// Gives up the former hosts. One of them may come back, and must not start the services then.
    /// Neither must a new host before it has all data.
    async fn begin(&self, planned: &VolumeRestore, observed: &Observation) -> Result<(), DeployError> {
        for service in &observed.services {
            if (service.labels.get(labels::SERVICE)).is_some_and(|name| planned.services.contains(name)) {
                for host in planned
                    .lost_hosts
                    .iter()
                    .chain(planned.copies.iter().map(|(_, host)| host))
                {
                    guard::keep_off(self.manager, service, host).await?;
                }
            }
        }
        for record in &planned.records {
            self.manager.store_data_record(record).await?;
        }
        Ok(())
    }

    async fn write_lost(&self, planned: &VolumeRestore, reader: &mut BackupReader) -> Result<(), DeployError> {
        for (volume, host) in &planned.copies {
            let engine = engine_of(&self.pool.engines, host)?;
            let mut files = self.inventory.projects.iter().flat_map(|saved| &saved.files);
            let Some(saved) = files.find(|saved| saved.archive == volume.archive) else {
                self.write_volume(volume, engine, reader).await?;
                continue;
            };
            let source = projects::saved_source(Some(saved), true).map_err(|reason| BackupError::Damaged {
                path: "the file".to_owned(),
                reason,
            })?;
            let copy = MissingCopy {
                saved,
                project: &self.target.name,
                source: saved.path.is_relative().then_some(&source),
                engines: vec![engine],
            };
            self.write_copy(&copy, reader).await?;
        }
        Ok(())
    }
}
