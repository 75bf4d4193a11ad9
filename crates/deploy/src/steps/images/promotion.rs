//! Copies the images of another environment from its hosts to those of a project.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{join_all, try_join_all};

use crate::builders::platform_of;
use crate::error::{DeployError, StepError};
use crate::lock::held::Held;
use crate::step_context::StepContext;
use hoist_engine::error::Logged;
use hoist_engine::{Engine, Engines, ImageName};
use hoist_plan::resources::{images, own_names};

/// The images to deploy, by their name in the file that gets them.
#[derive(Default)]
pub struct Promotion(pub(crate) BTreeMap<ImageName, PromotedImage>);

pub(crate) struct PromotedImage {
    /// What the other environment runs.
    pub exact: ImageName,
    /// The service that messages name.
    pub service: String,
    /// A host that has the image, and its id there, by platform. Empty: the project runs it already.
    pub sources: BTreeMap<String, (Engine, String)>,
}

/// Returns [`PromotedImage::sources`] among the hosts that answer.
pub(crate) async fn sources(engines: &Engines, exact: &ImageName) -> BTreeMap<String, (Engine, String)> {
    let found = engines.hosts.values().map(async |host| {
        let id = host.image(exact.as_str()).await.logged()??.id;
        Some((platform_of(host).await.logged()?, (host.clone(), id)))
    });
    join_all(found).await.into_iter().flatten().collect()
}

impl Promotion {
    pub(crate) fn as_at_source(&self) -> BTreeMap<ImageName, ImageName> {
        self.0
            .iter()
            .map(|(name, own)| (name.clone(), own.exact.clone()))
            .collect()
    }

    /// Returns what the project's hosts know each image by. A dry run has no lock, and copies nothing.
    pub(crate) async fn bring(
        &self,
        context: &StepContext,
        held: Option<&Held>,
    ) -> Result<BTreeMap<ImageName, ImageName>, DeployError> {
        // The next `up` serves a host that is down now.
        let asked = context
            .engines
            .hosts
            .values()
            .map(async |host| Some((platform_of(host).await.logged()?, host)));
        let hosts = Vec::from_iter(join_all(asked).await.into_iter().flatten());
        let mut all = self.as_at_source();
        for (name, own) in self.0.iter().filter(|(_, own)| !own.sources.is_empty()) {
            let fitting = Vec::from_iter(
                hosts
                    .iter()
                    .filter(|(platform, _)| own.sources.contains_key(platform))
                    .cloned(),
            );
            if fitting.len() < hosts.len() && !images::is_in_no_registry(&own.exact) {
                // The digest also stands for the builds of other platforms.
                continue;
            }
            if let Some((platform, _)) = hosts.first().filter(|_| fitting.is_empty()) {
                return Err(DeployError::Image {
                    image: name.to_string(),
                    reason: format!("the other environment does not have it for {platform}"),
                    hint: "give both environments hosts of the same platform",
                });
            }
            let exact = own.bring(context, name, &fitting, held).await;
            all.insert(name.clone(), exact.map_err(|error| error.of_service(&own.service))?);
        }
        Ok(all)
    }
}

impl PromotedImage {
    /// Returns the id, or a name if platforms or image stores give the image several.
    async fn bring(
        &self,
        context: &StepContext,
        name: &ImageName,
        hosts: &[(String, &Engine)],
        held: Option<&Held>,
    ) -> Result<ImageName, StepError> {
        // With a name of this project, the image stays when the other environment removes its own.
        let alias = own_names::of_builds(&context.project.name, name, &[self.exact.as_str()]);
        let mut ids = BTreeSet::new();
        for (platform, (source, id)) in &self.sources {
            let (image, mut lacking) = (ImageName::parse(id), Vec::new());
            for (_, host) in hosts.iter().filter(|(own, _)| own == platform) {
                match host.image(alias.as_str()).await? {
                    Some(found) => drop(ids.insert(found.id)),
                    None => lacking.push(*host),
                }
            }
            if held.is_none() || lacking.is_empty() {
                ids.extend((!lacking.is_empty() || hosts.is_empty()).then(|| id.clone()));
                continue;
            }
            let names = Vec::from_iter(lacking.iter().map(|host| host.name.clone()));
            Box::pin(super::send(context, source, &image, id, &names)).await?;
            let arrived = context.references.lock().get(&image).cloned().unwrap_or(image);
            try_join_all(lacking.iter().map(|host| host.tag(arrived.as_str(), &alias))).await?;
            let found = try_join_all(lacking.iter().map(|host| host.image(alias.as_str()))).await?;
            ids.extend(found.into_iter().flatten().map(|own| own.id));
        }
        Ok(ids
            .first()
            .filter(|_| ids.len() == 1)
            .map_or(alias, |id| ImageName::parse(id)))
    }
}
