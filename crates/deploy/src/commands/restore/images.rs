//! Loads each saved image on one host. The deployment copies it from there to the hosts that need it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::Restoring;
use super::data::upload;
use crate::commands::save_file::file::BackupReader;
use crate::commands::save_file::inventory::SavedImage;
use crate::error::BackupError;
use crate::error::DeployError;
use crate::event::ImageProgress;
use crate::state::revisions::Revisions;
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, ImageName};
use hoist_plan::resources::{images, own_names, platforms};

/// Time limit for the answer of a registry.
const REGISTRY_LIMIT: Duration = Duration::from_secs(20);

impl Restoring<'_> {
    /// Returns the references that change, by the saved ones.
    ///
    /// A loaded image has no registry digest. So a digest stays only while its registry has it, and
    /// the id takes its place otherwise.
    pub(super) async fn load_images(
        &self,
        nodes: &[ObservedNode],
        reader: &mut BackupReader,
    ) -> Result<BTreeMap<String, String>, DeployError> {
        let mut saved: Vec<&SavedImage> = self.inventory.images.iter().collect();
        saved.sort_by_key(|image| image.stream);
        let references = saved.iter().flat_map(|image| &image.references);
        let in_registry = join_all(references.map(|name| self.if_in_registry(name))).await;
        let mut changed = BTreeMap::new();
        for image in saved {
            let needed = image.references.iter();
            let needed: Vec<&String> = needed.filter(|name| !in_registry.contains(&Some(name))).collect();
            if needed.is_empty() {
                continue;
            }
            let fitting = nodes.iter().filter(|node| platforms::of_node(node) == image.platform);
            let mut engines = fitting.filter_map(|node| self.pool.engines.hosts.get(node.host_name()));
            let what = format!("image {}", images::short_id(&image.id));
            let Some(engine) = engines.next() else {
                self.warn(format!(
                    "{what} is not restored: no host has its platform {}",
                    image.platform
                ));
                continue;
            };
            let loading = self.load(engine, image, reader);
            let id = self.operator.unless_interrupted(&what, loading).await??;
            for reference in needed {
                let name = ImageName::parse(reference);
                if own_names::is_own(reference) {
                    engine.tag(&id, &name).await?;
                    continue;
                }
                if name.has_digest() {
                    self.warn(format!(
                        "the registry does not supply `{name}`; services run the saved image by its id"
                    ));
                }
                changed.insert(reference.clone(), id.clone());
            }
        }
        Ok(changed)
    }

    async fn if_in_registry<'n>(&self, reference: &'n String) -> Option<&'n String> {
        let name = Some(ImageName::parse(reference)).filter(ImageName::has_digest)?;
        let credentials = self.operator.credentials.for_image(&name).await;
        let answer = tokio::time::timeout(REGISTRY_LIMIT, self.manager.registry_digest(&name, &credentials));
        matches!(answer.await, Ok(Ok(_))).then_some(reference)
    }

    /// Returns the id on this engine, which differs with another image store.
    async fn load(
        &self,
        engine: &Engine,
        image: &SavedImage,
        reader: &mut BackupReader,
    ) -> Result<String, DeployError> {
        if engine.image(&image.id).await?.is_some() {
            return Ok(image.id.clone());
        }
        let (name, host) = (images::short_id(&image.id), engine.name.clone());
        let report = |progress| self.operator.events.image(&name, progress);
        let progress = |bytes| {
            let host = host.clone();
            report(ImageProgress::Sending { host, bytes });
        };
        let (sender, archive) = upload();
        let sending = reader.send(image.stream, vec![sender], progress);
        let (sent, loaded) = tokio::join!(sending, engine.load_archive(archive));
        sent?;
        let loaded = loaded?;
        let id = loaded.lines().find_map(|line| line.strip_prefix("Loaded image ID: "));
        let id = id.ok_or_else(|| BackupError::Differs {
            what: format!("image {name}"),
            host: host.clone(),
        })?;
        report(ImageProgress::Provided { host });
        Ok(id.trim().to_owned())
    }

    /// Gives the images of the last revision their names from the Compose file, on the hosts where
    /// these names are free. The next `up` searches for them.
    pub(super) async fn name_images(&self, project: &Project) -> Result<(), DeployError> {
        let last = (Revisions::of(&project.name, self.operator, &self.pool.engines).all())
            .await?
            .pop();
        for (service, applied) in last.map(|last| last.applied.services).unwrap_or_default() {
            let (Some(service), Some(exact)) = (project.services.get(&service), applied.image) else {
                continue;
            };
            let name = images::name(project, service);
            if name.is_id() || name.has_digest() || !images::is_in_no_registry(&ImageName::parse(&exact)) {
                continue;
            }
            for engine in self.pool.engines.hosts.values() {
                if engine.image(&exact).await?.is_some() && engine.image(name.as_str()).await?.is_none() {
                    engine.tag(&exact, &name).await?;
                }
            }
        }
        Ok(())
    }
}
