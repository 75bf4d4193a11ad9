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
use crate::commands::backup::file::{BackupReader, Identities};
use crate::commands::backup::inventory::Inventory;
use crate::commands::backup::inventory::lost_volumes::{self, RestoreFailure, VolumeRestore};
use hoist_compose::Project;
use hoist_deploy::commands::manage_hosts::needs_groups;
use hoist_deploy::data::{guard, paths};
use hoist_deploy::error::BackupError;
use hoist_deploy::error::{DeployError, LocatedError};
use hoist_deploy::hosts::make_ready::{self, HostOptions};
use hoist_deploy::hosts::pool::{self, Pool, PoolSurvey};
use hoist_deploy::operator::Operator;
use hoist_deploy::pipeline::{Command, Planned, Planner};
use hoist_deploy::session::Session;
use hoist_deploy::state::digest_key;
use hoist_deploy::state::lock::{self, Lock};
use hoist_deploy::step_context::engine_of;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Observation, labels};
use hoist_plan::data::DataSource;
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
        let verifying = operator.unless_interrupted("verifying the file", check(path, identities));
        let mut inventory = verifying.await??;
        let sources = lost_volumes::select(project, &mut inventory, volumes)?;
        let words = format!("restore {} --volume {}", inventory.id, volumes.join(" --volume "));
        let work = async |lock: &Lock, operator: &Operator| {
            // The services may fit no other hosts than missing ones. Machines that exist and are down
            // are not waited for.
            if !pool::survey(project, operator).await?.difference.create.is_empty() {
                // The other hosts may be enough, and the progress has shown each failure.
                make_ready::make_ready(project, operator, HostOptions::default()).await?;
            }
            let command = Command {
                project,
                operator,
                name: None,
                words: &words,
            };
            let planner = LostVolumes {
                path,
                identities,
                inventory: &inventory,
                sources: &sources,
                words: &words,
            };
            command.change_with(&planner, lock).await.map(drop)
        };
        lock::while_holding(&project.name, operator, &words, work).await?;
        Ok(inventory)
    })
}

struct LostVolumes<'a> {
    path: &'a Path,
    identities: &'a Identities,
    inventory: &'a Inventory,
    sources: &'a BTreeSet<DataSource>,
    words: &'a str,
}

impl Planner for LostVolumes<'_> {
    type Sequence = VolumeRestore;

    fn sends_images(&self) -> bool {
        true
    }

    fn pool(&self, project: &Project, survey: &PoolSurvey) -> Result<Pool, DeployError> {
        let mut pool = survey.to_pool(project)?;
        let may_answer = |node: &ObservedNode| node.ready || node.unknown;
        (pool.engines.hosts).retain(|host, _| ObservedNode::of_host(&pool.nodes, host).is_some_and(may_answer));
        Ok(pool)
    }

    async fn observe(&self, session: &Session) -> Result<Observation, DeployError> {
        let mut observed = session.observe().await?;
        paths::examine(self.sources, &session.pool.engines, &mut observed).await?;
        Ok(observed)
    }

    async fn plan(&self, session: &Session, observed: &Observation) -> Result<Planned<VolumeRestore>, DeployError> {
        let restore = lost_volumes::plan(&session.project, observed, self.inventory, self.sources);
        let restore = restore.map_err(|failure| match failure {
            RestoreFailure::Backup(error) => error.into(),
            RestoreFailure::Placement(error) => LocatedError::all(&session.project, vec![error]),
        })?;
        let mut planned = Planned::new(Plan::default(), restore);
        planned.services = planned.sequence.services.iter().cloned().collect();
        Ok(planned)
    }

    async fn carry_out(
        &self,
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
        let mut reader = BackupReader::open(self.path, self.identities, self.inventory);
        restoring.begin(planned, observed).await?;
        restoring.write_lost(planned, &mut reader).await?;
        restoring.complete_records(planned.records.clone()).await?;
        // An image that no registry has may have been only on the lost host.
        restoring.load_images(observed.nodes(), &mut reader).await?;
        restoring.name_images(project).await?;
        let running = revision::running(observed).into_iter();
        let in_swarm = running.filter(|(name, _)| {
            (observed.services.iter()).any(|found| found.labels.get(labels::SERVICE) == Some(name))
        });
        let counts = in_swarm.filter_map(|(name, service)| Some((name, service.replicas?)));
        let intent = Intent::Apply(UpOptions {
            scale: counts.collect(),
            services: planned.services.clone(),
            no_deps: true,
            no_recreate: true,
            ignore_orphans: true,
            ..UpOptions::default()
        });
        session.apply(&intent).await
    }

    fn reports_addresses(&self) -> bool {
        false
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
