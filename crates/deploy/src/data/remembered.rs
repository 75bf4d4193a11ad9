//! Keeps a copy of a project's data records on the operator's machine.
//!
//! The records in a cluster are lost with its last manager. The copy counts only then.

use std::path::{Path, PathBuf};

use crate::operator::Operator;
use crate::state::json_file;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::data_records::DataRecord;

/// Has one file for each project. The number is the format of the records.
const FOLDER: &str = "data.1";

fn folder(project: &Project, operator: &Operator) -> PathBuf {
    operator.state.join("pools").join(&project.pool.name).join(FOLDER)
}

fn file(project: &Project, operator: &Operator) -> PathBuf {
    folder(project, operator).join(format!("{}.json", project.name))
}

fn read(path: &Path) -> Vec<DataRecord> {
    json_file::read(path).unwrap_or_default()
}

/// Adds the records of former clusters that the present one lacks.
pub(crate) fn add(project: &Project, operator: &Operator, observed: &mut Observation) {
    let cluster = observed.cluster.as_ref().map(|cluster| &cluster.id);
    let mut former = read(&file(project, operator));
    former.retain(|record| {
        Some(&record.cluster) != cluster && !observed.data_records.iter().any(|own| own.name == record.name)
    });
    observed.data_records.extend(former);
}

/// Does the same as [`add`], and stores the result unless the command only reads.
pub(super) fn update(project: &Project, operator: &Operator, observed: &mut Observation) {
    add(project, operator, observed);
    if !operator.read_only {
        store(project, operator, &observed.data_records);
    }
}

pub fn store(project: &Project, operator: &Operator, records: &[DataRecord]) {
    let path = file(project, operator);
    if read(&path) != records
        && let Err(error) = json_file::write(&path, &records)
    {
        // The cluster has them too, so a read-only state directory is no reason to fail.
        tracing::debug!(%error, "the data records were not stored");
    }
}

/// Forgets the records of all projects, after the operator has removed all hosts of their pool.
pub(crate) fn forget_pool(project: &Project, operator: &Operator) -> std::io::Result<()> {
    match std::fs::remove_dir_all(folder(project, operator)) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

pub(super) fn of_all_pools(operator: &Operator) -> Vec<DataRecord> {
    let list = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let files = list(operator.state.join("pools")).flat_map(|pool| list(pool.path().join(FOLDER)));
    files.flat_map(|file| read(&file.path())).collect()
}
