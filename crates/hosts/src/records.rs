//! Records in the state directory which resources the operator has created or adopted.
//!
//! Anyone who can create a container or a server can give it Hoist's labels, so labels only find
//! candidates. Each record is a file of its own, so parallel runs need no lock.

use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};

/// The records of one provider for one pool.
#[derive(Debug, Clone)]
pub struct Records {
    pub folder: PathBuf,
}

impl Records {
    pub fn new(state: &Path, pool: &str, provider: super::ProviderKind) -> Records {
        Records {
            folder: state.join("pools").join(pool).join(provider.as_str()),
        }
    }

    /// Keys come from outside, so they are not used as file names.
    fn file(&self, key: &str) -> PathBuf {
        self.folder.join(format!("{}.json", hex::encode(Sha256::digest(key))))
    }

    /// Returns a record; `None` if it is missing or invalid.
    pub fn get<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        serde_json::from_slice(&std::fs::read(self.file(key)).ok()?).ok()
    }

    /// Describes a resource that has no valid record. Names the record's file if that exists, but cannot be read.
    pub fn describe_unrecorded<T: DeserializeOwned>(&self, key: &str, resource: String) -> String {
        let file = self.file(key);
        if file.exists() && self.get::<T>(key).is_none() {
            return format!("{resource} (its record {} is damaged)", file.display());
        }
        resource
    }

    pub fn put(&self, key: &str, record: &impl Serialize) -> io::Result<()> {
        hoist_base::private_file::write(&self.file(key), serde_json::to_vec_pretty(record)?)
    }

    /// Stores a record under a key that no one can guess, and returns the key.
    pub fn put_new(&self, record: &impl Serialize) -> io::Result<String> {
        let mut random = [0; 16];
        aws_lc_rs::rand::fill(&mut random).map_err(|_| io::Error::other("no random numbers"))?;
        let key = hex::encode(random);
        self.put(&key, record).map(|()| key)
    }

    pub fn remove(&self, key: &str) -> io::Result<()> {
        unless_missing(std::fs::remove_file(self.file(key)))
    }

    pub fn remove_all(&self) -> io::Result<()> {
        unless_missing(std::fs::remove_dir_all(&self.folder))
    }
}

pub fn unless_missing(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_record_is_named() {
        let state = tempfile::tempdir().unwrap();
        let records = Records::new(state.path(), "shop", crate::ProviderKind::Local);
        let describe = || records.describe_unrecorded::<String>("id", "network `a`".to_owned());
        assert_eq!(describe(), "network `a`");
        records.put("id", &"name").unwrap();
        std::fs::write(records.file("id"), "").unwrap();
        let file = records.file("id");
        assert_eq!(
            describe(),
            format!("network `a` (its record {} is damaged)", file.display())
        );
    }
}
