//! Tests the creation and the bootstrap of hosts, and their membership in the cluster.

mod bootstrap;
mod init;
mod local;
mod managed_hosts;
mod membership;
mod package_managers;
mod paths;
mod ssh_hosts;
