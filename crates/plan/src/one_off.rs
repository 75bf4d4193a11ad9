//! Defines the request for a container of `hoist run`.

use hoist_compose::model::{Project, Restart, RuntimeChoice};

/// A container of a service that is not one of its replicas.
#[derive(Debug, Clone)]
pub struct OneOff {
    pub service: String,
    /// Unique hexadecimal digits.
    pub slug: String,
    /// `None`: `PROJECT-SERVICE-run-SLUG`.
    pub name: Option<String>,
    /// The hosts to choose from. Empty means all.
    pub hosts: Vec<String>,
    /// Whether it answers to the DNS names of the service.
    pub use_aliases: bool,
    /// Whether its engine removes it when it ends.
    pub remove: bool,
    /// Whether the container's stdin closes when that of the command does.
    pub attached: bool,
}

impl OneOff {
    /// Turns the service into one container that does not restart and gets no ingress routes.
    pub fn adapt(&self, project: &mut Project) {
        let usual = format!("{}-{}-run-{:.12}", project.name, self.service, self.slug);
        if let Some(service) = project.services.get_mut(&self.service) {
            service.container_name = Some(self.name.clone().unwrap_or(usual));
            service.runtime = Some(RuntimeChoice::Container);
            service.restart = Some(Restart::No);
            service.deploy.replicas = Some(1);
            service.ingress.clear();
        }
    }
}
