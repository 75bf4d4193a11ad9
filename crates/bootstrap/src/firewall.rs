//! Loads firewall rules on one host: `docs/manual/networks.md#firewall`.
//!
//! The rules are an nftables table of their own, so the engine and its rules stay untouched. New
//! rules are stored only after a new login has passed them. Until then, a timer on the host is
//! ready to restore the former ones.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use minijinja::context;
use sha2::{Digest, Sha256};
use tokio::net::TcpStream;

use super::pki::{CertificateStore, HostTrust};
use super::ssh::options::real_address;
use super::{Api, BootstrapError, BootstrapSettings, Install, SshSession};
use hoist_hosts::Host;

const RULES: &str = include_str!("../../../provision/firewall/rules.nft.j2");
const SCRIPT: &str = concat!(
    include_str!("../../../provision/functions.sh"),
    include_str!("../../../provision/firewall/change.sh")
);
const UNIT: &str = include_str!("../../../provision/firewall/hoist-firewall.service");
const STEP: &str = "changing the firewall";
/// Time limit for a connection to a host that has just answered.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);
/// Time after which a host restores its rules. It covers the connections to SSH and the Docker API.
const ROLLBACK_SECONDS: &str = "45";

/// The rules of one host.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    /// `None`: incoming traffic is not filtered.
    pub sources: Option<Sources>,
    /// Whether the firewall blocks containers from reaching the cloud's metadata service.
    pub blocks_metadata: bool,
}

/// The permitted sources of incoming traffic. Networks are an address and a prefix length.
#[derive(Debug, Clone, Default)]
pub struct Sources {
    pub allow: Vec<(IpAddr, u8)>,
    pub publish_to: Vec<(IpAddr, u8)>,
    pub hosts: BTreeSet<IpAddr>,
    /// Whether `publish_to` may also reach the host's own ports 80 and 443 over IPv6.
    pub web_over_ipv6: bool,
    /// Whether the hosts agree on the holder of a virtual address.
    pub vrrp: bool,
}

impl Rules {
    /// Returns a digest that changes with the rules.
    pub fn digest(&self, settings: &BootstrapSettings) -> String {
        // Only the host knows its SSH port.
        let digest = Sha256::digest(self.render(settings, 0) + UNIT);
        digest[..8].iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn render(&self, settings: &BootstrapSettings, ssh_port: u16) -> String {
        let sources = self.sources.clone().unwrap_or_default();
        let matches = |networks: &[(IpAddr, u8)]| -> Vec<String> {
            let family = |address: &IpAddr| if address.is_ipv4() { "ip" } else { "ip6" };
            networks
                .iter()
                .map(|(address, prefix)| format!("{} saddr {address}/{prefix}", family(address)))
                .collect()
        };
        let hosts = |ipv4: bool| -> Vec<String> {
            sources
                .hosts
                .iter()
                .filter(|address| address.is_ipv4() == ipv4)
                .map(IpAddr::to_string)
                .collect()
        };
        let values = context! {
            pool => settings.pool.as_str(),
            blocks_metadata => self.blocks_metadata,
            filters => self.sources.is_some(),
            ports => api_port(settings).into_iter().chain([ssh_port]).collect::<Vec<_>>(),
            hosts => vec![hosts(true), hosts(false)],
            web_over_ipv6 => sources.web_over_ipv6,
            vrrp => sources.vrrp,
            allow => matches(&sources.allow),
            publish_to => matches(&sources.publish_to),
        };
        let mut environment = minijinja::Environment::new();
        environment.set_undefined_behavior(minijinja::UndefinedBehavior::Strict);
        environment
            .render_str(RULES, values)
            .expect("the template is part of the program and a test renders it")
    }
}

fn api_port(settings: &BootstrapSettings) -> Option<u16> {
    (settings.api != Api::Ssh).then_some(settings.port)
}

/// Loads the rules and stores them for the next boot.
///
/// # Errors
///
/// [`BootstrapError::Unprotected`] if the host cannot load them, or if they lock this machine out.
/// The host then has its former rules.
pub async fn apply(
    host: &Host,
    rules: &Rules,
    settings: &BootstrapSettings,
    runtime: &Path,
) -> Result<(), BootstrapError> {
    let unprotected = |reason: &str, hint: &str| BootstrapError::Unprotected {
        host: host.name.clone(),
        reason: reason.to_owned(),
        hint: hint.to_owned(),
    };
    let session = SshSession::connect(host, runtime, settings.ssh_timeout, &|_| ()).await?;
    // Client address, client port, server address, server port. They can differ from those of the
    // login.
    let connection = session.run(STEP, "echo \"$SSH_CONNECTION\"").await?.stdout;
    let mut words = connection.split_whitespace().rev();
    let ssh_port = words.next().and_then(|port| port.parse().ok()).or(host.login.port);
    let client = words.nth(2).unwrap_or("an unknown address");
    let text = rules.render(settings, ssh_port.unwrap_or(22));
    let install = if settings.install == Install::Never {
        "no"
    } else {
        "yes"
    };
    match change(&session, &[("action", "check"), ("rules", &text), ("install", install)]).await {
        Err(BootstrapError::Step { reason, .. }) => {
            return Err(unprotected(
                &format!("cannot load firewall rules: {reason}"),
                "install the package `nftables` and use a kernel with `nf_tables`, `nft_ct` and `nft_reject_inet`; \
                 no rules are needed with `firewall: false` and `metadata_access: true` in `x-pool`",
            ));
        }
        other => other?,
    }
    let api_answered = api_answers(host, settings).await;
    change(
        &session,
        &[("action", "try"), ("rules", &text), ("seconds", ROLLBACK_SECONDS)],
    )
    .await?;
    if let Ok(second) = connect(host, runtime).await
        && (!api_answered || api_answers(host, settings).await)
    {
        return change(&second, &[("action", "confirm"), ("rules", &text), ("unit", UNIT)]).await;
    }
    // The rules keep existing connections open.
    let outcome = match tokio::time::timeout(CONNECT_LIMIT, change(&session, &[("action", "revert")])).await {
        Ok(Ok(())) => "were rolled back".to_owned(),
        _ => format!("are rolled back within {ROLLBACK_SECONDS} s"),
    };
    Err(unprotected(
        &format!("the new firewall rules lock this machine out, and {outcome}"),
        &format!("add the address of this machine to `x-pool.allow`; the host sees this machine as {client}"),
    ))
}

/// Opens an existing firewall of the pool for more hosts and for the current port of the Docker
/// API, until the next [`apply`] or boot.
///
/// # Errors
///
/// The login or `nft` fails.
pub async fn admit(
    host: &Host,
    hosts: &[IpAddr],
    settings: &BootstrapSettings,
    store: &CertificateStore,
    runtime: &Path,
) -> Result<(), BootstrapError> {
    let element = |address: &IpAddr| format!("hosts{} {{ {address} }}", if address.is_ipv4() { 4 } else { 6 });
    let port = api_port(settings).map(|port| format!("management_ports {{ {port} }}"));
    let commands: String = hosts
        .iter()
        .map(element)
        .chain(port)
        .map(|element| format!("add element inet hoist {element}\n"))
        .collect();
    if commands.is_empty() {
        return Ok(());
    }
    let session = connect(host, runtime).await?;
    // The bootstrap reports a host of another pool.
    if HostTrust::read(&session).await?.check_owner(store, false).is_err() {
        return Ok(());
    }
    change(
        &session,
        &[("action", "admit"), ("pool", &settings.pool), ("rules", &commands)],
    )
    .await
}

/// Removes Hoist's rules from a host. Missing ones are no error.
///
/// # Errors
///
/// The login or `nft` fails.
pub async fn remove(host: &Host, runtime: &Path) -> Result<(), BootstrapError> {
    change(&connect(host, runtime).await?, &[("action", "remove")]).await
}

async fn connect(host: &Host, runtime: &Path) -> Result<SshSession, BootstrapError> {
    SshSession::connect(host, runtime, CONNECT_LIMIT, &|_| ()).await
}

async fn change(session: &SshSession, variables: &[(&str, &str)]) -> Result<(), BootstrapError> {
    session.run_with_variables(STEP, SCRIPT, variables).await.map(drop)
}

/// Tries the port of the Docker API. SSH may arrive from another address, that of a jump host.
async fn api_answers(host: &Host, settings: &BootstrapSettings) -> bool {
    let Some(port) = api_port(settings) else { return false };
    let connected = TcpStream::connect((real_address(host).await, port));
    matches!(tokio::time::timeout(CONNECT_LIMIT, connected).await, Ok(Ok(_)))
}
