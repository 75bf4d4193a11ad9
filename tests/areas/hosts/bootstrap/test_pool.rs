//! Provides a test pool with bare local hosts, and the state directory of its user. Removes all
//! resources when dropped.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hoist::bootstrap::{Api, BootstrapError, BootstrapSettings, CertificateStore, Install, ReadyHost, bootstrap};
use hoist::hosts::{Host, LocalProvider};
use hoist_engine::ClientIdentity;
use hoist_test_support::{Cleanup, write_ssh_key};
use tempfile::TempDir;

use crate::shared::bare_hosts::{self};

pub struct TestPool {
    pub name: String,
    state: TempDir,
    runtime: TempDir,
    provider: LocalProvider,
    _cleanup: Cleanup,
}

impl TestPool {
    pub fn new(test: &str) -> TestPool {
        let name = format!("hoist-boot-test-{test}-{}", std::process::id());
        let state = tempfile::tempdir().unwrap();
        let cleanup = Cleanup::default();
        cleanup.pool(&name);
        TestPool {
            name,
            provider: bare_hosts::provider(state.path()),
            state,
            runtime: tempfile::tempdir().unwrap(),
            _cleanup: cleanup,
        }
    }

    pub async fn create_hosts(&self, hosts: &[(&str, &str)]) -> Vec<Host> {
        bare_hosts::create(&self.provider, &self.name, hosts).await
    }

    pub fn settings(&self) -> BootstrapSettings {
        BootstrapSettings {
            pool: self.name.clone(),
            install: Install::Auto,
            version: None,
            api: Api::Tls,
            port: 2376,
            daemon: serde_json::Map::new(),
            ssh_timeout: Duration::from_secs(60),
            adopt: false,
        }
    }

    /// Returns a new certificate store for the same state directory, as a further run creates it.
    pub fn certificate_store(&self) -> CertificateStore {
        CertificateStore::new(self.state.path(), &self.name, "ann", Default::default())
    }

    pub async fn bootstrap(&self, host: &Host, settings: &BootstrapSettings) -> Result<ReadyHost, BootstrapError> {
        let certificate_store = self.certificate_store();
        bootstrap(host, settings, &certificate_store, self.runtime(), &|_| ()).await
    }

    pub async fn bootstrap_all(&self, hosts: &[Host], settings: &BootstrapSettings) -> Vec<ReadyHost> {
        let certificate_store = self.certificate_store();
        let all = hosts
            .iter()
            .map(|host| bootstrap(host, settings, &certificate_store, self.runtime(), &|_| ()));
        join_all(all).await.into_iter().map(Result::unwrap).collect()
    }

    pub fn runtime(&self) -> &Path {
        self.runtime.path()
    }

    /// Creates an SSH key that no host accepts, and returns its path.
    pub fn unauthorized_key(&self) -> PathBuf {
        let path = self.state.path().join("some-key");
        if !path.exists() {
            write_ssh_key(&path);
        }
        path
    }

    /// Returns a client certificate from the pool's CA. Creates the CA if it does not exist.
    pub fn client_identity(&self) -> Arc<ClientIdentity> {
        self.certificate_store()
            .trust_or_create()
            .unwrap()
            .current_identity()
            .unwrap()
    }
}
