//! Defines the one secret of a pipeline. Format 1 is `hoist1.` and compressed JSON in Base64 for URLs,
//! which CI systems can mask in their logs. That of a viewer begins with `hoist-viewer1.`, and has other files.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Component, Path};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flate2::read::{GzDecoder, GzEncoder};
use serde::{Deserialize, Serialize};

use crate::pool::viewing;
use hoist_base::private_file;
use hoist_bootstrap::CertificateStore;
use hoist_bootstrap::pipeline::{self, ResolvedLogin};
use hoist_engine::viewers::Access;

const PREFIX: &str = "hoist1.";
const OF_VIEWER: &str = "hoist-viewer1.";
const LARGEST: u64 = 4 << 20;
/// Local hosts expect the key under this name.
const SSH_KEY: &str = "id_ed25519";
/// The files and folders that say which cluster, cloud and machines are the pool's. They have no secret.
const RECORDS: [&str; 4] = ["cluster", "cloud", "local", "openstack"];

/// All that a pipeline needs to use a pool. It has no `Debug`, because it is secret.
#[derive(Serialize, Deserialize)]
pub struct Credentials {
    pub name: String,
    pub pool: String,
    /// The pipeline's folder of the pool.
    files: BTreeMap<String, String>,
    logins: Vec<ResolvedLogin>,
}

impl Credentials {
    pub(super) fn new(
        name: &str,
        store: &CertificateStore,
        mut files: BTreeMap<String, String>,
        ssh_key: String,
        logins: Vec<ResolvedLogin>,
    ) -> io::Result<Credentials> {
        files.insert(SSH_KEY.to_owned(), ssh_key);
        for record in RECORDS {
            let path = store.folder().join(record);
            if path.is_dir() {
                for entry in std::fs::read_dir(path)? {
                    let entry = entry?;
                    files.insert(
                        format!("{record}/{}", entry.file_name().display()),
                        std::fs::read_to_string(entry.path())?,
                    );
                }
            } else if path.exists() {
                files.insert(record.to_owned(), std::fs::read_to_string(path)?);
            }
        }
        Ok(Credentials {
            name: name.to_owned(),
            pool: store.pool().to_owned(),
            files,
            logins,
        })
    }

    pub(crate) fn of_viewer(pool: &str, access: &Access, key: Option<String>) -> Credentials {
        let files = [(viewing::ACCESS, serde_json::json!(access).to_string())].into_iter();
        let files = files.chain(key.map(|own| (viewing::KEY, own)));
        Credentials {
            name: access.name.clone(),
            pool: pool.to_owned(),
            files: files.map(|(name, text)| (name.to_owned(), text)).collect(),
            logins: Vec::new(),
        }
    }

    /// Returns whether it only reads.
    pub fn is_of_viewer(&self) -> bool {
        self.files.contains_key(viewing::ACCESS)
    }

    /// Returns what a viewer knows of its pool.
    pub fn viewer_access(&self) -> Option<Access> {
        serde_json::from_str(self.files.get(viewing::ACCESS)?).ok()
    }

    /// Returns the value of the secret: one word.
    pub fn encode(&self) -> String {
        let (text, mut packed) = (serde_json::json!(self).to_string(), Vec::new());
        GzEncoder::new(text.as_bytes(), flate2::Compression::best())
            .read_to_end(&mut packed)
            .expect("both are in memory");
        let prefix = if self.is_of_viewer() { OF_VIEWER } else { PREFIX };
        format!("{prefix}{}", URL_SAFE_NO_PAD.encode(packed))
    }

    /// Reads a value. Ignores the spaces and line breaks that copying adds.
    ///
    /// # Errors
    ///
    /// What is wrong, without any part of the value.
    pub fn decode(value: &str) -> Result<Credentials, &'static str> {
        let value = String::from_iter(value.split_whitespace());
        let packed = value
            .strip_prefix(PREFIX)
            .or(value.strip_prefix(OF_VIEWER))
            .ok_or("it is not from `hoist ci create` or `hoist viewer create`, or from a newer version of Hoist")?;
        let read = || {
            let (packed, mut text) = (URL_SAFE_NO_PAD.decode(packed).ok()?, Vec::new());
            GzDecoder::new(packed.as_slice())
                .take(LARGEST)
                .read_to_end(&mut text)
                .ok()?;
            serde_json::from_slice::<Credentials>(&text).ok()
        };
        let is_inside = |name: &String| {
            Path::new(name)
                .components()
                .all(|part| matches!(part, Component::Normal(_)))
        };
        read()
            .filter(|found| found.files.keys().chain([&found.pool]).all(is_inside))
            .ok_or("it is incomplete or damaged")
    }

    /// Fills an empty state directory, and makes SSH use the logins for the rest of the process.
    ///
    /// # Errors
    ///
    /// A file cannot be written.
    pub fn activate(&self, state: &Path) -> io::Result<()> {
        Credentials::activate_all(std::slice::from_ref(self), state)
    }

    /// Does the same as [`Self::activate`] for several pools.
    #[doc(hidden)]
    pub fn activate_all(all: &[Credentials], state: &Path) -> io::Result<()> {
        let mut logins = Vec::new();
        for own in all {
            let folder = state.join("pools").join(&own.pool);
            for (name, text) in &own.files {
                private_file::write(&folder.join(name), text)?;
            }
            logins.extend(own.logins.iter().map(|login| (login, folder.join(SSH_KEY))));
        }
        // The hosts of a viewer have their logins with them.
        if all.iter().any(Credentials::is_of_viewer) {
            return Ok(());
        }
        pipeline::activate_all(logins.into_iter(), state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Format 1, with words in place of keys.
    const SAMPLE: &str = include_str!("credentials-1.txt");

    #[test]
    fn format_1_opens() {
        let found = Credentials::decode(&Credentials::decode(SAMPLE).unwrap().encode()).unwrap();
        assert_eq!(
            [&found.name, &found.pool, &found.files[SSH_KEY]],
            ["github", "shop", "SSH key"]
        );
        assert_eq!(
            (found.logins[0].port, &*found.logins[0].host_keys[0]),
            (2222, "ssh-ed25519 AAAA")
        );
    }

    #[test]
    fn format_1_of_a_viewer_opens() {
        let found = Credentials::decode(include_str!("viewer-1.txt")).unwrap();
        let access: Access = serde_json::from_str(&found.files[viewing::ACCESS]).unwrap();
        assert_eq!(
            [&access.name, &access.hosts[0].name, &found.files[viewing::KEY]],
            ["ann", "lab-1", "SSH key"]
        );
        assert!(found.encode().starts_with(OF_VIEWER));
    }

    #[test]
    fn cut_newer_and_escaping_values_are_refused() {
        let mut found = Credentials::decode(SAMPLE).unwrap();
        let whole = found.encode();
        assert!((0..whole.len()).all(|end| Credentials::decode(&whole[..end]).is_err()));
        assert!(Credentials::decode(&whole.replace(PREFIX, "hoist2.")).is_err_and(|why| why.contains("newer")));
        found.files.insert("../../outside".to_owned(), String::new());
        assert!(Credentials::decode(&found.encode()).is_err());
    }
}
