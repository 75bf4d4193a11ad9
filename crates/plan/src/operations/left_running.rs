//! Lists services that a plan leaves running although its file does not name them, and the
//! resources that they use.
//!
//! The definitions of Swarm services name their networks, volumes, configs and secrets. Only the
//! engine knows which volumes a container mounts, so `deploy` queries it before it removes a
//! volume.

use std::collections::{BTreeMap, BTreeSet};

use crate::ingress;
use crate::operations::orphans;
use crate::preflight::placeholders;
use crate::swarm::spec_parts;
use hoist_engine::observation::{ObservedContainer, ObservedNetwork, ObservedObject, ObservedService, ObservedVolume};
use hoist_engine::{Observation, labels};

/// Services and containers of the project that stay unchanged.
pub(crate) struct LeftRunning<'a> {
    services: Vec<&'a ObservedService>,
    containers: Vec<&'a ObservedContainer>,
}

impl<'a> LeftRunning<'a> {
    /// Selects the services and containers for whose labels `stays` returns true.
    pub(crate) fn of(observed: &'a Observation, stays: impl Fn(&BTreeMap<String, String>) -> bool) -> Self {
        let containers = observed.containers.iter().chain(&observed.set_aside);
        LeftRunning {
            services: (observed.services.iter())
                .filter(|service| stays(&service.labels))
                .collect(),
            containers: containers.filter(|container| stays(&container.labels)).collect(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.services.is_empty() && self.containers.is_empty()
    }

    /// Returns the names of the services in alphabetical order.
    pub(crate) fn names(&self) -> BTreeSet<&'a str> {
        let services = self.services.iter().map(|service| name(&service.labels, &service.name));
        let containers = self.containers.iter();
        services
            .chain(containers.map(|container| name(&container.labels, &container.name)))
            .collect()
    }

    /// Returns the name of a service that is connected to a network.
    pub(crate) fn on_network(&self, network: &ObservedNetwork) -> Option<&'a str> {
        let is_it = |target: &str| target == network.id || target == network.name;
        let service = self.services.iter().find(|service| service.networks().any(is_it));
        let container = || {
            let on_it = |found: &&&ObservedContainer| found.networks.contains_key(&network.name);
            let same_engine =
                |found: &&&ObservedContainer| network.host.as_ref().is_none_or(|host| *host == found.host);
            // An ended container of `run` never starts again.
            let mut containers = self
                .containers
                .iter()
                .filter(|found| found.is_running() || !found.is_one_off());
            containers.find(|found| on_it(found) && same_engine(found))
        };
        match service {
            Some(service) => Some(name(&service.labels, &service.name)),
            None => container().map(|container| name(&container.labels, &container.name)),
        }
    }

    /// Returns the name of a Swarm service that mounts a volume, on any host.
    pub(crate) fn with_volume(&self, volume: &ObservedVolume) -> Option<&'a str> {
        let mounts_it = |service: &&&ObservedService| {
            orphans::volumes_of(service).any(|source| placeholders::expands_to(source, &volume.name))
        };
        let service = self.services.iter().find(mounts_it)?;
        Some(name(&service.labels, &service.name))
    }

    /// Returns whether a config or secret is needed: by a service, for its ingress route, or to
    /// roll back its upgrade.
    pub(crate) fn needs(&self, object: &ObservedObject) -> bool {
        self.services.iter().any(|service| {
            let spec = spec_parts::container(&service.spec);
            let configs = spec.and_then(|spec| spec.configs.as_ref()).into_iter().flatten();
            let secrets = spec.and_then(|spec| spec.secrets.as_ref()).into_iter().flatten();
            let mut names = configs
                .filter_map(|config| config.config_name.as_ref())
                .chain(secrets.filter_map(|secret| secret.secret_name.as_ref()));
            // A rollback may need any of them.
            service.labels.contains_key(labels::UPGRADED)
                || names.any(|name| *name == object.name)
                || has_certificate(service, &object.name)
        })
    }
}

/// Returns whether a route of the service uses this secret as its certificate. Also true if the
/// claim cannot be parsed, because it may name any secret.
fn has_certificate(service: &ObservedService, secret: &str) -> bool {
    let Ok(claims) = ingress::claims(std::slice::from_ref(service)) else {
        return true;
    };
    let mut routes = claims.iter().flat_map(|claim| &claim.routes);
    routes.any(|route| route.secrets().any(|(_, name)| name == secret))
}

/// Returns the name of the service. For a container of `docker compose run`, returns the
/// container's name.
fn name<'a>(own: &'a BTreeMap<String, String>, otherwise: &'a str) -> &'a str {
    match own.get(labels::SERVICE) {
        Some(service) if !labels::is_one_off(own) => service,
        _ => otherwise,
    }
}
