//! The controller: orders and renews the certificates of `tls: auto` inside a pool.
//!
//! It runs on a manager, calls only its engine and the CAs, and listens on no port. Its state is in
//! the cluster ([`hoist_engine::acme`]), so it may be killed at any time, and two may run at once.

mod ca;
pub mod keys;
mod renewals;
mod routers;
mod schedule;
mod self_check;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use hoist_engine::audit::{AuditChain, AuditRecord};
use hoist_engine::error::cause_chain;
use hoist_engine::{Endpoint, Engine, Signer, acme, labels};

/// The pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(2);

/// An error that is only logged or shown.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Runs the controller. Returns only if it cannot start.
pub fn main() -> ExitCode {
    tracing_subscriber::fmt()
        .with_ansi(false)
        .with_target(false)
        .without_time()
        .init();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let Err(error) = runtime
        .map_err(Failure::from)
        .and_then(|runtime| runtime.block_on(run()));
    tracing::error!("{}", cause_chain(&*error));
    ExitCode::FAILURE
}

async fn run() -> Result<std::convert::Infallible, Failure> {
    let wanted =
        std::env::var(acme::WANTED).map_err(|_| "`hoist up` starts this program in a pool with `tls: auto`")?;
    let wanted: Vec<acme::Wanted> = serde_json::from_str(&wanted)?;
    let engine = Engine::new(
        "the manager",
        &Endpoint::Unix {
            socket: "/var/run/docker.sock".into(),
        },
    )?;
    let pool_key = hex::decode(read("/etc/hoist/pool-key")?.trim_ascii())?;
    engine.sign_with(&Signer::new(&pool_key, |object| {
        tracing::warn!("{object} has no valid MAC")
    }));
    let mut renewals = renewals::Renewals::new(&engine, &wanted)?;
    let mut routers = routers::Routers::new(&engine, &wanted);
    tracing::info!("started, version {}", env!("CARGO_PKG_VERSION"));
    loop {
        let round = async {
            let mut store = engine.acme_store().await?;
            if renewals.order_due(&store).await {
                store = engine.acme_store().await?;
            }
            routers.serve_newest(&store).await
        };
        if let Err(error) = round.await {
            tracing::warn!("{}", cause_chain(&error));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn read(path: &str) -> Result<Vec<u8>, Failure> {
    Ok(std::fs::read(path).map_err(|error| format!("cannot read {path}: {error}"))?)
}

fn now() -> i64 {
    jiff::Timestamp::now().as_second()
}

/// Adds a record for `hoist audit`, and logs it.
async fn record(engine: &Engine, command: String, result: &str) {
    tracing::info!("{command}: {result}");
    let record = AuditRecord {
        at: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        identity: "hoist-controller".to_owned(),
        user: "hoist-controller".to_owned(),
        machine: std::env::var("HOIST_HOST").unwrap_or_default(),
        project: labels::LOCK_OF_POOL.to_owned(),
        command,
        result: result.to_owned(),
        ..AuditRecord::default()
    };
    // The rest of the file system is read-only.
    let chain = AuditChain::new(engine.clone(), Path::new("/dev/shm"), "own");
    if let Err(error) = chain.append(record).await {
        tracing::warn!("an audit record cannot be written: {}", cause_chain(&error));
    }
}
