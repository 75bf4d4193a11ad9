//! Creates local hosts with the library `hoist`, without bootstrap: they answer SSH, but have no
//! Docker.
//!
//! This code cannot be part of `hoist-test-support`, because that crate cannot depend on `hoist`.

use std::path::Path;
use std::sync::Arc;

use futures_util::future::join_all;
use hoist::hosts::{Host, HostKey, HostRequest, LocalProvider, Provider};
use hoist_compose::model::{GroupProvider, LocalHosts};
use hoist_engine::{ClientIdentity, Endpoint, Engine};
use hoist_test_support::ENGINE_SOCKET;

/// Returns a provider that stores its keys in the folder `state`.
pub fn provider(state: &Path) -> LocalProvider {
    let socket = ENGINE_SOCKET.into();
    let engine = Engine::new("local", &Endpoint::Unix { socket }).unwrap();
    LocalProvider::new(engine, state.to_owned())
}

/// Returns the request for a host of the group `lab`.
pub fn request(pool: &str, name: &str, image: &str) -> HostRequest {
    HostRequest {
        name: name.to_owned(),
        group: "lab".into(),
        pool: pool.to_owned(),
        labels: [("tier".to_owned(), "front".to_owned())].into(),
        settings: GroupProvider::Local(LocalHosts {
            has_default_image: false,
            image: image.to_owned(),
            bare: true,
        }),
    }
}

/// Creates hosts at the same time, each with a name and a base image.
pub async fn create(provider: &LocalProvider, pool: &str, hosts: &[(&str, &str)]) -> Vec<Host> {
    let requests: Vec<HostRequest> = hosts.iter().map(|(name, image)| request(pool, name, image)).collect();
    let created = join_all(requests.iter().map(|request| provider.create(request, &|_| ()))).await;
    created.into_iter().map(Result::unwrap).collect()
}

/// Returns the entries of `x-hosts.GROUP.ssh` that list these hosts by address.
pub fn ssh_entries(hosts: &[Host]) -> String {
    let entry = |host: &Host| {
        let HostKey::Pinned(key) = &host.login.host_key else {
            panic!("{host:?}")
        };
        format!(
            "      - {{host: {}, user: {}, identity_file: {}, host_key: \"{key}\"}}\n",
            host.login.address,
            host.login.user.as_ref().unwrap(),
            host.login.identity_file.as_ref().unwrap().display(),
        )
    };
    hosts.iter().map(entry).collect()
}

/// The probes need no ESP in the kernel. `tests/areas/vm` has the real one.
pub const CLAIM_ESP: &str =
    "mkdir -p /lib/modules/$(uname -r) && echo net/esp4.ko >/lib/modules/$(uname -r)/modules.builtin";

pub fn tls(address: &str, port: u16, ca: &str, certificate: &str, key: &str) -> Endpoint {
    Endpoint::Tls {
        address: address.to_string(),
        port,
        identity: Arc::new(ClientIdentity {
            ca: ca.to_string(),
            certificate: certificate.to_string(),
            key: key.to_string(),
        }),
    }
}
