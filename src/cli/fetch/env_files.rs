//! Reads environment files that SOPS may have encrypted: with their values, or sealed with placeholders.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use super::{decrypt, read_bytes};
use crate::cli::error::CliError;
use crate::cli::settings::Environment;
use hoist_base::sops;
use hoist_compose::dotenv::{self, Variables};
use hoist_compose::model::Encrypted;
use hoist_compose::{Diagnostic, Project};

/// The reader for one load. The default decrypts nothing.
#[derive(Default)]
pub(crate) struct EnvFiles {
    /// That of `sops`.
    environment: Option<Environment>,
    /// The encrypted files that were read, each with its encrypted variables.
    seen: RefCell<BTreeMap<PathBuf, Variables>>,
    failure: RefCell<Option<CliError>>,
}

impl EnvFiles {
    pub fn decrypting(environment: &Environment) -> Self {
        EnvFiles {
            environment: Some(environment.clone()),
            ..EnvFiles::default()
        }
    }

    /// [`Self::check`] has the reason why a file cannot be decrypted.
    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let content = read_bytes(path)?;
        let Some(format) = sops::format(&content) else {
            return Ok(content);
        };
        let encrypted = String::from_utf8_lossy(&content).into_owned();
        let text = match &self.environment {
            None => sealed(&encrypted, format).into_bytes(),
            Some(_) if self.failure.borrow().is_some() => return Err(io::ErrorKind::InvalidData.into()),
            Some(environment) => {
                let formats = [format, if format == "binary" { format } else { "dotenv" }];
                decrypt(path, content, formats, environment).map_err(|error| {
                    self.failure.replace(Some(error));
                    io::ErrorKind::InvalidData
                })?
            }
        };
        let (mut found, plain) = (Variables::new(), String::from_utf8_lossy(&text));
        // A line that the encrypted file has too is no secret.
        let hidden = String::from_iter(
            plain
                .split_inclusive('\n')
                .filter(|line| encrypted.lines().all(|own| own != line.trim_end())),
        );
        if dotenv::parse("", &hidden, &|_| None, &mut found).is_err() {
            let _reported_by_the_loader = dotenv::parse_raw("", &hidden, &|_| None, &mut found);
        }
        self.seen.borrow_mut().insert(path.to_owned(), found);
        Ok(text)
    }

    pub fn check(&self) -> Result<(), CliError> {
        self.failure.take().map_or(Ok(()), Err)
    }

    /// Fails if a file hides which project or cloud a command is for. Commands would disagree about that.
    pub fn check_settings(&self, path: &Path) -> Result<(), CliError> {
        let seen = self.seen.borrow();
        let mut names = seen.get(path).into_iter().flat_map(|all| all.keys());
        match names.find(|name| name.starts_with("COMPOSE_") || *name == "OS_CLOUD") {
            None => Ok(()),
            Some(name) => Err(CliError::Secret {
                message: format!(
                    "`{name}` is encrypted in {}, but every command needs it",
                    path.display()
                ),
                hint: Self::KEEP_PLAIN,
            }),
        }
    }

    pub const KEEP_PLAIN: &str = "leave such variables out of the encryption, with `sops --input-type dotenv --output-type dotenv --unencrypted-regex`";

    /// Returns what the encrypted files have given to a project that was loaded with these variables.
    pub fn in_project(&self, project: &Project, variables: &BTreeMap<String, String>) -> Encrypted {
        let mut found = Encrypted::default();
        if self.environment.is_none() {
            let shown = |path: &PathBuf| {
                path.strip_prefix(&project.directory)
                    .unwrap_or(path)
                    .display()
                    .to_string()
            };
            found.sealed_files.extend(self.seen.borrow().keys().map(shown));
            found
                .values
                .extend(found.sealed_files.first().map(|_| Encrypted::PLACEHOLDER.to_owned()));
            return found;
        }
        found.values = self.values(variables);
        for name in self.seen.borrow().values().flat_map(|all| all.keys()) {
            found.values.extend(
                project
                    .services
                    .values()
                    .filter_map(|own| own.environment.get(name)?.clone()),
            );
        }
        found.values.remove("");
        found
    }

    /// Returns the decrypted values, before and after their interpolation.
    pub fn values(&self, variables: &BTreeMap<String, String>) -> BTreeSet<String> {
        let seen = self.seen.borrow();
        let all = seen.values().flatten().filter(|_| self.environment.is_some());
        all.flat_map(|(name, value)| variables.get(name).into_iter().chain([value]))
            .cloned()
            .collect()
    }

    /// The name of an unset variable in a decrypted value is a part of that value.
    pub fn redact(&self, warnings: &mut [Diagnostic]) {
        let seen = self.seen.borrow();
        for warning in warnings {
            let name = warning
                .place
                .as_ref()
                .and_then(|place| Path::new(&place.source.name).file_name());
            if seen.keys().any(|path| path.file_name() == name) {
                "this value names a variable that is not set: defaulting to a blank string"
                    .clone_into(&mut warning.message);
            }
        }
    }
}

fn sealed(text: &str, format: &str) -> String {
    if format != "dotenv" {
        return format!("{}={}\n", Encrypted::ALL, Encrypted::PLACEHOLDER);
    }
    let line = |line: &str| match line.split_once(sops::ENCRYPTED) {
        Some((start, _)) => format!("{start}{}\n", Encrypted::PLACEHOLDER),
        None => format!("{line}\n"),
    };
    text.lines()
        .filter(|line| !line.starts_with("sops_"))
        .map(line)
        .collect()
}
