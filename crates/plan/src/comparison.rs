//! Compares the definitions in the Compose file with those that the engines report, attribute by
//! attribute.
//!
//! Both sides are objects of the Engine API. For each kind of object, a table maps each field to an
//! attribute of the Compose file and to the consequence of a difference: `service`,
//! `container`, `network`, `volume`. A field that is in no table is compared too, under its
//! name in the Engine API, so that no change on an engine goes unnoticed.

mod attributes;
pub(crate) mod container;
mod fields;
pub(crate) mod job;
pub(crate) mod network;
pub(crate) mod object;
pub(crate) mod routes;
pub(crate) mod service;
mod shown;
#[cfg(test)]
mod tests;
pub(crate) mod volume;

use hoist_base::difference::confidential;
pub use hoist_base::difference::{Consequence, Difference, Reason, Values};

/// Removes the differences that remain because engines ignore an attribute of the file.
pub(crate) fn without_ignored(differences: &mut Vec<Difference>, ignored: &[String]) {
    let is_unset = |difference: &Difference| matches!(difference.values, Values::Changed { old: None, .. });
    let is_ignored = |path: &str| ignored.iter().any(|attribute| path.contains(attribute));
    differences.retain(|difference| !(is_unset(difference) && is_ignored(&difference.path)));
}

/// Returns whether replicas are replaced because of these differences.
pub fn replaces_replicas(differences: &[Difference]) -> bool {
    let mut all = differences.iter();
    all.any(|difference| difference.consequence >= Consequence::ReplicasReplaced)
}

/// Returns whether a label identifies an object for Docker or Hoist, and does not come from
/// `labels` in the file.
fn is_own_label(label: &str) -> bool {
    ["com.docker.compose.", "com.docker.stack.", hoist_engine::labels::OWN]
        .iter()
        .any(|prefix| label.starts_with(prefix))
}
