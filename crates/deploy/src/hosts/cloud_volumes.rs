//! Carries out the [changes of Cinder volumes](hoist_plan::operations::cloud_volumes).
//!
//! A volume is detached only after its host has confirmed that nothing has it mounted, or the cloud
//! that the host is off.

pub mod evacuation;
pub mod removal;
mod services;

use std::time::Duration;

use crate::error::DeployError;
use crate::lock::held::Held;
use crate::operator::Operator;
use hoist_bootstrap::{SshSession, disks};
use hoist_compose::model::cinder;
use hoist_engine::error::Logged;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, Engines};
use hoist_hosts::openstack::CloudError;
use hoist_hosts::openstack::volumes::{Cinder, CloudVolume, VolumeSurvey};
use hoist_hosts::{Host, HostError, Providers};
use hoist_plan::operations::cloud_volumes::{VolumeChange, of_node};

const PING_LIMIT: Duration = Duration::from_secs(5);

impl From<CloudError> for DeployError {
    fn from(error: CloudError) -> Self {
        DeployError::Provider(error.into())
    }
}

pub fn refusal(message: String, hint: impl Into<String>) -> DeployError {
    CloudError::Configuration {
        message,
        hint: hint.into(),
    }
    .into()
}

fn pending_stop<T>(outcome: &Result<T, DeployError>) -> Option<&CloudError> {
    match outcome {
        Err(DeployError::Provider(HostError::Cloud(own))) if matches!(**own, CloudError::NeverActive { .. }) => {
            Some(own)
        }
        _ => None,
    }
}

/// Lets the other services be deployed although the server of a volume does not stop.
pub fn tolerate_pending_stop(operator: &Operator, outcome: Result<usize, DeployError>) -> Result<usize, DeployError> {
    let Some(error) = pending_stop(&outcome) else {
        return outcome;
    };
    let hint = "its hypervisor may be down, and stops the server when it returns; run `hoist up` again then";
    operator
        .events
        .warn_with(format!("{error}, so its Cinder volumes cannot move"), hint);
    Ok(0)
}

/// A pool with its volumes as they were surveyed.
pub struct PoolVolumes<'a> {
    operator: &'a Operator,
    engines: &'a Engines,
    pub cinder: Cinder<'a>,
    pub survey: VolumeSurvey,
}

impl<'a> PoolVolumes<'a> {
    /// `None` if the file has no cloud, or the cloud no volume service.
    pub async fn survey(
        operator: &'a Operator,
        providers: Option<&'a Providers>,
        engines: &'a Engines,
    ) -> Result<Option<Self>, DeployError> {
        let Some(cloud) = providers.and_then(Providers::cloud) else {
            return Ok(None);
        };
        let cinder = Box::pin(cloud.cinder()).await?;
        if !cinder.exists() {
            return Ok(None);
        }
        let survey = Box::pin(cinder.survey()).await?;
        Ok(Some(PoolVolumes {
            operator,
            engines,
            cinder,
            survey,
        }))
    }

    async fn nodes(&self) -> Result<Vec<ObservedNode>, DeployError> {
        match &self.engines.manager {
            Some(manager) => Ok(manager.nodes().await?),
            None => Ok(Vec::new()),
        }
    }

    fn note(&self, message: String) {
        self.operator.events.note(message);
    }

    /// Makes the changes. Swarm then starts the services by itself.
    pub async fn apply(&self, held: &Held, changes: &[VolumeChange]) -> Result<(), DeployError> {
        let work = async {
            let stopped = Box::pin(self.before_stop(changes)).await?;
            let mut outcome = Ok(());
            for change in changes {
                let changed = Box::pin(self.change(held, change)).await;
                if pending_stop(&changed).is_some() {
                    outcome = changed;
                    continue;
                }
                changed?;
                self.note(format!(
                    "Cinder volume `{}`: {}",
                    change.name,
                    change.shown().why.in_full()
                ));
            }
            Box::pin(stopped.start_again(self.engines)).await.and(outcome)
        };
        self.operator.unless_interrupted("the Cinder volumes", work).await?
    }

    async fn change(&self, _: &Held, change: &VolumeChange) -> Result<(), DeployError> {
        let (name, cinder) = (change.name.as_str(), self.cinder);
        let target = self
            .survey
            .hosts
            .iter()
            .find(|host| Some(&host.name) == change.to.as_ref());
        // A host that does not let Hoist in must fail before the services stop.
        let target = match target {
            Some(host) => Some((host, self.log_in(host).await?)),
            None => None,
        };
        let mut volume = self.provide(change).await?;
        cinder.mark_original(&volume).await?;
        let larger = change.wanted.size.filter(|size| *size > volume.size);
        match self.survey.holder(&volume)? {
            Some(host) if Some(&host.name) != change.to.as_ref() || larger.is_some() => {
                self.release(name, &volume, host).await?;
                volume = cinder.detach(&volume, host).await?;
            }
            _ => self.label(name, None).await?,
        }
        // If the cloud refuses to grow it, the services still get it back.
        let grown = match larger {
            Some(size) => cinder.grow(&volume, size).await.map(drop),
            None => Ok(()),
        };
        if let Some((host, session)) = target {
            if volume.server().is_none() {
                volume = cinder.attach(&volume, host).await?;
            }
            disks::prepare(&session, name, &volume)
                .await
                .map_err(DeployError::Cluster)?;
            cinder.mark_formatted(&volume).await?;
            self.label(name, Some(&host.name)).await?;
        }
        Ok(grown?)
    }

    /// Returns the volume of a change, with the marks of the pool and in its present state.
    async fn provide(&self, change: &VolumeChange) -> Result<CloudVolume, CloudError> {
        let (name, cinder, survey) = (change.name.as_str(), self.cinder, &self.survey);
        let Some(existing) = &change.existing else {
            for (_, failed) in survey
                .own()
                .filter(|(own, volume)| *own == name && volume.never_worked())
            {
                cinder.remove(failed).await?;
            }
            return cinder
                .create(
                    name,
                    &change.wanted,
                    change.to.as_ref().and_then(|host| survey.zones.get(host)),
                )
                .await;
        };
        if existing.name_in(&survey.pool).is_none() {
            cinder.borrow(existing, name).await?;
        }
        cinder.at_rest(&existing.id).await
    }

    /// Makes sure that a host no longer writes to a volume.
    async fn release(&self, name: &str, volume: &CloudVolume, host: &Host) -> Result<(), DeployError> {
        if let Some(engine) = self.answering(&host.name).await {
            let session = self.log_in(host).await?;
            self.label(name, None).await?;
            services::stop(engine, self.engines.manager.as_ref(), name).await?;
            return disks::release(&session, name, volume)
                .await
                .map_err(DeployError::Cluster);
        }
        let nodes = self.nodes().await?;
        if host.running {
            if nodes.is_empty()
                || ObservedNode::of_host(&nodes, &host.name).is_some_and(|node| node.ready || node.unknown)
            {
                let message = format!(
                    "host `{}` has volume `{name}` and may still work, but does not answer this machine",
                    host.name
                );
                return Err(refusal(
                    message,
                    "run the same command again when `hoist hosts ls` shows it as ready or as down",
                ));
            }
            let message = format!(
                "host `{}` is down, and is switched off so that volume `{name}` can leave it",
                host.name
            );
            self.operator.events.warn(message);
        }
        self.cinder.power_off(host).await?;
        self.label(name, None).await
    }

    async fn answering(&self, host: &str) -> Option<&Engine> {
        let engine = self.engines.hosts.get(host)?;
        engine.with_timeout(PING_LIMIT).ping().await.logged().map(|()| engine)
    }

    async fn log_in(&self, host: &Host) -> Result<SshSession, DeployError> {
        let connected = SshSession::connect(host, &self.operator.runtime, self.operator.ssh_timeout, &|_| ()).await;
        connected.map_err(DeployError::Cluster)
    }

    /// Gives the label of a volume to one host, or to none.
    async fn label(&self, volume: &str, host: Option<&str>) -> Result<(), DeployError> {
        let Some(manager) = &self.engines.manager else {
            return Ok(());
        };
        let nodes = manager.nodes().await?;
        let chosen = host.and_then(|host| ObservedNode::of_host(&nodes, host));
        for node in &nodes {
            let mut change = NodeChange::default();
            match (chosen == Some(node), of_node(node).any(|own| own == volume)) {
                (true, false) => change.set_labels = [(cinder::label(volume), cinder::ATTACHED.to_owned())].into(),
                (false, true) => change.remove_labels = vec![cinder::label(volume)],
                _ => continue,
            }
            manager.change_node(&node.id, &change).await?;
        }
        Ok(())
    }
}
