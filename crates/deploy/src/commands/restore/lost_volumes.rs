//! Runs `restore --volume`: writes lost volumes and paths of a running project to other hosts, and
//! starts their services there with the definitions that they have. Other services stay as they
//! are.
//!
//! The record of the data is marked as incomplete until the copy is verified, so `up` refuses it
//! and the next run continues on the same host.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;

use super::data::MissingCopy;
use super::{Restoring, check, projects};
use crate::commands::manage_hosts::needs_groups;
use crate::data::{guard, paths};
use crate::deployment::engine_of;
use crate::error::{DeployError, LocatedError};
use crate::hosts::make_ready::{self, HostOptions};
use crate::hosts::pool::{self, Pool};
use crate::operator::Operator;
use crate::session::DeploymentSession;
use crate::state::backup_file::{BackupReader, Identities};
use crate::state::contents::Contents;
use crate::state::digest_key;
use crate::state::lock::{self, Lock};
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Observation, labels};
use hoist_plan::data::DataSource;
use hoist_plan::operations::backup::lost_volumes::{self, RestoreFailure, VolumeRestore};
use hoist_plan::operations::backup::{BackupError, Inventory};
use hoist_plan::operations::revision;
use hoist_plan::{Intent, UpOptions};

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
        let verifying = operator.unless_interrupted("verifying the file", check(path, identities));
        let mut inventory = verifying.await??;
        let sources = lost_volumes::select(project, &mut inventory, volumes)?;
        let words = format!("restore {} --volume {}", inventory.id, volumes.join(" --volume "));
        let work = async |lock: &Lock, operator: &Operator| {
            let contents = Contents::read(project)?.with_sources(project, true)?;
            let (pool, builder) = (
                Box::pin(reach(project, operator, lock)).await?,
                operator.builder().await,
            );
            let session = DeploymentSession::new(project, operator, &pool, builder.as_ref(), contents)?;
            let deployment = session.deployment();
            let restoring = Restoring {
                target: project,
                operator,
                pool: &pool,
                manager: deployment.manager()?,
                inventory: &inventory,
                key: digest_key::of_pool(project, operator)?,
                words: &words,
            };
            let reader = BackupReader::open(path, identities, &inventory);
            Box::pin(restoring.restore_lost(&session, &sources, reader)).await
        };
        lock::while_holding(&project.name, operator, &words, work).await?;
        Ok(inventory)
    })
}

/// Creates missing hosts, because the services may fit no others. Does not wait for a machine that
/// exists and is down.
async fn reach(project: &Project, operator: &Operator, lock: &Lock) -> Result<Pool, DeployError> {
    if !pool::survey(project, operator).await?.difference.create.is_empty() {
        // The other hosts may be enough, and the progress has shown each failure.
        make_ready::make_ready(project, operator, HostOptions::default()).await?;
    }
    let mut pool = lock.reach(project, operator).await?;
    let may_answer = |node: &ObservedNode| node.ready || node.unknown;
    (pool.engines.hosts).retain(|host, _| ObservedNode::of_host(&pool.nodes, host).is_some_and(may_answer));
    Ok(pool)
}

impl Restoring<'_> {
    async fn restore_lost(
        &self,
        session: &DeploymentSession<'_>,
        sources: &BTreeSet<DataSource>,
        mut reader: BackupReader,
    ) -> Result<(), DeployError> {
        let mut observed = session.observe().await?;
        paths::examine(sources, &self.pool.engines, &mut observed).await?;
        let planned = lost_volumes::plan(self.target, &observed, self.inventory, sources);
        let planned = planned.map_err(|failure| match failure {
            RestoreFailure::Backup(error) => error.into(),
            RestoreFailure::Placement(error) => LocatedError::all(self.target, vec![error]),
        })?;
        self.begin(&planned, &observed).await?;
        self.write_lost(&planned, &mut reader).await?;
        self.complete_records(planned.records).await?;
        // An image that no registry has may have been only on the lost host.
        self.load_images(observed.nodes(), &mut reader).await?;
        self.name_images(self.target).await?;
        let running = revision::running(&observed).into_iter();
        let in_swarm = running.filter(|(name, _)| {
            (observed.services.iter()).any(|found| found.labels.get(labels::SERVICE) == Some(name))
        });
        let counts = in_swarm.filter_map(|(name, service)| Some((name, service.replicas?)));
        let intent = Intent::Apply(UpOptions {
            scale: counts.collect(),
            services: planned.services,
            no_deps: true,
            no_recreate: true,
            ignore_orphans: true,
            ..UpOptions::default()
        });
        session.apply(&session.observe().await?, &intent).await.map(drop)
    }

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
