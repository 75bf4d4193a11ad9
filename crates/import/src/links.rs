//! Translates links between services to network aliases, `links` and `depends_on`.

use std::collections::BTreeSet;

use docker_compose_types::{
    AdvancedNetworkSettings, AdvancedNetworks, DependsCondition, DependsOnOptions, MapOrEmpty, Networks, Service,
};
use indexmap::IndexMap;

use super::conversion::{Conversion, at};

/// Links of all services. They are written after all services are known.
#[derive(Debug, Default)]
pub(crate) struct Links {
    links: Vec<ServiceLink>,
    /// Network aliases, each with the services that have it.
    aliases: Vec<(String, BTreeSet<String>)>,
    /// Start dependencies: the first service waits for the second one.
    order: Vec<(String, String)>,
    /// Services that must be healthy before the services that depend on them start.
    healthy: BTreeSet<String>,
}

#[derive(Debug)]
struct ServiceLink {
    from: String,
    to: BTreeSet<String>,
    alias: String,
}

impl Links {
    /// Adds a link: `from` reaches `to` by this name and starts after it.
    pub(crate) fn link(&mut self, from: &str, to: &str, alias: &str) {
        self.link_all(from, &[to.to_owned()], alias);
    }

    /// Adds a link to several services: `from` reaches all of them by one name and starts after
    /// them.
    pub(crate) fn link_all(&mut self, from: &str, to: &[String], alias: &str) {
        self.links.push(ServiceLink {
            from: from.to_owned(),
            to: to.iter().cloned().collect(),
            alias: alias.to_owned(),
        });
        to.iter().for_each(|to| self.depend(from, to));
    }

    /// Adds a name by which all services can reach the service.
    pub(crate) fn alias(&mut self, service: &str, alias: &str) {
        self.alias_all(&[service.to_owned()], alias);
    }

    /// Adds one name by which all services can reach these services.
    pub(crate) fn alias_all(&mut self, services: &[String], alias: &str) {
        self.aliases
            .push((alias.to_owned(), services.iter().cloned().collect()));
    }

    /// Adds a start dependency: `from` starts after `to`.
    pub(crate) fn depend(&mut self, from: &str, to: &str) {
        let edge = (from.to_owned(), to.to_owned());
        if from != to && !self.order.contains(&edge) {
            self.order.push(edge);
        }
    }

    /// Makes all services that depend on this one wait until it is healthy.
    pub(crate) fn wait_until_healthy(&mut self, service: &str) {
        self.healthy.insert(service.to_owned());
    }

    pub(crate) fn write(self, conversion: &mut Conversion) {
        // A network alias applies to all services. If services use one name for different targets,
        // the name cannot be an alias.
        let mut names: IndexMap<&str, BTreeSet<&BTreeSet<String>>> = IndexMap::new();
        for (alias, services) in &self.aliases {
            names.entry(alias).or_default().insert(services);
        }
        for link in self.links.iter().filter(|link| !link.is_plain()) {
            names.entry(&link.alias).or_default().insert(&link.to);
        }
        names.retain(|alias, meant| meant.len() == 1 && !is_service(conversion, alias));
        for (alias, service) in names
            .iter()
            .flat_map(|(alias, meant)| meant.iter().copied().flatten().map(move |service| (alias, service)))
        {
            if is_service(conversion, service) {
                answer_to(conversion.service(service), alias);
            }
        }
        let mut order = shared(conversion);
        for link in self.links.iter().filter(|link| !link.is_plain()) {
            if !names.contains_key(link.alias.as_str()) {
                link.write(&mut order, conversion);
            }
        }
        for (from, to) in self.order {
            if !is_service(conversion, &from) || !is_service(conversion, &to) {
                continue;
            }
            if reaches(&order, &to, &from) {
                let text = format!("`depends_on` does not list `{to}`, because `{to}` depends on this service");
                conversion.add_comment(at(["services", &from]), text);
                continue;
            }
            let condition = self.healthy.contains(&to).then(DependsCondition::service_healthy);
            wait_for(conversion.service(&from), to.clone(), condition);
            order.push((from, to));
        }
    }
}

impl ServiceLink {
    /// Returns whether the link uses the service's own name.
    fn is_plain(&self) -> bool {
        self.to.len() == 1 && self.to.contains(&self.alias)
    }

    /// Writes `links`, which define a name for one service only. They are also start dependencies.
    fn write(&self, order: &mut Vec<(String, String)>, conversion: &mut Conversion) {
        let here = at(["services", &self.from, "links"]);
        for to in self.to.iter().filter(|to| **to != self.from) {
            if !is_service(conversion, to) {
                continue;
            }
            if reaches(order, to, &self.from) {
                let text = format!(
                    "`{}` is the name of several services, and `{to}` depends on this one: use the name `{to}` instead",
                    self.alias
                );
                conversion.add_comment(at(["services", &self.from]), text);
                continue;
            }
            order.push((self.from.clone(), to.clone()));
            conversion
                .service(&self.from)
                .links
                .push(format!("{to}:{}", self.alias));
            let text = format!(
                "`{}` is the name of several services; this link defines it only for this service",
                self.alias
            );
            conversion.add_comment(here.clone(), text);
        }
    }
}

fn is_service(conversion: &Conversion, name: &str) -> bool {
    conversion.compose.services.0.contains_key(name)
}

/// Returns the start dependencies that follow from shared volumes, networks and processes: the
/// owner starts first.
fn shared(conversion: &Conversion) -> Vec<(String, String)> {
    let mut order = Vec::new();
    for (name, service) in &conversion.compose.services.0 {
        let Some(service) = service else { continue };
        let volumes = service
            .volumes_from
            .iter()
            .filter(|from| !from.starts_with("container:"));
        let volumes = volumes.filter_map(|from| from.split(':').next());
        let spaces = [&service.network_mode, &service.pid, &service.ipc];
        let spaces = spaces
            .into_iter()
            .flatten()
            .filter_map(|space| space.strip_prefix("service:"));
        order.extend(volumes.chain(spaces).map(|owner| (name.clone(), owner.to_owned())));
    }
    order
}

/// Returns whether `from` depends on `to`, directly or through other services.
fn reaches(order: &[(String, String)], from: &str, to: &str) -> bool {
    let mut seen = BTreeSet::from([from]);
    let mut next = vec![from];
    while let Some(name) = next.pop() {
        if name == to {
            return true;
        }
        let needed = order.iter().filter(|(waiting, _)| waiting == name);
        next.extend(
            needed
                .map(|(_, needed)| needed.as_str())
                .filter(|needed| seen.insert(*needed)),
        );
    }
    false
}

/// Adds an alias on the service's first network.
fn answer_to(service: &mut Service, alias: &str) {
    if service.network_mode.is_some() {
        return;
    }
    let mut networks = match std::mem::take(&mut service.networks) {
        Networks::Advanced(networks) => networks,
        Networks::Simple(names) => AdvancedNetworks(names.into_iter().map(|name| (name, MapOrEmpty::Empty)).collect()),
    };
    if networks.0.is_empty() {
        networks.0.insert("default".to_owned(), MapOrEmpty::Empty);
    }
    if let Some((_, network)) = networks.0.iter_mut().next() {
        let mut settings = match std::mem::take(network) {
            MapOrEmpty::Map(settings) => settings,
            MapOrEmpty::Empty => AdvancedNetworkSettings::default(),
        };
        if !settings.aliases.iter().any(|known| known == alias) {
            settings.aliases.push(alias.to_owned());
        }
        *network = MapOrEmpty::Map(settings);
    }
    service.networks = Networks::Advanced(networks);
}

/// Adds a service to `depends_on`. Uses the long syntax if any dependency has a condition.
fn wait_for(service: &mut Service, name: String, condition: Option<DependsCondition>) {
    let long =
        condition.is_some() || matches!(&service.depends_on, DependsOnOptions::Conditional(map) if !map.is_empty());
    if let (DependsOnOptions::Simple(names), false) = (&mut service.depends_on, long) {
        if !names.contains(&name) {
            names.push(name);
        }
        return;
    }
    let mut map = match std::mem::take(&mut service.depends_on) {
        DependsOnOptions::Conditional(map) => map,
        DependsOnOptions::Simple(names) => names
            .into_iter()
            .map(|name| (name, DependsCondition::service_started()))
            .collect(),
    };
    let condition = condition.unwrap_or_else(DependsCondition::service_started);
    map.entry(name).or_insert(condition);
    service.depends_on = DependsOnOptions::Conditional(map);
}
