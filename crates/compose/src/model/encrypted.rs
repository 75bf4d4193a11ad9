//! Defines what a project knows of values that only another program can provide. The loader runs none.

use std::collections::{BTreeMap, BTreeSet};

/// What the caller of the loader has done about them.
#[derive(Clone, Default)]
pub struct Encrypted {
    /// The environment files that it has not decrypted.
    pub sealed_files: BTreeSet<String>,
    /// The values of variables that it has decrypted, or the placeholder. Comparisons hide them.
    pub values: BTreeSet<String>,
    /// `Some` in a project that is only compared: digests that stand for the secrets that were not fetched.
    pub assumed: Option<BTreeMap<String, String>>,
}

impl Encrypted {
    /// Stands for each value of a sealed file. It is valid in the name of a host, an image or a volume.
    pub const PLACEHOLDER: &str = "encrypted-by-sops";
    /// Stands for all variables of a sealed file that hides their names too.
    pub const ALL: &str = "ENCRYPTED_BY_SOPS";
}

impl std::fmt::Debug for Encrypted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Encrypted({} values)", self.values.len())
    }
}
