//! Determines the hosts that the user wants, and describes them as `x-hosts`.

use serde_json::{Value, json};

use super::questions::{self, Questions};
use super::{InitArguments, insertion, usage};
use crate::cli::error::CliError;
use hoist_compose::model::{GroupProvider, SshHost};
use hoist_compose::{LoadRequest, Stages};

pub enum HostChoice {
    /// Entries of the form `USER@HOST`.
    Ssh(Vec<String>),
    /// The entry of `clouds.yaml`, if the user names one.
    Openstack(Option<String>),
    Local(u32),
}

impl HostChoice {
    /// Returns the choice of the options; `None` if there are none.
    pub fn of(arguments: InitArguments) -> Result<Option<Self>, CliError> {
        if arguments.ssh.is_empty() {
            return Ok(arguments
                .openstack
                .map(Self::Openstack)
                .or(arguments.local.map(Self::Local)));
        }
        Self::checked_ssh(arguments.ssh).map(Some)
    }

    pub fn ask(questions: &Questions<'_>) -> Result<Self, CliError> {
        if !questions.has_terminal {
            return Err(usage(
                "no hosts are given",
                "add `--ssh USER@HOST`, `--openstack [CLOUD]` or `--local N`",
            ));
        }
        let kinds = [
            "existing machines, over SSH",
            "new servers in an OpenStack cloud",
            "containers on this machine, for a trial",
        ];
        match questions.choose("Hosts", &kinds)? {
            0 => questions.ask("Machines, as USER@HOST with spaces between them", None, |answer| {
                Self::checked_ssh(questions::items(answer)?).map_err(|error| error.to_string())
            }),
            1 => Ok(Self::Openstack(None)),
            _ => questions
                .ask("Number of hosts", Some("3"), parse_count)
                .map(Self::Local),
        }
    }

    fn checked_ssh(entries: Vec<String>) -> Result<Self, CliError> {
        let choice = Self::Ssh(entries);
        choice.ssh_hosts()?;
        Ok(choice)
    }

    /// Returns the existing machines, as the loader reads them.
    pub fn ssh_hosts(&self) -> Result<Vec<SshHost>, CliError> {
        match self {
            Self::Ssh(entries) => match load_group(&ssh_pool(entries))? {
                Some(GroupProvider::Ssh(hosts)) => Ok(hosts),
                _ => Ok(Vec::new()),
            },
            Self::Openstack(_) | Self::Local(_) => Ok(Vec::new()),
        }
    }

    /// Returns whether the merged files have these hosts as their only group.
    pub fn is_in(&self, project: &Value) -> bool {
        let groups: Vec<&Value> = project["x-hosts"]
            .as_object()
            .into_iter()
            .flat_map(|groups| groups.values())
            .collect();
        let [group] = groups[..] else { return false };
        match self {
            Self::Ssh(entries) => group["ssh"].as_array().is_some_and(|listed| {
                listed.len() == entries.len() && entries.iter().all(|entry| listed.contains(&json!(entry)))
            }),
            Self::Local(count) => {
                group.get("local").is_some() && group.get("count").map_or(*count == 1, |listed| *listed == *count)
            }
            Self::Openstack(name) => group.get("openstack").is_some_and(|own| {
                let cloud = own.get("cloud").unwrap_or(&project["x-openstack"]["cloud"]);
                name.is_none() || name.as_deref() == cloud.as_str()
            }),
        }
    }
}

/// Returns the top-level keys for a pool with one group.
pub fn pool_of(group: Value) -> Value {
    json!({"x-hosts": {"site": group}})
}

pub fn ssh_pool(entries: &[String]) -> Value {
    pool_of(json!({"ssh": entries}))
}

pub fn local_pool(count: u32) -> Value {
    pool_of(json!({"count": count, "local": {}}))
}

/// Parses the number of hosts of a group. The loader has the upper limit.
pub fn parse_count(text: &str) -> Result<u32, String> {
    let Ok(count @ 1..) = text.parse::<u32>() else {
        return Err("expected a number of 1 or more".to_owned());
    };
    load_group(&local_pool(count)).map_err(|error| error.to_string())?;
    Ok(count)
}

/// Loads a pool by itself. Findings are usage errors, because no file has this text yet.
fn load_group(pool: &Value) -> Result<Option<GroupProvider>, CliError> {
    let request = LoadRequest {
        files: vec![("hosts".into(), insertion::yaml(pool))],
        directory: "/".into(),
        name: Some("hosts".to_owned()),
        environment: Default::default(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: Stages::default(),
        read: &crate::cli::fetch::read_bytes,
    };
    let findings = match hoist_compose::load(&request) {
        Ok(loaded) if loaded.refused.is_empty() => {
            return Ok(loaded.project.hosts.into_values().next().map(|group| group.provider));
        }
        Ok(loaded) => loaded.refused,
        Err(errors) => errors,
    };
    let messages: Vec<&str> = findings.iter().map(|finding| finding.message.as_str()).collect();
    Err(CliError::Usage {
        message: messages.join("; "),
        hint: findings.iter().find_map(|finding| finding.hint.clone()),
    })
}
