//! Records on this machine that the pool has a cluster, in a file next to the pool's certificates.
//!
//! Suppose that all answering hosts are in no cluster, and one host does not answer. This record
//! then distinguishes a new pool from one whose only manager is unreachable.

use std::fs;
use std::io;
use std::path::Path;

const FILE: &str = "cluster";

pub fn is_cluster_recorded(folder: &Path) -> bool {
    folder.join(FILE).exists()
}

/// Returns the cluster's id, if this machine knows it.
pub fn cluster_id(folder: &Path) -> Option<String> {
    fs::read_to_string(folder.join(FILE)).ok().filter(|id| !id.is_empty())
}

/// Stores the cluster's id, or an empty text if the id is unknown.
///
/// # Errors
///
/// The file cannot be written.
pub fn remember_cluster(folder: &Path, id: &str) -> io::Result<()> {
    let file = folder.join(FILE);
    if fs::read_to_string(&file).is_ok_and(|known| known == id) {
        return Ok(());
    }
    hoist_base::private_file::write(&file, id)
}

/// Removes the record after all hosts of the pool have left their cluster.
///
/// # Errors
///
/// The file exists and cannot be removed.
pub fn forget_cluster(folder: &Path) -> io::Result<()> {
    match fs::remove_file(folder.join(FILE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_is_remembered_until_forgotten() {
        let state = tempfile::tempdir().unwrap();
        let folder = state.path().join("pools/dev");
        assert!(!is_cluster_recorded(&folder));
        remember_cluster(&folder, "k3s").unwrap();
        remember_cluster(&folder, "k3s").unwrap();
        assert!(is_cluster_recorded(&folder));
        forget_cluster(&folder).unwrap();
        forget_cluster(&folder).unwrap();
        assert!(!is_cluster_recorded(&folder));
    }
}
