//! Defines how a project relates to the other deployments of the same files.

use crate::overlay::preview;

/// A deployment such as `staging`. The default stands for a project without `--env`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Environment {
    /// The value of `--env`.
    pub name: Option<String>,
    /// With a name: the project of the same files without it.
    pub base: String,
    /// Whether it runs on the pool of that project.
    pub shares_pool: bool,
    /// The keys of `x-pool` that its own file has.
    pub states: Vec<String>,
    /// The environments that have files. The caller of the loader lists them.
    pub known: Vec<String>,
    /// Whether other projects use the shared pool, which then stays as it is. Only the pool can tell.
    pub is_guest: bool,
    /// `Some` if it is a preview.
    pub preview: Option<PreviewSettings>,
}

/// The settings of `x-preview`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreviewSettings {
    /// How long the preview lives after an `up`.
    pub expires: std::time::Duration,
    /// The most previews of the project on its pool.
    pub limit: usize,
    /// The environment whose backups fill new volumes.
    pub data: Option<String>,
    /// Whether the project's own file lets previews run on its pool.
    pub may_share_pool: bool,
}

impl Environment {
    /// The top-level key that keeps all but `known` and `is_guest` in stored files.
    pub(crate) const KEY: &str = "x-hoist-environment";

    /// Returns whether its pool is not its alone.
    pub fn may_be_guest(&self) -> bool {
        self.shares_pool || self.preview.is_some()
    }

    /// Returns whether it merely inherits a key of `x-pool` for a shared pool.
    pub fn inherits(&self, key: &str) -> bool {
        self.may_be_guest() && self.states.iter().all(|own| own != key)
    }
}

impl super::Project {
    /// Returns whether a project is another environment of the same files.
    #[doc(hidden)]
    pub fn is_sibling(&self, other: &str) -> bool {
        let Environment { name, base, known, .. } = &self.environment;
        match name {
            // This machine may lack the files of the other one.
            Some(_) => other != self.name && (other == base || other.starts_with(&format!("{base}-"))),
            None => other.strip_prefix(&format!("{}-", self.name)).is_some_and(|name| {
                // All previews have the same file.
                let is_meant = |file: &String| file == name || file == preview::NAME && preview::is_in_family(name);
                known.iter().any(is_meant)
            }),
        }
    }
}
