//! Finds the files of `--env`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::NAMES;
use crate::cli::error::CliError;
use hoist_compose::overlay::{is_name, preview, siblings};

/// Files such as `.env.example` stand for no environment.
const NO_ENVIRONMENTS: [&str; 8] = [
    "override", "example", "sample", "template", "dist", "bak", "swp", "orig",
];

/// The files of which an environment can have a version, as absolute paths.
#[derive(Debug, Default)]
pub struct Originals {
    pub compose_files: Vec<PathBuf>,
    pub env_files: Vec<PathBuf>,
}

/// Returns the environment's version of a file.
pub(super) fn sibling(file: &Path, name: &str) -> Option<PathBuf> {
    siblings(file, name)
        .into_iter()
        .find(|own| own.exists() && !own.is_dir())
}

impl Originals {
    /// Returns the Compose files of an environment. The usual names stand for each other.
    pub(super) fn overlays(&self, name: &str) -> Vec<PathBuf> {
        let of_file = |file: &PathBuf| {
            let is_usual = NAMES.iter().any(|usual| file.ends_with(usual));
            let others = NAMES
                .iter()
                .filter(|_| is_usual)
                .map(|usual| file.with_file_name(usual));
            std::iter::once(file.clone())
                .chain(others)
                .find_map(|own| sibling(&own, name))
        };
        self.compose_files.iter().filter_map(of_file).collect()
    }

    fn has(&self, name: &str) -> bool {
        is_name(name)
            && !NO_ENVIRONMENTS.contains(&name)
            && (!self.overlays(name).is_empty() || self.env_files.iter().any(|file| sibling(file, name).is_some()))
    }

    /// Returns whether a file of the previews has `x-preview`. One that cannot be read counts, and fails later.
    pub(super) fn has_previews(&self) -> bool {
        let defines = |file: &PathBuf| {
            std::fs::read(file).map_or(true, |text| preview::is_defined_in(&String::from_utf8_lossy(&text)))
        };
        self.overlays(preview::NAME).iter().any(defines)
    }

    /// Lists the environments that have a file.
    pub fn environments(&self) -> Vec<String> {
        let folders = BTreeSet::from_iter(
            self.compose_files
                .iter()
                .chain(&self.env_files)
                .filter_map(|file| file.parent()),
        );
        let mut words = BTreeSet::new();
        for entry in folders.into_iter().flat_map(std::fs::read_dir).flatten().flatten() {
            words.extend(
                entry
                    .file_name()
                    .to_string_lossy()
                    .split('.')
                    .skip(1)
                    .map(str::to_owned),
            );
        }
        words.into_iter().filter(|word| self.has(word)).collect()
    }

    /// `family`: the word in the names of its files.
    pub(super) fn check(&self, name: &str, family: &str) -> Result<(), CliError> {
        if name != family && self.has(name) {
            return Err(CliError::Usage {
                message: format!("`{name}` is the name of a preview, but has files of its own"),
                hint: Some(
                    "rename or remove them: all previews use the files with `preview` in their names".to_owned(),
                ),
            });
        }
        if is_name(name) && self.has(family) {
            return Ok(());
        }
        let first = self.compose_files.iter().take(1).chain(self.env_files.first());
        let files = first.filter_map(|file| {
            Some(format!(
                "`{}`",
                siblings(Path::new(file.file_name()?), name)[0].display()
            ))
        });
        let reason = match is_name(name) {
            false => "a name has lower-case letters, digits and dashes".to_owned(),
            true if NO_ENVIRONMENTS.contains(&name) => "files of that name have another purpose".to_owned(),
            true if preview::is_in_family(name) => "there is no `compose.preview.yaml` with `x-preview`".to_owned(),
            true => format!("there is no {}", Vec::from_iter(files).join(" or ")),
        };
        let known = self.environments();
        let known = if known.is_empty() {
            "no environment has a file".to_owned()
        } else {
            format!("these have files: {}", known.join(", "))
        };
        Err(CliError::Usage {
            message: format!("no environment `{name}`: {reason}"),
            hint: Some(format!("{known}; without a name, a command is for the project itself")),
        })
    }
}
