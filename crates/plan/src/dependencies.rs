//! Collects the dependencies between running services, from the Compose file and from labels.

use std::collections::{BTreeMap, BTreeSet};

use super::order;
use hoist_compose::Project;
use hoist_compose::model::{Dependency, DependencyCondition};
use hoist_engine::labels;
use hoist_engine::observation::ObservedContainer;

const IMPLIED: Dependency = Dependency {
    condition: DependencyCondition::Started,
    restart: true,
    required: true,
};

/// The dependencies of each service. They never form a cycle.
#[derive(Debug, Default)]
pub struct Dependencies(BTreeMap<String, BTreeMap<String, Dependency>>);

impl Dependencies {
    /// Reads the file, and the labels of containers whose service it does not define.
    pub fn new<'a>(project: &Project, containers: impl IntoIterator<Item = &'a ObservedContainer>) -> Self {
        let mut all = Dependencies::default();
        for service in project.services.values() {
            for name in order::dependencies(service) {
                all.add(
                    &service.name,
                    name,
                    service.depends_on.get(name).cloned().unwrap_or(IMPLIED),
                );
            }
        }
        for container in containers {
            if !project.services.contains_key(container.service())
                && let Some(label) = container.labels.get(labels::DEPENDS_ON)
            {
                all.add_label(container.service(), label);
            }
        }
        all
    }

    /// Returns the direct dependencies of a service.
    pub fn of<'a>(&'a self, service: &str) -> impl Iterator<Item = (&'a String, &'a Dependency)> + use<'a> {
        self.0.get(service).into_iter().flatten()
    }

    /// Returns the direct and indirect dependencies of a service. Follows only the dependencies for
    /// which `counts` returns true.
    pub fn reachable(&self, service: &str, counts: fn(&Dependency) -> bool) -> BTreeSet<String> {
        let (mut found, mut open) = (BTreeSet::new(), vec![service]);
        while let Some(next) = open.pop() {
            for (name, dependency) in self.of(next) {
                if counts(dependency) && found.insert(name.clone()) {
                    open.push(name);
                }
            }
        }
        found
    }

    /// Returns whether another service waits until this one has completed.
    pub fn must_complete(&self, service: &str) -> bool {
        let mut entries = self.0.values().filter_map(|own| own.get(service));
        entries.any(|entry| entry.condition == DependencyCondition::CompletedSuccessfully)
    }

    /// Adds entries of the form `SERVICE[:CONDITION[:RESTART]]`, separated by commas.
    fn add_label(&mut self, service: &str, label: &str) {
        for entry in label.split(',').filter(|entry| !entry.is_empty()) {
            let mut parts = entry.split(':');
            let name = parts.next().unwrap_or_default();
            let dependency = Dependency {
                condition: match parts.next() {
                    Some("service_healthy") => DependencyCondition::Healthy,
                    Some("service_completed_successfully") => DependencyCondition::CompletedSuccessfully,
                    _ => DependencyCondition::Started,
                },
                restart: parts.next() != Some("false"),
                required: true,
            };
            self.add(service, name, dependency);
        }
    }

    fn add(&mut self, service: &str, name: &str, dependency: Dependency) {
        // Containers from different versions of a file can depend on each other.
        if name != service && !self.reachable(name, |_| true).contains(service) {
            self.0
                .entry(service.to_owned())
                .or_default()
                .insert(name.to_owned(), dependency);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_give_conditions_and_no_cycle() {
        let mut all = Dependencies::default();
        all.add_label(
            "web",
            "db:service_healthy:true,seed:service_completed_successfully:false",
        );
        all.add_label("db", "disk");
        all.add_label("disk", "web:service_started:false,disk");
        assert_eq!(
            Vec::from_iter(all.reachable("web", |entry| entry.restart)),
            ["db", "disk"]
        );
        assert_eq!(all.of("disk").count(), 0);
        assert!(all.must_complete("seed") && !all.must_complete("db"));
    }
}
