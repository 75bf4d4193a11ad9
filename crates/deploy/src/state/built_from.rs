//! Remembers on this machine what each image was built from. A label would change the image's id.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::json_file;
use crate::operator::Operator;
use hoist_compose::model::Build;
use hoist_engine::error::Logged;
use hoist_engine::{Fingerprint, ImageName};
use hoist_plan::digest;

/// The last build of an image. A record that cannot be read counts as none.
#[derive(Serialize, Deserialize)]
struct Record {
    id: String,
    inputs: Fingerprint,
}

fn path(operator: &Operator, image: &ImageName) -> PathBuf {
    let name = digest::of(&image.as_str());
    operator.state.join("builds-1").join(format!("{}.json", &name[..32]))
}

/// Begins to read the inputs of a build, while the build runs.
pub(crate) fn read_inputs(build: &Build) -> tokio::task::JoinHandle<Option<Fingerprint>> {
    let build = build.clone();
    tokio::task::spawn_blocking(move || Fingerprint::of(&build))
}

pub(crate) fn store(operator: &Operator, image: &ImageName, id: String, inputs: Fingerprint) {
    if let Err(error) = json_file::write(&path(operator, image), &Record { id, inputs }) {
        tracing::debug!(%error, "later changes of the build context stay unnoticed");
    }
}

/// Returns whether this machine has started the build with this id.
pub(crate) fn is_own(operator: &Operator, image: &ImageName, id: &str) -> bool {
    json_file::read::<Record>(&path(operator, image)).is_some_and(|record| record.id == id)
}

/// Returns whether this machine has built `other` after `image`.
pub(crate) fn precedes(operator: &Operator, image: &ImageName, other: &ImageName) -> bool {
    let time = |name| std::fs::metadata(path(operator, name)).and_then(|file| file.modified());
    matches!((time(image), time(other)), (Ok(first), Ok(second)) if first < second)
}

/// Remembers that the hosts have needed an image for another platform than that of this machine.
pub(crate) fn mark_foreign(operator: &Operator, image: &ImageName) {
    if let Err(error) = json_file::write(&path(operator, image).with_extension("foreign"), &()) {
        let message =
            format!("`hoist build` will not know that the hosts need `{image}` for another platform: {error}");
        operator.events.warn(message);
    }
}

pub(crate) fn was_foreign(operator: &Operator, image: &ImageName) -> bool {
    path(operator, image).with_extension("foreign").exists()
}

/// Returns whether the image with this id has the present inputs of a build. `None` if Hoist has not
/// built it on this machine.
pub(crate) async fn is_current(operator: &Operator, image: &ImageName, id: &str, build: &Build) -> Option<bool> {
    let record = json_file::read::<Record>(&path(operator, image)).filter(|record| record.id == id)?;
    let build = build.clone();
    tokio::task::spawn_blocking(move || record.inputs.matches(&build))
        .await
        .logged()?
}

#[cfg(test)]
mod tests {
    #[test]
    fn record_of_format_1_is_read() {
        let sample = r#"{"id":"sha256:1","inputs":{"quick":"2","exact":"3"}}"#;
        assert_eq!(serde_json::from_str::<super::Record>(sample).unwrap().id, "sha256:1");
    }
}
