//! Decides which replicas are replaced or restarted although their definition is unchanged, and
//! writes the labels by which a later run decides the same.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::PlanBuilder;
use crate::containers::shared_host;
use crate::resources::project_files;
use crate::{Intent, replacement};
use hoist_compose::model::Service;
use hoist_engine::labels;
use hoist_engine::observation::ObservedContainer;

impl PlanBuilder<'_> {
    /// Records that the plan replaces or restarts running replicas of a service.
    pub(crate) fn mark_replaced(&mut self, service: &Service) {
        self.replaced.insert(service.name.clone());
    }

    pub(crate) fn is_replaced(&self, service: &str) -> bool {
        self.replaced.contains(service)
    }

    /// Returns why the replicas of a service are to be replaced even if their definition is
    /// unchanged.
    ///
    /// Either the operator asks for it, or a dependency with `restart: true` was replaced, by this
    /// plan or by an earlier run that was interrupted. `running`: the labels of the running
    /// service.
    pub(crate) fn why_force_replace(&self, service: &str, running: &BTreeMap<String, String>) -> Option<String> {
        if let Some(because) = self.why_stopped(service) {
            return Some(because.to_owned());
        }
        if self.intent.replaces_all(service) {
            return Some("requested".to_owned());
        }
        if self.intent.reload(service).is_some() {
            return Some("a mounted file went back".to_owned());
        }
        let service = self.project.services.get(service)?;
        let partner = shared_host::partners(service).find(|partner| shared_host::gets_new_container(self, partner));
        if let Some(partner) = partner {
            return Some(format!("shares namespaces or volumes with `{partner}`"));
        }
        if self
            .single_files(service)
            .is_some_and(|now| running.get(labels::MOUNTED_FILES) != Some(&now))
        {
            return Some("a mounted file changed".to_owned());
        }
        if self.restarts_in_place(service) {
            return None;
        }
        let before = running.get(labels::RESTARTS_WITH);
        let before = before.map(|before| before.split(',').collect::<BTreeSet<_>>());
        let with = restarts_with(service).find(|name| {
            let now = self.definitions.get(*name).map(|digest| format!("{name}={digest}"));
            let other = before
                .as_ref()
                .zip(now)
                .is_some_and(|(before, now)| !before.contains(now.as_str()));
            self.replaced.contains(*name) || (other && !self.intent.keeps_definitions())
        })?;
        Some(format!("restarts with `{with}`"))
    }

    /// Returns whether `depends_on.*.restart` restarts the existing containers, as in Docker
    /// Compose, instead of replacing them. Rolling updates and rollbacks need new containers.
    fn restarts_in_place(&self, service: &Service) -> bool {
        !self.target().is_cluster() && service.deploy.update.is_none() && self.intent.in_service().is_none()
    }

    /// Returns why a container must restart: a dependency was replaced after its start, in this
    /// plan or by a run that was interrupted.
    pub(crate) fn why_restart(&self, service: &Service, container: &ObservedContainer) -> Option<String> {
        let started = container.definition.as_ref().and_then(|definition| definition.started);
        let is_newer = |other: &ObservedContainer| {
            other.labels.contains_key(labels::REPLACED_CONTAINER)
                && started.is_some_and(|started| started < other.created)
        };
        let with = restarts_with(service)
            .filter(|_| self.restarts_in_place(service))
            .find(|name| {
                let mut all = self.situation.observed.containers.iter();
                let missed = all.any(|other| other.service() == *name && is_newer(other));
                self.replaced.contains(*name) || (missed && !self.intent.keeps_definitions())
            })?;
        Some(format!("restarts with `{with}`"))
    }

    fn single_files(&self, service: &Service) -> Option<String> {
        project_files::single_files(self.project, service, self.situation.observed)
            .filter(|_| !self.intent.keeps_definitions())
    }

    /// Returns the label with the definitions of the dependencies that a service restarts with:
    /// from this plan, or else as on the running service.
    fn restarts_with(&self, service: &Service, running: Option<&BTreeMap<String, String>>) -> Option<(String, String)> {
        let planned: Option<Vec<String>> = restarts_with(service)
            .map(|name| Some(format!("{name}={}", self.definitions.get(name)?)))
            .collect();
        let value = match planned.filter(|planned| !planned.is_empty() && !self.intent.keeps_definitions()) {
            Some(planned) => planned.join(","),
            None => running?.get(labels::RESTARTS_WITH)?.clone(),
        };
        Some((labels::RESTARTS_WITH.to_owned(), value))
    }

    /// Records the digest of a service's planned definition for dependents that restart with it.
    pub(crate) fn define(&mut self, service: &Service, planned: Option<&HashMap<String, String>>) {
        let digest = planned.and_then(|planned| labels::digest(|label| planned.get(label)));
        if let Some(digest) = digest.filter(|_| !self.intent.keeps_definitions()) {
            self.definitions.insert(service.name.clone(), digest.clone());
        }
    }

    /// Returns labels that do not come from the Compose file: those of a service that replaced
    /// another, and the label of [`Self::restarts_with`].
    pub(crate) fn standing(
        &self,
        service: &Service,
        running: Option<&BTreeMap<String, String>>,
    ) -> BTreeMap<String, String> {
        let mut all = match self.intent {
            Intent::Replace { replacement, .. } if replacement.new == service.name => replacement.labels(),
            _ => running.map(replacement::kept_labels).unwrap_or_default(),
        };
        all.extend(self.restarts_with(service, running));
        let files = match self.intent.reload(&service.name) {
            Some(former) => former.clone(),
            None => (self.single_files(service)).or_else(|| running?.get(labels::MOUNTED_FILES).cloned()),
        };
        all.extend(files.map(|digest| (labels::MOUNTED_FILES.to_owned(), digest)));
        all
    }
}

/// Returns the dependencies that a service restarts with (`depends_on.*.restart`).
fn restarts_with(service: &Service) -> impl Iterator<Item = &String> {
    let restarting = service.depends_on.iter().filter(|(_, dependency)| dependency.restart);
    restarting.map(|(name, _)| name)
}
