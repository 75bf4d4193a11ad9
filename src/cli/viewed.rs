//! Stands in for the Compose file of a viewer who has none.

use serde_json::{Value, json};

use hoist_deploy::commands::ci::Credentials;

/// The pool of a viewer's credentials.
#[derive(Debug, Clone)]
pub(crate) struct ViewedPool {
    pub name: String,
    /// `None`: the viewer sees all projects.
    pub project: Option<String>,
    /// `x-hosts`. A viewer reaches each host by SSH, whatever its provider is.
    groups: Value,
}

impl ViewedPool {
    /// Returns `None` for the credentials of a pipeline.
    pub(super) fn of(credentials: &Credentials) -> Option<ViewedPool> {
        let access = credentials.viewer_access()?;
        let mut groups = json!({});
        for host in &access.hosts {
            let of_group = access.hosts.iter().filter(|other| other.group == host.group);
            let logins = of_group.map(|other| json!({"host": other.address, "port": other.port}));
            groups[&host.group] = json!({"ssh": logins.collect::<Value>()});
        }
        Some(ViewedPool {
            name: credentials.pool.clone(),
            project: access.project,
            groups,
        })
    }

    /// Returns the Compose file of a project on this pool, without services.
    pub(super) fn file_of(&self, project: &str) -> String {
        json!({"name": project, "x-hosts": self.groups, "x-pool": {"name": self.name}}).to_string()
    }
}
