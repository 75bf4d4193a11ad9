//! Describes how the `docker` command reaches the hosts of a pool.

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool;
use hoist_compose::Project;
use hoist_compose::model::DockerApi;
use hoist_engine::context_store::DockerContext;
use hoist_hosts::Login;

/// Returns a context for each host, named `POOL-HOST`.
///
/// # Errors
///
/// The pool has no hosts, or this machine may not use it.
pub async fn contexts(project: &Project, operator: &Operator) -> Result<Vec<DockerContext>, DeployError> {
    let name = &project.pool.name;
    // Do not require a leader: operators need `docker` most when the cluster has none.
    let survey = pool::survey(project, operator).await?;
    if survey.existing.is_empty() {
        return Err(DeployError::NoHosts { pool: name.clone() });
    }
    let api = project.pool.docker.api;
    if api == DockerApi::Ssh {
        operator.events.warn_with(
            "`docker` logs in with your own SSH settings, not with those of the pool",
            "add the hosts to `~/.ssh/config` if `ssh` does not reach them yet",
        );
    }
    let certificates = (api == DockerApi::Tls).then(|| operator.certificate_store(name).folder().to_owned());
    let contexts = survey.existing.iter().filter_map(|host| {
        let endpoint = match (api, survey.engines.hosts.get(&host.name)) {
            (DockerApi::Ssh, _) => ssh_address(&host.login),
            (_, Some(engine)) => engine.endpoint().to_owned(),
            (_, None) => {
                operator.events.warn_with(
                    format!("host `{}` gets no context: it is not ready", host.name),
                    "run `hoist hosts up`, then export again",
                );
                return None;
            }
        };
        Some(DockerContext {
            name: format!("{name}-{}", host.name),
            host: host.name.clone(),
            endpoint,
            certificates: certificates.clone(),
        })
    });
    Ok(contexts.collect())
}

fn ssh_address(login: &Login) -> String {
    let user = login.user.as_ref().map(|user| format!("{user}@")).unwrap_or_default();
    let port = login.port.map(|port| format!(":{port}")).unwrap_or_default();
    match login.address.contains(':') {
        true => format!("ssh://{user}[{}]{port}", login.address),
        false => format!("ssh://{user}{}{port}", login.address),
    }
}
