//! Loads Compose files for the unit tests of all crates.

use std::path::PathBuf;

use hoist_compose::{Diagnostic, LoadRequest, Loaded, Stages};

/// Loads a text as the file `compose.yaml` of the project `app` in `/srv/app`. No other file
/// exists.
///
/// # Errors
///
/// Returns the errors in the file.
pub fn load(text: &str) -> Result<Loaded, Vec<Diagnostic>> {
    hoist_compose::load(&LoadRequest {
        files: vec![(PathBuf::from("compose.yaml"), text.to_owned())],
        directory: PathBuf::from("/srv/app"),
        name: None,
        environment: [("PASSWORD".to_owned(), "swordfish".to_owned())].into(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: Stages::default(),
        read: &|_| Err(std::io::ErrorKind::NotFound.into()),
    })
}

/// Loads a text like [`load`]. Panics if it has an error.
#[track_caller]
pub fn loaded(text: &str) -> Loaded {
    load(text).unwrap_or_else(|found| panic!("{found:#?}"))
}
