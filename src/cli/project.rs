//! Reads and loads the project of a command.

mod data_source;
mod texts;

use std::path::PathBuf;
use std::sync::Arc;

pub(crate) use data_source::load as load_data_source;
pub use texts::ProjectTexts;
pub(crate) use texts::read;

use super::discovery::{self, is_stdin};
use super::error::CliError;
use super::fetch::{self, EnvFiles, read_bytes};
use super::settings::Settings;
use crate::ui::diagnostics;
use crate::ui::output::Output;
use hoist_base::difference::confidential::SecretValues;
use hoist_base::git::Commit;
use hoist_compose::model::Encrypted;
use hoist_compose::{Diagnostic, LoadRequest, Loaded, Project, Stages, unset};
use hoist_deploy::commands::selection::Selection;
use hoist_deploy::event::Dialogue;
use hoist_deploy::pipeline::file_hazards;
use hoist_deploy::state::contents::is_withheld;
use hoist_deploy::state::known_projects::{self, KnownProject};
use hoist_plan::hazard::Hazard;

/// What a command takes from `sops` and from the commands of secrets. Each includes the one before.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Needs {
    /// No program may run.
    Nothing,
    /// Variables, only if the project does not load or cannot be found without them.
    Place,
    /// Variables, also if they are in the names of images.
    Images,
    /// All variables, and the secrets of builds.
    Builds,
    Everything,
}

/// Loads the project and shows its warnings.
///
/// # Errors
///
/// There is no Compose file, a file is unreadable, or the loader finds errors.
pub fn load(settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    let loaded = load_all(&[], Stages::default(), Needs::Place, settings, output)?;
    Ok(Arc::new(loaded.project))
}

/// Loads the whole project, with the profiles of these services, for a command that creates no
/// replicas.
pub fn load_with(services: &[String], settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    without_replicas(services, Needs::Place, settings, output)
}

/// Like [`load_with`], for a command that needs the names of images.
pub fn load_with_images(services: &[String], settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    without_replicas(services, Needs::Images, settings, output)
}

fn without_replicas(
    services: &[String],
    needs: Needs,
    settings: &Settings,
    output: &Output,
) -> Result<Arc<Project>, CliError> {
    let stages = Stages {
        env_files_required: false,
        container_names: false,
        ..Stages::default()
    };
    let loaded = load_all(services, stages, needs, settings, output)?;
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
    let loaded = load_all(services, Stages::default(), Needs::Everything, settings, output)?;
    checked(loaded, Needs::Everything, settings, output).map(Arc::new)
}

/// Like [`load_to_deploy_with`], for a command that gives replicas the definitions of the files. The project has
/// its commit.
///
/// # Errors
///
/// As for [`load_to_deploy`]; on a pool also unset variables, except for a viewer, who is not meant to have them.
pub fn load_to_release(services: &[String], settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    let mut loaded = load_silently(services, Stages::default(), Needs::Everything, settings, output)?;
    if !loaded.project.hosts.is_empty() && !settings.is_viewer {
        loaded.refused.extend(unset::as_errors(&mut loaded.warnings));
    }
    diagnostics::report(output, &loaded.warnings);
    let mut project = checked(loaded, Needs::Everything, settings, output)?;
    project.commit = Commit::of(&project.directory);
    Ok(Arc::new(project))
}

/// Like [`load_to_deploy_with`], without the secrets that only replicas get.
pub fn load_to_build(services: &[String], settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    let loaded = load_all(services, Stages::default(), Needs::Builds, settings, output)?;
    checked(loaded, Needs::Builds, settings, output).map(Arc::new)
}

/// Like [`load_or_recall`]. One engine does not store secrets, so those of the present file are fetched.
pub fn load_to_roll_back(settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    let project = load_or_recall(settings, output)?;
    let mut objects = project.secrets.values().chain(project.configs.values());
    match project.hosts.is_empty() && objects.any(|own| is_withheld(&own.source)) {
        true => without_replicas(&[], Needs::Everything, settings, output),
        false => Ok(project),
    }
}

fn checked(mut loaded: Loaded, needs: Needs, settings: &Settings, output: &Output) -> Result<Project, CliError> {
    check_no_environment(&loaded.project, settings, output)?;
    let data = (loaded.project.environment.preview.as_ref()).and_then(|preview| preview.data.as_deref());
    if let Some(name) = data.filter(|_| needs == Needs::Everything) {
        match data_source::load(name, &loaded.project, settings, output) {
            Ok(source) => loaded.project.data_source = Some(Arc::new(source)),
            Err(CliError::Compose(errors)) => loaded.refused.extend(errors),
            Err(error) => return Err(error),
        }
    }
    if loaded.refused.is_empty() {
        return Ok(loaded.project);
    }
    // One refusal then lists all that the files need.
    loaded.refused.extend(first_hazards(&loaded.project));
    Err(CliError::Compose(loaded.refused))
}

/// Returns the hazards of the first deployment of a project, as errors of its files.
pub(crate) fn first_hazards(project: &Project) -> Vec<Diagnostic> {
    let as_error = |hazard: Hazard| {
        Diagnostic::error(&hazard.harm, project.places.nearest(&hazard.path).cloned()).hint(hazard.hint())
    };
    let hazards = file_hazards::of_first_deployment(project);
    hazards.into_iter().map(as_error).collect()
}

/// `-p shop-staging` would give that environment the files of production, and a new pool.
fn check_no_environment(project: &Project, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let is_named_like_one = project
        .environment
        .known
        .iter()
        .any(|name| project.name.ends_with(&format!("-{name}")));
    if project.environment.name.is_none()
        && is_named_like_one
        && let Some(known) = known_projects::recall(&settings.state, &project.name)
        && let Some(name) = &recalled(&project.name, known, settings, output)?.environment.name
    {
        return Err(CliError::Usage {
            message: format!("project `{}` is an environment", project.name),
            hint: Some(format!("use `--env {name}` in place of its name")),
        });
    }
    Ok(())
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
    let given = settings.project_name.as_deref().map(|name| settings.with_env(name));
    let given = given.as_deref().filter(|_| settings.files.is_empty());
    let known = given.and_then(|name| Some((name, known_projects::recall(&settings.state, name)?)));
    match known {
        Some((name, known)) => recalled(name, known, settings, output),
        None => match (load_with(&[], settings, output), given) {
            (Err(CliError::NoFile { .. }), Some(name)) => by_name(name, settings, output),
            (Err(CliError::NoFile { .. }), None) if let Some(name) = viewed_project(settings) => {
                by_name(name, settings, output)
            }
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
    let given = settings
        .project_name
        .as_deref()
        .filter(|name| !name.is_empty() && settings.files.is_empty());
    let Some(name) = &given.map(|name| settings.with_env(name)) else {
        let loaded = load_with(services, settings, output);
        if let Err(CliError::NoFile { .. }) = loaded
            && let Some(name) = discovery::own_variables(settings).get("COMPOSE_PROJECT_NAME")
            && !name.is_empty()
        {
            let name = &settings.with_env(name);
            return Ok(match known_projects::recall(&settings.state, name) {
                Some(known) => (recalled(name, known, settings, output)?, true),
                None => (by_name(name, settings, output)?, true),
            });
        }
        if let (Err(CliError::NoFile { .. }), Some(name)) = (&loaded, viewed_project(settings)) {
            return Ok((by_name(name, settings, output)?, true));
        }
        return Ok((loaded?, false));
    };
    let known = known_projects::recall(&settings.state, name);
    let known = known.map(|known| recalled(name, known, settings, output)).transpose()?;
    let project = match (load_with(services, settings, output), known) {
        (Ok(found), Some(known)) if found.hosts.is_empty() && !known.hosts.is_empty() => known,
        // Without `--env`, the files would give it another pool.
        (_, Some(known)) if known.environment.name.is_some() && settings.env.is_none() => known,
        (Err(_), Some(known)) => known,
        (Err(CliError::NoFile { .. }), None) => by_name(name, settings, output)?,
        (outcome, _) => outcome?,
    };
    Ok((project, true))
}

/// Returns the only project that a viewer sees.
fn viewed_project(settings: &Settings) -> Option<&str> {
    settings.viewed.as_ref()?.project.as_deref()
}

/// Returns a project of which only the name is known. It is on a viewer's pool, or else on the engine of the current
/// Docker context.
pub(crate) fn by_name(name: &str, settings: &Settings, output: &Output) -> Result<Arc<Project>, CliError> {
    let directory = settings.environment.directory.clone();
    let compose = (settings.viewed.as_ref()).map_or_else(|| format!("name: {name:?}\n"), |pool| pool.file_of(name));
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
    texts::announce(&loaded.project, output);
    Ok(Arc::new(loaded.project))
}

/// A dry run without a terminal may be that of a pull request, whose files anybody can write.
fn may_fetch(settings: &Settings, output: &Output) -> bool {
    !settings.dry_run || !settings.is_viewer && output.can_ask()
}

fn load_all(
    services: &[String],
    stages: Stages,
    needs: Needs,
    settings: &Settings,
    output: &Output,
) -> Result<Loaded, CliError> {
    let loaded = load_silently(services, stages, needs, settings, output)?;
    diagnostics::report(output, &loaded.warnings);
    Ok(loaded)
}

/// Leaves it to the caller to show the warnings of the loader.
fn load_silently(
    services: &[String],
    stages: Stages,
    needs: Needs,
    settings: &Settings,
    output: &Output,
) -> Result<Loaded, CliError> {
    let stages = Stages {
        unused_left_out: !settings.all_resources,
        unnamed_left_out: false,
        all_attributes_listed: false,
        env_files_required: stages.env_files_required && !settings.is_viewer,
        ..stages
    };
    let needs = if may_fetch(settings, output) {
        needs
    } else {
        Needs::Nothing
    };
    let decrypting = || EnvFiles::decrypting(&settings.environment);
    let reader = if needs >= Needs::Builds {
        decrypting()
    } else {
        EnvFiles::default()
    };
    let texts = ProjectTexts::read(reader, settings, output)?;
    let loaded = texts.load(services, stages);
    let lacks_values = match &loaded {
        Ok(loaded) => has_sealed_names(&loaded.project, needs),
        Err(CliError::Compose(errors)) => errors.iter().any(|own| texts.is_about_sealed(own)),
        Err(_) => false,
    };
    let mut loaded = match (lacks_values, needs) {
        (true, Needs::Place | Needs::Images) => {
            ProjectTexts::read(decrypting(), settings, output)?.load(services, stages)?
        }
        (true, Needs::Nothing) if loaded.is_ok() => {
            let message =
                "the hosts or names of the project are encrypted, and a plan without a terminal decrypts nothing";
            return Err(CliError::Secret {
                message: message.to_owned(),
                hint: EnvFiles::KEEP_PLAIN,
            });
        }
        _ => loaded?,
    };
    if needs != Needs::Place {
        loaded.project.environment.known = texts.environments();
        texts.add_private_files(&mut loaded.project);
    }
    if matches!(needs, Needs::Nothing | Needs::Builds | Needs::Everything) {
        texts.warn_of_other_values(&loaded.project);
    }
    if needs == Needs::Nothing {
        loaded.project.encrypted.assumed = Some([].into());
    } else if needs >= Needs::Builds && loaded.refused.is_empty() {
        let values = fetch::secrets(&mut loaded.project, needs == Needs::Everything, &settings.environment)?;
        let parts = SecretValues::of(&values).into_parts();
        output.hide(
            parts
                .iter()
                .filter(|part| texts.is_private(part) && !loaded.project.name.contains(*part)),
        );
    }
    // Labels name the files for commands that run in other folders.
    for file in loaded.project.files.iter_mut().filter(|file| !is_stdin(file)) {
        let absolute = settings.environment.directory.join(&*file);
        *file = hoist_compose::normal_path(&absolute.display().to_string()).into();
    }
    Ok(loaded)
}

/// Returns whether a command would act on hosts or objects whose names are only placeholders.
fn has_sealed_names(project: &Project, needs: Needs) -> bool {
    let images = project
        .services
        .values()
        .filter_map(|own| own.image.as_ref())
        .filter(|_| needs == Needs::Images);
    let names = project
        .volumes
        .values()
        .map(|own| &own.name)
        .chain(project.networks.values().map(|own| &own.name));
    !project.encrypted.sealed_files.is_empty()
        && names
            .chain(images)
            .chain([&project.hosts_part])
            .any(|text| text.contains(Encrypted::PLACEHOLDER))
}
