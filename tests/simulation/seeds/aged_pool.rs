//! Prepares the pools that scenarios start from, and the state directories of their operators.

use std::path::Path;
use std::sync::LazyLock;

use bytes::Bytes;
use hoist::bootstrap::{CertificateStore, bootstrap_digest};
use hoist::deploy::hosts::settings::settings;
use hoist::hosts::ssh::KnownMachine;
use hoist::hosts::{Provider, SshProvider, UnknownHostKeys};
use hoist_engine::{Endpoint, Engine, labels};
use hoist_simulated_engine::{Snapshot, VirtualPool};
use serde_json::json;
use tempfile::TempDir;

use super::commands::{self, Command, Ending, Invocation};
use super::files::{File, HOSTS, Shop};
use super::observed;

/// The revisions that `shop` has had. Hoist keeps ten, so each new one removes the oldest.
pub const REVISIONS: u32 = 11;

/// The recorded versions of Hoist have signed their objects with it.
const POOL_KEY: &str = "abababababababababababababababababababababababababababababababab";

/// The files that an enrolled operator has of the pool, by name.
static CERTIFICATES: LazyLock<Vec<(String, Vec<u8>)>> = LazyLock::new(|| {
    let state = TempDir::new().unwrap();
    let store = certificate_store(state.path());
    store.trust_or_create().unwrap();
    // The names of configs depend on this key, and the faults of a call depend on its names.
    std::fs::write(store.folder().join("pool-key"), POOL_KEY).unwrap();
    let files = std::fs::read_dir(store.folder()).unwrap().map(Result::unwrap);
    let read = |file: std::fs::DirEntry| {
        (
            file.file_name().into_string().unwrap(),
            std::fs::read(file.path()).unwrap(),
        )
    };
    files.map(read).collect()
});

/// A pool on which only the project `blog` runs.
pub static WITHOUT_SHOP: LazyLock<Snapshot> = LazyLock::new(|| {
    prepare(&Snapshot::of_new_cluster(&HOSTS), async |pool| {
        label_as_bootstrapped(pool).await;
        run_all(pool, &[(File::Blog, Command::Up)]).await;
    })
});

/// The same pool after many deployments of `shop`, whose volume has data.
pub static WITH_SHOP: LazyLock<Snapshot> = LazyLock::new(|| {
    prepare(&WITHOUT_SHOP, async |pool| {
        run_all(pool, &deployments()).await;
        write_data(pool).await;
    })
});

/// Returns the commands that have given `shop` its revisions.
pub fn deployments() -> Vec<(File, Command)> {
    let deployments = (0..REVISIONS).rev().map(|release| {
        let shop = Shop {
            // The oldest revisions have a config of their own, which goes with the last of them.
            version: if release >= REVISIONS - 2 { 9 } else { 0 },
            release,
            ..Shop::default()
        };
        (File::Shop(shop), Command::Up)
    });
    deployments.collect()
}

/// Runs `work` in virtual time.
pub fn in_virtual_time<T>(work: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(work)
}

/// Returns the state after `work`, which meets no faults.
pub fn prepare(from: &Snapshot, work: impl AsyncFnOnce(&VirtualPool)) -> Snapshot {
    in_virtual_time(async {
        let pool = VirtualPool::new(from, 0, 200..=400);
        work(&pool).await;
        observed::settle(&pool).await;
        pool.snapshot()
    })
}

/// Runs `work` on the pool of `blog`, with the state directory of an operator.
pub fn without_shop(work: impl AsyncFnOnce(&VirtualPool, &Path)) {
    prepare(&WITHOUT_SHOP, async |pool| work(pool, state_directory().path()).await);
}

/// Runs commands that must succeed.
pub async fn run_all(pool: &VirtualPool, commands: &[(File, Command)]) {
    run_all_in(pool, state_directory().path(), commands).await;
}

/// Does the same as [`run_all`] with this state directory.
pub async fn run_all_in(pool: &VirtualPool, state: &Path, commands: &[(File, Command)]) {
    for (number, &(file, command)) in commands.iter().enumerate() {
        let invocation = Invocation {
            user: format!("earlier-{number}"),
            file,
            command,
            waits_for_lock: false,
        };
        let outcome = invocation.run(pool, state).await;
        assert!(outcome.ending == Ending::expected(file), "{}", pool.trace().join("\n"));
        observed::settle(pool).await;
    }
}

/// Returns the state directory of an enrolled operator.
pub fn state_directory() -> TempDir {
    // Hoist waits until each file is on the disk, which takes no time in memory.
    let state = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new()).unwrap();
    let store = certificate_store(state.path());
    std::fs::create_dir_all(store.folder()).unwrap();
    for (name, content) in &*CERTIFICATES {
        std::fs::write(store.folder().join(name), content).unwrap();
    }
    // The same key for a single engine.
    std::fs::write(state.path().join("digest-key"), POOL_KEY).unwrap();
    state
}

fn certificate_store(state: &Path) -> CertificateStore {
    CertificateStore::new(state, "lab", "ann@desk", Default::default())
}

/// Gives the nodes the labels of a completed bootstrap, so that commands need no SSH.
pub async fn label_as_bootstrapped(pool: &VirtualPool) {
    label_as_bootstrapped_with(pool, File::Blog).await;
}

/// Does the same as [`label_as_bootstrapped`] for the hosts of another file.
pub async fn label_as_bootstrapped_with(pool: &VirtualPool, file: File) {
    let (project, state) = (commands::project(file), state_directory());
    let settings = settings(&project, &commands::operator(state.path()));
    let trust = certificate_store(state.path()).trust().unwrap().unwrap();
    let trust = json!({"pool_id": trust.record().pool_id, "generation": 1}).to_string();
    let provider = SshProvider::new(&project.hosts, &project.pool, &UnknownHostKeys::Refuse, &[]);
    for host in provider.list("lab").await.unwrap() {
        let own = [
            (labels::BOOTSTRAP, &*bootstrap_digest(&host, &settings)),
            (labels::MACHINE, &*KnownMachine::of_host(&host).unwrap().label()),
            (labels::TRUST, &*trust),
        ];
        pool.with(|state| state.label_node(&host.name, &own)).unwrap();
    }
}

/// Writes a file to the volume of `db`.
pub async fn write_data(pool: &VirtualPool) {
    let containers = pool.with(|state| observed::containers(state, "shop"));
    let db = containers
        .iter()
        .find(|found| found.service == "db" && found.is_running)
        .unwrap();
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_ustar();
    header.set_size(6);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    archive.append_data(&mut header, "orders", &b"1 book"[..]).unwrap();
    let archive = futures_util::stream::iter([Ok(Bytes::from(archive.into_inner().unwrap()))]);
    let address = VirtualPool::address(HOSTS.iter().position(|host| *host == db.host).unwrap());
    let upload = async {
        let engine = Engine::new(db.host, &Endpoint::Tcp { address, port: 2375 }).unwrap();
        engine.copy_into(&db.id, "/data", false, archive).await
    };
    pool.client("db").run(upload).await.unwrap().unwrap();
}
