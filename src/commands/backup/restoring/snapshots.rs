//! Runs `backup restore`: describes snapshots as an inventory, for the restore of lost volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use super::lost_volumes::{LostVolumes, Origin, create_missing_hosts};
use crate::commands::backup::inventory::{Inventory, SavedArchive, SavedVolume};
use hoist_compose::Project;
use hoist_deploy::commands::backups::{self, SnapshotChoice};
use hoist_deploy::error::{DeployError, UnattendedError};
use hoist_deploy::operator::Operator;
use hoist_deploy::pipeline::Command;
use hoist_deploy::state::lock::{self, Lock};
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
    restore_chosen(project, operator, volumes, &choice, to).await
}

/// Does the same as [`restore_snapshots`] for any choice of snapshots.
pub async fn restore_chosen(
    project: &Arc<Project>,
    operator: &Operator,
    volumes: &[String],
    choice: &SnapshotChoice,
    to: Option<&str>,
) -> Result<(), DeployError> {
    backups::check_file(project)?;
    let known = data::of_project(project);
    let source = |word: &String| {
        known
            .iter()
            .find(|source| source.is_called(word))
            .cloned()
            .ok_or_else(|| UnattendedError::NotLocal {
                volume: word.clone(),
                known: known.iter().map(|source| source.key.clone()).collect(),
            })
    };
    let sources = &volumes.iter().map(source).collect::<Result<BTreeSet<_>, _>>()?;
    let words = &format!("backup restore {}", volumes.join(" "));
    let work = async |lock: &Lock, operator: &Operator| {
        create_missing_hosts(project, operator).await?;
        let command = Command {
            project,
            operator,
            name: None,
            words,
        };
        let all = backups::list_in(command, lock).await?;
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
            origin: Origin::Repository(snapshots, &all),
            to,
            inventory: &inventory,
            sources,
            words,
        };
        Command {
            name: Some("backup restore"),
            ..command
        }
        .change_with(&planner, lock)
        .await
        .map(drop)
    };
    Box::pin(lock::while_holding(&project.name, operator, words, work)).await
}
