//! Chooses the hosts of [Cinder volumes](hoist_compose::model::cinder).
//!
//! A volume stays where it is while its services may run there. Its node label goes first and comes
//! last in each change, so a volume without the label is one whose change has not ended.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::data::Pins;
use crate::running_service::RunningService;
use crate::swarm::spec_parts;
use crate::{Intent, placement};
use hoist_compose::model::cinder::{self, CinderVolume};
use hoist_compose::model::{GroupProvider, Project};
use hoist_engine::observation::{ObservedNode, ObservedService};
use hoist_engine::{Observation, labels};
use hoist_hosts::openstack::CloudError;
use hoist_hosts::openstack::volumes::{CloudVolume, VolumeSurvey};
use hoist_hosts::{ResourceAction, ResourceChange};

/// What happens to one volume.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VolumeChange {
    /// Its name on the engines.
    pub name: String,
    /// `None`: it is created.
    pub existing: Option<CloudVolume>,
    pub wanted: CinderVolume,
    /// The host that it is attached to, before and afterwards.
    pub from: Option<String>,
    pub to: Option<String>,
}

impl VolumeChange {
    /// Returns the GiB that are added.
    pub fn growth(&self) -> u64 {
        let present = self.existing.as_ref().map_or(0, |volume| volume.size);
        self.wanted.size.unwrap_or(0).saturating_sub(present)
    }

    /// Returns whether its services have to stop.
    pub fn detaches(&self) -> bool {
        self.from.is_some() && (self.from != self.to || self.growth() > 0)
    }

    pub fn shown(&self) -> ResourceChange {
        let place = match (&self.from, &self.to) {
            (Some(from), Some(to)) if from != to => format!("{from} → {to}"),
            (_, Some(to)) => format!("on {to}"),
            (_, None) => "detached".to_owned(),
        };
        let (change, why) = match (&self.existing, self.growth()) {
            (None, size) => (ResourceAction::Create, format!("{size} GiB, {place}")),
            (Some(_), 0) => (ResourceAction::Change, place),
            (Some(old), more) => (
                ResourceAction::Change,
                format!("{} → {} GiB, {place}", old.size, old.size + more),
            ),
        };
        ResourceChange {
            kind: "Cinder volume",
            name: self.name.clone(),
            change,
            why: why.into(),
        }
    }
}

/// Returns the placement constraints of a Swarm service.
pub fn constraints(service: &ObservedService) -> &[String] {
    spec_parts::constraints(&service.spec)
}

/// Returns the volumes that constraints ask for.
pub fn named_in(constraints: &[String]) -> impl Iterator<Item = &str> {
    constraints.iter().filter_map(|text| cinder::of_constraint(text))
}

/// Returns the volumes whose label a node has.
pub fn of_node(node: &ObservedNode) -> impl Iterator<Item = &str> {
    node.labels.keys().filter_map(|label| label.strip_prefix(cinder::LABEL))
}

/// Gives nodes the labels that they have after the changes.
pub fn relabel(nodes: &mut [ObservedNode], changes: &[VolumeChange]) {
    for change in changes {
        for node in &mut *nodes {
            node.labels.remove(&cinder::label(&change.name));
            if change.to.as_deref() == Some(node.host_name()) {
                node.labels
                    .insert(cinder::label(&change.name), cinder::ATTACHED.to_owned());
            }
        }
    }
}

/// The volumes of a pool, and what decides about their hosts.
pub struct VolumePlanner<'a> {
    survey: &'a VolumeSurvey,
    nodes: &'a [ObservedNode],
    /// The hosts that are running servers, or will be.
    servers: BTreeSet<&'a str>,
    /// The constraints of each service.
    users: Vec<Vec<String>>,
    volumes: BTreeMap<String, VolumeChange>,
    /// The volumes whose change was returned.
    planned: BTreeSet<String>,
}

impl<'a> VolumePlanner<'a> {
    /// Plans for the deployed services.
    pub fn new(survey: &'a VolumeSurvey, nodes: &'a [ObservedNode], services: &[ObservedService]) -> Self {
        let running = survey.hosts.iter().filter(|host| host.running);
        let mut planner = VolumePlanner {
            survey,
            nodes,
            servers: running.map(|host| host.name.as_str()).collect(),
            users: services.iter().map(|found| constraints(found).to_vec()).collect(),
            volumes: BTreeMap::new(),
            planned: BTreeSet::new(),
        };
        for (name, _) in survey.own() {
            // A volume that Hoist must not touch is an error only for the commands of its project.
            let _left_out = planner.want(name, CinderVolume::default());
        }
        planner
    }

    /// Plans for the services of a file, as far as an intent applies their definitions.
    pub fn of_file(survey: &'a VolumeSurvey, project: &Project, observed: &'a Observation, intent: &Intent) -> Self {
        let (mut kept, mut users) = (observed.services.clone(), Vec::new());
        let pins = Pins::new(project, observed, intent);
        for service in project.services.values() {
            let running = RunningService::of(observed, &service.name).service;
            if running.is_none() || intent.selects(project, service) && !intent.keeps_definitions() {
                kept.retain(|found| Some(&found.id) != running.map(|own| &own.id));
                let pinned = pins.hosts_with_data(project, service, observed).into_iter().take(1);
                let pinned = pinned.map(|host| format!("node.labels.{} == {host}", labels::HOST));
                users.push(service.deploy.constraints.iter().cloned().chain(pinned).collect());
            }
        }
        if intent.removes_orphans() {
            kept.retain(|found| {
                found
                    .labels
                    .get(labels::SERVICE)
                    .is_some_and(|name| project.services.contains_key(name))
            });
        }
        let mut planner = VolumePlanner::new(survey, observed.nodes(), &kept);
        planner.users.extend(users);
        let is_server = |host: &&str| {
            let group = host.rsplit_once('-').and_then(|(group, _)| project.hosts.get(group));
            group.is_some_and(|group| matches!(group.provider, GroupProvider::Openstack(_)))
        };
        planner
            .servers
            .extend(observed.nodes().iter().map(ObservedNode::host_name).filter(is_server));
        planner
    }

    /// Adds a volume of the file, and returns the one that the cloud has for it.
    pub fn want(&mut self, name: &str, wanted: CinderVolume) -> Result<Option<&'a CloudVolume>, CloudError> {
        let existing = self.survey.find(name, &wanted)?.filter(|volume| !volume.never_worked());
        let holder = existing.map(|volume| self.survey.holder(volume)).transpose()?.flatten();
        let from = holder.map(|host| host.name.clone());
        let change = VolumeChange {
            name: name.to_owned(),
            existing: existing.cloned(),
            wanted,
            to: from.clone(),
            from,
        };
        self.volumes.insert(name.to_owned(), change);
        Ok(existing)
    }

    pub fn is_used(&self, volume: &str) -> bool {
        self.users.iter().any(|user| named_in(user).any(|own| own == volume))
    }

    fn labelled(&self, volume: &str) -> Vec<&str> {
        let nodes = self.nodes.iter().filter(|node| of_node(node).any(|own| own == volume));
        nodes.map(ObservedNode::host_name).collect()
    }

    /// Returns the volumes on these hosts, and those whose services wait for them.
    pub fn to_evacuate(&self, hosts: &[&str]) -> Vec<String> {
        let found = self.volumes.values().filter(|volume| {
            let waits = self.is_used(&volume.name) && (volume.from.is_none() || self.labelled(&volume.name).is_empty());
            volume.existing.is_some() && (waits || volume.from.as_deref().is_some_and(|host| hosts.contains(&host)))
        });
        found.map(|volume| volume.name.clone()).collect()
    }

    /// Returns a volume with all that services use together with it, and their other constraints.
    fn group(&self, volume: &str) -> (BTreeSet<String>, Vec<String>) {
        let (mut names, mut rules, mut others) = (BTreeSet::from([volume.to_owned()]), Vec::new(), self.users.clone());
        while let Some(next) = others
            .iter()
            .position(|user| named_in(user).any(|own| names.contains(own)))
        {
            let user = others.swap_remove(next);
            names.extend(named_in(&user).map(str::to_owned));
            rules.extend(user.into_iter().filter(|text| cinder::of_constraint(text).is_none()));
        }
        (names, rules)
    }

    fn obstacle(&self, node: &ObservedNode, group: &[&VolumeChange], rules: &[String]) -> Option<String> {
        let host = node.host_name();
        let coming: Vec<_> = group
            .iter()
            .filter(|volume| volume.from.as_deref() != Some(host))
            .collect();
        let mut zones = coming
            .iter()
            .filter_map(|volume| volume.existing.as_ref()?.availability_zone.as_ref());
        // An election or the restart of an engine is no reason to move.
        let is_only_pausing =
            coming.is_empty() && (node.unknown || node.ready && node.labels.contains_key(labels::UPDATING));
        if !(node.ready && node.active || is_only_pausing) {
            Some(if node.ready { "is drained" } else { "is down" }.to_owned())
        } else if !self.servers.contains(host) {
            Some("is no running server".to_owned())
        } else if let Some(zone) = self
            .survey
            .zones
            .get(host)
            .and_then(|own| zones.find(|zone| *zone != own))
        {
            Some(format!("is not in zone `{zone}`"))
        } else {
            placement::broken(rules, node).map(|rule| format!("does not meet `{rule}`"))
        }
    }

    /// Chooses one of the `allowed` hosts for a volume and for those that are used with it.
    ///
    /// # Errors
    ///
    /// No host fits, with the reason of each.
    pub fn place(&mut self, volume: &str, allowed: impl Fn(&str) -> bool) -> Result<Vec<VolumeChange>, CloudError> {
        let (names, rules) = self.group(volume);
        let group: Vec<&VolumeChange> = names.iter().filter_map(|name| self.volumes.get(name)).collect();
        let (mut fitting, mut reasons) = (Vec::new(), BTreeSet::new());
        for node in self.nodes.iter().filter(|node| allowed(node.host_name())) {
            match self.obstacle(node, &group, &rules) {
                Some(reason) => drop(reasons.insert(format!("; {} {reason}", node.host_name()))),
                None => fitting.push(node.host_name()),
            }
        }
        let cost = |host: &&str| {
            let is_there = |volume: &VolumeChange| volume.to.as_deref() == Some(host);
            let mut servers = self.survey.hosts.iter();
            let awaits_replacement = servers.any(|own| own.name == *host && !own.creation_settings.is_empty());
            let moves = group.iter().filter(|volume| !is_there(volume)).count();
            (
                moves,
                awaits_replacement,
                self.volumes.values().filter(|volume| is_there(volume)).count(),
                (*host).to_owned(),
            )
        };
        let host = fitting
            .into_iter()
            .min_by_key(cost)
            .ok_or_else(|| CloudError::Configuration {
                message: format!("no host can take volume `{volume}`{}", String::from_iter(reasons)),
                hint: "add or activate a server in its zone that meets the constraints of its services".to_owned(),
            })?;
        Ok(names.iter().filter_map(|name| self.put(name, Some(host))).collect())
    }

    /// Returns the change that brings a volume to a host, or detaches it; `None` if it needs none.
    pub fn put(&mut self, volume: &str, host: Option<&str>) -> Option<VolumeChange> {
        let is_labelled = self.labelled(volume) == Vec::from_iter(host);
        let change = self.volumes.get_mut(volume)?;
        change.to = host.map(str::to_owned);
        let is_settled = is_labelled && change.from == change.to && change.growth() == 0;
        (!is_settled && self.planned.insert(volume.to_owned())).then(|| change.clone())
    }
}
