//! Stops the services of a volume, and sees to it that they can start on its next host.

use super::PoolVolumes;
use crate::error::DeployError;
use crate::steps::bind_copies::copied_files;
use crate::steps::images::from_hosts;
use crate::steps::networks;
use hoist_engine::error::{Logged, unless_missing};
use hoist_engine::observation::{ObservedContainer, ObservedService, TaskState};
use hoist_engine::{Engine, EngineError, Engines, labels, models};
use hoist_plan::data;
use hoist_plan::operations::cloud_volumes::{VolumeChange, constraints, named_in};
use hoist_plan::resources::{images, project_files};
use hoist_plan::swarm::slow_stop;

/// What stops for changes of volumes, and does not start again by itself.
#[derive(Default)]
pub struct NotRestarting {
    /// Ids of services whose restart policy has a limit.
    services: Vec<String>,
    /// Containers whose volume returns to their host.
    containers: Vec<(Engine, String)>,
}

/// Returns the first of these changes that concerns a service.
pub fn change_of<'a>(service: &ObservedService, changes: &'a [VolumeChange]) -> Option<&'a VolumeChange> {
    changes
        .iter()
        .find(|change| named_in(constraints(service)).any(|own| own == change.name))
}

async fn containers(engine: &Engine, volume: &str) -> Result<Vec<ObservedContainer>, EngineError> {
    let mut all = engine.containers(&[]).await?;
    all.retain(|found| found.details.mounts.iter().any(|own| own == volume));
    Ok(all)
}

/// Stops the containers with a volume, and removes it from the engine. That leaves its data.
pub async fn stop(engine: &Engine, manager: Option<&Engine>, volume: &str) -> Result<(), EngineError> {
    let tasks = match manager {
        Some(manager) => manager.tasks(&[labels::PROJECT]).await?,
        None => Vec::new(),
    };
    for found in containers(engine, volume).await? {
        // The container of a task does not have its grace period.
        let task = tasks.iter().find(|task| task.container_id.as_ref() == Some(&found.id));
        unless_missing(engine.stop_container(&found.id, task.map(slow_stop::grace)).await)?;
        if found.is_task() {
            engine.remove_container(&found.id, false, true).await.logged();
        }
    }
    let found = engine.volume(volume).await?;
    if found.is_some_and(|found| hoist_compose::model::cinder::is_device(found.options.get("device"))) {
        engine.remove_volume(volume, false).await.logged();
    }
    Ok(())
}

impl PoolVolumes<'_> {
    /// Gives the next hosts what the services need, while these still run.
    pub(super) async fn before_stop(&self, changes: &[VolumeChange]) -> Result<NotRestarting, DeployError> {
        let mut stopping = NotRestarting::default();
        let Some(manager) = &self.engines.manager else {
            return Ok(stopping);
        };
        for service in manager.services(&[labels::PROJECT]).await? {
            let Some(change) = change_of(&service, changes) else {
                continue;
            };
            if let Some(to) = change.to.as_ref().and_then(|host| self.engines.hosts.get(host)) {
                self.equip(&service, to).await?;
            }
            let policy = service
                .spec
                .task_template
                .clone()
                .and_then(|task| task.restart_policy)
                .unwrap_or_default();
            if (policy.condition == Some(models::TaskSpecRestartPolicyConditionEnum::NONE)
                || policy.max_attempts > Some(0))
                && manager
                    .tasks_of(&[&service.id])
                    .await?
                    .iter()
                    .any(|task| task.state == TaskState::Running)
            {
                stopping.services.push(service.id);
            }
        }
        for change in changes
            .iter()
            .filter(|change| change.detaches() && change.from == change.to)
        {
            if let Some(engine) = change.to.as_ref().and_then(|host| self.engines.hosts.get(host)) {
                let mut found = containers(engine, &change.name).await?;
                found.retain(|found| found.is_running() && !found.is_task() && !found.is_one_off());
                stopping
                    .containers
                    .extend(found.into_iter().map(|found| (engine.clone(), found.id)));
            }
        }
        Ok(stopping)
    }

    /// Copies from other hosts what came from an operator's machine: the image and mounted files.
    async fn equip(&self, service: &ObservedService, to: &Engine) -> Result<(), DeployError> {
        let (nodes, mut ready) = (self.nodes().await?, self.engines.clone());
        ready
            .hosts
            .retain(|host, _| nodes.iter().any(|node| node.ready && node.host_name() == host));
        let image = images::image_of(service).filter(images::is_in_no_registry);
        if let Some(image) = image.as_ref().filter(|image| !image.is_id()) {
            from_hosts::copy_among_hosts(&ready, image, std::slice::from_ref(&to.name)).await?;
        }
        let mounted =
            data::mounted_by(&service.spec).filter(|(path, writes)| !writes && project_files::copy_at(path).is_some());
        let paths: Vec<&str> = mounted.map(|(path, _)| path).collect();
        for from in ready.hosts.values() {
            if let Some(image) = &image
                && to.image(image.as_str()).await?.is_none()
                && from.image(image.as_str()).await?.is_some()
            {
                from_hosts::copy_to(from, std::slice::from_ref(to), image).await?;
            }
            for path in &paths {
                if !to.has_path(path).await? && from.has_path(path).await? {
                    from.copy_path(path, to, |_| ()).await?;
                    copied_files::write(to, path, copied_files::read(from, path).await?).await?;
                }
            }
        }
        Ok(())
    }
}

impl NotRestarting {
    pub(super) async fn start_again(self, engines: &Engines) -> Result<(), DeployError> {
        let Some(manager) = &engines.manager else {
            return Ok(());
        };
        let with_new_replicas = |found: &ObservedService| {
            let mut spec = found.spec.clone();
            *spec.task_template.as_mut()?.force_update.get_or_insert(0) += 1;
            Some(spec)
        };
        for id in &self.services {
            manager.modify_service(id, with_new_replicas).await?;
        }
        for (engine, id) in &self.containers {
            networks::start_container(engines, engine, id).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_simulated_engine::{Refusal, Simulation};
    use serde_json::json;

    #[tokio::test]
    async fn container_starts_again_during_network_removal() {
        let simulation = Simulation::cluster(&["lab-1"]).await;
        simulation.change(|state| {
            let container = json!({"Image": "busybox", "Cmd": ["httpd", "-f"]});
            for (path, body) in [
                ("/images/create?fromImage=busybox", json!(null)),
                ("/containers/create?name=db", container),
            ] {
                state.send("lab-1", "POST", path, &body).unwrap();
            }
            let message = "failed to set up container networking: network pbx638 not found".to_owned();
            let refusal = Err(Refusal { status: 404, message });
            state.answer_instead("lab-1", "POST /containers/*/start", 1, refusal);
        });
        let engines = simulation.engines();
        let engine = &engines.hosts["lab-1"];
        let stopped = NotRestarting {
            services: Vec::new(),
            containers: vec![(engine.clone(), "db".to_owned())],
        };
        stopped.start_again(&engines).await.unwrap();
        assert!(engine.containers(&[]).await.unwrap()[0].is_running());
    }
}
