//! Describes a server as a host: how to log in, and what to check if that fails.

use serde_json::json;

use super::login_key::identity_file;
use super::observed::Server;
use super::request::CloudRequest;
use super::{OpenstackProvider, mark, server_settings};
use crate::{Host, HostKey, Login, ProviderKind};
use hoist_compose::model::{Bastion, ZONE_LABEL};
use hoist_engine::error::Logged;

const CONSOLE_LINES: usize = 15;

impl OpenstackProvider {
    /// Converts a server to a host; `None` if Hoist did not create the server for this pool.
    pub(super) fn host_of(&self, server: &Server) -> Option<Host> {
        let value_of = |key: &str| server.metadata.get(key).cloned();
        // A server that has lost its port gets its former address back.
        let fixed = server
            .fixed_address(self.cloud_spec.ip_version())
            .or(server.recorded(mark::ADDRESS));
        let reached = match self.cloud_spec.ip_version() {
            6 => fixed,
            _ => server.floating_address().or(fixed),
        };
        let mut host_keys = vec![value_of(mark::HOST_KEY)?];
        host_keys.extend(value_of(mark::NEXT_HOST_KEY));
        host_keys.dedup();
        let settings = self.cloud_spec.groups.get(&value_of(mark::GROUP)?);
        let labels = value_of(mark::LABELS).and_then(|json| serde_json::from_str(&json).ok());
        let mut labels: std::collections::BTreeMap<String, String> = labels.unwrap_or_default();
        let is_spread = match settings {
            Some(settings) => !settings.zones.is_empty(),
            None => server_settings::has_several_zones(server),
        };
        labels.extend(
            server
                .zone
                .clone()
                .filter(|_| is_spread)
                .map(|zone| (ZONE_LABEL.to_owned(), zone)),
        );
        let jumps = match &self.cloud_spec.bastion {
            Some(bastion) => server.recorded(mark::HOST) != Some(bastion) && reached == fixed,
            None => self.cloud_spec.first().bastion.is_some(),
        };
        let corrected_user = settings
            .filter(|_| server.was_never_reached())
            .and_then(|settings| settings.user.clone());
        Some(Host {
            name: value_of(mark::HOST)?,
            group: value_of(mark::GROUP)?,
            pool: value_of(mark::POOL).filter(|pool| *pool == self.cloud_spec.pool)?,
            provider: ProviderKind::Openstack,
            id: server.id.clone(),
            login: Login {
                address: reached.unwrap_or_default().to_owned(),
                port: value_of(mark::PORT)
                    .and_then(|port| port.parse().ok())
                    .filter(|port| *port != 22),
                user: corrected_user.or(value_of(mark::USER)),
                jump: jumps.then(|| self.jump.clone()),
                identity_file: identity_file(self.cloud_spec.first(), self.inputs.home()),
                host_key: HostKey::Pinned(host_keys.join("\n")),
            },
            private_address: fixed.map(str::to_owned),
            labels,
            creation_settings: server_settings::outdated(&self.cloud_spec, &value_of(mark::GROUP)?, server),
            running: server.is_running() && reached.is_some(),
        })
    }

    pub(super) fn is_bastion(&self, host: &Host) -> bool {
        self.cloud_spec.bastion.as_ref() == Some(&host.name)
    }

    /// Returns the last lines of a server's console; none if the cloud does not show them.
    pub async fn console(&self, host: &Host) -> Vec<String> {
        let body = json!({"os-getConsoleOutput": {"length": CONSOLE_LINES}});
        let request = CloudRequest::server_action(&host.id, body, "read the console");
        let answer = async { self.creator().await?.session.call(&request).await };
        let answer = answer.await.logged().unwrap_or_default();
        let lines = answer["output"].as_str().unwrap_or_default().lines().map(str::trim_end);
        lines.filter(|line| !line.is_empty()).map(str::to_owned).collect()
    }

    /// Says what may keep SSH from a server that runs.
    pub fn why_silent(&self, host: &Host) -> String {
        let settings = self.cloud_spec.first();
        let allow = Vec::from_iter(settings.allow.iter().map(ToString::to_string)).join(", ");
        let source = match settings.bastion {
            Some(Bastion::Existing(_)) => "the bastion",
            _ => "this machine",
        };
        let way = if host.login.jump.is_some() {
            ", and that the bastion answers and forwards connections"
        } else if host.private_address.as_ref() == Some(&host.login.address) {
            ", and set `floating_ip` or `bastion` if there is no route to the server"
        } else {
            ""
        };
        format!(
            "the server is ACTIVE: check that `allow` ({allow}) has the address from which {source} reaches it{way}; \
             if its console shows that it still boots, raise `--ssh-timeout`"
        )
    }
}
