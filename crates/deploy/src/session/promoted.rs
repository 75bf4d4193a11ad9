//! Keeps the images that `hoist promote` has deployed, until a command asks for a build or a pull.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;

use super::Session;
use crate::operator::Operator;
use crate::pool::{self, PoolSurvey};
use crate::state::revisions::Revisions;
use hoist_compose::model::PullPolicy;
use hoist_compose::{Project, Service};
use hoist_engine::error::Logged;
use hoist_engine::{EngineError, ImageName, Observation};
use hoist_plan::operations::revision::{Applied, Revision};
use hoist_plan::resources::images;
use hoist_plan::{Intent, Note};

/// See [`Observation::promoted`].
pub(crate) type Promoted = BTreeMap<ImageName, ImageName>;

/// Returns the promoted images of the last revision that a command keeps.
fn kept(last: &Revision, project: &Project, intent: Option<&Intent>) -> Promoted {
    let mut all = Promoted::from_iter(
        last.promoted
            .iter()
            .map(|(name, exact)| (ImageName::parse(name), ImageName::parse(exact))),
    );
    let Some(intent) = intent.filter(|_| !all.is_empty()) else {
        return all;
    };
    let options = intent.images();
    for service in project.services.values().filter(|own| intent.involves(project, own)) {
        let is_renewed = match images::source(project, service).build.is_some() && !options.no_build {
            true => options.build || options.policy == Some(PullPolicy::Build),
            false => options.pull,
        };
        if is_renewed {
            all.remove(&images::name(project, service));
        }
    }
    all.retain(|_, _| intent.exact_images().is_none());
    all
}

/// Returns them before there is an observation. Without an answer, the command only builds or pulls in vain.
pub(crate) async fn before_builds(
    project: &Project,
    operator: &Operator,
    survey: Option<&PoolSurvey>,
    intent: &Intent,
) -> Promoted {
    let is_early = |own: &&Service| own.build.is_some() || own.pull_policy.is_some() || own.glance_image().is_some();
    let found = async {
        project.services.values().find(is_early)?;
        let engines = match survey {
            Some(survey) => survey.engines.manager.as_ref().map(|_| survey.engines.clone())?,
            None => pool::without_hosts(operator.local_engine().ok()?).engines,
        };
        let last = Revisions::of(&project.name, operator, &engines)
            .all()
            .await
            .logged()?
            .pop()?;
        Some(kept(&last, project, Some(intent)))
    };
    found.await.unwrap_or_default()
}

impl Session {
    /// Returns a note if the last revision cannot be read, which alone knows the promoted images.
    pub(crate) async fn unknown_origins(&self, observed: &Observation) -> Option<Note> {
        let error = self.revisions().last(observed).await.err()?;
        Some(Note::of(format!(
            "{error}; so the images of the file replace any promoted ones"
        )))
    }

    /// Adds the promoted images to an observation, with the hosts that have them.
    pub(super) async fn observe_promoted(
        &self,
        last: Option<&Revision>,
        observed: &mut Observation,
    ) -> Result<(), EngineError> {
        if let Some(last) = last {
            observed.promoted = kept(last, &self.project, self.intent.as_ref());
        }
        observed.promoted.extend(self.promotion.clone().unwrap_or_default());
        let exact = observed.promoted.values().cloned().collect();
        self.observe_exact(exact, observed).await
    }

    /// Adds to an observation which hosts have these images.
    pub(super) async fn observe_exact(
        &self,
        exact: Vec<ImageName>,
        observed: &mut Observation,
    ) -> Result<(), EngineError> {
        let mut hosts = Vec::from_iter(self.pool.engines.hosts.values());
        hosts.retain(|host| !exact.is_empty() && observed.images.contains_key(&host.name));
        for (host, found) in hosts
            .iter()
            .zip(try_join_all(hosts.iter().map(|host| host.images(&exact))).await?)
        {
            observed.images.entry(host.name.clone()).or_default().extend(found);
        }
        Ok(())
    }

    /// Returns [`Revision::promoted`] if the command takes its images from the file, and `None` for a rollback.
    pub(super) fn promoted_now(&self, observed: &Observation) -> Option<BTreeMap<String, String>> {
        self.intent
            .as_ref()
            .filter(|own| own.exact_images().is_none() && own.one_off().is_none())?;
        let mut all = observed.promoted.clone();
        // Services of other profiles may still have their images.
        if self.project.disabled.is_empty() {
            let names = images::names(&self.project);
            all.retain(|name, _| names.contains(name));
        }
        Some(
            all.iter()
                .map(|(name, exact)| (name.to_string(), exact.to_string()))
                .collect(),
        )
    }
}

/// Returns the promoted images of the newest revision that has run the same images, or else of the last one.
pub(super) fn as_before(applied: &Applied, kept: &[Revision]) -> BTreeMap<String, String> {
    let images = |own: &Applied| Vec::from_iter(own.services.values().map(|service| service.image.clone()));
    let same = kept.iter().rfind(|own| images(&own.applied) == images(applied));
    same.or(kept.last()).map(|own| own.promoted.clone()).unwrap_or_default()
}
