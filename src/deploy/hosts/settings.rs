//! Converts `x-pool` to the settings of the bootstrap.

use crate::bootstrap;
use crate::deploy::operator::Operator;
use hoist_compose::Project;
use hoist_compose::model::{DockerApi, DockerInstall};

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
        daemon: docker.daemon.clone(),
        ssh_timeout: operator.ssh_timeout,
        adopt: operator.adopt,
    }
}
