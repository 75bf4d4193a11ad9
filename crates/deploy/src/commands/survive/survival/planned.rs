//! Applies a plan to the model of a pool, to predict failures for the state after `up`.

use super::model::{PoolModel, Recovery, Workload};
use super::observed::{has_local_data, of_spec};
use hoist_compose::Project;
use hoist_engine::labels;
use hoist_plan::resources::volumes;
use hoist_plan::swarm::service_spec;
use hoist_plan::{Action, ContainerPlan, Plan, Readiness, ServicePlan, data};

impl PoolModel {
    /// Applies the steps of the project's plan. New replicas of Swarm services get the hosts that
    /// Hoist would choose by Swarm's rules. Swarm may choose others among equal hosts.
    pub fn apply(&mut self, project: &Project, plan: &Plan) {
        let mut hosts_change = false;
        for step in &plan.steps {
            hosts_change |= self.change_hosts(&step.action);
            self.change_services(project, &step.action);
        }
        hoist_plan::operations::cloud_volumes::relabel(&mut self.nodes, &plan.cloud_volumes);
        for record in plan.data_records.iter().filter(|record| data::is_path(&record.name)) {
            for host in record.holders.keys() {
                self.add_volume(&record.name, host);
            }
        }
        if hosts_change {
            self.settle_managers();
        }
        self.settle();
    }

    /// Returns whether the action concerns hosts.
    fn change_hosts(&mut self, action: &Action) -> bool {
        match action {
            Action::CreateHost { host, group, .. } => self.add_host(host.clone(), group),
            Action::StartHost { host } | Action::BootstrapHost { host } => {
                let group = host.rsplit_once('-').map_or("", |(group, _)| group);
                let Some(index) = self.index(host) else {
                    self.add_host(host.clone(), group);
                    return true;
                };
                let node = &mut self.nodes[index];
                (node.ready, node.reachable) = (true, node.reachable.map(|_| true));
                let rules = self.rules.groups.iter().filter(|rules| rules.name == group);
                node.labels.extend(rules.flat_map(|rules| rules.labels.clone()));
            }
            Action::RemoveHost { host } => {
                if let Some(index) = self.index(host) {
                    let node = &mut self.nodes[index];
                    (node.ready, node.active, node.manager, node.reachable) = (false, false, false, None);
                }
            }
            Action::ChangeManagers { .. } => {}
            _ => return false,
        }
        true
    }

    fn change_services(&mut self, project: &Project, action: &Action) {
        match action {
            Action::CreateService { service } | Action::UpdateService { service, .. } => {
                self.define_service(project, service);
            }
            Action::RemoveService { name, .. } => {
                let stays = |known: &Workload| known.recovery == Recovery::Container || known.name != *name;
                self.workloads.retain(stays);
            }
            Action::CreateContainer { container } => self.create_container(project, container),
            Action::ReplaceContainers {
                service, replacements, ..
            } => {
                for replacement in replacements {
                    self.remove_container(project, service, &replacement.old_host);
                    self.create_container(project, &replacement.container);
                }
            }
            Action::StartContainer {
                service,
                host,
                restart: false,
                must_be: Readiness::Running | Readiness::Started,
                ..
            } => self.start_container(project, service, host),
            Action::RemoveContainer { service, host, .. } | Action::SetAsideContainer { service, host, .. } => {
                self.remove_container(project, service, host);
            }
            _ => {}
        }
    }

    fn define_service(&mut self, project: &Project, planned: &ServicePlan) {
        let mut workload = of_spec(&planned.spec);
        let is_own = |known: &Workload| known.recovery != Recovery::Container && known.name == workload.name;
        if let Some(before) = self.workloads.iter().position(is_own) {
            workload.hosts = self.workloads.remove(before).hosts;
        }
        let pinned = planned.spec.labels.as_ref().and_then(|own| own.get(labels::PINNED_TO));
        for host in pinned.into_iter().flat_map(|hosts| hosts.split(',')) {
            self.add_volumes_of(project, &planned.service, host);
        }
        if let Some(replicas) = planned.replicas {
            // Swarm removes replicas from the hosts that have the most.
            while workload.hosts.len() as u64 > replicas {
                let hosts = &workload.hosts;
                let sharing = |at: &usize| hosts.iter().filter(|host| **host == hosts[*at]).count();
                let fullest = (0..hosts.len()).max_by_key(sharing).unwrap_or_default();
                workload.hosts.remove(fullest);
            }
            workload.pending = replicas - workload.hosts.len() as u64;
        }
        if planned.must_be != Readiness::Completed {
            self.workloads.push(workload);
        }
    }

    fn create_container(&mut self, project: &Project, planned: &ContainerPlan) {
        match planned.must_be {
            Readiness::Completed => self.add_volumes_of(project, &planned.service, &planned.host),
            _ => self.start_container(project, &planned.service, &planned.host),
        }
    }

    fn start_container(&mut self, project: &Project, name: &str, host: &str) {
        let Some(service) = project.services.get(name) else {
            return;
        };
        let ports = service.ports.iter();
        let workload = Workload {
            name: service_spec::name(&project.name, name),
            ports: ports
                .filter_map(|port| Some((port.published?, port.protocol.as_str().to_owned())))
                .collect(),
            volumes: data::of_service(project, service)
                .into_iter()
                .map(|source| source.name)
                .collect(),
            ..Workload::default()
        };
        self.add_container(workload, host);
        self.add_volumes_of(project, name, host);
    }

    fn remove_container(&mut self, project: &Project, service: &str, host: &str) {
        let (name, host) = (service_spec::name(&project.name, service), self.index(host));
        let is_own = |known: &&mut Workload| known.recovery == Recovery::Container && known.name == name;
        if let Some(workload) = self.workloads.iter_mut().find(is_own)
            && let Some(at) = workload.hosts.iter().position(|own| Some(*own) == host)
        {
            workload.hosts.remove(at);
        }
    }

    /// Adds the local volumes of a service of the file, unless they exist.
    fn add_volumes_of(&mut self, project: &Project, service: &str, host: &str) {
        let keys = project.services.get(service).map(volumes::mounted).unwrap_or_default();
        let mounted = keys.into_iter().filter_map(|key| project.volumes.get(key));
        for volume in mounted.filter(|volume| has_local_data(volume)) {
            self.add_volume(&volume.name, host);
        }
    }

    /// Gives the project's containers their placement rules, which only the file has.
    pub fn read_container_rules(&mut self, project: &Project) {
        for service in project.services.values() {
            let name = service_spec::name(&project.name, &service.name);
            let is_own = |known: &&mut Workload| known.recovery == Recovery::Container && known.name == name;
            if let Some(workload) = self.workloads.iter_mut().find(is_own) {
                workload.constraints.clone_from(&service.deploy.constraints);
                workload.spread.clone_from(&service.deploy.spread);
                workload.most_per_host = service.deploy.max_replicas_per_node;
                workload.can_scale = service.container_name.is_none()
                    && !service.deploy.mode.is_job()
                    && service.deploy.mode != hoist_compose::model::DeployMode::Global
                    && data::of_service(project, service).is_empty()
                    && hoist_plan::containers::shared_host::partners(service).next().is_none()
                    && hoist_plan::containers::shared_host::users(project, service)
                        .next()
                        .is_none();
            }
        }
    }
}
