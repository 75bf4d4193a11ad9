//! Refuses what a preview would take from production, or share with another preview.

use std::path::Path;

use super::KEY;
use crate::findings::Findings;
use crate::model::{IngressProtocol, IngressRoute, MountKind, Project, Service};
use crate::overlay::Derivation;
use crate::overlay::pool::ALERTS;
use crate::source::Diagnostic;
use crate::tree::Node;
use crate::typed::read::flag;

/// The refusals of one project. Commands that only read or remove it still work.
struct Guards<'a> {
    project: &'a Project,
    name: &'a str,
    found: &'a mut Vec<Diagnostic>,
}

impl Derivation<'_> {
    pub(crate) fn guard_preview(&self, project: &Project, tree: &Node, findings: &mut Findings) {
        let Some((settings, written)) = project.environment.preview.as_ref().zip(self.stated(&[KEY])) else {
            return;
        };
        let found = &mut findings.refused;
        let mut refuse = |message: String, node: &Node, hint: &str| {
            found.push(Diagnostic::error(message, Some(node.place.clone())).hint(hint));
        };
        if project.hosts.is_empty() {
            let hint = "add `x-hosts`: the controller of a pool stops it when it expires";
            refuse("a preview needs a pool".to_owned(), written, hint);
        } else if project.environment.shares_pool && !settings.may_share_pool {
            let message = format!("a preview would be root on pool `{}` of production", project.pool.name);
            let hint = "give this file `x-hosts` of its own, or the `x-hosts` and `x-pool.name` of staging; \
                to allow it, add `x-preview: {share_pool: true}` to the project's own file";
            refuse(message, written, hint);
        }
        for node in ALERTS.iter().filter_map(|key| self.stated(&["x-pool", key])) {
            refuse(
                "a preview has no alerts or metrics".to_owned(),
                node,
                "remove this setting",
            );
        }
        for (key, node) in self
            .inherited(tree, "networks")
            .filter(|(_, own)| flag(own, "external"))
        {
            let hint = format!("replace it in the file of the previews; `networks: {{{key}: {{}}}}` there allows it");
            refuse(
                format!("the services of a preview would answer for others on the external network `{key}`"),
                node,
                &hint,
            );
        }
        let name = &self.overlay.name;
        let mut guards = Guards { project, name, found };
        guards.volumes();
        for service in project.services.values() {
            guards.service(service);
            let stated = self.stated(&["services", &service.name, "x-ingress"]);
            let has_own_key = stated.is_some_and(|own| own.as_list().is_some() || own.get("tls").is_some());
            service
                .ingress
                .iter()
                .for_each(|route| guards.route(service, route, has_own_key));
        }
    }
}

impl Guards<'_> {
    fn refuse(&mut self, path: &str, message: &str, hint: &str) {
        let place = self.project.places.nearest(path).cloned();
        self.found
            .push(Diagnostic::error(format!("a preview cannot {message}"), place).hint(hint));
    }

    fn volumes(&mut self) {
        for (key, volume) in &self.project.volumes {
            let is_in_memory = volume.driver_opts.get("type").is_some_and(|own| own == "tmpfs");
            let kind = if volume.external {
                "external"
            } else if volume.cinder.is_some() {
                "Cinder"
            } else if volume.shared
                || !volume.is_local()
                || volume.driver_opts.contains_key("device") && !is_in_memory
                || !volume.name.contains(self.name)
            {
                "shared"
            } else {
                continue;
            };
            let hint = format!("write `volumes: {{{key}: !override {{}}}}` in the file of the previews");
            self.refuse(
                &format!("volumes.{key}"),
                &format!("have the {kind} volume `{key}`"),
                &hint,
            );
        }
    }

    fn service(&mut self, service: &Service) {
        let path = |key: &str| format!("services.{}.{key}", service.name);
        let reset = |key: &str| {
            format!(
                "give service `{}` `{key}: !reset` in the file of the previews",
                service.name
            )
        };
        for port in service
            .ports
            .iter()
            .filter_map(|own| own.published)
            .filter(|own| *own > 0)
        {
            self.refuse(
                &path("ports"),
                &format!("publish the fixed port {port}"),
                &reset("ports"),
            );
        }
        if service.network_mode.as_deref() == Some("host") {
            self.refuse(
                &path("network_mode"),
                "use the ports of its host",
                &reset("network_mode"),
            );
        }
        for mount in service.mounts.iter().filter(|own| !own.read_only) {
            if let MountKind::Bind { source, .. } = &mount.kind
                && (!Path::new(source).starts_with(&self.project.directory)
                    || service.shared_mounts.contains(&mount.target))
            {
                let hint = format!(
                    "mount a volume at `{}` in the file of the previews, or add `:ro`",
                    mount.target
                );
                self.refuse(&path("volumes"), &format!("write to the shared path `{source}`"), &hint);
            }
        }
    }

    fn route(&mut self, service: &Service, route: &IngressRoute, has_own_key: bool) {
        const HOST: &str = "write `host: \"${HOIST_ENV}.preview.example.org\"` in the file of the previews; \
            `!reset` removes `redirect_from`, or the route";
        let path = &format!("services.{}.x-ingress", service.name);
        // The wildcard of any other name would be one more certificate for each preview.
        let is_own = |host: &&String| host.split('.').next().is_some_and(|first| first.contains(self.name));
        let mut names = route.hosts.iter().chain(&route.options.redirect_from);
        if route.protocol == IngressProtocol::Tcp || route.hosts.is_empty() {
            self.refuse(
                path,
                &format!("take the fixed port {} for all names", route.listen),
                HOST,
            );
        } else if let Some(other) = names.find(|host| !is_own(host)) {
            self.refuse(
                path,
                &format!("serve `{other}`, whose first label lacks `{}`", self.name),
                HOST,
            );
        }
        if route.tls.is_some() && !has_own_key {
            let hint = "write `tls: auto` or a wildcard certificate in the file of the previews";
            self.refuse(&format!("{path}.tls"), "have the private key of production", hint);
        }
    }
}
