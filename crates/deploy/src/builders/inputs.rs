//! Collects what the build of a service needs from the project and from this machine.

use crate::event::{Events, ImageProgress};
use crate::state::contents::content_of;
use hoist_compose::model::{Build, NamedContext};
use hoist_compose::{Project, Service};
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::{BuildEnvironment, BuildEvent, BuildInputs, EngineError, ImageName, Logins, private_copies};

/// Returns `build` of a service with its platform, and with images in place of other services.
pub(crate) fn settings(project: &Project, service: &Service) -> Option<Build> {
    let mut build = service.build.clone()?;
    if let (true, Some(platform)) = (build.platforms.is_empty(), &service.platform) {
        build.platforms.push(platform.clone());
    }
    for context in build.additional_contexts.values_mut() {
        if let NamedContext::Service(name) = context
            && let Some(other) = project.services.get(name.as_str())
        {
            *context = NamedContext::Image(other.image_name(&project.name));
        }
    }
    Some(build)
}

/// Reads the secrets of a build and the logins of the Docker client.
pub(crate) async fn read(
    project: &Project,
    image: &ImageName,
    build: &Build,
    logins: &Logins,
    environment: &BuildEnvironment,
) -> Result<BuildInputs, EngineError> {
    if !project.hosts.is_empty() {
        refuse_private_copies(project, image, build)?;
    }
    let secrets = build.secrets.iter().map(|(id, key)| {
        let reason = match project.secrets.get(key).map(|secret| content_of("secret", key, secret)) {
            Some(Ok(Some(content))) => return Ok((id.clone(), content)),
            Some(Err(error)) => cause_chain(&error),
            Some(Ok(None)) | None => format!("the content of the secret `{key}` is not on this machine"),
        };
        Err(EngineError::BuildRefused {
            image: image.to_string(),
            reason,
            hint: "give each secret of `build.secrets` a readable `file`, or an `environment` variable that is set",
        })
    });
    Ok(BuildInputs {
        secrets: secrets.collect::<Result<_, _>>()?,
        environment: environment.clone(),
        directory: project.directory.clone(),
        credentials: logins.for_build().await,
    })
}

/// `up` has refused this as a hazard before. Other commands find it only when they build.
fn refuse_private_copies(project: &Project, image: &ImageName, build: &Build) -> Result<(), EngineError> {
    // The build itself fails for a file that cannot be read.
    let copies = private_copies(build, &project.private_files)
        .logged()
        .unwrap_or_default();
    let names: Vec<String> = copies.values().flatten().map(|name| format!("`{name}`")).collect();
    if names.is_empty() {
        return Ok(());
    }
    Err(EngineError::BuildRefused {
        image: image.to_string(),
        reason: format!("it would copy {}", names.join(", ")),
        hint: "add each as a line to `.dockerignore`, after a `!` if the image needs it",
    })
}

/// Returns a function that emits the messages of a build as events.
pub(crate) fn reporter(events: &Events, image: &ImageName) -> impl Fn(BuildEvent) + Sync {
    move |message| match message {
        BuildEvent::Line(line) => events.image(image, ImageProgress::Output { line }),
        BuildEvent::Warning(message) => events.warn(message),
    }
}
