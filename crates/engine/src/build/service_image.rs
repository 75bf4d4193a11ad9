//! Builds the image of a service with the builder that can do what its `build` asks for.

use std::collections::BTreeMap;
use std::path::PathBuf;

use hoist_compose::model::{Build, NamedContext};

use super::buildkit::{Control, Job};
use super::choice::{self, Choice, Generation};
use super::named_contexts;
use crate::client_config::credentials::Credentials;
use crate::error::EngineError;
use crate::transport::connection::Engine;

/// The variables of the environment that affect builds.
#[derive(Debug, Clone, Default)]
pub struct BuildEnvironment {
    /// Whether `DOCKER_BUILDKIT` turns BuildKit off.
    pub classic: bool,
    /// The value of `SSH_AUTH_SOCK`.
    pub ssh_agent: Option<PathBuf>,
}

/// What a build gets from this machine, apart from its contexts.
#[derive(Clone, Default)]
pub struct BuildInputs {
    /// The variables that affect the build.
    pub environment: BuildEnvironment,
    /// Logins for base images and caches.
    pub credentials: Credentials,
    /// The contents of `build.secrets`, by their id in the Dockerfile.
    pub secrets: BTreeMap<String, Vec<u8>>,
    /// The base of relative paths in caches and in `oci-layout://`.
    pub directory: PathBuf,
}

/// A message of a running build.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BuildEvent {
    /// A line of the builder's output.
    Line(String),
    /// The build differs from what was asked for.
    Warning(String),
}

pub(super) type Report<'a> = &'a (dyn Fn(BuildEvent) + Sync);

impl Engine {
    /// Builds an image, tags it with `image` and `build.tags`, and returns its id. Uses BuildKit if
    /// possible. The caller has replaced the services in `additional_contexts` with their images.
    /// Dropping the future cancels the build.
    ///
    /// # Errors
    ///
    /// [`EngineError::Build`] with the last lines of the failed step;
    /// [`EngineError::BuildRefused`] if the engine or this machine lacks what the build needs;
    /// [`EngineError::BuildContext`] if a context cannot be read.
    pub async fn build_service_image(
        &self,
        image: &str,
        build: &Build,
        inputs: &BuildInputs,
        report: impl Fn(BuildEvent) + Sync,
    ) -> Result<String, EngineError> {
        let (control, generation) = match inputs.environment.classic {
            true => (None, Generation::TurnedOff),
            false => self.connect_buildkit().await?,
        };
        let choice = choice::choose(self, image, build, generation, &report).await?;
        let job = Job {
            engine: self,
            image,
            build: &choice.build,
            inputs,
            named_contexts: choice.named_contexts,
            report: &report,
        };
        let control = control.as_ref().filter(|_| choice.buildkit);
        let mut temporary = Vec::new();
        let built = async {
            let build = with_context_images(job, control, &choice, &mut temporary).await?;
            run(Job { build: &build, ..job }, control).await
        };
        let built = built.await;
        for name in temporary {
            // The name is the same in each build, so the next one removes what is left.
            let _left = self.remove_image(&name, false).await;
        }
        built
    }

    /// Runs the build checks of BuildKit on the Dockerfile, and builds nothing.
    ///
    /// # Errors
    ///
    /// [`EngineError::Build`] if a check fails; [`EngineError::BuildRefused`] if the engine has no
    /// build checks.
    pub async fn check_build(
        &self,
        image: &str,
        build: &Build,
        inputs: &BuildInputs,
        report: impl Fn(BuildEvent) + Sync,
    ) -> Result<(), EngineError> {
        let (Some(control), Generation::WithChecks | Generation::WithHttp2) = self.connect_buildkit().await? else {
            let (need, hint) = (
                "`--check` needs Docker Engine 27 or later",
                "check the Dockerfile on a newer engine",
            );
            return Err(choice::refusal(self, image, need, hint).await);
        };
        let job = Job {
            engine: self,
            image,
            build,
            inputs,
            named_contexts: true,
            report: &report,
        };
        job.check(&control).await
    }
}

async fn run(job: Job<'_>, control: Option<&Control>) -> Result<String, EngineError> {
    match control {
        Some(control) => job.build(control).await,
        None => {
            let line = |line: &str| (job.report)(BuildEvent::Line(line.to_owned()));
            let credentials = &job.inputs.credentials;
            job.engine.build(job.image, job.build, credentials, line).await
        }
    }
}

/// Copies each context that the builder cannot read into an image, and returns the build with these
/// images. Adds their names to `temporary`.
async fn with_context_images(
    job: Job<'_>,
    control: Option<&Control>,
    choice: &Choice,
    temporary: &mut Vec<String>,
) -> Result<Build, EngineError> {
    let mut build = choice.build.clone();
    for (name, context) in &mut build.additional_contexts {
        let Some(source) = named_contexts::to_copy(context, choice.named_contexts) else {
            continue;
        };
        let image = named_contexts::image_name(job.image, name);
        let copy = Build {
            context: source.to_owned(),
            dockerfile_inline: Some("FROM scratch\nCOPY . /\n".to_owned()),
            platforms: job.build.platforms.clone(),
            ssh: job.build.ssh.clone(),
            ..Build::default()
        };
        let copying = Job {
            image: &image,
            build: &copy,
            ..job
        };
        run(copying, control).await.map_err(|error| match error {
            EngineError::Build { reason, output, .. } => EngineError::Build {
                image: job.image.to_owned(),
                reason: format!("additional context `{name}`: {reason}"),
                output,
            },
            other => other,
        })?;
        temporary.push(image.clone());
        *context = NamedContext::Image(image);
    }
    Ok(build)
}
