//! Reads and loads the project of a command.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use super::discovery::{self, ProjectFiles, is_stdin, read_bytes};
use super::error::CliError;
use super::settings::Settings;
use crate::ui::diagnostics;
use crate::ui::output::Output;
use hoist_compose::load::LoadedModel;
use hoist_compose::model::DockerApi;
use hoist_compose::{Diagnostic, LoadRequest, Loaded, Project, Stages};
use hoist_deploy::commands::selection::Selection;
use hoist_deploy::state::known_projects::{self, KnownProject};

/// Loads the project and shows its warnings.
///
/// # Errors
///
/// There is no Compose file, a file is unreadable, or the loader finds errors.
pub fn load(settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    let loaded = load_all(&[], Stages::default(), settings, output)?;
    diagnostics::report(output, &loaded.warnings);
    Ok(Arc::new(loaded.project))
}

/// Loads the whole project, with the profiles of these services, for a command that creates no
/// replicas.
pub fn load_with(services: &[String], settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    let stages = Stages {
        env_files_required: false,
        container_names: false,
        ..Stages::default()
    };
    let loaded = load_all(services, stages, settings, output)?;
    diagnostics::report(output, &loaded.warnings);
    Ok(Arc::new(loaded.project))
}

/// Loads the project for commands that deploy. Attributes that Hoist refuses are errors.
///
/// # Errors
///
/// As for [`load`], and refused attributes.
pub fn load_to_deploy(settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    load_to_deploy_with(&[], settings, output)
}

/// Like [`load_to_deploy`], and activates the profiles of these services.
///
/// # Errors
///
/// As for [`load_to_deploy`].
pub fn load_to_deploy_with(
    services: &[String],
    settings: &Settings,
    output: &Output,
) -> Result<Arc<Project>, CliError> {
    let loaded = load_all(services, Stages::default(), settings, output)?;
    diagnostics::report(output, &loaded.warnings);
    if !loaded.refused.is_empty() {
        return Err(CliError::Compose(loaded.refused));
    }
    Ok(Arc::new(loaded.project))
}

/// Returns the project of a command that works on running services. Such a command needs only the
/// project's name and its hosts.
///
/// With `-p` and without `-f`, the name is enough if the project was deployed from this machine.
/// Otherwise, the files are read.
///
/// # Errors
///
/// As for [`load`].
pub fn load_or_recall(settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    let given = settings.project_name.as_deref().filter(|_| settings.files.is_empty());
    let known = given.and_then(|name| Some((name, known_projects::recall(&settings.state, name)?)));
    match known {
        Some((name, known)) => recalled(name, known, settings, output),
        None => match (load_with(&[], settings, output), given) {
            (Err(CliError::NoFile { .. }), Some(name)) => project_on_current_engine(name, settings, output),
            (outcome, _) => outcome,
        },
    }
}

/// Returns the selection of these services on these hosts. Empty lists mean all.
///
/// # Errors
///
/// As for [`load`].
pub fn select(
    services: &[String],
    hosts: &[String],
    settings: &Settings,
    output: &Output,
) -> Result<Selection, CliError> {
    let (project, by_labels) = load_running(services, settings, output)?;
    Ok(Selection {
        project,
        by_labels,
        services: services.to_vec(),
        hosts: hosts.to_vec(),
        index: None,
        one_offs: false,
    })
}

/// Returns a project that runs, and whether everything with its name belongs to it.
///
/// This is the case with `-p` and without `-f`. Existing files then determine only the hosts and
/// the order in which services stop. If they define no hosts, Hoist uses the hosts of the last
/// deployment from this machine. If there is no file, `COMPOSE_PROJECT_NAME` works like `-p`.
///
/// # Errors
///
/// As for [`load`].
pub fn load_running(
    services: &[String],
    settings: &Settings,
    output: &Output,
) -> Result<(Arc<Project>, bool), CliError> {
    let given = settings.project_name.as_deref();
    let Some(name) = given.filter(|name| !name.is_empty() && settings.files.is_empty()) else {
        let loaded = load_with(services, settings, output);
        if let Err(CliError::NoFile { .. }) = loaded
            && let Some(name) = discovery::own_variables(settings).get("COMPOSE_PROJECT_NAME")
            && !name.is_empty()
        {
            return Ok(match known_projects::recall(&settings.state, name) {
                Some(known) => (recalled(name, known, settings, output)?, true),
                None => (project_on_current_engine(name, settings, output)?, true),
            });
        }
        return Ok((loaded?, false));
    };
    let known = known_projects::recall(&settings.state, name);
    let known = known.map(|known| recalled(name, known, settings, output)).transpose()?;
    let project = match (load_with(services, settings, output), known) {
        (Ok(found), Some(known)) if found.hosts.is_empty() && !known.hosts.is_empty() => known,
        (Err(_), Some(known)) => known,
        (Err(CliError::NoFile { .. }), None) => project_on_current_engine(name, settings, output)?,
        (outcome, _) => outcome?,
    };
    Ok((project, true))
}

/// Returns a project of which only the name is known. It uses the engine of the current Docker
/// context.
fn project_on_current_engine(name: &str, settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    let directory = settings.environment.directory.clone();
    let compose = format!("name: {name:?}\n");
    recalled(name, KnownProject { directory, compose }, settings, output)
}

/// Loads the stored host settings of a project.
pub(crate) fn recalled(
    name: &str,
    known: KnownProject,
    settings: &Settings,
    output: &Output,
) -> Result<Arc<Project>, CliError> {
    let request = LoadRequest {
        files: vec![(PathBuf::from(format!("stored project `{name}`")), known.compose)],
        directory: known.directory,
        name: Some(name.to_owned()),
        environment: settings.environment.variables.clone(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: Stages::default(),
        read: &read_bytes,
    };
    let loaded = hoist_compose::load(&request).map_err(CliError::Compose)?;
    announce(&loaded.project, output);
    Ok(Arc::new(loaded.project))
}

fn load_all(services: &[String], stages: Stages, settings: &Settings, output: &Output) -> Result<Loaded, CliError> {
    let stages = Stages {
        unused_left_out: !settings.all_resources,
        unnamed_left_out: false,
        all_attributes_listed: false,
        ..stages
    };
    let mut loaded = ProjectTexts::read(settings, output)?.load(services, stages)?;
    // Labels name the files for commands that run in other folders.
    for file in loaded.project.files.iter_mut().filter(|file| !is_stdin(file)) {
        let absolute = settings.environment.directory.join(&*file);
        *file = hoist_compose::normal_path(&absolute.display().to_string()).into();
    }
    Ok(loaded)
}

/// The texts of a project's files, with the settings that belong to them.
pub struct ProjectTexts {
    found: ProjectFiles,
    texts: Vec<(PathBuf, String)>,
    strict: bool,
    pipeline_pool: Option<String>,
    output: Output,
}

impl ProjectTexts {
    /// Finds and reads the files, and shows warnings about their choice.
    ///
    /// # Errors
    ///
    /// There is no Compose file, or a file is unreadable or not text.
    pub fn read(settings: &Settings, output: &Output) -> Result<Self, CliError> {
        let found = discovery::find(settings)?;
        found.warnings.iter().for_each(|warning| output.warning(warning, None));
        let here = &settings.environment.directory;
        let texts = found
            .files
            .iter()
            .map(|file| read(here, file))
            .collect::<Result<_, _>>()?;
        let strict = settings.strict;
        Ok(ProjectTexts {
            found,
            texts,
            strict,
            pipeline_pool: settings.pipeline_pool.clone(),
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
        let mut loaded = hoist_compose::load(&self.request(services, stages)).map_err(CliError::Compose)?;
        loaded.warnings.splice(..0, self.found.unset_variables.iter().cloned());
        announce(&loaded.project, &self.output);
        let (pool, has_hosts) = (&loaded.project.pool.name, !loaded.project.hosts.is_empty());
        // The CA key of a new pool would be deleted with the state directory of the pipeline.
        if let Some(own) = self.pipeline_pool.as_ref().filter(|own| has_hosts && *own != pool) {
            return Err(CliError::Usage {
                message: format!("`HOIST_CREDENTIALS` is for pool `{own}`, but the project uses pool `{pool}`"),
                hint: Some(format!(
                    "if only the folder has another name, add `name: {own}` to the Compose file"
                )),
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
        hoist_compose::load::load_model(&self.request(&[], stages)).map_err(CliError::Compose)
    }

    fn request(&self, services: &[String], stages: Stages) -> LoadRequest<'_> {
        LoadRequest {
            files: self.texts.clone(),
            directory: self.found.directory.clone(),
            name: self.found.name.clone(),
            environment: self.found.variables.clone(),
            profiles: self.found.profiles.clone(),
            services: services.to_vec(),
            stages,
            read: &read_bytes,
        }
    }
}

/// Adds the project's name to the following lines of the log, and warns about an open Docker API.
fn announce(project: &Project, output: &Output) {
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
    let fail = |source| CliError::FileUnreadable {
        path: file.to_owned(),
        source,
    };
    let bytes = if is_stdin(file) {
        hoist_compose::limits::read(std::io::stdin()).map_err(fail)?
    } else {
        read_bytes(&here.join(file)).map_err(fail)?
    };
    let text = hoist_compose::source::text_of(bytes)
        .map_err(|found| fail(std::io::Error::new(ErrorKind::InvalidData, found)))?;
    Ok((file.to_owned(), text))
}
