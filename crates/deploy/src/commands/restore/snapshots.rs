//! Runs `backup restore`: describes snapshots as an inventory, for the restore of lost volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use super::lost_volumes::{LostVolumes, Origin, create_missing_hosts};
use crate::commands::backup::{self, RestorePlan, RestoredCopy, SnapshotChoice};
use crate::commands::save_file::inventory::lost_volumes::VolumeRestore;
use crate::commands::save_file::inventory::{Inventory, SavedArchive, SavedVolume};
use crate::error::{DeployError, UnattendedError};
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pipeline::{self, Command};
use hoist_compose::Project;
use hoist_plan::data;

/// Restores some volumes by key or name from their last snapshots up to `at`, and waits until their
/// services are up. `to`: their new host.
///
/// # Errors
///
/// As for [`super::restore_volumes`], and [`UnattendedError`].
pub async fn restore_snapshots(
    project: &Arc<Project>,
    operator: &Operator,
    volumes: &[String],
    at: Option<Timestamp>,
    to: Option<&str>,
) -> Result<(), DeployError> {
    let choice = SnapshotChoice { at, ids: Vec::new() };
    restore_chosen(project, operator, volumes, &choice, to, false)
        .await
        .map(drop)
}

/// Does the same as [`restore_snapshots`] for any choice of snapshots. A dry run only plans it.
pub async fn restore_chosen(
    project: &Arc<Project>,
    operator: &Operator,
    volumes: &[String],
    choice: &SnapshotChoice,
    to: Option<&str>,
    is_dry_run: bool,
) -> Result<RestorePlan, DeployError> {
    let project = &data::implicit::with_keys(project, volumes);
    let source = |word: &String| match backup::named_source(project, word)? {
        source if data::of_project(project).contains(&source) => Ok(source),
        source => Err(DeployError::from(UnattendedError::OnlyInPlace { volume: source.key })),
    };
    let sources = &volumes.iter().map(source).collect::<Result<BTreeSet<_>, _>>()?;
    let words = &format!("backup restore {}", volumes.join(" "));
    let work = async |lock: Option<&Lock>, operator: &Operator| {
        let command = Command::new(project, operator, None, words);
        let all = match lock {
            Some(lock) => {
                create_missing_hosts(project, operator).await?;
                backup::list_in(command, lock).await?
            }
            None => backup::list(project, operator).await?,
        };
        // The services must not start without an implicit volume that the command does not name.
        let with_files = all.iter().filter(|snapshot| snapshot.bytes != Some(0));
        let keys: Vec<String> = with_files.map(|snapshot| snapshot.volume.clone()).collect();
        let project = &data::implicit::with_keys(project, &keys);
        let command = Command { project, ..command };
        let (mut inventory, mut snapshots) = (
            Inventory {
                id: "restic".to_owned(),
                ..Inventory::default()
            },
            BTreeMap::new(),
        );
        let (chosen, warnings) = choice.among(&all, &Vec::from_iter(sources.iter().map(|own| own.key.as_str())))?;
        warnings.into_iter().for_each(|own| operator.events.emit(own));
        for source in sources {
            for &snapshot in chosen.iter().filter(|own| own.volume == source.key) {
                // A repeated restore recognizes its work by this number.
                let stream = usize::from_str_radix(&format!("{:.8}", snapshot.id), 16).unwrap_or_default();
                snapshots.insert(stream, (source, snapshot));
                inventory.volumes.push(SavedVolume {
                    name: source.name.clone(),
                    host: snapshot.host.clone(),
                    archive: SavedArchive {
                        stream,
                        ..SavedArchive::default()
                    },
                    ..SavedVolume::default()
                });
            }
        }
        let planner = LostVolumes {
            origin: Origin::Repository(snapshots.clone(), &all),
            to,
            inventory: &inventory,
            sources,
            words,
        };
        if let Some(lock) = lock {
            let name = Some("backup restore");
            Command { name, ..command }.change_under(lock, &planner).await?;
            return Ok(RestorePlan::default());
        }
        let planned = pipeline::dry_run::<VolumeRestore>(project, operator, &planner).await?;
        let mut shown = RestorePlan::default();
        shown.services.users = planned.services;
        for (saved, host) in planned.sequence.copies {
            let (source, snapshot) = snapshots[&saved.archive.stream];
            let (source, snapshot) = (source.clone(), snapshot.clone());
            shown.copies.push(RestoredCopy { source, snapshot, host });
        }
        Ok(shown)
    };
    if is_dry_run {
        return Box::pin(work(None, operator)).await;
    }
    let locked = async |lock: &Lock, operator: &Operator| work(Some(lock), operator).await;
    Box::pin(lock::while_holding(&project.name, operator, words, locked)).await
}
