//! Tests local hosts on a real engine: creation, reuse, restart, repair and removal. The tests log
//! in to the hosts with `ssh`.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use hoist::hosts::{CreateProgress, Host, HostError, HostKey, HostRequest, LocalProvider, Provider};
use hoist_engine::{Endpoint, Engine};
use hoist_test_support::{Cleanup, SshLogin, docker, isolated, pool_resources, run, wait_for};
use tempfile::TempDir;

use crate::shared::bare_hosts;

/// The pool of one test, with a separate state directory. Removes its resources from the engine
/// when dropped.
struct Pool {
    name: String,
    state: TempDir,
    provider: LocalProvider,
    _cleanup: Cleanup,
}

impl Pool {
    fn new(test: &str) -> Pool {
        let name = format!("test-{test}-{}", std::process::id());
        let state = tempfile::tempdir().unwrap();
        let cleanup = Cleanup::default();
        cleanup.pool(&name);
        Pool {
            name,
            provider: bare_hosts::provider(state.path()),
            state,
            _cleanup: cleanup,
        }
    }

    fn request(&self, name: &str, image: &str) -> HostRequest {
        bare_hosts::request(&self.name, name, image)
    }

    async fn create(&self, name: &str) -> Host {
        let mut created = bare_hosts::create(&self.provider, &self.name, &[(name, "debian:12")]).await;
        created.remove(0)
    }

    async fn try_make(&self, name: &str) -> Result<Host, HostError> {
        self.provider.create(&self.request(name, "debian:12"), &|_| {}).await
    }

    async fn list(&self) -> Vec<Host> {
        self.provider.list(&self.name).await.unwrap()
    }

    fn resources(&self) -> Vec<String> {
        pool_resources(&self.name)
    }
}

/// Runs a command on a host with `ssh`, which accepts only the pinned host key.
fn ssh(host: &Host, command: &str) -> Result<String, String> {
    let HostKey::Pinned(key) = &host.login.host_key else {
        panic!("the key of a local host is known: {:?}", host.login)
    };
    let folder = tempfile::tempdir().unwrap();
    let known_hosts = folder.path().join("known_hosts");
    std::fs::write(&known_hosts, format!("{} {key}\n", host.login.address)).unwrap();
    let login = SshLogin {
        address: &host.login.address,
        user: host.login.user.as_ref().unwrap(),
        key: host.login.identity_file.as_ref().unwrap(),
        known_hosts: Some(&known_hosts),
    };
    let result = run(isolated(Command::new("ssh")).args(login.arguments(command)));
    if result.code == Some(0) {
        Ok(result.stdout.trim().to_owned())
    } else {
        Err(result.stderr)
    }
}

#[tokio::test]
async fn hosts_are_created_in_parallel_and_then_reused() {
    let pool = Pool::new("two");
    let old = pool.request("lab-1", "debian:12");
    let new = pool.request("lab-2", "debian:13");
    let messages = Mutex::new(Vec::new());
    let progress = |message| messages.lock().unwrap().push(message);
    let (first, second) = tokio::join!(
        pool.provider.create(&old, &progress),
        pool.provider.create(&new, &progress)
    );
    let created = [first.unwrap(), second.unwrap()];
    let messages = messages.into_inner().unwrap();
    for message in [CreateProgress::Creating, CreateProgress::Booting] {
        assert_eq!(
            messages.iter().filter(|received| **received == message).count(),
            2,
            "{messages:?}"
        );
    }

    for (host, name, version) in [(&created[0], "lab-1", "12"), (&created[1], "lab-2", "13")] {
        let answer = ssh(host, "hostname; . /etc/os-release; echo $VERSION_ID; sudo -n id -u");
        assert_eq!(answer.unwrap(), format!("{name}\n{version}\n0"));
        assert_eq!(host.labels["tier"], "front");
        assert!(host.running);
    }
    assert_ne!(created[0].login.address, created[1].login.address);
    assert_ne!(created[0].login.host_key, created[1].login.host_key);
    assert_eq!(pool.list().await, created);

    // A second run has only the state directory of the first one.
    let again = bare_hosts::provider(pool.state.path());
    let messages = Mutex::new(Vec::new());
    let adopted = again
        .create(&old, &|message| messages.lock().unwrap().push(message))
        .await
        .unwrap();
    assert_eq!(adopted, created[0]);
    assert_eq!(messages.into_inner().unwrap(), []);
    assert_eq!(again.list(&pool.name).await.unwrap(), created);
}

#[tokio::test]
async fn stopped_host_restarts_with_same_address() {
    let pool = Pool::new("stopped");
    let created = pool.create("lab-1").await;
    docker(&["stop", "--time", "5", &created.id]);
    assert!(!pool.list().await[0].running);

    // The address of the stopped host must stay reserved.
    let other = pool.create("lab-2").await;
    assert_ne!(other.login.address, created.login.address);

    assert_eq!(pool.create("lab-1").await, created);
    assert_eq!(ssh(&created, "hostname").unwrap(), "lab-1");
}

#[tokio::test]
async fn restarted_hosts_keep_address_and_host_key() {
    let pool = Pool::new("restart");
    let created = [pool.create("lab-1").await, pool.create("lab-2").await];
    // Both hosts stop, and start in the reverse order. Addresses that the engine assigns would
    // change.
    docker(&["stop", "--time", "5", &created[0].id, &created[1].id]);
    docker(&["start", &created[1].id]);
    docker(&["restart", "--time", "5", &created[0].id]);
    assert_eq!(pool.list().await, created);
    pool.create("lab-1").await;
    let address = docker(&[
        "inspect",
        "--format",
        "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}",
        &created[0].id,
    ]);
    assert_eq!(address, created[0].login.address);
    // `sshd` needs a moment after a restart of the host.
    let (answer, _) = wait_for("the host answers", Duration::from_secs(20), || {
        ssh(&created[0], "hostname")
    });
    assert_eq!(answer, "lab-1");
}

#[tokio::test]
async fn addresses_in_use_are_skipped() {
    let pool = Pool::new("taken");
    let first = pool.create("lab-1").await;
    let address = |last: u8| {
        let (network, _) = first.login.address.rsplit_once('.').unwrap();
        format!("{network}.{last}")
    };
    assert_eq!(first.login.address, address(2));
    // The pool label lets the test remove this container. It is no host and has no address label.
    docker(&[
        "run",
        "--detach",
        &format!("--network=hoist-{}", pool.name),
        &format!("--label=dev.hoist.pool={}", pool.name),
        &format!("--ip={}", address(3)),
        "busybox",
        "sleep",
        "600",
    ]);
    let second = pool.create("lab-2").await;
    assert_eq!(second.login.address, address(4));
    assert_eq!(ssh(&second, "hostname").unwrap(), "lab-2");
}

#[tokio::test]
async fn concurrent_runs_share_network_but_not_addresses() {
    let pool = Pool::new("runs");
    let requests = [pool.request("lab-1", "debian:12"), pool.request("lab-2", "debian:12")];
    let other = bare_hosts::provider(pool.state.path());
    let (first, second) = tokio::join!(
        pool.provider.create(&requests[0], &|_| {}),
        other.create(&requests[1], &|_| {})
    );
    for (host, name) in [(first.unwrap(), "lab-1"), (second.unwrap(), "lab-2")] {
        assert_eq!(ssh(&host, "hostname").unwrap(), name);
    }
    assert_eq!(pool.resources().len(), 2 + 4 + 1);
}

#[tokio::test]
async fn host_created_but_never_started_is_completed() {
    let pool = Pool::new("half");
    let created = pool.create("lab-1").await;
    let image = docker(&["inspect", "--format", "{{.Config.Image}}", &created.id]);
    docker(&["rm", "--force", &created.id]);
    // An interrupted run can leave such a container: created, but still without its SSH keys.
    let label = |key: &str, value: &str| format!("--label=dev.hoist.{key}={value}");
    docker(&[
        "create",
        &format!("--name=hoist-{}-lab-1", pool.name),
        &label("pool", &pool.name),
        &label("group", "lab"),
        &label("host", "lab-1"),
        &label("address", &created.login.address),
        &label("host-key", "ssh-ed25519 AAAA"),
        &image,
    ]);
    assert_eq!(pool.list().await, [], "no host yet");

    let completed = pool.create("lab-1").await;
    assert_eq!(completed.login.address, created.login.address);
    assert_eq!(ssh(&completed, "hostname").unwrap(), "lab-1");
    assert_eq!(pool.list().await, [completed]);
}

#[tokio::test]
async fn removal_deletes_all_resources_and_can_be_repeated() {
    let pool = Pool::new("remove");
    let hosts = [pool.create("lab-1").await, pool.create("lab-2").await];
    assert_eq!(pool.resources().len(), 2 + 4 + 1);

    pool.provider.remove(&hosts[0]).await.unwrap();
    assert_eq!(pool.list().await, hosts[1..]);
    // The lowest address is free again.
    let again = pool.create("lab-1").await;
    assert_eq!(again.login.address, hosts[0].login.address);

    for host in [&again, &hosts[1]] {
        pool.provider.remove(host).await.unwrap();
        pool.provider.remove(host).await.unwrap();
    }
    pool.provider.remove_shared(&pool.name, &drop).await.unwrap();
    pool.provider.remove_shared(&pool.name, &drop).await.unwrap();
    assert_eq!(pool.resources(), Vec::<String>::new());
    let key = again.login.identity_file.unwrap();
    assert!(!key.exists(), "{}", key.display());
}

#[tokio::test]
async fn recreated_host_does_not_reuse_old_volumes() {
    let pool = Pool::new("volumes");
    let created = pool.create("lab-1").await;
    ssh(&created, "sudo touch /var/lib/docker/old").unwrap();
    docker(&["rm", "--force", &created.id]);
    let next = pool.create("lab-1").await;
    assert_eq!(ssh(&next, "sudo ls /var/lib/docker").unwrap(), "");
}

#[tokio::test]
async fn lost_client_key_is_replaced_and_old_keys_stay_valid() {
    let pool = Pool::new("key");
    let created = pool.create("lab-1").await;
    let key = created.login.identity_file.clone().unwrap();
    let kept = pool.state.path().join("kept");
    std::fs::rename(&key, &kept).unwrap();

    let listed = bare_hosts::provider(pool.state.path()).list(&pool.name).await.unwrap();
    assert_ne!(std::fs::read(&key).unwrap(), std::fs::read(&kept).unwrap());
    assert_eq!(ssh(&listed[0], "hostname").unwrap(), "lab-1");
    let mut with_old = created;
    with_old.login.identity_file = Some(kept);
    assert_eq!(ssh(&with_old, "hostname").unwrap(), "lab-1");
}

#[tokio::test]
async fn boot_failure_error_contains_last_output() {
    let pool = Pool::new("boot");
    let created = pool.create("lab-1").await;
    docker(&["stop", "--time", "5", &created.id]);
    let boot = pool.state.path().join("boot");
    std::fs::write(&boot, "#!/bin/sh\necho the disk is gone\nexit 3\n").unwrap();
    std::fs::set_permissions(&boot, std::fs::Permissions::from_mode(0o755)).unwrap();
    docker(&[
        "cp",
        boot.to_str().unwrap(),
        &format!("{}:/usr/local/sbin/boot", created.id),
    ]);

    let error = pool.try_make("lab-1").await.unwrap_err();
    assert_eq!(error.to_string(), "host `lab-1` stopped while it booted");
    let HostError::StoppedAtBoot { output, .. } = error else {
        panic!("{error}")
    };
    assert_eq!(
        output.last().map(String::as_str),
        Some("the disk is gone"),
        "{output:?}"
    );
    let state = docker(&["inspect", "--format", "{{.State.Status}}", &created.id]);
    assert_eq!(state, "exited", "the host must not be restarted");
}

#[tokio::test]
async fn unavailable_base_image_is_reported_with_hint() {
    let pool = Pool::new("base");
    let request = pool.request("lab-1", "localhost:1/no/such:image");
    let error = pool.provider.create(&request, &|_| {}).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "the base image `localhost:1/no/such:image` of local hosts cannot be pulled"
    );
    assert!(error.hint().unwrap().contains("docker load"), "{:?}", error.hint());
    assert_eq!(pool.resources(), Vec::<String>::new());
}

#[tokio::test]
async fn missing_local_engine_is_reported() {
    let state = tempfile::tempdir().unwrap();
    let socket = state.path().join("missing.sock");
    let engine = Engine::new("local", &Endpoint::Unix { socket }).unwrap();
    let error = LocalProvider::new(engine, state.path().to_owned())
        .list("dev")
        .await
        .unwrap_err();
    assert!(matches!(error, HostError::NoLocalEngine(_)), "{error}");
}
