//! Finds the hooks of a container in the service definition that it was created from.
//!
//! That definition comes from the project's revisions, or else from the current Compose file. Hooks
//! are never read from labels: a container inherits the labels of its image, so any image could run
//! commands.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use tokio::sync::OnceCell;

use crate::error::DeployError;
use crate::event::Events;
use crate::state::revisions::{self, Revisions};
use hoist_compose::Project;
use hoist_compose::model::{Hook, Service};
use hoist_engine::error::cause_chain;
use hoist_engine::labels;
use hoist_plan::operations::revision::Revision;

/// The current and former definitions of a project's services.
pub(crate) struct Definitions {
    project: Arc<Project>,
    revisions: Revisions,
    events: Events,
    /// The revisions, the newest first. Read when the first container starts or stops.
    kept: OnceCell<Vec<StoredRevision>>,
}

struct StoredRevision {
    revision: Revision,
    project: OnceLock<Option<Project>>,
}

impl Definitions {
    pub(crate) fn new(project: Arc<Project>, revisions: Revisions, events: Events) -> Self {
        Definitions {
            project,
            revisions,
            events,
            kept: OnceCell::new(),
        }
    }

    /// Returns the hooks of a container with these labels. Uses the newest revision in which its
    /// service has the same definition.
    ///
    /// If there is none, uses the current Compose file, as `docker compose` does. This happens if
    /// the first `up` was interrupted or `docker compose` created the container.
    pub(crate) async fn hooks(
        &self,
        container: &HashMap<String, String>,
        which: fn(&Service) -> &Vec<Hook>,
    ) -> Vec<Hook> {
        let Some(name) = container.get(labels::SERVICE) else {
            return Vec::new();
        };
        let hash = labels::digest(|label| container.get(label));
        let same = |kept: &&StoredRevision| {
            let then = kept.revision.applied.services.get(name);
            hash.is_some() && then.is_some_and(|then| then.hash.as_ref() == hash)
        };
        let kept = self.kept.get_or_init(|| self.read()).await;
        let former = kept.iter().find(same).and_then(|kept| self.load(kept));
        let service = former.unwrap_or(&self.project).services.get(name);
        service.map(|service| which(service).clone()).unwrap_or_default()
    }

    async fn read(&self) -> Vec<StoredRevision> {
        let found = self.revisions.all().await.unwrap_or_else(|error| {
            self.warn(&error);
            Vec::new()
        });
        let kept = found.into_iter().rev().map(|revision| StoredRevision {
            revision,
            project: OnceLock::new(),
        });
        kept.collect()
    }

    fn load<'a>(&self, kept: &'a StoredRevision) -> Option<&'a Project> {
        let loaded = kept
            .project
            .get_or_init(|| match revisions::load(&self.project, &kept.revision) {
                Ok(project) => Some(project),
                Err(error) => {
                    self.warn(&error);
                    None
                }
            });
        loaded.as_ref()
    }

    fn warn(&self, error: &DeployError) {
        self.events.warn(format!(
            "using `post_start` and `pre_stop` of the current file, because the revisions cannot be read: {}",
            cause_chain(error)
        ));
    }
}
