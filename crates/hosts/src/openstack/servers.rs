//! Creates, starts and removes servers. Callers may create many servers in parallel.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use super::error::CloudError;
use super::mark;
use super::observed::{NeutronPort, ObservedCloud, Server};
use super::request::{CloudRequest, CloudService, TYPED_BOOT_VOLUME};
use super::resource_creator::ResourceCreator;
use super::server_body::{ServerInputs, body};
use super::survey;
use crate::key_pair::KeyPair;
use crate::{CreateProgress, HostRequest, OnProviderProgress};

/// Creates the host's server, or continues with an existing one. Waits until it is active.
///
/// # Errors
///
/// [`CloudError::ServerFault`], [`CloudError::NeverActive`], or the error of a refused call.
pub async fn create(
    creator: &ResourceCreator,
    server_inputs: &ServerInputs,
    request: &HostRequest,
    progress: OnProviderProgress<'_>,
) -> Result<Server, CloudError> {
    let cloud_spec = &server_inputs.cloud_spec.groups[&request.group];
    let host = request.name.as_str();
    let mut existing = creator.server(host).await?;
    if existing.as_ref().is_some_and(Server::is_stopping) {
        let has_stopped =
            |server: Option<&Server>| (!server.is_some_and(Server::is_stopping)).then(|| Ok(server.cloned()));
        existing = creator.wait_for(host, "stop", cloud_spec.timeout, has_stopped).await?;
    }
    if existing.as_ref().is_none_or(Server::never_started) {
        progress(CreateProgress::Creating);
    }
    match existing {
        Some(server) if server.never_started() || server.is_leaving() => {
            delete(creator, host, &server.id, cloud_spec.timeout).await?;
            ask(creator, server_inputs, request).await?;
        }
        Some(server) => start(creator, &server).await?,
        None => ask(creator, server_inputs, request).await?,
    }
    progress(CreateProgress::Booting);
    let wanted = server_inputs.references.floating.contains(host);
    creator
        .wait_for(host, "start", cloud_spec.timeout, |server| {
            let server = server?;
            match server.status.as_str() {
                // Nova reports a new floating IP slightly later than it becomes usable.
                "ACTIVE" if !wanted || server.floating_address().is_some() => Some(Ok(server.clone())),
                "ERROR" => Some(Err(CloudError::ServerFault {
                    server: server.name.clone(),
                    fault: server
                        .fault
                        .as_ref()
                        .map_or_else(|| "Nova reports no reason".to_owned(), |fault| fault.message.clone()),
                })),
                _ => None,
            }
        })
        .await
}

/// Starts a stopped, paused, suspended or shelved server.
async fn start(creator: &ResourceCreator, server: &Server) -> Result<(), CloudError> {
    let action = match server.status.as_str() {
        "SHUTOFF" => "os-start",
        "PAUSED" => "unpause",
        "SUSPENDED" => "resume",
        "SHELVED" | "SHELVED_OFFLOADED" => "unshelve",
        _ => return Ok(()),
    };
    act(creator, server, action, "start").await
}

/// Stops the server of a host, and waits until Nova reports that it is off.
///
/// # Errors
///
/// [`CloudError::NeverActive`] if Nova cannot confirm that, as when its machine is out of reach.
pub async fn stop(creator: &ResourceCreator, host: &str, within: Duration) -> Result<(), CloudError> {
    let is_off = |server: &&Server| matches!(server.status.as_str(), "SHUTOFF" | "SHELVED" | "SHELVED_OFFLOADED");
    // Nova gives a guest 60 s to shut down. A stop that takes longer waits for its hypervisor.
    let mut within = within.min(Duration::from_secs(90));
    if let Some(server) = creator.server(host).await?.filter(|server| !is_off(&server)) {
        if server.is_stopping() {
            within = within.min(Duration::from_secs(10));
        }
        act(creator, &server, "os-stop", "stop").await?;
    }
    creator
        .wait_for(host, "stop", within, |server| server.filter(is_off).map(|_| Ok(())))
        .await
}

async fn act(creator: &ResourceCreator, server: &Server, action: &str, verb: &str) -> Result<(), CloudError> {
    let request = CloudRequest::server_action(
        &server.id,
        json!({action: null}),
        format!("{verb} server `{}`", server.name),
    );
    match creator.session.call(&request).await {
        // Another run or a previous call may have done it. The next poll shows its state.
        Err(CloudError::NoAnswer { .. } | CloudError::Refused { status: 409, .. }) => Ok(()),
        other => other.map(drop),
    }
}

async fn ask(creator: &ResourceCreator, server_inputs: &ServerInputs, request: &HostRequest) -> Result<(), CloudError> {
    let key = KeyPair::generate(&request.name)
        .await
        .map_err(|error| CloudError::Settings {
            group: request.group.clone(),
            message: format!("cannot create the SSH host key of `{}`: {error}", request.name),
            hint: "install the OpenSSH client (`openssh-client`)".into(),
        })?;
    let name = mark::host_resource(&creator.pool, &request.name);
    let action = format!("create server `{name}`");
    let body = body(server_inputs, request, &key)?;
    creator.ownership.expect(request, &key.public)?;
    let find = || async {
        let servers = survey::servers(creator).await?;
        Ok(Server::of_host(&servers, &request.name).map(|server| json!({"id": server.id})))
    };
    let is_typed = body["server"]["block_device_mapping_v2"][0]["volume_type"].is_string();
    let mut request = CloudRequest::post(CloudService::Compute, "servers", body, action);
    if is_typed {
        request.version = TYPED_BOOT_VOLUME;
    }
    creator.session.create_billed(&request, find).await.map(drop)
}

/// Waits until Nova reports the addresses that Neutron has given to the servers, because Hoist logs
/// in at those.
///
/// # Errors
///
/// [`CloudError::NeverActive`], or the error of a refused call.
pub async fn wait_for_addresses(
    creator: &ResourceCreator,
    observed: &ObservedCloud,
    within: Duration,
) -> Result<(), CloudError> {
    for server in &observed.servers {
        let Some(host) = server.recorded(mark::HOST).filter(|_| server.accepts_changes()) else {
            continue;
        };
        let ports: Vec<&NeutronPort> = observed
            .ports
            .iter()
            .filter(|port| port.device_id == server.id)
            .collect();
        let fixed = ports
            .iter()
            .flat_map(|port| &port.fixed_ips)
            .map(|address| &address.ip_address);
        let floating = observed
            .floating_ips
            .iter()
            .filter(|address| ports.iter().any(|port| address.port_id.as_ref() == Some(&port.id)));
        let expected: BTreeSet<&String> = fixed.chain(floating.map(|address| &address.address)).collect();
        let agrees = |server: Option<&Server>| {
            let reported: BTreeSet<&String> = server?
                .addresses
                .values()
                .flatten()
                .map(|address| &address.addr)
                .collect();
            (reported == expected).then_some(Ok(()))
        };
        creator
            .wait_for(host, "report the new addresses of", within, agrees)
            .await?;
    }
    Ok(())
}

/// Deletes the server with this id, and waits until its host has no server.
///
/// # Errors
///
/// The cloud refuses a call or does not answer, or the server remains after the time limit.
pub async fn delete(creator: &ResourceCreator, host: &str, id: &str, within: Duration) -> Result<(), CloudError> {
    let action = format!("remove the server of host `{host}`");
    creator
        .session
        .delete(CloudService::Compute, format!("servers/{id}"), action)
        .await?;
    gone(creator, host, within).await
}

/// Waits until the host has no server.
///
/// # Errors
///
/// [`CloudError::NeverActive`] with the server's last state.
pub async fn gone(creator: &ResourceCreator, host: &str, within: Duration) -> Result<(), CloudError> {
    creator
        .wait_for(host, "remove", within, |server| server.is_none().then_some(Ok(())))
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(id: &str, status: &str, task: Option<&str>) -> Server {
        Server {
            id: id.into(),
            status: status.into(),
            task_state: task.map(str::to_owned),
            metadata: [(mark::HOST.to_owned(), "web-1".to_owned())].into(),
            ..Server::default()
        }
    }

    #[test]
    fn running_server_is_preferred_for_a_host() {
        let all = [
            server("a", "SOFT_DELETED", None),
            server("b", "ACTIVE", Some("deleting")),
            server("c", "BUILD", Some("spawning")),
            server("d", "ACTIVE", None),
        ];
        assert_eq!(
            Server::of_host(&all, "web-1").map(|server| server.id.as_str()),
            Some("d")
        );
        assert_eq!(
            Server::of_host(&all[..3], "web-1").map(|server| server.id.as_str()),
            Some("c")
        );
        assert_eq!(Server::of_host(&all[..1], "web-1"), None);
        assert_eq!(Server::of_host(&all, "web-2"), None);
    }

    #[test]
    fn deleting_or_inactive_servers_are_not_running() {
        assert!(server("a", "ACTIVE", None).is_running() && server("a", "REBOOT", None).is_running());
        for (status, task) in [
            ("ACTIVE", Some("deleting")),
            ("SHUTOFF", None),
            ("ERROR", None),
            ("BUILD", None),
        ] {
            assert!(!server("a", status, task).is_running(), "{status}");
        }
    }
}
