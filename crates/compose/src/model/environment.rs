//! Defines how a project relates to the other deployments of the same files.

use std::path::PathBuf;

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
    /// The keys of the secrets that its services would get from the project, although its own files do not say so.
    pub inherited_secrets: Vec<String>,
    /// The same for the variables of environment files, secret or not.
    pub inherited_variables: Vec<InheritedVariable>,
}

/// A variable that an environment uses with the project's value.
#[derive(Clone, PartialEq, Eq)]
pub struct InheritedVariable {
    /// Its name in the file.
    pub name: String,
    /// May be secret.
    pub value: String,
    /// The project's environment file that sets it.
    pub file: PathBuf,
    /// The path of an attribute that has the value, such as `services.web.environment.KEY`.
    pub attribute: String,
}

impl std::fmt::Debug for InheritedVariable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "InheritedVariable({})", self.name)
    }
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
    /// Whether the branch may have the credentials with which `data` writes its backups.
    pub may_share_backups: bool,
}

impl Environment {
    /// The top-level key that keeps all but `known`, `is_guest` and the inherited values in stored files.
    pub(crate) const KEY: &str = "x-hoist-environment";

    /// Returns the word in the names of its files.
    pub fn family(&self) -> Option<&str> {
        let name = self.name.as_deref()?;
        Some(if self.preview.is_some() { preview::NAME } else { name })
    }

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
