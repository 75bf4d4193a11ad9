//! Records which images a command has brought to the hosts, unless `x-pool.prune` is `false`.
//!
//! The record is a further name of the image on its host (`own_names::mark`). It therefore needs no
//! storage, disappears with the image, and tells when the image arrived.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use crate::operator::Operator;
use hoist_compose::Project;
use hoist_compose::model::PullPolicy;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::image_list::ListedImage;
use hoist_engine::{Engine, EngineError, Engines, ImageName, labels};
use hoist_plan::Intent;
use hoist_plan::resources::{images, own_names};

/// Time limit for the images of a host.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// The images of each host that answered before a command.
pub(crate) struct ImagesBefore(BTreeMap<String, Vec<ListedImage>>);

/// Returns whether images can reach the hosts before there is a plan: by a build, a pull policy or from Glance.
pub(crate) fn may_arrive_early(project: &Project, intent: &Intent) -> bool {
    project.services.values().any(|service| {
        let policy = intent.images().policy_of(service);
        let pulls = matches!(policy, PullPolicy::Always | PullPolicy::Refresh(_));
        pulls || service.build.is_some() || service.glance_image().is_some()
    })
}

impl ImagesBefore {
    /// Lists the images of the hosts. Makes no call if `x-pool.prune` is `false`.
    pub(crate) async fn list(project: &Project, engines: &Engines) -> Self {
        let is_on = project.pool.prune.is_some() && engines.manager.is_some();
        let lists = engines.hosts.iter().filter(|_| is_on).map(async |(host, engine)| {
            Some((
                host.clone(),
                engine.with_timeout(ANSWER_LIMIT).all_images().await.logged()?,
            ))
        });
        ImagesBefore(join_all(lists).await.into_iter().flatten().collect())
    }

    /// Returns the engines whose hosts have answered.
    pub(crate) fn answering(&self, engines: &Engines) -> Engines {
        let mut engines = engines.clone();
        engines.hosts.retain(|host, _| self.0.contains_key(host));
        engines
    }

    /// Marks the images of the project that have arrived since. A failure is only a warning,
    /// because an image without a mark merely stays.
    pub(crate) async fn mark_new(&self, project: &Project, operator: &Operator, engines: &Engines) {
        let Some(manager) = engines.manager.as_ref().filter(|_| !self.0.is_empty()) else {
            return;
        };
        let marking = async {
            let services = manager
                .services(&[&format!("{}={}", labels::PROJECT, project.name)])
                .await?;
            let mut names = images::names(project);
            // Swarm pulls by digest, so these images have no tag.
            names.extend(services.iter().filter_map(images::image_of));
            names.retain(|name| !name.is_id() && !own_names::is_own(name.as_str()));
            let hosts = self
                .0
                .iter()
                .filter_map(|(host, before)| Some((engines.hosts.get(host)?, before)));
            let marked = hosts.map(|(engine, before)| mark_on(engine, before, &project.name, &names));
            join_all(marked).await.into_iter().collect::<Result<(), EngineError>>()
        };
        if let Some(Err(error)) = operator.interrupt.run_until_cancelled(marking).await {
            operator.events.warn_with(
                format!(
                    "new images cannot be marked for `x-pool.prune`: {}",
                    cause_chain(&error)
                ),
                "remove them with `hoist image rm` when they are no longer needed",
            );
        }
    }
}

async fn mark_on(
    engine: &Engine,
    before: &[ListedImage],
    project: &str,
    names: &[ImageName],
) -> Result<(), EngineError> {
    let engine = engine.with_timeout(ANSWER_LIMIT);
    for (name, found) in engine.images(names).await? {
        let is_brought = before.iter().find(|image| image.id == found.id).is_none_or(|image| {
            // An image of an earlier command has come again, under another name.
            let listed = name.reference();
            let is_new_name = !image.tags.contains(&listed) && !image.digests.contains(&listed);
            is_new_name && image.tags.iter().any(|tag| own_names::is_own(tag))
        });
        if is_brought {
            engine
                .tag(&found.id, &own_names::mark(project, &name, &found.id))
                .await?;
        }
    }
    Ok(())
}

/// Removes an image that has only marks left, unless a container uses it.
pub(crate) async fn remove_if_only_marked(engine: &Engine, id: &str) -> Result<(), EngineError> {
    let tags = match engine.inspect_image(id).await {
        Err(error) if error.is_not_found() => return Ok(()),
        found => found?.repo_tags.unwrap_or_default(),
    };
    let is_mark = |tag: &String| own_names::is_mark(tag, id);
    for tag in tags.iter().filter(|_| tags.iter().all(is_mark)) {
        match engine.remove_image(tag, false).await {
            Err(error) if error.is_conflict() => break,
            other => other?,
        }
    }
    Ok(())
}
