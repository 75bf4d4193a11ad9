//! Holds some files of a host's folder on this machine, so that they can return with their owners and modes.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures_util::{TryStreamExt, stream};

use super::HostFolder;
use crate::copy::local_files::below;
use crate::error::EngineError;

const CHUNK: u64 = 1 << 16;

/// A tar archive in a temporary file without a name.
pub struct Excerpt {
    archive: tar::Builder<File>,
    names: BTreeSet<PathBuf>,
}

impl Excerpt {
    /// Returns whether the host had this file, folder or link.
    pub fn has(&self, name: &Path) -> bool {
        self.names.contains(name)
    }

    /// Adds the entries of `packed`, whose names are relative to `parent`, until it has all wanted ones.
    fn add(&mut self, mut packed: File, parent: &Path, mut wanted: BTreeSet<&Path>) -> io::Result<()> {
        packed.rewind()?;
        let mut packed = tar::Archive::new(io::BufReader::new(packed));
        for entry in packed.entries()? {
            let mut entry = entry?;
            let (name, mut header) = (below(parent, entry.path()?), entry.header().clone());
            if !wanted.remove(name.as_path()) {
                continue;
            }
            match entry.link_name()?.map(|target| target.into_owned()) {
                // Hoist writes no hard link, so this is no longer its file.
                Some(_) if header.entry_type().is_hard_link() => continue,
                Some(target) => self.archive.append_link(&mut header, &name, target)?,
                None => self.archive.append_data(&mut header, &name, &mut entry)?,
            }
            self.names.insert(name);
            if wanted.is_empty() {
                break;
            }
        }
        Ok(())
    }
}

impl HostFolder {
    /// Reads those of these paths that exist, each with a call of its own. With `all_in`, one call reads that whole
    /// folder instead. A folder among `names` does not include its content.
    pub async fn excerpt(&self, names: &BTreeSet<PathBuf>, all_in: Option<&Path>) -> Result<Excerpt, EngineError> {
        let mut excerpt = Excerpt {
            archive: tar::Builder::new(tempfile::tempfile().map_err(|error| self.not_held(&error))?),
            names: BTreeSet::new(),
        };
        let names = names.iter().map(PathBuf::as_path);
        let calls: Vec<(&Path, BTreeSet<&Path>)> = match all_in {
            Some(folder) => vec![(folder, names.collect())],
            None => names.map(|name| (name, [name].into())).collect(),
        };
        for (root, wanted) in calls {
            let packed = match self.download(root, all_in.is_some()).await {
                Err(error) if error.is_not_found() => continue,
                other => other?,
            };
            let added = excerpt.add(packed, root.parent().unwrap_or(Path::new("")), wanted);
            added.map_err(|error| self.not_held(&error))?;
        }
        Ok(excerpt)
    }

    /// Writes the files of an excerpt to their places.
    pub async fn put_back(&self, excerpt: Excerpt) -> Result<(), EngineError> {
        if excerpt.names.is_empty() {
            return Ok(());
        }
        let rewound = excerpt
            .archive
            .into_inner()
            .and_then(|mut file| file.rewind().map(|()| file));
        let file = rewound.map_err(|error| self.not_held(&error))?;
        let chunks = std::iter::from_fn(move || {
            let mut chunk = Vec::new();
            match (&file).take(CHUNK).read_to_end(&mut chunk) {
                Ok(0) => None,
                read => Some(read.map(|_| Bytes::from(chunk))),
            }
        });
        self.unpack(Path::new(""), stream::iter(chunks)).await
    }

    /// Returns the archive of a path. Unless `with_content`, that of a folder may end after its first entry.
    async fn download(&self, name: &Path, with_content: bool) -> Result<File, EngineError> {
        let mut file = tempfile::tempfile().map_err(|error| self.not_held(&error))?;
        let (mut chunks, mut start) = (self.pack(name), Vec::new());
        while let Some(chunk) = chunks.try_next().await? {
            file.write_all(&chunk).map_err(|error| self.not_held(&error))?;
            if !with_content && (start.len() as u64) < CHUNK {
                start.extend_from_slice(&chunk);
                if begins_with_folder(&start) {
                    break;
                }
            }
        }
        Ok(file)
    }

    fn not_held(&self, error: &io::Error) -> EngineError {
        let action = "hold the former files of a bind mount in the temporary folder of this machine";
        self.engine.refused(action, None, &error.to_string())
    }
}

fn begins_with_folder(archive: &[u8]) -> bool {
    let mut archive = tar::Archive::new(archive);
    let first = archive.entries().ok().and_then(|mut entries| entries.next()?.ok());
    first.is_some_and(|entry| entry.header().entry_type().is_dir())
}
