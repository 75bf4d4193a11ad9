//! Tests interruptions and failures during bootstrap. Errors appear in time, and the next run
//! completes the work.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use hoist::bootstrap::{Api, BootstrapError, BootstrapProgress, Install, bootstrap};
use hoist::hosts::{Host, HostKey, ProviderKind};
use hoist_test_support::{engine_start, inside, remove_package_mirror, restore_package_mirror, try_inside};

use super::test_pool::TestPool;

/// Interrupts bootstrap on either side of the connection. The next run completes it.
#[tokio::test(flavor = "multi_thread")]
async fn interrupted_bootstrap_is_completed_by_next_run() {
    let pool = TestPool::new("cut");
    let hosts = pool
        .create_hosts(&[("lab-1", "debian:12"), ("lab-2", "debian:13")])
        .await;
    let settings = pool.settings();
    let interrupt = async |host: usize| {
        // Interrupt Hoist after increasing times.
        for milliseconds in [400, 900, 2500, 5000] {
            let run = pool.bootstrap(&hosts[host], &settings);
            let _ = tokio::time::timeout(Duration::from_millis(milliseconds), run).await;
        }
        // Kill the package manager on the host while it unpacks or configures packages.
        for _ in 0..3 {
            let killing = async {
                tokio::time::sleep(Duration::from_secs(3)).await;
                inside(&hosts[host].id, "pkill -9 apt-get; pkill -9 dpkg; true");
            };
            let run = pool.bootstrap(&hosts[host], &settings);
            let (_, _) = tokio::join!(killing, tokio::time::timeout(Duration::from_secs(4), run));
        }
        let ready = pool.bootstrap(&hosts[host], &settings).await.unwrap();
        ready.engine.ping().await.unwrap();
        assert_eq!(inside(&hosts[host].id, "dpkg --audit"), "");
        assert!(try_inside(&hosts[host].id, "test -e /etc/hoist/unfinished").code != Some(0));
        assert!(!pool.bootstrap(&hosts[host], &settings).await.unwrap().changed);
    };
    tokio::join!(interrupt(0), interrupt(1));

    // Simulate a host that went down while Hoist configured its engine.
    inside(
        &hosts[0].id,
        "touch /etc/hoist/unfinished; systemctl stop docker.socket docker-tcp.socket docker.service",
    );
    assert!(pool.bootstrap(&hosts[0], &settings).await.unwrap().changed);
    // If one file of a key pair is missing, Hoist replaces both.
    inside(&hosts[0].id, "rm /etc/hoist/pki/server-key.pem");
    let repaired = pool.bootstrap(&hosts[0], &settings).await.unwrap();
    assert!(repaired.changed);
    repaired.engine.ping().await.unwrap();
}

/// If the package mirror does not answer, bootstrap fails within 150 seconds. With a working
/// mirror, the next run succeeds.
#[tokio::test(flavor = "multi_thread")]
async fn unreachable_package_mirror_fails_within_time_limit() {
    let pool = TestPool::new("mirror");
    let hosts = pool.create_hosts(&[("lab-1", "debian:12")]).await;
    let host = &hosts[0];
    let settings = pool.settings();
    remove_package_mirror(&host.id);
    let began = Instant::now();
    let error = pool.bootstrap(host, &settings).await.unwrap_err();
    println!("an unreachable mirror fails after {:.1?}: {error}", began.elapsed());
    assert!(began.elapsed() < Duration::from_secs(150));
    let BootstrapError::Install {
        attempts,
        reason,
        output,
        ..
    } = &error
    else {
        panic!("{error:?}")
    };
    assert_eq!(*attempts, 5);
    assert!(reason.contains("127.0.0.1"), "{reason}");
    assert!(!output.is_empty() && error.hint().is_some());
    restore_package_mirror(&host.id);

    // If no package has the requested version, Hoist does not retry.
    let mut other = settings.clone();
    other.install = Install::Distro;
    other.version = Some("1.2.*".to_string());
    let error = pool.bootstrap(host, &other).await.unwrap_err();
    assert!(
        matches!(&error, BootstrapError::Install { attempts: 1, .. }),
        "{error:?}"
    );
    assert!(error.to_string().contains("1.2.*"), "{error}");

    let mut pinned = settings.clone();
    pinned.version = Some("20.10".to_string());
    assert!(pool.bootstrap(host, &pinned).await.unwrap().changed);
    assert!(!pool.bootstrap(host, &settings).await.unwrap().changed);
}

/// Hoist reports rejected logins, host keys and `sudo` within 5 seconds, each with its own error.
#[tokio::test(flavor = "multi_thread")]
async fn ssh_and_sudo_rejections_have_distinct_errors() {
    let pool = TestPool::new("refusals");
    let hosts = pool.create_hosts(&[("lab-1", "debian:12")]).await;
    let settings = pool.settings();
    // Hosts of the `ssh` provider already run, so Hoist does not wait for them to boot.
    let mut host = hosts[0].clone();
    host.provider = ProviderKind::Ssh;

    let quickly = async |host: &Host| {
        let began = Instant::now();
        let error = pool.bootstrap(host, &settings).await.unwrap_err();
        assert!(
            began.elapsed() < Duration::from_secs(5),
            "{:.1?}: {error}",
            began.elapsed()
        );
        assert!(error.hint().is_some());
        error
    };

    let mut wrong_key = host.clone();
    wrong_key.login.identity_file = Some(pool.unauthorized_key());
    let error = quickly(&wrong_key).await;
    assert!(
        matches!(&error, BootstrapError::LoginRefused { reason, .. } if reason.contains("publickey")),
        "{error:?}"
    );

    let mut changed = host.clone();
    let other = std::fs::read_to_string(pool.unauthorized_key().with_extension("pub")).unwrap();
    changed.login.host_key = HostKey::Pinned(other);
    let error = quickly(&changed).await;
    assert!(matches!(error, BootstrapError::ChangedHostKey { .. }), "{error:?}");

    let mut unknown = host.clone();
    unknown.login.host_key = HostKey::KnownHosts;
    let error = quickly(&unknown).await;
    assert!(matches!(error, BootstrapError::UnknownHostKey { .. }), "{error:?}");

    inside(&host.id, "echo 'debian ALL=(ALL) ALL' >/etc/sudoers.d/debian");
    let error = quickly(&host).await;
    assert!(
        matches!(&error, BootstrapError::NoRoot { user, .. } if user == "debian"),
        "{error:?}"
    );
    assert!(error.to_string().contains("password"), "{error}");
    assert!(error.hint().unwrap().contains("NOPASSWD"), "{error}");
}

/// Hoist stops waiting for SSH after `ssh_timeout` and reports the last reason.
#[tokio::test(flavor = "multi_thread")]
async fn unreachable_host_fails_after_ssh_timeout() {
    let pool = TestPool::new("silent");
    let hosts = pool.create_hosts(&[("lab-1", "debian:12")]).await;
    inside(&hosts[0].id, "systemctl stop ssh.socket ssh.service 2>/dev/null; true");
    let mut settings = pool.settings();
    settings.ssh_timeout = Duration::from_secs(4);
    let reasons = Mutex::new(Vec::new());
    let began = Instant::now();
    let certificate_store = pool.certificate_store();
    let progress = |progress: BootstrapProgress| {
        if let BootstrapProgress::WaitingForSsh { reason: Some(reason) } = progress {
            reasons.lock().unwrap().push(reason);
        }
    };
    let error = bootstrap(&hosts[0], &settings, &certificate_store, pool.runtime(), &progress)
        .await
        .unwrap_err();
    assert!(began.elapsed() < Duration::from_secs(8), "{:.1?}", began.elapsed());
    assert!(
        matches!(&error, BootstrapError::NoSsh { reason, .. } if reason.contains("refused")),
        "{error:?}"
    );
    assert!(reasons.lock().unwrap().len() > 2);

    // This address is reserved for documentation, so nothing answers, not even with a refusal.
    let mut lost = hosts[0].clone();
    lost.login.address = "192.0.2.1".to_string();
    let began = Instant::now();
    let error = pool.bootstrap(&lost, &settings).await.unwrap_err();
    assert!(began.elapsed() < Duration::from_secs(10), "{:.1?}", began.elapsed());
    assert!(matches!(error, BootstrapError::NoSsh { .. }), "{error:?}");
}

/// If the API port is unreachable, Hoist distinguishes a firewall from an engine that does not
/// listen.
#[tokio::test(flavor = "multi_thread")]
async fn blocked_api_port_is_reported_without_engine_restart() {
    let pool = TestPool::new("blocked");
    let hosts = pool.create_hosts(&[("lab-1", "hoist-test-host")]).await;
    let host = &hosts[0];
    let settings = pool.settings();
    pool.bootstrap(host, &settings).await.unwrap();
    inside(
        &host.id,
        "iptables -I INPUT -p tcp --dport 2376 ! -i lo -j REJECT --reject-with tcp-reset",
    );
    let started = engine_start(&host.id);
    let error = pool.bootstrap(host, &settings).await.unwrap_err();
    assert!(
        matches!(&error, BootstrapError::ApiUnreachable { port: 2376, .. }),
        "{error:?}"
    );
    assert!(error.hint().unwrap().contains("api: ssh"), "{error}");
    // Hoist must not restart the engine of a host because a firewall blocks its port.
    assert_eq!(engine_start(&host.id), started);

    // The solution from the hint works.
    let mut over_ssh = settings.clone();
    over_ssh.api = Api::Ssh;
    let ready = pool.bootstrap(host, &over_ssh).await.unwrap();
    ready.engine.ping().await.unwrap();
    assert!(try_inside(&host.id, "systemctl is-active docker-tcp.socket").code != Some(0));
}
