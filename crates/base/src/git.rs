//! Asks Git about the folder of a project. Without Git or a repository, nothing is known, and that is no error.

use std::fmt;
use std::path::Path;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};

/// The most characters of a subject that are kept.
const LONGEST_SUBJECT: usize = 200;

/// The commit that a folder has checked out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// The whole hash.
    pub id: String,
    /// The first line of its message.
    pub subject: String,
    /// The folder has files that differ from it, or that Git neither tracks nor ignores.
    pub has_changes: bool,
}

impl Commit {
    /// Returns the commit of a folder.
    pub fn of(folder: &Path) -> Option<Commit> {
        let head = run(folder, ["log", "-1", "--no-show-signature", "--format=%H %s"])?;
        let changes = run(folder, ["status", "--porcelain", "--", "."])?;
        let head = String::from_utf8_lossy(&head);
        let (id, subject) = head.split_once(' ')?;
        Some(Commit {
            id: id.to_owned(),
            subject: subject.trim_end().chars().take(LONGEST_SUBJECT).collect(),
            has_changes: !changes.is_empty(),
        })
    }

    /// Returns whether the repository of `folder` knows this commit as an ancestor of `other`. A shallow clone
    /// usually does not.
    pub fn precedes(&self, other: &Commit, folder: &Path) -> bool {
        let question = ["merge-base", "--is-ancestor", "--end-of-options", &self.id, &other.id];
        self.id != other.id && run(folder, question).is_some()
    }

    /// Returns the first digits of the hash, followed by `+` if the folder had changes.
    pub fn short(&self) -> String {
        let mark = if self.has_changes { "+" } else { "" };
        format!("{:.8}{mark}", crate::visible::line(&self.id))
    }
}

impl fmt::Display for Commit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, subject) = (crate::visible::line(&self.id), crate::visible::line(&self.subject));
        let changes = if self.has_changes { " with changes" } else { "" };
        write!(f, "commit {id:.8} \"{subject}\"{changes}")
    }
}

/// Returns the output of a Git command that only reads, if it succeeds.
pub fn run(folder: &Path, arguments: impl IntoIterator<Item = impl AsRef<std::ffi::OsStr>>) -> Option<Vec<u8>> {
    if !folder.is_absolute() || !folder.ancestors().any(|parent| parent.join(".git").exists()) {
        return None;
    }
    let outcome = Command::new("git")
        // A refreshed index would change a build context that includes `.git`.
        .args([
            "--no-optional-locks",
            "--literal-pathspecs",
            "-c",
            "core.fsmonitor=false",
        ])
        .args(arguments)
        .current_dir(folder)
        // In a hook, these describe the repository that runs it.
        .env_remove("GIT_DIR")
        .env_remove("GIT_WORK_TREE")
        .env_remove("GIT_INDEX_FILE")
        .stdin(Stdio::null())
        .output();
    match outcome {
        Ok(output) if output.status.success() => Some(output.stdout),
        failure => {
            tracing::debug!(?failure, "Git has no answer");
            None
        }
    }
}
