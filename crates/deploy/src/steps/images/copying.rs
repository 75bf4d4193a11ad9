//! Copies an image to hosts as part of a step, with reports of progress.
//!
//! The caller must not cancel a copy: it ends by itself on an interrupt, after it has removed its relay.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;

use super::aliases::name_for_copy;
use crate::error::StepError;
use crate::event::ImageProgress;
use crate::step_context::StepContext;
use hoist_engine::transfer::transfer_with;
use hoist_engine::{Engine, ImageName};

/// The id of an image on each target.
type Arrived = BTreeMap<String, String>;

/// The way of one image from an engine to hosts.
pub(super) struct Copying<'a> {
    pub context: &'a StepContext,
    pub source: &'a Engine,
    pub targets: &'a [Engine],
    /// The name that the image has on the source and in the reports, and gets on the targets.
    pub name: &'a ImageName,
}

impl Copying<'_> {
    /// Copies the image that has the name now.
    pub(super) async fn named(&self) -> Result<Arrived, StepError> {
        self.send(self.name).await
    }

    /// Copies the build `id`. Another build on the source can take its name at any moment, so that the
    /// targets get the wrong image. The right one then follows by its id.
    pub(super) async fn build(&self, id: &str, alias: &ImageName) -> Result<Arrived, StepError> {
        let by_name = self.send_to_any_store(self.name, alias).await;
        if self.name.is_id() || self.targets.is_empty() {
            return by_name;
        }
        match self.source.image(self.name.as_str()).await {
            Ok(Some(named)) if named.id == id => return by_name,
            Ok(_) => {}
            Err(error) => return by_name.and(Err(error.into())),
        }
        let arrived = self.send_to_any_store(&ImageName::parse(id), alias).await?;
        let tags = (self.targets.iter()).filter_map(|host| Some(host.tag(arrived.get(&host.name)?, self.name)));
        try_join_all(tags).await?;
        Ok(arrived)
    }

    async fn send_to_any_store(&self, image: &ImageName, alias: &ImageName) -> Result<Arrived, StepError> {
        let name = name_for_copy(self.source, self.targets, image, alias).await?;
        self.send(&name).await
    }

    async fn send(&self, image: &ImageName) -> Result<Arrived, StepError> {
        let report_progress = |host: &str, bytes| {
            let host = host.to_owned();
            (self.context.events).image(self.name, ImageProgress::Sending { host, bytes });
        };
        let options = self.context.transfer_options();
        let sent = transfer_with(self.source, self.targets, image, &options, report_progress).await?;
        self.context.check_interrupt()?;
        sent.into_iter().map(|(host, outcome)| Ok((host, outcome?))).collect()
    }
}
