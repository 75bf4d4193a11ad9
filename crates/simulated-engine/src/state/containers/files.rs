//! Files that clients copy into containers and volumes, and out of them.

use std::collections::BTreeMap;
use std::io::Read;

use jiff::Timestamp;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::{Archive, Builder, EntryType, Header};

use super::mounts::cleaned;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;
use crate::state::State;

/// Files by absolute path. Those of a volume begin at its root.
pub(in crate::state) type StoredFiles = BTreeMap<String, StoredFile>;

#[derive(Debug, Clone)]
pub(in crate::state) struct StoredFile {
    header: Header,
    content: Vec<u8>,
}

impl StoredFile {
    pub(super) fn with_text(text: &str) -> StoredFile {
        let content = text.as_bytes().to_vec();
        let mut header = Header::new_gnu();
        header.set_entry_type(EntryType::Regular);
        header.set_mode(0o644);
        header.set_size(content.len() as u64);
        header.set_uid(0);
        header.set_gid(0);
        StoredFile { header, content }
    }

    pub(super) fn number(&self) -> Option<u64> {
        str::from_utf8(&self.content).ok()?.parse().ok()
    }

    fn modified(&self) -> Option<Timestamp> {
        Timestamp::from_second(self.header.mtime().ok()?.try_into().ok()?).ok()
    }

    /// Returns the kind, owner and permissions, and the digest of the content.
    pub(in crate::state) fn summary(&self) -> String {
        let header = &self.header;
        let (user, group) = (header.uid().unwrap_or_default(), header.gid().unwrap_or_default());
        let digest = Sha256::digest(&self.content);
        let digest: String = digest.iter().take(8).map(|byte| format!("{byte:02x}")).collect();
        let mode = header.mode().unwrap_or_default() & 0o7777;
        format!("{:?} {user}:{group} {mode:o} {digest}", header.entry_type())
    }
}

impl State {
    /// Writes a file as the process of a container does.
    ///
    /// # Panics
    ///
    /// There is no such host, or no container with this id.
    pub fn write_in_container(&mut self, host: &str, id: &str, path: &str, text: &str) {
        let host = self.hosts.get_index_of(host).expect("the host exists");
        self.write_file(host, id, path, StoredFile::with_text(text));
    }

    /// Reads a file as the process of a container does.
    ///
    /// # Panics
    ///
    /// There is no such host, or no container with this id.
    pub fn read_in_container(&self, host: &str, id: &str, path: &str) -> Option<&[u8]> {
        let host = self.hosts.get_index_of(host).expect("the host exists");
        let (files, inside) = self.files_at(host, id, path);
        Some(&files.get(&inside)?.content)
    }

    /// Returns the location of a path: the volume that is mounted there, and the path in it.
    fn location(&self, host: usize, id: &str, path: &str) -> (Option<String>, String) {
        let mounts = self.hosts[host].containers[id].mounts.iter();
        let volumes = mounts.filter(|mount| mount.text("Type") == "volume");
        let below = volumes.filter_map(|mount| {
            let rest = path.strip_prefix(mount.text("Destination"))?;
            let is_inside = rest.is_empty() || rest.starts_with('/');
            is_inside.then(|| (mount.text("Name").to_owned(), cleaned(rest)))
        });
        match below.min_by_key(|(_, rest)| rest.len()) {
            Some((volume, rest)) => (Some(volume), rest),
            None => (None, path.to_owned()),
        }
    }

    /// Returns the path on the host if a path of a container is below a bind mount.
    fn path_on_host(&self, host: usize, id: &str, path: &str) -> Option<String> {
        let mounts = self.hosts[host].containers[id].mounts.iter();
        mounts.filter(|mount| mount.text("Type") == "bind").find_map(|mount| {
            let rest = path.strip_prefix(mount.text("Destination"))?;
            (rest.is_empty() || rest.starts_with('/')).then(|| cleaned(&format!("{}/{rest}", mount.text("Source"))))
        })
    }

    /// Writes a file or folder on the host. A file replaces a folder with its content.
    fn write_on_host(&mut self, host: usize, path: String, file: StoredFile) {
        let host = &mut self.hosts[host];
        if !file.header.entry_type().is_dir() {
            let below = format!("{path}/");
            host.paths.retain(|known| !known.starts_with(&below));
            host.files.retain(|known, _| !known.starts_with(&below));
        }
        // Engines remove what is at the path of an entry before they find its type unknown.
        if file.header.entry_type() == EntryType::new(b'Z') {
            host.paths.remove(&path);
            host.files.remove(&path);
            return;
        }
        host.paths.insert(path.clone());
        host.files.insert(path, file);
    }

    /// Returns the files of a container, including single files that it mounts from the host.
    pub(in crate::state) fn container_files(&self, host: usize, id: &str) -> Option<StoredFiles> {
        let host = &self.hosts[host];
        let container = host.containers.get(id)?;
        let mounted = container.mounts.iter().filter_map(|mount| {
            let file = host.files.get(mount.text("Source"))?;
            Some((mount.text("Destination").to_owned(), file.clone()))
        });
        Some(container.files.clone().into_iter().chain(mounted).collect())
    }

    pub(in crate::state) fn upload(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let id = self.container_id(host, wanted)?;
        self.check_space(host, "Error processing tar file(exit status 1): write")?;
        let folder = cleaned(call.parameter("path"));
        let broken = |error: std::io::Error| Refusal::failed(error.to_string());
        let mut archive = Archive::new(call.body.as_ref());
        for entry in archive.entries().map_err(broken)? {
            let mut entry = entry.map_err(broken)?;
            let path = entry.path().map_err(broken)?.display().to_string();
            let mut file = StoredFile {
                header: entry.header().clone(),
                content: Vec::new(),
            };
            entry.read_to_end(&mut file.content).map_err(broken)?;
            let path = cleaned(&format!("{folder}/{path}"));
            self.write_file(host, &id, &path, file);
        }
        Ok(SimulatedResponse::Empty(200))
    }

    pub(super) fn write_file(&mut self, host: usize, id: &str, path: &str, file: StoredFile) {
        if let Some(path) = self.path_on_host(host, id, path) {
            return self.write_on_host(host, path, file);
        }
        let (volume, path) = self.location(host, id, path);
        let host = &mut self.hosts[host];
        let files = match volume.and_then(|volume| host.volumes.get_mut(&volume)) {
            Some(volume) => &mut volume.files,
            None => &mut host.containers[id].files,
        };
        // The root folder always exists.
        if path != "/" {
            files.insert(path, file);
        }
    }

    /// Returns the files of the host, volume or container that has a path, and the path among them.
    pub(super) fn files_at(&self, host: usize, id: &str, path: &str) -> (&StoredFiles, String) {
        let (own, (volume, inside)) = (&self.hosts[host], self.location(host, id, path));
        match (
            self.path_on_host(host, id, path),
            volume.and_then(|volume| own.volumes.get(&volume)),
        ) {
            (Some(on_host), _) => (&own.files, on_host),
            (None, Some(volume)) => (&volume.files, inside),
            (None, None) => (&own.containers[id].files, inside),
        }
    }

    /// Returns a folder or file as an archive whose paths begin with the last part of the path.
    pub(in crate::state) fn download(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let id = self.container_id(host, wanted)?;
        let path = cleaned(call.parameter("path"));
        let name = path.rsplit('/').next().unwrap_or_default().to_owned();
        let (files, inside) = self.files_at(host, &id, &path);
        let mounts = &self.hosts[host].containers[&id].mounts;
        let exists = mounts.iter().any(|mount| mount.text("Destination") == path)
            || (self.path_on_host(host, &id, &path)).is_some_and(|on_host| self.has_path(host, &on_host));
        let below: Vec<(String, &StoredFile)> = files
            .iter()
            .filter_map(|(file, content)| {
                let rest = file.strip_prefix(inside.trim_end_matches('/'))?;
                (rest.is_empty() || rest.starts_with('/')).then(|| (format!("{name}{rest}"), content))
            })
            .collect();
        if below.is_empty() && !exists {
            return Err(Refusal::not_found(format!(
                "Could not find the file {path} in container {wanted}"
            )));
        }
        let broken = |error: std::io::Error| Refusal::failed(error.to_string());
        let mut archive = Builder::new(Vec::new());
        if !below.iter().any(|(file, _)| *file == name) {
            let mut folder = Header::new_gnu();
            folder.set_entry_type(EntryType::Directory);
            folder.set_mode(0o755);
            for set in [Header::set_size, Header::set_uid, Header::set_gid, Header::set_mtime] {
                set(&mut folder, 0);
            }
            archive
                .append_data(&mut folder, format!("{name}/"), std::io::empty())
                .map_err(broken)?;
        }
        for (file, found) in below {
            let mut header = found.header.clone();
            let file = if header.entry_type().is_dir() {
                format!("{file}/")
            } else {
                file
            };
            archive
                .append_data(&mut header, file, found.content.as_slice())
                .map_err(broken)?;
        }
        let file = files.get(&inside).filter(|file| !file.header.entry_type().is_dir());
        // The highest bit of Go's `fs.FileMode` marks a folder.
        let (size, mode) = file.map_or((0, 1_u32 << 31), |file| (file.content.len(), 0));
        let modified = file.and_then(StoredFile::modified).unwrap_or_default();
        let stat: Value =
            json!({"name": name, "size": size, "mode": mode, "mtime": modified.to_string(), "linkTarget": ""});
        Ok(SimulatedResponse::Archive {
            stat,
            archive: archive.into_inner().map_err(broken)?,
        })
    }
}
