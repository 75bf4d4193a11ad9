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
use hoist_engine::observation::ObservedImage;
use hoist_engine::{Engine, ImageName, Logins, Observation};
use hoist_plan::resources::images;

/// What a registry has answered for one name of an image.
#[derive(Serialize, Deserialize)]
struct Answer {
    id: String,
    in_registry: bool,
}

/// Returns whether no registry has this image of the operator's engine. Returns false if the
/// registry gives no clear answer, so that its outage does not change the image of a service.
pub(crate) async fn is_local(operator: &Operator, builder: &Engine, image: &ImageName, found: &ObservedImage) -> bool {
    is_in_no_registry(&operator.state, &operator.credentials, builder, image, found).await
}

/// Removes the digests of the operator's images that no registry has.
pub(crate) async fn observe(
    operator: &Operator,
    project: &Project,
    builder: Option<&Engine>,
    observed: &mut Observation,
) {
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
        if is_local(operator, builder, image, found).await {
            found.digest = None;
        }
    }))
    .await;
}

async fn is_in_no_registry(
    state: &Path,
    logins: &Logins,
    builder: &Engine,
    image: &ImageName,
    found: &ObservedImage,
) -> bool {
    let Some(digest) = &found.digest else { return true };
    if !digest.ends_with(&found.id) || image.is_id() || image.has_digest() {
        return false;
    }
    let path = state.join("image-origins.json");
    let read = || json_file::read::<BTreeMap<String, Answer>>(&path).unwrap_or_default();
    if let Some(answer) = read().get(image.as_str()).filter(|answer| answer.id == found.id) {
        return !answer.in_registry;
    }
    let credentials = logins.for_image(image).await;
    let in_registry = match builder.registry_has(&image.with_digest(&found.id), &credentials).await {
        Ok(in_registry) => in_registry,
        Err(error) => {
            tracing::debug!(%image, %error, "assuming that the image came from its registry");
            return false;
        }
    };
    let (mut answers, id) = (read(), found.id.clone());
    answers.insert(image.to_string(), Answer { id, in_registry });
    if let Err(error) = json_file::write(&path, &answers) {
        tracing::debug!(%error, "the next command asks the registry again");
    }
    !in_registry
}

#[cfg(test)]
mod tests {
    use hoist_simulated_engine::{Refusal, Simulation};

    use super::*;

    /// Returns whether the image counts as local, and the number of calls, in two commands.
    async fn judged(name: &str, digest: Option<char>, refusal: Option<u16>) -> [(bool, usize); 2] {
        let simulation = Simulation::one_engine("desk").await;
        if let Some(status) = refusal {
            let message = "refused".to_owned();
            let answer = Err(Refusal { status, message });
            simulation.change(|state| state.answer_instead("desk", "GET /distribution/*/json", usize::MAX, answer));
        }
        let id = |digit: char| format!("sha256:{}", digit.to_string().repeat(64));
        let found = ObservedImage {
            id: id('1'),
            digest: digest.map(|digit| format!("{name}@{}", id(digit))),
        };
        let state = tempfile::tempdir().unwrap();
        let logins = Logins::new(state.path().join("config.json"), None, |problem| panic!("{problem}"));
        let (engine, image) = (&simulation.engines().hosts["desk"], ImageName::parse(name));
        let command = async || {
            let is_local = is_in_no_registry(state.path(), &logins, engine, &image, &found).await;
            (is_local, simulation.take_calls().len())
        };
        [command().await, command().await]
    }

    #[tokio::test]
    async fn classic_image_store_needs_no_registry() {
        assert_eq!(judged("app", None, None).await, [(true, 0); 2]);
        assert_eq!(judged("app", Some('2'), None).await, [(false, 0); 2]);
    }

    #[tokio::test]
    async fn registry_is_asked_once_if_the_digest_is_the_id() {
        assert_eq!(judged("app", Some('1'), None).await, [(false, 1), (false, 0)]);
        assert_eq!(judged("app", Some('1'), Some(404)).await, [(true, 1), (true, 0)]);
        assert_eq!(judged("app", Some('1'), Some(403)).await, [(true, 1), (true, 0)]);
    }

    #[tokio::test]
    async fn outage_of_a_registry_makes_no_image_local() {
        let [first, second] = judged("app", Some('1'), Some(500)).await;
        assert!(!first.0 && !second.0 && second.1 > 0);
    }
}
