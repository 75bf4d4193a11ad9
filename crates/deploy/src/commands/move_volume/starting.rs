//! Starts the services of a moved volume on the host that has the volume, dependencies first.

use super::{RunningMove, from, has_ended};
use crate::error::DeployError;
use crate::steps::images::from_hosts;
use crate::steps::services;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Observation, labels};
use hoist_plan::operations::volume_move;
use hoist_plan::resources::images;
use hoist_plan::{Intent, ServicePlan};

impl RunningMove<'_> {
    /// Starts every service on the host, dependencies first, and waits until it is up.
    pub(super) async fn start(&self, host: &str) -> Result<(), DeployError> {
        let observed = self.session.observe().await?;
        self.provide_images(&observed, host).await?;
        for name in &self.planned.services {
            let started = match observed.service(name) {
                Some(service) if has_ended(service, &observed) => Ok(()),
                Some(service) => self.start_service(name, service, host).await,
                None => self.start_containers(name, &observed, host).await,
            };
            match started {
                // After an interruption, start the remaining services without waiting for them.
                Err(DeployError::Interrupted { .. }) => {}
                other => other?,
            }
        }
        match self.context.interrupt.is_cancelled() {
            true => Err(self.interrupted()),
            false => Ok(()),
        }
    }

    async fn start_service(&self, name: &str, service: &ObservedService, host: &str) -> Result<(), DeployError> {
        let constraints = &self.session.project.services[name].deploy.constraints;
        // Only the new host was checked against the constraints in the Compose file.
        let constraints = (host == self.planned.to).then_some(constraints.as_slice());
        let planned = ServicePlan::from_previous_spec(name, volume_move::started(service, constraints, host));
        let up = services::update(self.context, &planned, &service.id).await;
        up.map_err(|error| self.failure(name, error))
    }

    async fn start_containers(&self, name: &str, observed: &Observation, host: &str) -> Result<(), DeployError> {
        let own = observed
            .containers
            .iter()
            .filter(|found| found.labels.get(labels::SERVICE).is_some_and(|own| own == name));
        let numbers = own.filter_map(|found| found.labels.get(labels::CONTAINER_NUMBER)?.parse().ok());
        let moves: std::collections::BTreeMap<(String, u64), String> = numbers
            .map(|number| ((name.to_owned(), number), host.to_owned()))
            .collect();
        if moves.is_empty() {
            return Ok(());
        }
        let keys = self
            .planned
            .volumes
            .iter()
            .map(|moving_volume| (moving_volume.key.clone(), host.to_owned()));
        let moved = Intent::Move {
            containers: moves,
            volumes: keys.collect(),
        };
        self.session.change(self.held, &moved).await.map(drop)
    }

    /// Copies images to the new host, which lacks those that were sent from the operator's machine.
    /// If the old host lacks an image too, the host gets it as in `up`.
    async fn provide_images(&self, observed: &Observation, host: &str) -> Result<(), DeployError> {
        let others = self
            .planned
            .volumes
            .iter()
            .filter_map(|moving_volume| from(&moving_volume.stage));
        let Some(from) = others
            .filter(|from| *from != host)
            .find_map(|from| self.context.engine(from).ok())
        else {
            return Ok(());
        };
        let onto = self.context.engine(host)?;
        for name in &self.planned.services {
            let project = &self.session.project;
            let image = match observed.service(name).map(images::image_of) {
                Some(Some(image)) if image.is_id() => image,
                Some(Some(alias)) if images::is_in_no_registry(&alias) => {
                    from_hosts::copy_among_hosts(&self.context.engines, &alias, &[host.to_owned()]).await?;
                    continue;
                }
                Some(_) => continue,
                None => images::name(project, &project.services[name.as_str()]),
            };
            if from.image(image.as_str()).await?.is_none() {
                continue;
            }
            from_hosts::copy_to(from, std::slice::from_ref(onto), &image).await?;
        }
        Ok(())
    }
}
