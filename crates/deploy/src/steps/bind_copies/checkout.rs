//! Tells the code in a source from files that may be data.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::state::contents::bind_sources::{BindSource, Origin};
use crate::step_context::StepContext;
use hoist_engine::local_files::below;
use hoist_plan::digest;
use hoist_plan::resources::project_files::split;

/// What this machine knows about the files of one source. Paths are those of [`BindSource::entries`].
pub(super) struct Checkout {
    /// See [`Origin::Checkout`].
    pub id: String,
    /// The files that Git tracks, and the folders that have any.
    pub tracked: BTreeSet<PathBuf>,
    /// The project's writable sources, which may be in or around this one.
    pub writable: Vec<PathBuf>,
}

impl Checkout {
    pub fn of(context: &StepContext, name: &Path, source: &BindSource) -> Checkout {
        let (parent, inner) = split(name);
        let writable = context.contents.sources.iter().filter(|(_, source)| source.writable);
        let writable = writable
            .map(|(name, _)| split(name))
            .filter(|(other, _)| *other == parent);
        Checkout {
            id: digest::of(&(&context.operator.machine, context.project.directory.to_string_lossy())),
            tracked: tracked(&source.path).iter().map(|file| below(&inner, file)).collect(),
            writable: writable.map(|(_, name)| name).collect(),
        }
    }

    pub fn is_writable(&self, path: &Path) -> bool {
        self.writable.iter().any(|source| path.starts_with(source))
    }

    /// Returns the origin of a file that is copied now.
    pub fn origin_of(&self, path: &Path) -> Origin {
        if self.tracked.contains(path) {
            Origin::Git
        } else if self.is_writable(path) {
            Origin::Checkout(self.id.clone())
        } else {
            Origin::ReadOnly
        }
    }
}

/// Returns what Git tracks at a file or folder, relative to it. If Git cannot tell, nothing counts as tracked, and so
/// nothing is deleted.
fn tracked(path: &Path) -> BTreeSet<PathBuf> {
    let (folder, file) = match (path.parent(), path.file_name()) {
        (Some(folder), Some(file)) if !path.is_dir() => (folder, Path::new(file)),
        _ => (path, Path::new("")),
    };
    let pattern = Path::new(".").join(file);
    let listing = ["ls-files", "-z", "--recurse-submodules", "--"].map(OsStr::new);
    let names = hoist_base::git::run(folder, listing.into_iter().chain([pattern.as_os_str()])).unwrap_or_default();
    let names = names.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    let files = names.filter_map(|name| Path::new(OsStr::from_bytes(name)).strip_prefix(file).ok());
    files.flat_map(Path::ancestors).map(Path::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use std::fs;

    use super::*;

    #[test]
    fn only_files_in_git_and_their_folders_are_tracked() {
        let clone = tempfile::tempdir().unwrap();
        let site = clone.path().join("site");
        for file in ["lib/code", "uploads/photo", "index"] {
            fs::create_dir_all(site.join(file).parent().unwrap()).unwrap();
            fs::write(site.join(file), "1").unwrap();
        }
        assert_eq!(tracked(&site), BTreeSet::new());

        for arguments in [&["init", "--quiet"][..], &["add", "site/lib", "site/index"]] {
            let status = Command::new("git").args(arguments).current_dir(&clone).status();
            assert!(status.unwrap().success());
        }

        assert_eq!(
            tracked(&site),
            ["", "index", "lib", "lib/code"].map(PathBuf::from).into()
        );
        assert_eq!(tracked(&site.join("index")), [PathBuf::new()].into());
        assert_eq!(tracked(&site.join("uploads")), BTreeSet::new());
        assert_eq!(tracked(&site.join("uploads/photo")), BTreeSet::new());
    }
}
