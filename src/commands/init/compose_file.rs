//! Finds, loads and writes the Compose file that gets the pool: the first file of the project.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::questions::Questions;
use super::{insertion, service, usage};
use crate::cli::discovery::{self, ProjectFiles};
use crate::cli::error::CliError;
use crate::cli::fetch::{EnvFiles, read_bytes, shown_path};
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_compose::load::load_in;
use hoist_compose::{Diagnostic, Loaded, Project, Stages};

pub struct ComposeFile {
    /// The path for messages.
    pub name: String,
    path: PathBuf,
    is_new: bool,
    found: ProjectFiles,
    /// All files of the project, starting with this one.
    texts: Vec<(PathBuf, String)>,
}

/// The project, as far as it loads with the variables of this shell.
pub struct Content {
    /// The merged files; without interpolation if `loaded` has errors.
    pub data: Value,
    pub loaded: Result<Loaded, Vec<Diagnostic>>,
    /// The text of the first file.
    text: String,
}

impl ComposeFile {
    /// Reads the project's files. Without any, it prepares the text for the folder's Dockerfile.
    pub fn find(settings: &Settings, questions: &Questions<'_>, output: &Output) -> Result<Self, CliError> {
        if settings.env.is_some() {
            return Err(usage(
                "`init` changes the file of all environments",
                "run it without `--env` and `HOIST_ENV`",
            ));
        }
        let here = &settings.environment.directory;
        let (found, new_text) = match discovery::find(settings, &EnvFiles::default()) {
            Err(CliError::NoFile { directory }) => {
                let mut with_file = settings.clone();
                with_file.files = vec![directory.join("compose.yaml")];
                (
                    discovery::find(&with_file, &EnvFiles::default())?,
                    Some(service::for_folder(&directory, questions, output)?),
                )
            }
            found => (found?, None),
        };
        found.warnings.iter().for_each(|warning| output.warning(warning, None));
        if found.files.iter().any(|file| discovery::is_stdin(file)) {
            return Err(usage("cannot add hosts to standard input", "name a file with `-f`"));
        }
        let (path, is_new) = (here.join(&found.files[0]), new_text.is_some());
        let texts = match new_text {
            Some(text) => vec![(path.clone(), text)],
            None => found
                .files
                .iter()
                .map(|file| project::read(here, file))
                .collect::<Result<Vec<_>, _>>()?,
        };
        let name = shown_path(&path, here);
        Ok(ComposeFile {
            name,
            path,
            is_new,
            found,
            texts,
        })
    }

    pub fn text(&self) -> &str {
        &self.texts[0].1
    }

    /// Loads the project with this text for the file. Fails if it is invalid with and without
    /// interpolation.
    pub fn load(&self, text: &str) -> Result<Content, CliError> {
        let mut request = self.found.request(&self.texts, stages(), &read_sealed);
        request.files[0].1 = text.to_owned();
        let is_for_developers = |(file, text): &mut (PathBuf, String)| {
            Some(&*file) == self.found.found_override.as_ref() && !discovery::has_hosts(text)
        };
        let mut unread_override = self.found.unread_override.clone();
        if discovery::has_hosts(text) {
            unread_override = unread_override.or(request.files.pop_if(is_for_developers).map(|(file, _)| file));
        }
        let mut loaded = hoist_compose::load(&request);
        if let Ok(Loaded { project, .. }) = &mut loaded {
            self.found.add_private_files(project);
            project.unread_override = unread_override;
        }
        let data = match &loaded {
            Ok(loaded) => loaded.canonical.yaml_data(),
            Err(errors) => {
                request.stages.interpolation = false;
                let model = hoist_compose::load_model(&request);
                model.map_err(|_| CliError::Compose(errors.clone()))?.data()
            }
        };
        let text = text.to_owned();
        Ok(Content { data, loaded, text })
    }

    /// Returns the environment `production`, if the project itself would take secrets from a developer's environment
    /// files to the pool. That environment need not have a file yet.
    pub fn production(&self, content: &Content, settings: &Settings) -> Result<Option<Project>, CliError> {
        if self.is_new {
            return Ok(None);
        }
        let mut settings = settings.clone();
        settings.env = Some("production".to_owned());
        let found = discovery::find_new(&settings, &EnvFiles::default())?;
        let texts = (found.files.iter()).map(|file| project::read(&settings.environment.directory, file));
        let mut request = found.request(&texts.collect::<Result<Vec<_>, _>>()?, stages(), &read_sealed);
        request.files[0].1.clone_from(&content.text);
        // The errors of the files are those of `content`.
        let Ok(Loaded { mut project, .. }) = load_in(&request, found.overlay.as_ref()) else {
            return Ok(None);
        };
        found.add_private_files(&mut project);
        Ok(hoist_plan::hazard::inherits_secret_variables(&project).then_some(project))
    }

    /// Writes the file with the keys of `pool`, if the project still loads as far as before.
    pub fn add(&self, pool: &Value, before: &Content, is_dry_run: bool, output: &Output) -> Result<Content, CliError> {
        let Some(text) = insertion::insert(self.text(), pool) else {
            output.data(&format!("{pool:#}").replace('$', "$$"));
            return Err(usage(
                format!("cannot add hosts to `{}` without rewriting it", self.name),
                "add the keys above to its top level, then run `hoist up`",
            ));
        };
        let after = self.load(&text)?;
        if let (Ok(_), Err(errors)) = (&before.loaded, &after.loaded) {
            return Err(CliError::Compose(errors.clone()));
        }
        if is_dry_run {
            output.data(&text);
            return Ok(after);
        }
        let (written, action) = if self.is_new {
            (create(&self.path, &text), "Wrote")
        } else {
            (replace(&self.path, self.text(), &text), "Added the hosts to")
        };
        written.map_err(CliError::unwritable(Path::new(&self.name)))?;
        output.remark(&format!("{action} `{}`.", self.name));
        Ok(after)
    }
}

fn stages() -> Stages {
    Stages {
        env_files_required: false,
        ..Stages::default()
    }
}

fn read_sealed(path: &Path) -> io::Result<Vec<u8>> {
    EnvFiles::default().read(path)
}

pub fn create(path: &Path, text: &str) -> io::Result<()> {
    write_next_to(path, text, 0o666)?.persist_noclobber(path)?;
    Ok(())
}

/// Replaces the target of a path at once, and keeps its mode and, if permitted, its owner.
fn replace(path: &Path, old_text: &str, text: &str) -> io::Result<()> {
    let target = path.canonicalize()?;
    let metadata = fs::metadata(&target)?;
    if !metadata.is_file() || metadata.permissions().readonly() {
        return Err(ErrorKind::PermissionDenied.into());
    }
    match String::from_utf8(read_bytes(&target)?) {
        Ok(current) if current == old_text => {}
        Ok(_) => return Err(io::Error::other("it has changed since Hoist read it")),
        Err(_) => return Err(io::Error::other("it has another encoding: save the file as UTF-8")),
    }
    let copy = write_next_to(&target, text, 0o600)?;
    let _needs_membership = fchown(copy.as_file(), None, Some(metadata.gid()));
    let _needs_root = fchown(copy.as_file(), Some(metadata.uid()), None);
    copy.as_file().set_permissions(metadata.permissions())?;
    copy.persist(&target)?;
    Ok(())
}

/// Writes a temporary file in the folder of a path. The umask applies to `mode`.
fn write_next_to(path: &Path, text: &str, mode: u32) -> io::Result<tempfile::NamedTempFile> {
    let folder = path.parent().unwrap_or(path);
    let mut file = tempfile::Builder::new()
        .permissions(Permissions::from_mode(mode))
        .tempfile_in(folder)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    Ok(file)
}
