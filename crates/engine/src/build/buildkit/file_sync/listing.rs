//! Lists the files of a folder in the order and format that the engine expects.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bollard_buildkit_proto::fsutil::types::Stat;

use super::selection::Selection;
use crate::archive::walk_below;
use crate::build::buildkit::folders::Folder;
use crate::build::context::unreadable;
use crate::build::dockerignore::Ignore;
use crate::error::EngineError;

/// Bits of Go's `fs.FileMode`, which the protocol uses.
const FOLDER: u32 = 1 << 31;
const LINK: u32 = 1 << 27;
/// Set-user-id, set-group-id and sticky: the bit of Unix, and that of Go.
const SPECIAL: [(u32, u32); 3] = [(0o4000, 1 << 23), (0o2000, 1 << 22), (0o1000, 1 << 20)];

/// The part of a folder that the engine asks for. An empty list does not restrict it.
#[derive(Default)]
pub(super) struct Wanted {
    /// The sources of `COPY`, `ADD` and `RUN --mount`.
    pub(super) paths: Vec<String>,
    pub(super) include: Vec<String>,
    pub(super) exclude: Vec<String>,
}

/// Where the content of an entry is.
pub(super) enum Content<'a> {
    /// A folder or a link.
    None,
    Memory(&'a [u8]),
    /// `identity` is the device and the inode.
    File {
        path: PathBuf,
        identity: (u64, u64),
    },
}

/// Returns the entries sorted by name, each folder before its content. Never follows a link.
pub(super) fn list<'a>(folder: &'a Folder, wanted: &Wanted) -> Result<Vec<(Stat, Content<'a>)>, EngineError> {
    match folder {
        Folder::Memory(files) => {
            let entries = files.iter().map(|(name, bytes)| {
                let stat = Stat {
                    path: name.clone(),
                    mode: 0o644,
                    size: bytes.len() as i64,
                    // With the same time and size, the engine would use the file of another build.
                    mod_time: jiff::Timestamp::now().as_nanosecond() as i64,
                    ..Stat::default()
                };
                (stat, Content::Memory(bytes))
            });
            Ok(entries.collect())
        }
        Folder::Disk { root, ignore } => {
            let parse = |patterns: &[String]| {
                Ignore::of(patterns.iter().map(String::as_str))
                    .map_err(|reason| unreadable(root, io::Error::new(io::ErrorKind::InvalidData, reason)))
            };
            let filter = Filter {
                selection: Selection::new(root, &wanted.paths),
                include: (!wanted.include.is_empty())
                    .then(|| parse(&wanted.include))
                    .transpose()?,
                ignores: [ignore, &parse(&wanted.exclude)?],
            };
            filter.list(root)
        }
    }
}

struct Filter<'a> {
    selection: Selection,
    /// Has the syntax of an ignore file, but a match includes the path.
    include: Option<Ignore>,
    ignores: [&'a Ignore; 2],
}

impl Filter<'_> {
    fn list(&self, root: &Path) -> Result<Vec<(Stat, Content<'static>)>, EngineError> {
        let mut entries = Vec::new();
        // The folders above the current entry that are listed only if something in them is wanted.
        let mut parents: Vec<(Stat, Content<'_>)> = Vec::new();
        walk_below(root, Path::new(""), &mut |found| {
            let (name, metadata) = (found.name.to_string_lossy(), &found.metadata);
            let is_selected = self.selection.contains(&name);
            if !is_selected && !self.selection.leads_through(&name) {
                return Ok(false);
            }
            let is_wanted = is_selected
                && self.include.as_ref().is_none_or(|include| include.excludes(&name))
                && !self.ignores.iter().any(|ignore| ignore.excludes(&name));
            let may_have_content = |ignore: &&Ignore| !ignore.excludes(&name) || ignore.may_include_again(&name);
            let is_entered = metadata.is_dir() && self.ignores.iter().all(may_have_content);
            // Sockets, pipes and devices have no content.
            if is_entered || is_wanted && (metadata.is_file() || metadata.is_symlink()) {
                parents.retain(|(parent, _)| found.name.starts_with(&parent.path));
                parents.push(entry(found.path, found.text_name()?, metadata)?);
                if is_wanted {
                    entries.append(&mut parents);
                }
            }
            Ok(is_entered)
        })?;
        Ok(entries)
    }
}

/// The owner is root, as with the `docker` command.
fn entry(path: &Path, name: &str, metadata: &Metadata) -> io::Result<(Stat, Content<'static>)> {
    let special = SPECIAL.iter().filter(|(unix, _)| metadata.mode() & unix != 0);
    let mut stat = Stat {
        path: name.to_owned(),
        mode: special.fold(metadata.mode() & 0o777, |mode, (_, go)| mode | go),
        size: metadata.len() as i64,
        mod_time: metadata
            .mtime()
            .saturating_mul(1_000_000_000)
            .saturating_add(metadata.mtime_nsec()),
        ..Stat::default()
    };
    let mut content = Content::None;
    if metadata.is_dir() {
        stat.mode |= FOLDER;
        stat.size = 0;
    } else if metadata.is_symlink() {
        stat.mode |= LINK;
        stat.linkname = fs::read_link(path)?.to_string_lossy().into_owned();
    } else {
        content = Content::File {
            path: path.to_owned(),
            identity: (metadata.dev(), metadata.ino()),
        };
    }
    Ok((stat, content))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// Lists the folder `context`, which is next to the file `private/key`.
    fn listed(ignore: &str, paths: &[&str]) -> String {
        let outer = tempfile::tempdir().unwrap();
        let root = outer.path().join("context");
        for name in ["a/b/c", "a/d.txt", "a-b", "e.txt", ".env", "../private/key"] {
            fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            fs::write(root.join(name), "").unwrap();
        }
        symlink("a/b", root.join("inside")).unwrap();
        symlink(outer.path().join("private"), root.join("out")).unwrap();
        symlink("round", root.join("round")).unwrap();
        let ignore = Ignore::parse(ignore).unwrap();
        let wanted = Wanted {
            paths: paths.iter().map(ToString::to_string).collect(),
            ..Wanted::default()
        };
        let folder = Folder::Disk { root, ignore };
        let entries = list(&folder, &wanted).unwrap();
        let names: Vec<String> = entries.into_iter().map(|(stat, _)| stat.path).collect();
        names.join(" ")
    }

    #[test]
    fn folders_come_before_their_content() {
        assert_eq!(listed("", &[]), ".env a a/b a/b/c a/d.txt a-b e.txt inside out round");
        assert_eq!(listed("*\n!**/c", &["."]), "a a/b a/b/c");
    }

    #[test]
    fn only_sources_and_targets_of_their_links_are_listed() {
        assert_eq!(listed("", &["*.txt", "?/*.txt", "absent"]), "a a/d.txt e.txt");
        assert_eq!(listed("", &["inside/c", "round"]), "a a/b a/b/c inside round");
    }

    #[test]
    fn engine_cannot_get_ignored_files_or_leave_the_context() {
        assert_eq!(listed(".env", &[".env", "../private/key", "/etc/passwd"]), "");
        assert_eq!(listed("", &["out/key", "out/*"]), "out");
    }
}
