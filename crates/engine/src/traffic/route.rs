//! Names the routes that are counted.

use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::state::labels;
use crate::state::observation::ObservedService;

/// A route of a running service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Route {
    /// The project of the service.
    pub project: String,
    /// Its name in the Compose file.
    pub service: String,
    /// The first host, the port and the path: `shop.example.org:443/api`.
    pub name: String,
    /// Stands for the project and the name, so that the counts stay if another service takes the route.
    pub key: String,
    /// A TCP route has neither statuses nor times.
    pub is_http: bool,
}

impl Route {
    /// Reads a route in the format of [`labels::INGRESS`].
    pub fn new(project: &str, service: &str, route: &Value) -> Route {
        let (host, path) = (
            route["hosts"][0].as_str().unwrap_or("*"),
            route["path"].as_str().unwrap_or_default(),
        );
        let name = format!("{host}:{}{path}", route["listen"]);
        Route {
            project: project.to_owned(),
            service: service.to_owned(),
            key: hex::encode(&Sha256::digest(format!("{project} {name}"))[..6]),
            name,
            is_http: route["protocol"] == "http",
        }
    }

    /// Returns the routes of these services, sorted. One that two services share is that of the successor.
    pub fn all<'a>(services: impl IntoIterator<Item = &'a ObservedService>) -> Vec<Route> {
        let mut services = Vec::from_iter(services);
        services.sort_by_key(|own| own.labels.contains_key(labels::REPLACES));
        let mut by_key = std::collections::BTreeMap::new();
        for found in services {
            let label = |name| found.labels.get(name).map_or("", String::as_str);
            let routes = labels::routes_in(label(labels::INGRESS)).unwrap_or_default();
            for route in routes.as_array().into_iter().flatten() {
                let route = Route::new(label(labels::PROJECT), label(labels::SERVICE), route);
                by_key.insert(route.key.clone(), route);
            }
        }
        let mut all = Vec::from_iter(by_key.into_values());
        all.sort();
        all
    }
}
