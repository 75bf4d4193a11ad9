//! Loads the environment whose backups fill another one. Of its secrets, only those of `x-backup` are fetched.

use super::{ProjectTexts, may_fetch, texts};
use crate::cli::error::CliError;
use crate::cli::fetch::{self, EnvFiles};
use crate::cli::settings::Settings;
use crate::ui::output::Output;
use hoist_base::difference::confidential::SecretValues;
use hoist_compose::jobs::BACKUP;
use hoist_compose::model::{Encrypted, FileSource};
use hoist_compose::{Diagnostic, Project, Stages};

/// `production` stands for the project itself, unless it is an environment with files.
pub fn load(name: &str, target: &Project, settings: &Settings, output: &Output) -> Result<Project, CliError> {
    let is_itself = name.is_empty() || name == "production" && target.environment.known.iter().all(|own| own != name);
    let mut settings = settings.clone();
    // Nothing is deployed there, so its warnings and the access to its pool do not matter.
    (settings.env, settings.strict) = ((!is_itself).then(|| name.to_owned()), false);
    settings.pipeline_pools.clear();
    let stages = Stages {
        env_files_required: false,
        environment_resolution: false,
        container_names: false,
        unused_left_out: true,
        only_reads_backups: target.environment.preview.is_some(),
        ..Stages::default()
    };
    let read = |reader| {
        Ok::<_, CliError>(
            ProjectTexts::read(reader, &settings, output)?
                .load(&[], stages)?
                .project,
        )
    };
    let mut source = match read(EnvFiles::default()) {
        Ok(source) if !is_sealed(&source) => source,
        _ if may_fetch(&settings, output) => read(EnvFiles::decrypting(&settings.environment))?,
        other => other?,
    };
    texts::announce(target, output);
    if source.name == target.name || !source.services.contains_key(BACKUP) {
        let problem = if source.name == target.name {
            "is the one to fill"
        } else {
            "has no `x-backup` on a pool"
        };
        return Err(CliError::Usage {
            message: format!("no data can come from `{name}`: project `{}` {problem}", source.name),
            hint: Some("name another environment that has backups".to_owned()),
        });
    }
    check_only_reads(name, &source, target)?;
    if may_fetch(&settings, output) {
        let mut job = source.clone();
        job.services.retain(|name, _| name == BACKUP);
        job.notify = Default::default();
        let values = fetch::secrets(&mut job, true, &settings.environment)?;
        output.hide(&SecretValues::of(&values).into_parts());
        source.secrets = job.secrets;
    }
    Ok(source)
}

/// The branch of a preview is root on the host that restores, and so gets the credentials of the repository.
fn check_only_reads(name: &str, source: &Project, target: &Project) -> Result<(), CliError> {
    let is_guarded = (target.environment.preview.as_ref()).is_some_and(|preview| !preview.may_share_backups);
    if !is_guarded || source.places.has("x-backup.read_only") {
        return Ok(());
    }
    let message =
        format!("a preview would get the credentials with which its branch can delete the backups of `{name}`");
    let hint = "name a secret with credentials that only read, as in `read_only: {environment: SECRET}` of this \
        `x-backup`; to accept that, add `share_backups: true` to `x-preview`";
    let place = source.places.nearest("x-backup").cloned();
    Err(CliError::Compose(vec![Diagnostic::error(message, place).hint(hint)]))
}

/// Returns whether the job of the backups needs a variable that is encrypted.
fn is_sealed(project: &Project) -> bool {
    let Some(job) = project.services.get(BACKUP) else {
        return false;
    };
    let secrets = job
        .secrets
        .iter()
        .filter_map(|own| match &project.secrets.get(&own.source)?.source {
            FileSource::Environment { value, .. } => Some(value.as_deref().unwrap_or(Encrypted::PLACEHOLDER)),
            FileSource::File(path) => path.to_str(),
            _ => None,
        });
    let mut values = secrets.chain(job.environment.values().flatten().map(String::as_str));
    values.any(|value| value.contains(Encrypted::PLACEHOLDER))
}
