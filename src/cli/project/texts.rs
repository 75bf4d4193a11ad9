//! Reads the files of a project, and hands them to the loader.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Once, OnceLock};

use crate::cli::discovery::{self, ProjectFiles, is_stdin};
use crate::cli::error::CliError;
use crate::cli::fetch::{EnvFiles, read_bytes, shown_path};
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_base::difference::confidential::SecretValues;
use hoist_compose::load::{LoadedModel, load_in, load_model_in};
use hoist_compose::model::{DockerApi, Encrypted};
use hoist_compose::{Diagnostic, Loaded, Project, Stages};

/// Stands for a variable that the files require, and that a viewer is not meant to have.
const UNKNOWN_TO_VIEWER: &str = "hidden";

/// The texts of a project's files, with the settings that belong to them.
pub struct ProjectTexts {
    found: ProjectFiles,
    texts: Vec<(PathBuf, String)>,
    strict: bool,
    pipeline_pools: Vec<String>,
    reader: EnvFiles,
    output: Output,
}

impl ProjectTexts {
    /// Finds and reads the files, and shows warnings about their choice.
    ///
    /// # Errors
    ///
    /// There is no Compose file, or a file is unreadable or not text.
    pub(crate) fn read(reader: EnvFiles, settings: &Settings, output: &Output) -> Result<Self, CliError> {
        let mut found = discovery::find(settings, &reader)?;
        found.warnings.iter().for_each(|warning| output.warning(warning, None));
        let here = &settings.environment.directory;
        let texts: Vec<(PathBuf, String)> = found
            .files
            .iter()
            .map(|file| read(here, file))
            .collect::<Result<_, _>>()?;
        if found.variables.contains_key(Encrypted::ALL) {
            let names = texts.iter().flat_map(|(_, text)| possible_variables(text));
            let is_open =
                |name: &String| !settings.environment.variables.contains_key(name) && !name.starts_with("COMPOSE_");
            found.variables.extend(
                names
                    .filter(is_open)
                    .map(|name| (name, Encrypted::PLACEHOLDER.to_owned())),
            );
        }
        if settings.is_viewer {
            for name in texts.iter().flat_map(|(_, text)| required_variables(text)) {
                let value = found.variables.entry(name).or_default();
                if value.is_empty() {
                    UNKNOWN_TO_VIEWER.clone_into(value);
                }
            }
        }
        let strict = settings.strict;
        Ok(ProjectTexts {
            found,
            texts,
            strict,
            pipeline_pools: settings.pipeline_pools.clone(),
            reader,
            output: output.clone(),
        })
    }

    /// Adds a text that overrides the files. Messages call it `name`.
    pub fn add(&mut self, name: &str, text: String) {
        self.texts.push((name.into(), text));
    }

    /// Returns the variables for interpolation.
    pub fn variables(&self) -> &BTreeMap<String, String> {
        &self.found.variables
    }

    /// Loads the project with these services, or with all if the list is empty.
    ///
    /// # Errors
    ///
    /// The loader finds errors; with `--strict`, also its warnings.
    pub fn load(&self, services: &[String], stages: Stages) -> Result<Loaded, CliError> {
        let read = |path: &Path| self.reader.read(path);
        let mut request = self.found.request(&self.texts, stages, &read);
        request.services = services.to_vec();
        let loaded = load_in(&request, self.found.overlay.as_ref());
        self.reader.check()?;
        let mut loaded = loaded.map_err(|errors| self.explain(errors))?;
        let mut encrypted = self.reader.in_project(&loaded.project, self.variables());
        encrypted.values.retain(|value| !self.is_environment(value));
        let is_private = |value: &&String| self.is_private(value) && !loaded.project.name.starts_with(*value);
        let decrypted = encrypted.values.iter().filter(|_| encrypted.sealed_files.is_empty());
        self.output.hide(decrypted.filter(is_private));
        loaded.project.encrypted = encrypted;
        loaded.project.unread_override.clone_from(&self.found.unread_override);
        self.reader.redact(&mut loaded.warnings);
        self.add_hints(&mut loaded.refused);
        loaded.warnings.splice(..0, self.found.unset_variables.iter().cloned());
        announce(&loaded.project, &self.output);
        let (pool, has_hosts) = (&loaded.project.pool.name, !loaded.project.hosts.is_empty());
        // The CA key of a new pool would be deleted with the state directory of the pipeline.
        if let Some(own) = self
            .pipeline_pools
            .first()
            .filter(|_| has_hosts && !self.pipeline_pools.contains(pool))
        {
            return Err(CliError::Usage {
                message: format!("`HOIST_CREDENTIALS` is for pool `{own}`, but the project uses pool `{pool}`"),
                hint: Some(match self.environments().is_empty() {
                    true => format!("if only the folder has another name, add `name: {own}` to the Compose file"),
                    false => "give it a value for each pool that the command uses, separated by commas".to_owned(),
                }),
            });
        }
        let notices = if self.strict { loaded.notices() } else { Vec::new() };
        if notices.is_empty() {
            return Ok(loaded);
        }
        Err(CliError::Compose(
            notices.into_iter().map(Diagnostic::as_error).collect(),
        ))
    }

    /// Loads the merged files as data, without interpolation.
    ///
    /// # Errors
    ///
    /// The loader finds errors.
    pub fn load_model(&self, stages: Stages) -> Result<LoadedModel, CliError> {
        let read = |path: &Path| self.reader.read(path);
        let request = self.found.request(&self.texts, stages, &read);
        load_model_in(&request, self.found.overlay.as_ref()).map_err(CliError::Compose)
    }

    /// Lists the environments that have a file.
    pub fn environments(&self) -> Vec<String> {
        self.found.originals.environments()
    }

    /// See [`ProjectFiles::add_private_files`].
    pub(super) fn add_private_files(&self, project: &mut Project) {
        self.found.add_private_files(project);
    }

    /// Warns of variables whose values are not those that their files seem to give.
    pub(super) fn warn_of_other_values(&self, project: &Project) {
        let shown = |path: &Path| shown_path(path, &project.directory);
        let mut overridden = self.reader.overridden(project);
        overridden.extend(self.found.overridden.clone());
        for (name, file) in overridden {
            let message = format!("the variable `{name}` of your shell overrides that of {}", shown(&file));
            let hint = format!("run `unset {name}` to deploy the value of the file");
            self.output.warning(&message, Some(&hint));
        }
        for (file, names) in self.reader.withheld(project, self.variables()) {
            let message = format!(
                "a preview gets nothing encrypted from {}, and so lacks {}",
                shown(&file),
                names.join(", ")
            );
            let hint = "set them, also to nothing, in the file of the same name with `.preview` at its end";
            self.output.warning(&message, Some(hint));
        }
        for (file, name) in self.reader.misread(project) {
            let message = format!(
                "`{name}` in {} gets another value than from `sops exec-env`: Compose's syntax applies to it",
                shown(&file)
            );
            let hint = "put it in single quotes to keep ` #` and `$`, or in double quotes to replace `$NAME` and `\\n`";
            self.output.warning(&message, Some(hint));
        }
    }

    fn is_environment(&self, value: &str) -> bool {
        self.found.overlay.as_ref().is_some_and(|own| own.name == value)
    }

    /// Hiding a word of the files themselves, such as `postgres`, would only garble messages. Comparisons hide
    /// whole attributes, and so hide such a word too.
    pub(super) fn is_private(&self, value: &str) -> bool {
        value.len() < SecretValues::SHORTEST
            || !self.is_environment(value) && self.texts.iter().all(|(_, text)| !text.contains(value))
    }

    /// Returns whether an error is about a value that is not decrypted.
    pub(super) fn is_about_sealed(&self, error: &Diagnostic) -> bool {
        let written = error
            .place
            .as_ref()
            .and_then(|own| own.source.text.get(own.start..own.start + own.length));
        let is_sealed = |name: &String| match self.variables().get(name) {
            Some(value) => value.contains(Encrypted::PLACEHOLDER),
            None => self.variables().contains_key(Encrypted::ALL),
        };
        error.message.contains(Encrypted::PLACEHOLDER)
            || hoist_compose::variables::of(&written.into()).keys().any(is_sealed)
    }

    fn add_hints(&self, errors: &mut [Diagnostic]) {
        for error in errors.iter_mut().filter(|own| self.is_about_sealed(own)) {
            error.hint = Some(format!(
                "this command does not decrypt the value; {}",
                EnvFiles::KEEP_PLAIN
            ));
        }
    }

    fn explain(&self, mut errors: Vec<Diagnostic>) -> CliError {
        self.output.hide(
            self.reader
                .values(self.variables())
                .iter()
                .filter(|value| self.is_private(value)),
        );
        self.add_hints(&mut errors);
        CliError::Compose(errors)
    }
}

/// Returns the names that a file may take from `.env`: in an expression, or as a word such as in `environment: [KEY]`.
fn possible_variables(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let words = words.filter(|word| word.starts_with(char::is_uppercase) && !word.contains(char::is_lowercase));
    hoist_compose::variables::of(&text.into())
        .into_keys()
        .chain(words.map(str::to_owned))
}

/// Returns the names in the expressions `${NAME:?}` and `${NAME?}`.
fn required_variables(text: &str) -> impl Iterator<Item = String> {
    let names = hoist_compose::variables::of(&text.into()).into_keys();
    names.filter(|name| text.contains(&format!("${{{name}:?")) || text.contains(&format!("${{{name}?")))
}

/// Adds the project's name to the following lines of the log, and warns about an open Docker API.
pub(super) fn announce(project: &Project, output: &Output) {
    // Some commands load the project twice.
    static WARNED: Once = Once::new();
    let docker = &project.pool.docker;
    if docker.api == DockerApi::InsecureTcp && !project.hosts.is_empty() {
        let message = format!(
            "`docker.api` is `insecure-tcp`: anyone who can reach port {} of a host has root access to it",
            docker.port
        );
        WARNED.call_once(|| output.warning(&message, Some("set `x-pool.docker.api` to `tls` or `ssh`")));
    }
    tracing::Span::current().record("project", tracing::field::display(&project.name));
}

/// Reads a file as text. `-` is the standard input.
pub(crate) fn read(here: &Path, file: &Path) -> Result<(PathBuf, String), CliError> {
    let fail = CliError::unreadable(file);
    let bytes = if is_stdin(file) {
        static INPUT: OnceLock<Vec<u8>> = OnceLock::new();
        let read = INPUT
            .get()
            .cloned()
            .map_or_else(|| hoist_compose::limits::read(std::io::stdin()), Ok)
            .map_err(fail)?;
        INPUT.get_or_init(|| read).clone()
    } else {
        read_bytes(&here.join(file)).map_err(fail)?
    };
    let text = hoist_compose::source::text_of(bytes)
        .map_err(|found| fail(std::io::Error::new(ErrorKind::InvalidData, found)))?;
    Ok((file.to_owned(), text))
}
