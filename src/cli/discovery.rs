//! Finds the Compose files of a command, with their variables, profiles and project name.
//!
//! The order of precedence is that of Docker Compose:
//!
//! 1. arguments
//! 2. the environment
//! 3. `.env` in the current folder, or in the folder of the named file
//! 4. `.env` in the project's folder
//!
//! This module does not load Compose files. It reads only the keys that decide which files count.

mod environments;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use self::environments::Originals;
use super::error::CliError;
use super::fetch::EnvFiles;
use super::settings::Settings;
use hoist_compose::dotenv::{self, Variables};
use hoist_compose::load::FileReader;
use hoist_compose::model::Encrypted;
use hoist_compose::overlay::{Overlay, preview, siblings};
use hoist_compose::{Diagnostic, LoadRequest, Project, Stages, private_files};

/// The names of Compose files, in Docker Compose's order of preference.
const NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];
/// The names of the override files, in Docker Compose's order of preference.
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// The result of the search.
#[derive(Debug)]
pub struct ProjectFiles {
    /// The Compose files in merge order. `-` means standard input.
    pub files: Vec<PathBuf>,
    /// The absolute path of the project's folder.
    pub directory: PathBuf,
    /// The variables for interpolation.
    pub variables: BTreeMap<String, String>,
    pub profiles: Vec<String>,
    /// The project's name, if it is set outside the Compose files.
    pub name: Option<String>,
    /// Warnings about the choice of files.
    pub warnings: Vec<String>,
    /// Warnings about values of the environment files.
    pub unset_variables: Vec<Diagnostic>,
    /// The variables of encrypted files and of those of `--env` that the shell overrides, each with its file.
    pub overridden: BTreeMap<String, PathBuf>,
    /// What `--env` has added.
    pub overlay: Option<Overlay>,
    pub originals: Originals,
    /// The override file that was found next to the Compose file, and not named.
    pub found_override: Option<PathBuf>,
    /// The same, if it is left out because the project has a pool.
    pub unread_override: Option<PathBuf>,
    /// The variables that only the project's environment files set, each with its file.
    from_env_files: BTreeMap<String, PathBuf>,
    /// The variables that those of `--env` set.
    of_environment: BTreeSet<String>,
}

impl ProjectFiles {
    /// Adds the files with secrets that the loader does not know: `.env`, and those of all other deployments of the
    /// same folder.
    pub fn add_private_files(&self, project: &mut Project) {
        if project.hosts.is_empty() {
            return;
        }
        let environments = self.originals.environments();
        let overlays = environments.iter().flat_map(|name| self.originals.overlays(name));
        let files = &mut project.private_files;
        for text in overlays
            .chain(self.found_override.clone())
            .filter_map(|file| text_of(&file))
        {
            files.extend(private_files::in_text(&text, &self.directory));
        }
        files.extend(self.originals.env_files.iter().cloned());
        let versions = (files.iter()).flat_map(|file| environments.iter().flat_map(|name| siblings(file, name)));
        let versions: Vec<PathBuf> = versions.filter(|file| file.is_file()).collect();
        files.extend(versions);
    }

    /// Returns the request that loads these texts of the files, with all services.
    pub fn request<'a>(
        &self,
        texts: &[(PathBuf, String)],
        stages: Stages,
        read: &'a FileReader<'a>,
    ) -> LoadRequest<'a> {
        LoadRequest {
            files: texts.to_vec(),
            directory: self.directory.clone(),
            name: self.name.clone(),
            environment: self.variables.clone(),
            profiles: self.profiles.clone(),
            services: Vec::new(),
            stages,
            read,
        }
    }
}

/// Finds the files and all settings that belong to them.
///
/// # Errors
///
/// There is no Compose file, an environment file is unreadable or malformed, or a variable has an
/// invalid value.
pub fn find(settings: &Settings, reader: &EnvFiles) -> Result<ProjectFiles, CliError> {
    find_checked(settings, reader, Originals::check)
}

/// Does the same as [`find`] for an environment that may have no file yet.
pub fn find_new(settings: &Settings, reader: &EnvFiles) -> Result<ProjectFiles, CliError> {
    find_checked(settings, reader, |_, _, _| Ok(()))
}

/// `check` gets the name of the environment, and the word in the names of its files.
fn find_checked(
    settings: &Settings,
    reader: &EnvFiles,
    check: fn(&Originals, &str, &str) -> Result<(), CliError>,
) -> Result<ProjectFiles, CliError> {
    let family = family(settings);
    if family == Some(preview::NAME) && has_previews(settings) {
        reader.withhold_from_preview();
    }
    let mut found = Search::new(settings, family, reader).run()?;
    if let Some((name, family)) = settings.env.as_ref().zip(family) {
        check(&found.originals, name, family)?;
        let (base, overlays) = (
            Search::new(settings, None, reader).run()?,
            found.originals.overlays(family),
        );
        found
            .files
            .retain(|file| !overlays.contains(&settings.environment.directory.join(file)));
        found.overlay = Some(Overlay {
            name: name.clone(),
            base_files: found.files.len(),
            base_name: base.name,
            base_variables: base.variables,
            inherited_variables: found.from_env_files.clone(),
            own_variables: found.of_environment.clone(),
        });
        found.files.extend(overlays);
    }
    reader.redact(&mut found.unset_variables);
    Ok(found)
}

/// Returns the word in the names of the environment's files.
fn family(settings: &Settings) -> Option<&str> {
    let name = settings.env.as_deref()?;
    Some(if preview::is_in_family(name) && has_previews(settings) {
        preview::NAME
    } else {
        name
    })
}

/// The search for the environment reports any error of this one.
fn has_previews(settings: &Settings) -> bool {
    let found = Search::new(settings, None, &EnvFiles::default()).run();
    found.is_ok_and(|own| own.originals.has_previews())
}

/// Returns the variables for interpolation. Decrypts them only if one of `wanted` may be encrypted.
pub fn variables<'a>(
    settings: &Settings,
    wanted: impl IntoIterator<Item = &'a String>,
) -> Result<BTreeMap<String, String>, CliError> {
    let sealed = find(settings, &EnvFiles::default())?.variables;
    let is_sealed = |name: &str| {
        sealed
            .get(name)
            .is_some_and(|value| value.contains(Encrypted::PLACEHOLDER))
    };
    match wanted
        .into_iter()
        .any(|name| !name.contains('=') && (is_sealed(name) || is_sealed(Encrypted::ALL)))
    {
        true => Ok(find(settings, &EnvFiles::decrypting(&settings.environment))?.variables),
        false => Ok(sealed),
    }
}

/// Returns the variables of the process, and the `COMPOSE_…` variables of the environment files.
pub fn own_variables(settings: &Settings) -> BTreeMap<String, String> {
    Search::new(settings, family(settings), &EnvFiles::default()).shell
}

/// Returns the text of a Compose file. A command that loads the file reports why there is none.
fn text_of(file: &Path) -> Option<String> {
    hoist_compose::source::text_of(super::fetch::read_bytes(file).ok()?).ok()
}

/// Returns whether a Compose file defines a pool.
pub fn has_hosts(text: &str) -> bool {
    let documents = hoist_compose::parse::parse(&hoist_compose::source::Source::new("", text).into());
    documents
        .iter()
        .flatten()
        .any(|document| document.get("x-hosts").is_some())
}

/// Returns whether a file's name means standard input.
pub fn is_stdin(file: &Path) -> bool {
    file.as_os_str() == "-"
}

struct Search<'s> {
    settings: &'s Settings,
    /// The word in the names of the environment's files.
    env: Option<&'s str>,
    reader: &'s EnvFiles,
    /// The variables of the process, and the `COMPOSE_…` variables from `.env`.
    shell: BTreeMap<String, String>,
    files: Vec<PathBuf>,
    env_files: Vec<PathBuf>,
    variables: BTreeMap<String, String>,
    warnings: Vec<String>,
    unset_variables: Vec<Diagnostic>,
    overridden: BTreeMap<String, PathBuf>,
    found_override: Option<PathBuf>,
    unread_override: Option<PathBuf>,
    from_env_files: BTreeMap<String, PathBuf>,
    of_environment: BTreeSet<String>,
}

impl<'s> Search<'s> {
    fn new(settings: &'s Settings, env: Option<&'s str>, reader: &'s EnvFiles) -> Self {
        let mut search = Search {
            settings,
            env,
            reader,
            shell: settings.environment.variables.clone(),
            files: settings.files.clone(),
            env_files: Vec::new(),
            variables: BTreeMap::new(),
            warnings: Vec::new(),
            unset_variables: Vec::new(),
            overridden: BTreeMap::new(),
            found_override: None,
            unread_override: None,
            from_env_files: BTreeMap::new(),
            of_environment: BTreeSet::new(),
        };
        // All previews have the same files, which therefore need the name.
        if let Some(name) = settings.env.clone().filter(|_| env == Some(preview::NAME)) {
            search.shell.insert("HOIST_ENV".to_owned(), name);
        }
        search.settings_from_env_file();
        search
    }

    fn run(mut self) -> Result<ProjectFiles, CliError> {
        self.variables.clone_from(&self.shell);
        let here = self.here().display().to_string();
        self.variables.entry("PWD".to_owned()).or_insert(here);

        self.read_env_files(self.reader)?;
        if self.files.is_empty() {
            self.find_files()?;
        }
        self.read_env_files(self.reader)?;
        if self.files.is_empty() {
            return Err(CliError::NoFile {
                directory: self.directory(),
            });
        }
        let absolute = |files: &[PathBuf]| {
            files
                .iter()
                .filter(|file| !is_stdin(file))
                .map(|file| self.absolute(file))
                .collect()
        };
        Ok(ProjectFiles {
            originals: Originals {
                compose_files: absolute(&self.files),
                env_files: absolute(&self.env_files),
            },
            overlay: None,
            profiles: self.profiles(),
            name: self.name(),
            directory: self.directory(),
            files: self.files,
            variables: self.variables,
            warnings: self.warnings,
            unset_variables: self.unset_variables,
            overridden: self.overridden,
            found_override: self.found_override,
            unread_override: self.unread_override,
            from_env_files: self.from_env_files,
            of_environment: self.of_environment,
        })
    }

    fn here(&self) -> &Path {
        &self.settings.environment.directory
    }

    fn absolute(&self, path: &Path) -> PathBuf {
        let joined = self.here().join(path);
        PathBuf::from(hoist_compose::normal_path(&joined.display().to_string()))
    }

    /// Returns the project's folder as far as it is known: `--project-directory`, otherwise the
    /// folder of the first file, otherwise the current folder.
    fn directory(&self) -> PathBuf {
        if let Some(given) = &self.settings.project_directory {
            return self.absolute(given);
        }
        let first = self.files.iter().find(|file| !is_stdin(file));
        let folder = first.and_then(|file| self.absolute(file).parent().map(Path::to_path_buf));
        folder.unwrap_or_else(|| self.here().to_owned())
    }

    /// Reads the settings of Compose itself (`COMPOSE_…`) from the environment files. Errors in
    /// these files are reported later.
    fn settings_from_env_file(&mut self) {
        self.variables.clone_from(&self.shell);
        let _found_later = self.read_env_files(&EnvFiles::default());
        for (name, value) in std::mem::take(&mut self.variables) {
            if name.starts_with("COMPOSE_") {
                self.shell.entry(name).or_insert(value);
            }
        }
        self.env_files.clear();
        self.unset_variables.clear();
        self.overridden.clear();
        self.from_env_files.clear();
        self.of_environment.clear();
    }

    /// Adds the variables of the environment files that are known so far. Existing variables take
    /// precedence.
    fn read_env_files(&mut self, reader: &EnvFiles) -> Result<(), CliError> {
        let are_named = !self.settings.env_files.is_empty();
        if are_named {
            self.env_files.clone_from(&self.settings.env_files);
        } else if !super::options::global::flag(&self.shell, "COMPOSE_DISABLE_ENV_FILE")? {
            self.env_files = vec![self.directory().join(".env")];
        }
        let with_text = |file: PathBuf| {
            let path = self.here().join(&file);
            let bytes = reader.read(&path);
            reader.check().and_then(|()| reader.check_settings(&path))?;
            let bytes = bytes.map_err(CliError::unreadable(&file))?;
            Ok::<_, CliError>((file, String::from_utf8_lossy(&bytes).into_owned()))
        };
        let existing = self
            .env_files
            .iter()
            .filter(|file| are_named || file.exists() && !file.is_dir());
        let base = existing.cloned().map(with_text).collect::<Result<Vec<_>, _>>()?;
        let own = self
            .env_files
            .iter()
            .filter_map(|file| environments::sibling(&self.absolute(file), self.env?));
        let own = own.map(with_text).collect::<Result<Vec<_>, _>>()?;
        let joined = |all: &[(PathBuf, String)]| String::from_iter(all.iter().flat_map(|(_, text)| [text, "\n"]));
        let outside = |name: &str| self.variables.get(name).cloned();
        let newer = (!own.is_empty()).then(|| dotenv::overrides(&joined(&base), &joined(&own), &outside));
        let mut read = Variables::new();
        for (index, (file, text)) in base.iter().chain(&own).enumerate() {
            let known = |name: &str| {
                outside(name).or_else(|| newer.as_ref().filter(|_| index < base.len())?.get(name).cloned())
            };
            let unset = dotenv::parse_with_warnings(&file.display().to_string(), text, &known, &mut read)
                .map_err(|found| CliError::Compose(vec![*found]))?;
            for found in unset {
                // A file is read again once the folder of the project is known.
                if self.unset_variables.iter().all(|known| known.message != found.message) {
                    self.unset_variables.push(found);
                }
            }
        }
        let encrypted = base.iter().flat_map(|(file, _)| {
            let names = reader.names_in(&self.here().join(file));
            names.into_iter().map(move |name| (name, file))
        });
        let of_environment = own.iter().flat_map(|(file, text)| {
            let names = dotenv::overrides("", text, &outside).into_keys();
            names.map(move |name| (name, file))
        });
        for (name, file) in Vec::from_iter(encrypted.chain(of_environment)) {
            if (self.settings.environment.variables.get(&name)).is_some_and(|value| Some(value) != read.get(&name)) {
                self.overridden.insert(name, file.clone());
            }
        }
        for (file, text) in &base {
            let names = dotenv::overrides("", text, &outside).into_keys();
            let path = self.absolute(file);
            (self.from_env_files).extend(names.map(|name| (name, path.clone())));
        }
        (self.of_environment).extend(newer.iter().flat_map(Variables::keys).cloned());
        // An encrypted file that hides its names may set any of them.
        let sets = |name: &str| self.of_environment.contains(name) || self.of_environment.contains(Encrypted::ALL);
        (self.from_env_files).retain(|name, _| !self.shell.contains_key(name) && !sets(name.as_str()));
        for (name, value) in read {
            self.variables.entry(name).or_insert(value);
        }
        Ok(())
    }

    /// Finds the files that `COMPOSE_FILE` names, otherwise those in the project's folder or its
    /// nearest parent folder with Compose files.
    fn find_files(&mut self) -> Result<(), CliError> {
        if let Some(given) = self.variables.get("COMPOSE_FILE") {
            let separator = self
                .variables
                .get("COMPOSE_PATH_SEPARATOR")
                .filter(|text| !text.is_empty());
            let separator = separator.map_or(":", String::as_str);
            self.files = given.split(separator).map(PathBuf::from).collect();
            return Ok(());
        }
        let from = self.directory();
        for folder in from.ancestors() {
            let existing = |names: [&str; 4]| -> Vec<PathBuf> {
                let paths = names.iter().map(|name| folder.join(name));
                paths.filter(|path| path.exists()).collect()
            };
            let found = existing(NAMES);
            if found.is_empty() {
                continue;
            }
            self.choose(&found, "Compose files");
            let overrides = existing(OVERRIDES);
            self.found_override = overrides.first().cloned();
            let Some(file) = overrides.first().filter(|_| self.settings.env.is_none()) else {
                return Ok(());
            };
            // It has a developer's ports, mounts and debug settings.
            let defines_pool = |file: &Path| text_of(file).is_some_and(|text| has_hosts(&text));
            if defines_pool(&found[0]) && !defines_pool(file) {
                self.unread_override = Some(file.clone());
            } else {
                self.choose(&overrides, "override files");
            }
            return Ok(());
        }
        Err(CliError::NoFile { directory: from })
    }

    /// Uses the first of several files, and adds a warning.
    fn choose(&mut self, found: &[PathBuf], what: &str) {
        let Some(chosen) = found.first() else { return };
        if found.len() > 1 {
            let names: Vec<String> = found
                .iter()
                .filter_map(|path| path.file_name())
                .map(|name| format!("`{}`", name.display()))
                .collect();
            let folder = chosen.parent().unwrap_or(chosen).display();
            let (others, used) = (names[1..].join(" and "), &names[0]);
            self.warnings.push(format!(
                "several {what} in {folder}: {used} is used, {others} is ignored"
            ));
        }
        self.files.push(chosen.clone());
    }

    /// Returns the profiles of `--profile`, otherwise those of `COMPOSE_PROFILES`. The two are not
    /// combined.
    fn profiles(&self) -> Vec<String> {
        if !self.settings.profiles.is_empty() {
            return self.settings.profiles.clone();
        }
        let given = self
            .variables
            .get("COMPOSE_PROFILES")
            .map(String::as_str)
            .unwrap_or_default();
        let profiles = given.split(',').map(|profile| profile.trim().to_owned());
        profiles.filter(|profile| !profile.is_empty()).collect()
    }

    fn name(&self) -> Option<String> {
        let given = self.settings.project_name.as_ref();
        let given = given.filter(|name| !name.is_empty());
        given
            .or_else(|| {
                self.variables
                    .get("COMPOSE_PROJECT_NAME")
                    .filter(|name| !name.is_empty())
            })
            .cloned()
    }
}
