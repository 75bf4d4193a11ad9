//! Removes the labels that containers inherited from their images.
//!
//! Engines merge an image's labels into those of its containers, and list them together. Hoist
//! identifies containers by their labels when it removes, replaces and connects them. An image
//! could therefore claim to be part of a project, a local host or a task of a cluster. To prevent
//! this, inherited labels with Docker's and Hoist's own prefixes are dropped before any other code
//! reads them.

use std::collections::{BTreeMap, HashMap};

use serde_json::{Value, json};

use super::containers::observed_container;
use super::services::listing;
use crate::error::EngineError;
use crate::state::labels;
use crate::state::observation::ObservedContainer;
use crate::transport::connection::Engine;

impl Engine {
    /// Drops the inherited labels of containers, and then the containers that no longer have all
    /// `wanted` labels (each `key` or `key=value`).
    ///
    /// # Errors
    ///
    /// The engine does not respond, or refuses a call.
    pub(super) async fn without_inherited_labels(
        &self,
        mut containers: Vec<ObservedContainer>,
        wanted: &[&str],
    ) -> Result<Vec<ObservedContainer>, EngineError> {
        let images = self.image_configs(&containers).await?;
        for container in &mut containers {
            let image = images.get(&container.image_id);
            if let Some(inherited) = image.and_then(|image| image.labels.as_ref()) {
                drop_inherited(&mut container.labels, inherited);
            }
        }
        containers.retain(|found| wanted.iter().all(|condition| holds(&found.labels, condition)));
        Ok(containers)
    }

    /// Returns the engine's list of containers as it is, but without inherited labels.
    pub(crate) async fn whole_containers(&self, wanted: (&str, &[&str])) -> Result<Vec<Value>, EngineError> {
        let (action, target) = (
            "list containers",
            listing("/containers/json", &[wanted]).with("all", "1"),
        );
        let mut all: Vec<Value> = self.get_json(action, target).await?;
        let observed = |whole: &Value| {
            let known = json!({"ImageID": whole["ImageID"], "Labels": whole["Labels"]});
            observed_container(&self.name, serde_json::from_value(known).unwrap_or_default())
        };
        let found = self.without_inherited_labels(all.iter().map(observed).collect(), &[]);
        let found = found.await?;
        for (whole, own) in all.iter_mut().zip(found) {
            whole["Labels"] = json!(own.labels);
        }
        Ok(all)
    }
}

fn drop_inherited(own: &mut BTreeMap<String, String>, image: &HashMap<String, String>) {
    let inherited = |key: &str, value: &String| image.get(key) == Some(value);
    // Compose adds project and service labels to images that it builds, and `docker commit` copies
    // all labels. Containers of Compose, Hoist and Swarm have at least one label that their image
    // cannot have: it names that image or the task.
    let is_of_project = [labels::IMAGE, labels::CONFIG_HASH, labels::TASK]
        .into_iter()
        .any(|key| own.get(key).is_some_and(|value| !inherited(key, value)));
    own.retain(|key, value| {
        let decides = labels::is_reserved(key);
        let always_set = is_of_project && key.starts_with("com.docker.compose.");
        !decides || always_set || key == labels::HOST_IMAGE_BASE || !inherited(key, value)
    });
}

pub(crate) fn holds(own: &BTreeMap<String, String>, condition: &str) -> bool {
    match condition.split_once('=') {
        Some((key, value)) => own.get(key).is_some_and(|found| found == value),
        None => own.contains_key(condition),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn left(own: &[(&str, &str)], image: &[(&str, &str)]) -> Vec<String> {
        let pairs = |all: &[(&str, &str)]| -> Vec<(String, String)> {
            let pair = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
            all.iter().map(pair).collect()
        };
        // Like the engine: the container's own value takes precedence.
        let mut merged: BTreeMap<String, String> = pairs(image).into_iter().collect();
        merged.extend(pairs(own));
        drop_inherited(&mut merged, &pairs(image).into_iter().collect());
        merged
            .into_iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect()
    }

    const PROJECT: (&str, &str) = (labels::PROJECT, "shop");

    #[test]
    fn docker_and_hoist_labels_of_the_image_are_dropped() {
        let image = [
            PROJECT,
            (labels::CONFIG_HASH, "1"),
            (labels::IMAGE, "sha256:0"),
            (labels::TASK, "t"),
            (labels::POOL, "dev"),
            (labels::REPLACES, "db"),
            ("maintainer", "ann"),
        ];
        assert_eq!(left(&[("tier", "front")], &image), ["maintainer=ann", "tier=front"]);
    }

    #[test]
    fn replica_keeps_only_its_own_docker_and_hoist_labels() {
        let own = [PROJECT, (labels::IMAGE, "sha256:1")];
        let image = [
            PROJECT,
            (labels::IMAGE, "sha256:0"),
            (labels::TASK, "t"),
            (labels::ANSWERS_FOR, "db"),
        ];
        let expected = [
            format!("{}=sha256:1", labels::IMAGE),
            format!("{}=shop", labels::PROJECT),
        ];
        assert_eq!(left(&own, &image), expected);
    }

    #[test]
    fn local_host_keeps_the_label_of_its_base_image() {
        let left = left(&[(labels::POOL, "dev")], &[(labels::HOST_IMAGE_BASE, "debian:12")]);
        assert_eq!(left, ["dev.hoist.base=debian:12", "dev.hoist.pool=dev"]);
    }
}
