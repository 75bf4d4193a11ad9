//! Saves the images of all revisions, each once, from the hosts that have them.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::StreamExt;

use super::{Saving, not_read};
use crate::commands::save_file::inventory::SavedImage;
use crate::error::DeployError;
use crate::event::ImageProgress;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, ImageName};
use hoist_plan::resources::{images, platforms};

impl Saving<'_> {
    pub(super) async fn save_images(&mut self) -> Result<(), DeployError> {
        let projects = self.inventory.projects.iter();
        let revisions = projects.flat_map(|project| project.revisions.iter().chain([&project.current]));
        let services = revisions.flat_map(|revision| revision.applied.services.values());
        let mut missing: BTreeSet<String> = services.filter_map(|service| service.image.clone()).collect();
        let references: Vec<ImageName> = missing.iter().map(|name| ImageName::parse(name)).collect();
        let mut found: BTreeMap<String, (&Engine, SavedImage)> = BTreeMap::new();
        // Hosts with another image store know the same image by another id.
        let mut seen = BTreeSet::new();
        for engine in self.engines.hosts.values() {
            let node = ObservedNode::of_host(self.nodes, &engine.name);
            let platform = node.map(platforms::of_node).unwrap_or_default();
            for (reference, image) in engine.images(&references).await? {
                missing.remove(reference.as_str());
                if seen.insert((reference.clone(), platform.clone())) {
                    let new = SavedImage {
                        id: image.id.clone(),
                        platform: platform.clone(),
                        ..SavedImage::default()
                    };
                    let (_, saved) = found.entry(image.id).or_insert((engine, new));
                    saved.references.insert(reference.to_string());
                }
            }
        }
        for reference in missing {
            self.leave_out(format!("image `{reference}`: no host has it"));
        }
        for (engine, mut image) in found.into_values() {
            let (operator, what) = (self.operator, format!("image {}", images::short_id(&image.id)));
            let saving = operator.unless_interrupted(&what, self.save_image(engine, &image.id, &what));
            image.stream = saving.await??;
            self.inventory.images.push(image);
        }
        Ok(())
    }

    async fn save_image(&mut self, engine: &Engine, id: &str, what: &str) -> Result<usize, DeployError> {
        let mut archive = engine.export_archive(id);
        while let Some(chunk) = archive.next().await {
            self.writer
                .write(&chunk.map_err(|error| not_read(what, &error))?)
                .await?;
        }
        let progress = ImageProgress::Provided {
            host: "backup".to_owned(),
        };
        self.operator.events.image(images::short_id(id), progress);
        Ok(self.writer.end_stream().await?)
    }
}
