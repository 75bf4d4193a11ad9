//! Reads environment files that SOPS may have encrypted: with their values, or sealed with placeholders.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{decrypt, read_bytes, shown_path};
use crate::cli::error::CliError;
use crate::cli::settings::Environment;
use hoist_base::sops;
use hoist_compose::dotenv::{self, Variables};
use hoist_compose::model::Encrypted;
use hoist_compose::overlay::preview;
use hoist_compose::{Diagnostic, Project};

/// The reader for one load. The default decrypts nothing.
#[derive(Default)]
pub(crate) struct EnvFiles {
    /// That of `sops`.
    environment: Option<Environment>,
    /// The encrypted files that were read, each with its encrypted variables.
    seen: RefCell<BTreeMap<PathBuf, Variables>>,
    /// The variables that Compose's syntax reads otherwise than `sops exec-env`, with the values of the latter.
    ambiguous: RefCell<BTreeMap<(PathBuf, String), String>>,
    failure: RefCell<Option<CliError>>,
    /// Whether only the files of previews are decrypted.
    is_for_preview: Cell<bool>,
    /// The other encrypted files, each with the names that it hides.
    withheld: RefCell<BTreeMap<PathBuf, Vec<String>>>,
}

impl EnvFiles {
    pub fn decrypting(environment: &Environment) -> Self {
        EnvFiles {
            environment: Some(environment.clone()),
            ..EnvFiles::default()
        }
    }

    /// Makes the encrypted values of production count as unset.
    pub fn withhold_from_preview(&self) {
        self.is_for_preview.set(true);
    }

    /// Returns the files and variables that a preview lacks because of that.
    pub fn withheld(&self, project: &Project, variables: &BTreeMap<String, String>) -> BTreeMap<PathBuf, Vec<String>> {
        let is_given = |name: &String| {
            project
                .services
                .values()
                .any(|own| own.environment.get(name).is_some_and(Option::is_some))
        };
        let mut all = self.withheld.borrow().clone();
        all.retain(|_, names| {
            names.retain(|name| !variables.contains_key(name) && !is_given(name));
            !names.is_empty()
        });
        all
    }

    /// [`Self::check`] has the reason why a file cannot be decrypted.
    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let content = read_bytes(path)?;
        let Some(format) = sops::format(&content) else {
            return Ok(content);
        };
        let encrypted = String::from_utf8_lossy(&content).into_owned();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if self.is_for_preview.get() && !name.contains(preview::NAME) {
            let all = sealed(&encrypted, format);
            let (hidden, plain): (Vec<_>, Vec<_>) = all
                .split_inclusive('\n')
                .partition(|line| line.contains(Encrypted::PLACEHOLDER));
            let names = hidden
                .iter()
                .filter_map(|line| Some(line.split_once('=')?.0.to_owned()));
            let names = names.filter(|own| own != Encrypted::ALL).collect();
            self.withheld.borrow_mut().insert(path.to_owned(), names);
            return Ok(plain.concat().into_bytes());
        }
        let text = match &self.environment {
            None => sealed(&encrypted, format).into_bytes(),
            Some(_) if self.failure.borrow().is_some() => return Err(io::ErrorKind::InvalidData.into()),
            Some(environment) => {
                // The dotenv output of `sops` has no quotes.
                let text = match format {
                    "binary" | "dotenv" => decrypt(path, content, [format; 2], environment),
                    _ => decrypt(path, content, [format, "json"], environment).and_then(|json| of_json(path, &json)),
                };
                text.map_err(|error| {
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
        if format == "dotenv" && self.environment.is_some() {
            let all = hidden.lines().filter_map(ambiguous);
            let all = all.map(|(name, value)| ((path.to_owned(), name.to_owned()), value));
            self.ambiguous.borrow_mut().extend(all);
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

    pub const KEEP_PLAIN: &str = "leave such variables out of the encryption, with `sops --input-type dotenv --output-type dotenv --mac-only-encrypted --unencrypted-regex`";

    /// Returns what the encrypted files have given to a project that was loaded with these variables.
    pub fn in_project(&self, project: &Project, variables: &BTreeMap<String, String>) -> Encrypted {
        let mut found = Encrypted::default();
        if self.environment.is_none() {
            let shown = |path: &PathBuf| shown_path(path, &project.directory);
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

    /// Returns the names of the encrypted variables of a file that was read.
    pub fn names_in(&self, path: &Path) -> Vec<String> {
        Vec::from_iter(
            self.seen
                .borrow()
                .get(path)
                .into_iter()
                .flat_map(|all| all.keys().cloned()),
        )
    }

    /// Returns the variables that a service takes from the shell, although its encrypted file has another value.
    pub fn overridden(&self, project: &Project) -> BTreeMap<String, PathBuf> {
        let mut found = BTreeMap::new();
        for (path, all) in self.seen.borrow().iter() {
            for (name, value) in all {
                let of_shell = self.environment.as_ref().and_then(|own| own.variables.get(name));
                if of_shell.is_some_and(|own| own != value && is_given(project, name, own)) {
                    found.insert(name.clone(), path.clone());
                }
            }
        }
        found
    }

    /// Returns the files and variables whose value is not the one that `sops exec-env` gives.
    pub fn misread(&self, project: &Project) -> Vec<(PathBuf, String)> {
        let all = self.ambiguous.borrow();
        let misread = all.iter().filter(|((_, name), value)| !is_given(project, name, value));
        misread.map(|(place, _)| place.clone()).collect()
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
            if warning.message.contains('`') && seen.keys().any(|path| path.file_name() == name) {
                "this value names a variable that is not set: defaulting to a blank string"
                    .clone_into(&mut warning.message);
            }
        }
    }
}

fn is_given(project: &Project, name: &str, value: &str) -> bool {
    let mut all = project
        .services
        .values()
        .filter_map(|own| own.environment.get(name)?.as_deref());
    all.any(|own| own == value)
}

/// Returns the name and the value that `sops exec-env` takes from a line, if Compose's syntax gives another one.
/// Quotes around the whole value show that this syntax is meant.
fn ambiguous(line: &str) -> Option<(&str, String)> {
    let (name, written) = line.split_once('=').filter(|_| !line.starts_with('#'))?;
    let is_in = |quote| written.len() > 1 && written.starts_with(quote) && written.ends_with(quote);
    let (value, mut read) = (written.replace("\\n", "\n"), Variables::new());
    let is_same = dotenv::parse("", line, &|_| None, &mut read).is_ok() && read.values().eq([&value]);
    (!is_same && !is_in('"') && !is_in('\'')).then_some((name, value))
}

/// Converts a decrypted document to an environment file.
fn of_json(path: &Path, json: &[u8]) -> Result<Vec<u8>, CliError> {
    let refuse = |what: String| CliError::Secret {
        message: format!("{} is no environment file: {what}", path.display()),
        hint: "write each variable at the top level, as `NAME: VALUE`",
    };
    let Ok(Value::Object(document)) = serde_json::from_slice(json) else {
        return Err(refuse("it is no mapping".to_owned()));
    };
    let mut all = Vec::new();
    for (name, value) in &document {
        all.push(match value {
            Value::Array(_) | Value::Object(_) => return Err(refuse(format!("`{name}` has a list or a mapping"))),
            Value::String(text) => (name.as_str(), text.clone()),
            Value::Null => (name.as_str(), String::new()),
            other => (name.as_str(), other.to_string()),
        });
    }
    let text = dotenv::literal(all).map_err(|name| refuse(format!("`{name}` is no name of a variable")))?;
    Ok(text.into_bytes())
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
