//! The controller: keeps certificates and DNS records, starts jobs and backups, stops expired previews, records traffic,
//! and sends alerts.
//!
//! It runs on a manager, calls only its engine, CAs, DNS and webhooks, and listens only for `x-pool.metrics`. Its
//! state is in the cluster ([`hoist_engine::acme`], [`hoist_engine::jobs`], [`hoist_engine::alerts`],
//! [`hoist_engine::dns`], [`hoist_engine::traffic::pages`]), so it may be killed at any time, and two may run at once.

mod alerts;
mod ca;
#[cfg(target_os = "linux")]
mod capture;
pub mod dns;
mod dump;
pub mod external_account;
mod forward;
mod jobs;
pub mod keys;
mod metrics;
pub mod outside;
mod previews;
mod renewals;
pub mod reporters;
mod routers;
mod schedule;
mod self_check;
mod traffic;
mod viewer;
pub mod watch;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use hoist_engine::alerts::{PREFIX, Receivers};
use hoist_engine::audit::{AuditChain, AuditRecord};
use hoist_engine::error::cause_chain;
use hoist_engine::{Endpoint, Engine, Signer, acme, backups, labels};

/// The name of the controller's service, and of its program.
const NAME: &str = "hoist-controller";
/// The pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(2);

/// A call to a leader that has died may never end.
const CALL_LIMIT: Duration = Duration::from_secs(15);

/// An error that is only logged or shown.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Runs the controller. Returns only if it cannot start, or if it is a step of a backup, forwards, or serves a viewer.
pub fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    #[cfg(target_os = "linux")]
    if let Some(code) = capture::run(&arguments) {
        return code;
    }
    match &arguments[..] {
        [command, arguments @ ..] if command == forward::COMMAND => return forward::run(arguments),
        [command, key] if command == viewer::COMMAND => return viewer::run(key),
        _ => {}
    }
    tracing_subscriber::fmt()
        .with_ansi(false)
        .with_target(false)
        .without_time()
        .init();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let Err(error) = runtime
        .map_err(Failure::from)
        .and_then(|runtime| runtime.block_on(run()))
    else {
        return ExitCode::SUCCESS;
    };
    tracing::error!("{}", cause_chain(&*error));
    let is_full = |error: &std::io::Error| error.kind() == std::io::ErrorKind::StorageFull;
    if error.downcast_ref().is_some_and(is_full) {
        ExitCode::from(backups::DISK_FULL as u8)
    } else {
        ExitCode::FAILURE
    }
}

fn engine(name: &str) -> Result<Engine, Failure> {
    Ok(Engine::new(
        name,
        &Endpoint::Unix {
            socket: dump::SOCKET.into(),
        },
    )?)
}

async fn run() -> Result<(), Failure> {
    if let [_, command, project, service, variable] = &Vec::from_iter(std::env::args())[..]
        && command == dump::COMMAND
    {
        return dump::write(&engine("the host")?, project, service, &std::env::var(variable)?).await;
    }
    if std::env::args().nth(1).as_deref() == Some(reporters::report::COMMAND) {
        return reporters::report::run(&engine("the host")?).await;
    }
    let wanted = std::env::var(acme::WANTED).map_err(|_| "`hoist up` starts this program in a pool that needs it")?;
    let wanted: Vec<acme::Wanted> = serde_json::from_str(&wanted)?;
    let engine = engine("the manager")?;
    let pool_key = hex::decode(read("/etc/hoist/pool-key")?.trim_ascii())?;
    engine.sign_with(&Signer::new(&pool_key, |object| {
        tracing::warn!("{object} has no valid MAC")
    }));
    let (receivers, outside) = (receivers()?, outside::Internet::new()?);
    let zones = dns::Zones::new(&receivers)?;
    tracing::info!("started, version {}", env!("CARGO_PKG_VERSION"));
    tokio::select! {
        outcome = renew(&engine, &wanted, &receivers, &zones), if !wanted.is_empty() => outcome,
        () = dns::run(&engine, &zones, &wanted), if !zones.is_empty() => Ok(()),
        () = watch::run(&engine, &receivers, &wanted, &outside) => Ok(()),
    }
}

fn receivers() -> Result<Vec<Receivers>, Failure> {
    let files = std::fs::read_dir("/run/secrets").into_iter().flatten().flatten();
    let own = files.filter(|file| file.file_name().to_string_lossy().starts_with(PREFIX));
    own.map(|file| Ok(serde_json::from_slice(&std::fs::read(file.path())?)?))
        .collect()
}

async fn renew(
    engine: &Engine,
    wanted: &[acme::Wanted],
    receivers: &[Receivers],
    zones: &dns::Zones,
) -> Result<(), Failure> {
    let mut renewals = renewals::Renewals::new(engine, wanted, receivers, zones)?;
    let mut routers = routers::Routers::new(engine, wanted);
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
