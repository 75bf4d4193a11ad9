//! Describes which hosts have the current files of a bind mount.

use std::collections::BTreeSet;

/// A file or folder of the project that services mount.
#[derive(Debug, Clone, Default)]
pub struct ObservedSource {
    /// Keyed digest of the content on the operator's machine; `None` if it does not exist there.
    pub digest: Option<String>,
    /// Whether it is a single file.
    pub is_file: bool,
    /// The hosts that have any version of it.
    pub present: BTreeSet<String>,
    /// The hosts that need no change.
    pub current: BTreeSet<String>,
}

/// What a host has at the source of a bind mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PathContent {
    /// Nothing, or only folders that Hoist has not copied.
    Empty,
    /// Only what Hoist has copied there.
    Copied,
    /// Other files, or the path cannot be examined.
    Written,
}
