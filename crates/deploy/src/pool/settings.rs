//! Converts `x-pool` to the settings of the bootstrap.

use serde_json::{Map, Value};

use crate::operator::Operator;
use hoist_bootstrap as bootstrap;
use hoist_compose::Project;
use hoist_compose::model::{DockerApi, DockerInstall, DockerSettings};
use hoist_plan::registry_mirror;

/// Returns the settings that bootstrap applies to all hosts of the project's pool.
pub fn settings(project: &Project, operator: &Operator) -> bootstrap::BootstrapSettings {
    let docker = &project.pool.docker;
    bootstrap::BootstrapSettings {
        pool: project.pool.name.clone(),
        install: match docker.install {
            DockerInstall::Auto => bootstrap::Install::Auto,
            DockerInstall::Distro => bootstrap::Install::Distro,
            DockerInstall::DockerCe => bootstrap::Install::DockerCe,
            DockerInstall::Never => bootstrap::Install::Never,
        },
        version: docker.version.clone(),
        api: match docker.api {
            DockerApi::Tls => bootstrap::Api::Tls,
            DockerApi::Ssh => bootstrap::Api::Ssh,
            DockerApi::InsecureTcp => bootstrap::Api::InsecureTcp,
        },
        port: docker.port,
        daemon: daemon(docker),
        ssh_timeout: operator.ssh_timeout,
        adopt: operator.adopt,
    }
}

/// Returns the settings for `daemon.json`. Engines try the pool's own mirror before all others.
fn daemon(docker: &DockerSettings) -> Map<String, Value> {
    let mut daemon = docker.daemon.clone();
    if docker.registry_mirror.is_some()
        && let Value::Array(mirrors) = daemon.entry("registry-mirrors").or_insert(Value::Array(Vec::new()))
    {
        mirrors.insert(0, format!("http://{}", registry_mirror::ADDRESS).into());
    }
    daemon
}
