//! Defines the reasons why a pool cannot be saved or restored.

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("cannot write {path}: {reason}")]
    Unwritable { path: String, reason: String },
    /// The file cannot be opened with this key.
    #[error("cannot open {path}: {reason}")]
    Sealed { path: String, reason: String },
    #[error("{path} is not a complete backup: {reason}")]
    Damaged { path: String, reason: String },
    #[error("cannot save the whole pool: no answer from {}", hosts.join(", "))]
    HostsMissing { hosts: Vec<String> },
    /// A stream from a host is incomplete, or may be inconsistent.
    #[error("cannot save {what}: {reason}")]
    NotRead { what: String, reason: String },
    /// The new pool has data that a restore would replace.
    #[error("pool `{pool}` already has {}", existing.join(", "))]
    Occupied { pool: String, existing: Vec<String> },
    #[error("the backup has no copy of volume `{volume}` that this project uses; it has {}", if known.is_empty() { "none".to_owned() } else { known.join(", ") })]
    NotSaved { volume: String, known: Vec<String> },
    /// A restore of one volume would replace data.
    #[error("volume `{volume}` has data on {host}, which this restore never replaces")]
    NotLost { volume: String, host: String },
    #[error("no host fits all services that use volume `{volume}`")]
    NoHost { volume: String },
    #[error("{what} on {host} does not have the checksum of the backup")]
    Differs { what: String, host: String },
}

impl BackupError {
    /// Returns a hint about how to solve the problem.
    pub fn hint(&self) -> &'static str {
        match self {
            BackupError::Unwritable { .. } => "check the folder and its free space; an earlier file is unchanged",
            BackupError::Sealed { .. } => "pass the key of a recipient with `--identity`, or use `--passphrase-file`",
            BackupError::Damaged { .. } => "use another copy of the file",
            BackupError::HostsMissing { .. } => {
                "start these hosts, or use `--skip-unreachable` to save the pool without their data"
            }
            BackupError::NotRead { .. } => "run the same command again, without `--live`; an earlier file is unchanged",
            BackupError::Occupied { .. } => {
                "add `--volume NAME` to restore a lost volume into the running project, or restore onto other hosts"
            }
            BackupError::NotSaved { .. } => "name it as the Compose file does; `--check` lists all that a backup has",
            BackupError::NotLost { .. } => {
                "`hoist backup restore --replace` exchanges it for a snapshot. For a file of `save`, give it up with `hoist down --volumes` with the names of its services; move a folder away on its host before that"
            }
            BackupError::NoHost { .. } => "give a host the labels and resources that `deploy` of these services needs",
            BackupError::Differs { .. } => {
                "check the disk of the host, then run the same command again; no service uses this data yet"
            }
        }
    }
}
