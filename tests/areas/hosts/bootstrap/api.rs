//! Tests access to the Docker API of a ready host: with TLS, over SSH, and without TLS.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use hoist::bootstrap::{Api, BootstrapError, BootstrapProgress, JoinOptions, bootstrap, join};
use hoist_engine::{Endpoint, Engine};
use hoist_test_support::{inside, try_inside};

use super::test_pool::TestPool;
use crate::shared::bare_hosts::tls;

/// Tests requests without TLS, without a client certificate, and with a certificate from another
/// CA.
#[tokio::test(flavor = "multi_thread")]
async fn api_rejects_clients_without_pool_certificate() {
    let pool = TestPool::new("refuse");
    let hosts = pool.create_hosts(&[("lab-1", "hoist-test-host")]).await;
    let settings = pool.settings();
    let ready = pool.bootstrap(&hosts[0], &settings).await.unwrap();
    let Endpoint::Tls {
        address,
        port,
        identity,
    } = &ready.endpoint
    else {
        panic!("{:?}", ready.endpoint)
    };
    let (address, port) = (address.clone(), *port);

    // The certificates of another pool come from another CA.
    let other_pool = TestPool::new("elsewhere");
    let foreign = other_pool.client_identity();
    let rejected = [
        (
            "plaintext",
            Endpoint::Tcp {
                address: address.clone(),
                port,
            },
        ),
        ("no certificate", tls(&address, port, &identity.ca, "", "")),
        (
            "foreign certificate",
            tls(&address, port, &identity.ca, &foreign.certificate, &foreign.key),
        ),
    ];
    for (client, endpoint) in rejected {
        let engine = Engine::new("x", &endpoint).unwrap();
        assert!(engine.ping().await.is_err(), "{client}: the API must not answer");
        assert!(engine.info().await.is_err(), "{client}: the API must not answer");
    }
    // The client also rejects an engine whose certificate comes from another CA.
    let wrong_ca = tls(&address, port, &foreign.ca, &identity.certificate, &identity.key);
    assert!(Engine::new("x", &wrong_ca).unwrap().ping().await.is_err());
    ready.engine.ping().await.unwrap();

    assert_eq!(inside(&hosts[0].id, "find /etc/hoist -perm /077 -o ! -user root"), "");

    // The server certificate lacks the new host name, so Hoist creates a new one. The API still
    // answers afterwards.
    let mut renamed = hosts[0].clone();
    renamed.name = "lab-9".to_string();
    assert!(pool.bootstrap(&renamed, &settings).await.unwrap().changed);
}

/// Hoist merges its settings into an existing `daemon.json`. It does not change a file that is no
/// valid JSON.
#[tokio::test(flavor = "multi_thread")]
async fn existing_daemon_json_settings_are_kept() {
    let pool = TestPool::new("daemon");
    let hosts = pool.create_hosts(&[("lab-1", "debian:12")]).await;
    let host = &hosts[0];
    inside(
        &host.id,
        "mkdir -p /etc/docker; echo '{\"labels\": [\"rack=7\"], oops' >/etc/docker/daemon.json",
    );
    let settings = pool.settings();
    let error = pool.bootstrap(host, &settings).await.unwrap_err();
    assert!(matches!(error, BootstrapError::DaemonJson { .. }), "{error}");
    assert_eq!(
        inside(&host.id, "cat /etc/docker/daemon.json"),
        "{\"labels\": [\"rack=7\"], oops"
    );
    assert!(try_inside(&host.id, "command -v dockerd").code != Some(0));

    inside(
        &host.id,
        "echo '{\"hosts\": [\"tcp://0.0.0.0:2375\"]}' >/etc/docker/daemon.json",
    );
    let error = pool.bootstrap(host, &settings).await.unwrap_err();
    assert!(error.to_string().contains("`hosts`"), "{error}");

    for excludes_swarm in [
        r#"echo '{"firewall-backend": "nftables"}' >/etc/docker/daemon.json"#,
        "rm /etc/docker/daemon.json; echo DOCKER_OPTS=--firewall-backend=nftables >/etc/default/docker",
    ] {
        inside(&host.id, excludes_swarm);
        let error = pool.bootstrap(host, &settings).await.unwrap_err();
        assert!(error.to_string().contains("backend `nftables`"), "{error}");
        try_inside(&host.id, "command -v dockerd || test -e /etc/hoist").exits(1);
    }
    inside(&host.id, "rm /etc/default/docker");

    let existing = "{\"labels\": [\"rack=7\"], \"live-restore\": true, \"max-concurrent-downloads\": 2}";
    inside(
        &host.id,
        &format!("echo '{existing}' >/etc/docker/daemon.json; chmod 640 /etc/docker/daemon.json"),
    );
    let mut settings = settings;
    settings.daemon.insert("log-driver".to_string(), "local".into());
    let ready = pool.bootstrap(host, &settings).await.unwrap();
    assert!(ready.changed);
    let info = inside(
        &host.id,
        "docker info --format '{{.Labels}} {{.LoggingDriver}} {{.LiveRestoreEnabled}}'",
    );
    assert_eq!(info, "[rack=7] local false");
    assert_eq!(inside(&host.id, "cat /etc/docker/daemon.json.before-hoist"), existing);
    assert_eq!(inside(&host.id, "stat -c %a /etc/docker/daemon.json"), "640");
    let text = inside(&host.id, "cat /etc/docker/daemon.json");
    assert!(text.starts_with("{\n  \"labels\""), "{text}");
    assert!(text.contains("\"max-concurrent-downloads\": 2"));

    // If the engine rejects a setting, the error contains the engine's message. Without the
    // setting, the next run succeeds.
    settings.daemon.insert("no-such-setting".to_string(), 1.into());
    let error = pool.bootstrap(host, &settings).await.unwrap_err();
    assert!(error.to_string().contains("no-such-setting"), "{error}");
    settings.daemon.shift_remove("no-such-setting");
    assert!(pool.bootstrap(host, &settings).await.unwrap().changed);
    assert!(!pool.bootstrap(host, &settings).await.unwrap().changed);
}

/// With `api: ssh`, the engine listens on no TCP port. Hoist forwards its socket over SSH, and adds
/// the login user to the group `docker`.
#[tokio::test(flavor = "multi_thread")]
async fn api_is_reachable_over_ssh() {
    let pool = TestPool::new("ssh");
    let hosts = pool.create_hosts(&[("lab-1", "hoist-test-host:13")]).await;
    let mut settings = pool.settings();
    settings.api = Api::Ssh;
    let ready = pool.bootstrap(&hosts[0], &settings).await.unwrap();
    let version = ready.engine.version().await.unwrap();
    assert!(version.version.starts_with("26."), "{version:?}");
    assert_eq!(inside(&hosts[0].id, "ss -Hltn 'sport = :2376 or sport = :2375'"), "");
    let Endpoint::Unix { socket } = &ready.endpoint else {
        panic!("{:?}", ready.endpoint)
    };
    let socket = socket.clone();
    // This is longer than OpenSSH keeps an idle connection open.
    tokio::time::sleep(Duration::from_secs(40)).await;
    ready.engine.ping().await.unwrap();
    drop(ready);
    assert!(!socket.exists());

    let began = Instant::now();
    let again = pool.bootstrap(&hosts[0], &settings).await.unwrap();
    println!("a second run over SSH: {:.2?}", began.elapsed());
    assert!(!again.changed);
    let cluster = join(&pool.name, &[again], JoinOptions::default(), &|_, _| ())
        .await
        .unwrap();
    assert_eq!(cluster.nodes.len(), 1);
}

/// With `api: insecure-tcp`, the engine listens only on the private address, and Hoist prints a
/// notice.
#[tokio::test(flavor = "multi_thread")]
async fn insecure_api_prints_notice_and_can_be_closed() {
    let pool = TestPool::new("open");
    let hosts = pool.create_hosts(&[("lab-1", "hoist-test-host")]).await;
    let host = &hosts[0];
    let mut open = pool.settings();
    open.api = Api::InsecureTcp;
    open.port = 2375;
    let notices = Mutex::new(Vec::new());
    let certificate_store = pool.certificate_store();
    let progress = |progress: BootstrapProgress| {
        if let BootstrapProgress::Notice(notice) = progress {
            notices.lock().unwrap().push(notice);
        }
    };
    let ready = bootstrap(host, &open, &certificate_store, pool.runtime(), &progress)
        .await
        .unwrap();
    ready.engine.ping().await.unwrap();
    assert!(notices.lock().unwrap()[0].contains("has root access to the host"));
    let listening = inside(&host.id, "ss -Hltn 'sport = :2375' | awk '{ print $4 }'");
    assert_eq!(listening, format!("{}:2375", ready.private_address));

    // With TLS again, nothing listens on the port without TLS.
    let closed = pool.bootstrap(host, &pool.settings()).await.unwrap();
    closed.engine.ping().await.unwrap();
    assert!(ready.engine.ping().await.is_err());
    assert_eq!(inside(&host.id, "ss -Hltn 'sport = :2375'"), "");

    // If the engine accepts requests without TLS on the TLS port, Hoist closes the port.
    inside(
        &host.id,
        "echo '{}' >/etc/docker/open.json; \
         printf '[Service]\\nExecStart=\\nExecStart=dockerd -H fd:// --config-file /etc/docker/open.json\\n' \
           >/etc/systemd/system/docker.service.d/zz-open.conf; \
         systemctl daemon-reload; systemctl restart docker.service",
    );
    let mut plain = closed.endpoint.clone();
    if let Endpoint::Tls { address, port, .. } = closed.endpoint {
        plain = Endpoint::Tcp { address, port };
    }
    Engine::new("x", &plain).unwrap().ping().await.unwrap();
    let error = pool.bootstrap(host, &pool.settings()).await.unwrap_err();
    assert!(matches!(error, BootstrapError::ApiOpen { .. }), "{error:?}");
    assert!(Engine::new("x", &plain).unwrap().ping().await.is_err());
    assert_eq!(inside(&host.id, "ss -Hltn 'sport = :2376'"), "");
}
