//! Tells whether the inputs of a build on this machine have changed.

use std::os::unix::fs::MetadataExt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::context::{ContextPlan, is_remote, read_dockerfile};
use hoist_compose::model::Build;

/// Larger files count by their size and time, so that a check reads little.
const LARGEST_READ: u64 = 1 << 20;

/// Digests of the context, the Dockerfile, the arguments and the target of a build.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    /// From the sizes and times of the files.
    quick: String,
    /// From their contents, which a checkout leaves as they are.
    exact: String,
}

impl Fingerprint {
    /// Reads the files of a build. `None` if its context is remote or cannot be read.
    pub fn of(build: &Build) -> Option<Fingerprint> {
        Some(Fingerprint {
            quick: digest(build, false)?,
            exact: digest(build, true)?,
        })
    }

    /// Returns whether a build still has these inputs. `None` if they cannot be read.
    pub fn matches(&self, build: &Build) -> Option<bool> {
        Some(digest(build, false)? == self.quick || digest(build, true)? == self.exact)
    }
}

fn digest(build: &Build, reads_contents: bool) -> Option<String> {
    if is_remote(&build.context) {
        return None;
    }
    let mut all = Sha256::new();
    all.update(format!(
        "{:?}",
        (&build.args, &build.target, read_dockerfile(build).ok()?)
    ));
    let visited = ContextPlan::new(build).ok()?.visit(|entry| {
        let (path, name, found) = (entry.path, entry.name.display(), &entry.metadata);
        all.update(format!("\0{name}\0{}\0", found.mode()));
        if found.is_symlink() {
            let target = std::fs::read_link(path)?;
            all.update(target.as_os_str().as_encoded_bytes());
        } else if found.is_file() && reads_contents && found.len() <= LARGEST_READ {
            all.update(std::fs::read(path)?);
        } else if found.is_file() {
            all.update(format!("{:?}", (found.len(), found.mtime(), found.mtime_nsec())));
        }
        Ok(())
    });
    visited.ok()?;
    Some(all.finalize().iter().map(|byte| format!("{byte:02x}")).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_what_the_engine_would_get_counts() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        write("Dockerfile", "FROM a");
        write(".dockerignore", "log");
        write("code", "1");
        let mut build = Build {
            context: folder.path().to_owned(),
            ..Build::default()
        };
        let before = Fingerprint::of(&build).unwrap();
        write("log", "ignored");
        write("code", "22");
        assert_eq!(before.matches(&build), Some(false));
        write("code", "1");
        assert_eq!(before.matches(&build), Some(true));
        build.target = Some("other".to_owned());
        assert_eq!(before.matches(&build), Some(false));
    }
}
