//! Tells whether the inputs of a build on this machine have changed.

use std::io::BufRead;
use std::os::unix::fs::MetadataExt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::context::{ContextPlan, is_remote, read_dockerfile};
use hoist_compose::model::{Build, NamedContext};

/// Larger files count by their size and time, so that a check reads little.
const LARGEST_READ: u64 = 1 << 20;

/// Digests of the contexts, the Dockerfile, the arguments and the target of a build.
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

    /// Returns whether this machine can repeat a build: its context is a folder here, or remote.
    pub fn has_sources(build: &Build) -> bool {
        is_remote(&build.context) || build.context.is_dir()
    }

    /// Returns a digest that all checkouts of the same sources have, on any machine. `None` if the
    /// build has inputs outside its context, asks to be repeated, or cannot be read.
    pub fn of_sources(build: &Build) -> Option<String> {
        if is_remote(&build.context)
            || !build.additional_contexts.is_empty()
            || build.no_cache
            || build.pull
            || !build.no_cache_filter.is_empty()
        {
            return None;
        }
        let mut all = Sha256::new();
        let settings = (
            Vec::from_iter(&build.args),
            Vec::from_iter(&build.labels),
            &build.target,
            &build.platforms,
        );
        all.update(serde_json::json!([settings, read_dockerfile(build).ok()?]).to_string());
        let visited = ContextPlan::new(build).ok()?.visit(|entry| {
            let (path, found) = (entry.path, &entry.metadata);
            // Each clone has another `.git`, and the umask decides all permissions but one.
            if entry.name.iter().any(|part| part == ".git") {
                return Ok(());
            }
            all.update(format!("\0{}\0", entry.name.display()));
            if found.is_symlink() {
                all.update(format!("link {}", std::fs::read_link(path)?.display()));
            } else if found.is_file() {
                all.update(format!("{} {}\0", found.mode() & 0o100, found.len()));
                let mut file = std::io::BufReader::with_capacity(1 << 16, std::fs::File::open(path)?);
                while let length @ 1.. = file.fill_buf()?.len() {
                    all.update(file.buffer());
                    file.consume(length);
                }
            }
            Ok(())
        });
        visited.ok()?;
        Some(hex::encode(all.finalize()))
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
    for (name, context) in &build.additional_contexts {
        let inputs = match context {
            NamedContext::Files(folder) => {
                let of_folder = Build {
                    context: folder.clone(),
                    dockerfile_inline: Some(String::new()),
                    ..Build::default()
                };
                digest(&of_folder, reads_contents)?
            }
            // The image of another service has a name for each platform.
            NamedContext::Image(_) | NamedContext::Service(_) | NamedContext::Layout(_) => String::new(),
        };
        all.update(format!("\0{name}\0{inputs}"));
    }
    Some(hex::encode(all.finalize()))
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

    #[test]
    fn checkouts_of_the_same_sources_have_one_digest() {
        let of = |page: &str, mode, head: &str| {
            let folder = tempfile::tempdir().unwrap();
            std::fs::create_dir(folder.path().join(".git")).unwrap();
            for (name, text) in [("Dockerfile", "FROM scratch"), ("page", page), (".git/HEAD", head)] {
                std::fs::write(folder.path().join(name), text).unwrap();
            }
            std::fs::set_permissions(
                folder.path().join("page"),
                std::os::unix::fs::PermissionsExt::from_mode(mode),
            )
            .unwrap();
            Fingerprint::of_sources(&Build {
                context: folder.path().to_owned(),
                ..Build::default()
            })
            .unwrap()
        };
        assert_eq!(of("one", 0o644, "main"), of("one", 0o666, "detached"));
        assert_ne!(of("one", 0o644, "main"), of("two", 0o644, "main"));
        assert_ne!(of("one", 0o644, "main"), of("one", 0o755, "main"));
    }
}
