//! Finds out whether an image of the operator's engine came from a registry.
//!
//! The classic image store reports a digest only for images that were pulled or pushed. The
//! containerd image store, which Docker Desktop uses, reports one for every image: its id. Hoist
//! then asks the registry for this digest once, and keeps the answer in the state directory.

use std::collections::BTreeMap;
use std::path::Path;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use crate::operator::Operator;
use crate::state::json_file;
use hoist_compose::Project;
use hoist_compose::model::{PullPolicy, Service};
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedImage;
use hoist_engine::{Engine, EngineError, Engines, ImageName, Logins, Observation, labels};
use hoist_plan::resources::images;

/// What a registry has answered for one name of an image.
#[derive(Serialize, Deserialize)]
struct Answer {
    id: String,
    in_registry: bool,
}

/// Returns whether no registry has this image of the operator's engine.
///
/// Without a clear answer of the registry, the image counts as local unless something shows that it
/// was pulled, so that an outage does not change the image of a service. With `pull_policy: never`,
/// the registry is not asked, and only a service that runs the registry's image keeps that.
pub(crate) async fn is_local(
    operator: &Operator,
    project: &Project,
    engines: &Engines,
    builder: &Engine,
    image: &ImageName,
    found: &ObservedImage,
) -> bool {
    if image.is_id() || !has_own_digest(image, found) {
        return found.digest.is_none();
    }
    let never_pulls =
        |service: &Service| service.pull_policy == Some(PullPolicy::Never) && images::name(project, service) == *image;
    if !project.services.values().any(never_pulls) {
        if let Some(in_registry) = ask_registry(&operator.state, &operator.credentials, builder, image, found).await {
            return !in_registry;
        }
        if !matches!(builder.has_pulled(image).await, Ok(None | Some(false))) {
            return false;
        }
    }
    runs_by_digest(project, engines, image).await.logged() == Some(false)
}

/// Returns whether a Swarm service of the project has this image from its registry.
async fn runs_by_digest(project: &Project, engines: &Engines, image: &ImageName) -> Result<bool, EngineError> {
    let Some(manager) = &engines.manager else {
        return Ok(false);
    };
    let services = manager
        .services(&[&format!("{}={}", labels::PROJECT, project.name)])
        .await?;
    let mut references = services
        .iter()
        .filter_map(|own| images::running_reference(Some(own), image));
    Ok(references.any(|reference| reference.has_digest()))
}

/// Removes the digests that the containerd store has made up for the images of containers. A revision
/// would name such a digest, and a rollback would try to pull it.
async fn observe_containers(project: &Project, engines: &Engines, observed: &mut Observation) {
    let containers = &observed.containers;
    let all = observed.images.iter_mut().flat_map(|(host, images)| {
        let is_used = move |found: &ObservedImage| {
            containers
                .iter()
                .any(|own| own.host == *host && own.image_id == found.id)
        };
        let unclear = images
            .iter_mut()
            .filter(move |(image, found)| has_own_digest(image, found) && is_used(found));
        unclear.map(move |(image, found)| (host, image, found))
    });
    join_all(all.map(|(host, image, found)| async move {
        let builds = |service: &Service| service.build.is_some() && images::name(project, service) == *image;
        let has_pulled = match engines.hosts.get(host) {
            Some(engine) => engine.has_pulled(image).await.logged().flatten(),
            None => None,
        };
        if !has_pulled.unwrap_or(!project.services.values().any(builds)) {
            found.digest = None;
        }
    }))
    .await;
}

/// Returns whether the digest of an image is its id, which says nothing about a registry.
fn has_own_digest(image: &ImageName, found: &ObservedImage) -> bool {
    !image.has_digest() && found.digest.as_ref().is_some_and(|digest| digest.ends_with(&found.id))
}

/// Removes the digests of images that no registry has.
pub(crate) async fn observe(
    operator: &Operator,
    project: &Project,
    engines: &Engines,
    builder: Option<&Engine>,
    observed: &mut Observation,
) {
    observe_containers(project, engines, observed).await;
    let Some(builder) = builder.filter(|_| !project.hosts.is_empty()) else {
        return;
    };
    let Some(of_builder) = observed.images.get_mut(&builder.name) else {
        return;
    };
    let without_build = project.services.values().filter(|service| service.build.is_none());
    let names: Vec<ImageName> = without_build.map(|service| images::name(project, service)).collect();
    let used = of_builder.iter_mut().filter(|(image, _)| names.contains(image));
    join_all(used.map(|(image, found)| async move {
        if is_local(operator, project, engines, builder, image, found).await {
            found.digest = None;
        }
    }))
    .await;
}

/// Returns whether the registry has an image; `None` if it gives no clear answer.
async fn ask_registry(
    state: &Path,
    logins: &Logins,
    builder: &Engine,
    image: &ImageName,
    found: &ObservedImage,
) -> Option<bool> {
    let path = state.join("image-origins.json");
    let read = || json_file::read::<BTreeMap<String, Answer>>(&path).unwrap_or_default();
    if let Some(answer) = read().get(image.as_str()).filter(|answer| answer.id == found.id) {
        return Some(answer.in_registry);
    }
    let credentials = logins.for_image(image).await;
    let in_registry = match builder.registry_has(&image.with_digest(&found.id), &credentials).await {
        Ok(in_registry) => in_registry,
        Err(error) => {
            tracing::debug!(%image, %error, "the registry does not say whether it has the image");
            return None;
        }
    };
    let (mut answers, id) = (read(), found.id.clone());
    answers.insert(image.to_string(), Answer { id, in_registry });
    if let Err(error) = json_file::write(&path, &answers) {
        tracing::debug!(%error, "the next command asks the registry again");
    }
    Some(in_registry)
}

#[cfg(test)]
mod tests {
    use hoist_simulated_engine::{Refusal, Simulation};

    use super::*;

    /// Returns the answer and the number of calls, in two commands.
    async fn asked(refusal: Option<u16>) -> [(Option<bool>, usize); 2] {
        let simulation = Simulation::one_engine("desk").await;
        if let Some(status) = refusal {
            let message = "refused".to_owned();
            let answer = Err(Refusal { status, message });
            simulation.change(|state| state.answer_instead("desk", "GET /distribution/*/json", usize::MAX, answer));
        }
        let id = format!("sha256:{}", "1".repeat(64));
        let digest = Some(format!("app@{id}"));
        let found = ObservedImage { id, digest };
        let state = tempfile::tempdir().unwrap();
        let logins = Logins::new(state.path().join("config.json"), None, |problem| panic!("{problem}"));
        let (engine, image) = (&simulation.engines().hosts["desk"], ImageName::parse("app"));
        let command = async || {
            let in_registry = ask_registry(state.path(), &logins, engine, &image, &found).await;
            (in_registry, simulation.take_calls().len())
        };
        [command().await, command().await]
    }

    #[tokio::test]
    async fn registry_is_asked_once() {
        assert_eq!(asked(None).await, [(Some(true), 1), (Some(true), 0)]);
        assert_eq!(asked(Some(404)).await, [(Some(false), 1), (Some(false), 0)]);
        assert_eq!(asked(Some(403)).await, [(Some(false), 1), (Some(false), 0)]);
    }

    #[tokio::test]
    async fn outage_of_a_registry_is_not_remembered() {
        let [first, second] = asked(Some(500)).await;
        assert!(first.0.is_none() && second.0.is_none() && second.1 > 0);
    }
}
