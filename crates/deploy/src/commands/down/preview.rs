//! Removes what `down --volumes` leaves of any other project: files on the hosts, built images, and the record.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::try_join_all;

use super::Down;
use super::images::CONTAINERS_REMOVED;
use crate::error::DeployError;
use crate::pipeline::Planned;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::session::Session;
use crate::steps::images::pruning::NeededImages;
use hoist_compose::Project;
use hoist_engine::error::unless_missing;
use hoist_engine::{Engine, EngineError, ImageName, Observation, retry};
use hoist_plan::Plan;
use hoist_plan::resources::{own_names, project_files};

/// Plans nothing unless the project has the record of an expired preview. The record is read under the lock, so no
/// `up` can have renewed it.
pub(super) struct IfExpired<'a>(Down<'a>, AtomicBool);

impl<'a> IfExpired<'a> {
    pub(super) fn new(down: Down<'a>) -> Self {
        IfExpired(down, AtomicBool::new(false))
    }

    pub(super) fn has_begun(&self) -> bool {
        self.1.load(Ordering::Relaxed)
    }
}

impl Planner for IfExpired<'_> {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        self.0.describe(project)
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        let record = observed.unattended.preview(&session.project.name);
        if record.is_some_and(|own| own.has_expired(observed.unattended.now)) {
            self.1.store(true, Ordering::Relaxed);
            return self.0.plan(session, observed);
        }
        Box::pin(async { Ok(Planned::new(Plan::default(), ()).into()) })
    }
}

fn answering<'a>(session: &'a Session, observed: &'a Observation) -> impl Iterator<Item = &'a Engine> {
    session
        .pool
        .engines
        .hosts
        .values()
        .filter(|own| observed.images.contains_key(&own.name))
}

/// Deletes the copies of the project's files, also those that containers have written to.
pub(super) async fn remove_files(session: &Session, observed: &Observation) -> Result<(), EngineError> {
    let folder = &project_files::host_folder(&session.project.name);
    let delete = async |engine: &Engine| {
        if engine.has_path(folder).await? {
            engine.delete_path(folder).await
        } else {
            Ok(())
        }
    };
    try_join_all(answering(session, observed).map(delete)).await.map(drop)
}

/// Removes the images, and last the record. Returns the number of changes.
pub(super) async fn forget(session: &Session, observed: &Observation) -> Result<usize, DeployError> {
    let needed = &NeededImages::read(&session.project, &session.operator, &session.pool.engines).await?;
    try_join_all(answering(session, observed).map(|engine| remove_images(session, engine, needed))).await?;
    session
        .step_context()
        .manager()?
        .remove_preview(&session.project.name)
        .await?;
    Ok(1)
}

/// Removes the builds of all pushes unless they were promoted, and the preview's names of other images.
async fn remove_images(session: &Session, engine: &Engine, needed: &NeededImages) -> Result<(), EngineError> {
    let project = &session.project.name;
    let (all, kept) = tokio::try_join!(engine.all_images(), needed.named_on(engine))?;
    for image in &all {
        let is_needed = kept.contains(&image.id);
        let is_marked = |tag: &str| {
            let mark = own_names::mark(project, &ImageName::parse(tag), &image.id);
            image.tags.contains(&mark.to_string()) && (!is_needed || tag.starts_with(project))
        };
        let goes = |tag: &&String| (is_marked(tag) || own_names::is_of_project(tag, project)) && !needed.has_name(tag);
        let mut names = Vec::from_iter(image.tags.iter().filter(goes));
        // An image goes with its last name.
        if is_needed && names.len() == image.tags.len() {
            continue;
        }
        // The marks are the last, so that the next run completes an interrupted removal.
        names.sort_by_key(|name| own_names::is_own(name));
        for name in names {
            let removed = retry(CONTAINERS_REMOVED, EngineError::is_conflict, || {
                engine.remove_image(name, false)
            });
            match unless_missing(removed.await) {
                Err(error) if error.is_conflict() => {
                    session
                        .operator
                        .events
                        .warn(format!("image `{name}` is kept on {}: it is still in use", engine.name));
                }
                other => other?,
            }
        }
    }
    Ok(())
}
