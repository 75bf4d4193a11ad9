//! Loads firewall rules on one host: `docs/manual/networks.md#firewall`.
//!
//! The rules are an nftables table of their own, so the engine and its rules stay untouched. New
//! rules that filter SSH are stored only after a new login has passed them. Until then, a timer on
//! the host is ready to restore the former ones.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::time::Duration;

use minijinja::context;
use sha2::{Digest, Sha256};

use super::pki::{CertificateStore, HostTrust};
use super::ssh::failure::LIMITED;
use super::ssh::logins::PAUSE;
use super::ssh::reach::api_answers;
use super::templates::with_variables;
use super::{Api, BootstrapError, BootstrapSettings, Install, SshSession};
use hoist_compose::model::Protocol;
use hoist_hosts::Host;

const RULES: &str = include_str!("../../../provision/firewall/rules.nft.j2");
const SCRIPT: &str = concat!(
    include_str!("../../../provision/functions.sh"),
    include_str!("../../../provision/firewall/loaded.sh"),
    include_str!("../../../provision/firewall/change.sh")
);
const STATE: &str = concat!(
    include_str!("../../../provision/functions.sh"),
    include_str!("../../../provision/firewall/loaded.sh"),
    include_str!("../../../provision/firewall/state.sh")
);
const UNIT: &str = include_str!("../../../provision/firewall/hoist-firewall.service");
const STEP: &str = "changing the firewall";
/// Time limit for a connection to a host that has just answered.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);
/// Time after which a host restores its rules. It covers the connections to SSH and the Docker API,
/// a pause after a refused one, and a login that waits for the user.
const ROLLBACK_SECONDS: &str = "120";
/// Exit code of the script if the host cannot load the rules.
const CANNOT_LOAD: i32 = 3;
/// What a host needs for the rules.
#[doc(hidden)]
pub const REQUIREMENTS: &str =
    "install the package `nftables` and use a kernel with `nf_tables`, `nft_ct`, `nft_fib_inet` and `nft_reject_inet`";

/// The rules of one host.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    /// `None`: incoming traffic is not filtered, except by [`Self::cluster`].
    pub sources: Option<Sources>,
    /// The only addresses that reach the ports of the cluster. [`Self::sources`] overrides it.
    pub cluster: Option<BTreeSet<IpAddr>>,
    /// Whether the firewall blocks containers from reaching the cloud's metadata service.
    pub blocks_metadata: bool,
    /// Whether containers can connect only to other containers.
    pub confines_containers: bool,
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
    /// Ports of the host itself that accept all sources.
    pub open_ports: Vec<(u16, Protocol)>,
}

impl Rules {
    /// Returns a digest that changes with the rules.
    pub fn digest(&self, settings: &BootstrapSettings) -> String {
        // Only the host knows its SSH port.
        let digest = Sha256::digest(self.render(settings, 0) + UNIT);
        hex::encode(&digest[..8])
    }

    fn render(&self, settings: &BootstrapSettings, ssh_port: u16) -> String {
        let sources = self.sources.clone().unwrap_or_else(|| Sources {
            hosts: self.cluster.clone().unwrap_or_default(),
            ..Sources::default()
        });
        let open = |(port, protocol): &(u16, Protocol)| format!("{} dport {port}", protocol.as_str());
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
            confines_containers => self.confines_containers,
            filters => self.sources.is_some(),
            closes => self.sources.is_none() && self.cluster.is_some(),
            open_ports => Vec::from_iter(sources.open_ports.iter().map(open)),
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
    match load(host, rules, settings, runtime).await? {
        Loaded::Changed | Loaded::Unchanged => Ok(()),
        Loaded::Impossible(reason) => Err(cannot_load(host, &reason)),
    }
}

/// The result of [`load`].
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Loaded {
    Changed,
    Unchanged,
    /// The host cannot load the rules, for this reason.
    Impossible(String),
}

/// Returns the error for [`Loaded::Impossible`].
#[doc(hidden)]
pub fn cannot_load(host: &Host, reason: &str) -> BootstrapError {
    BootstrapError::Unprotected {
        host: host.name.clone(),
        reason: format!("cannot load firewall rules: {reason}"),
        hint: format!(
            "{REQUIREMENTS}; no rules are needed with `firewall: false` and `metadata_access: true` in `x-pool`"
        ),
    }
}

/// Does the same as [`apply`], and says what has happened.
#[doc(hidden)]
pub async fn load(
    host: &Host,
    rules: &Rules,
    settings: &BootstrapSettings,
    runtime: &Path,
) -> Result<Loaded, BootstrapError> {
    let session = SshSession::connect(host, runtime, settings.ssh_timeout, &|_| ()).await?;
    // Client address, client port, server address, server port. They can differ from those of the
    // login.
    let connection = match rules.sources {
        Some(_) => session.run(STEP, "echo \"$SSH_CONNECTION\"").await?.stdout,
        None => String::new(),
    };
    let mut words = connection.split_whitespace().rev();
    let ssh_port = words.next().and_then(|port| port.parse().ok()).or(host.login.port);
    let client = words.nth(2).unwrap_or("an unknown address");
    let text = rules.render(settings, ssh_port.unwrap_or(22));
    let loaded = check(&session, &text, settings.install != Install::Never).await?;
    let store = |action| [("action", action), ("rules", text.as_str()), ("unit", UNIT)];
    match loaded {
        Loaded::Impossible(_) => return Ok(loaded),
        Loaded::Changed if rules.sources.is_some() => {}
        _ => return change(&session, &store("store")).await.map(|()| loaded),
    }
    let api_answered = api_answers(host, settings).await;
    change(
        &session,
        &[("action", "try"), ("rules", &text), ("seconds", ROLLBACK_SECONDS)],
    )
    .await?;
    let failure = match log_in_again(host, runtime).await {
        Ok(second) if !api_answered || api_answers(host, settings).await => {
            return change(&second, &store("confirm")).await.map(|()| loaded);
        }
        outcome => outcome.err(),
    };
    // The rules keep existing connections open.
    let outcome = match tokio::time::timeout(CONNECT_LIMIT, change(&session, &[("action", "revert")])).await {
        Ok(Ok(())) => "were rolled back".to_owned(),
        _ => format!("are rolled back within {ROLLBACK_SECONDS} s"),
    };
    Err(match failure {
        Some(error) if !is_silence(&error) => error,
        _ => BootstrapError::Unprotected {
            host: host.name.clone(),
            reason: format!("the new firewall rules lock this machine out, and {outcome}"),
            hint: format!("add the address of this machine to `x-pool.allow`; the host sees this machine as {client}"),
        },
    })
}

/// Returns what loading these rules would do.
async fn check(session: &SshSession, rules: &str, may_install: bool) -> Result<Loaded, BootstrapError> {
    let install = if may_install { "yes" } else { "no" };
    let script = with_variables(SCRIPT, &[("action", "check"), ("rules", rules), ("install", install)]);
    let script = script.map_err(|error| session.failed(STEP, error))?;
    let output = session.run_as_root(STEP, &script).await?;
    let reason = output.stderr.trim().to_owned();
    match output.status {
        Some(0) if output.stdout.trim() == "unchanged" => Ok(Loaded::Unchanged),
        Some(0) => Ok(Loaded::Changed),
        Some(CANNOT_LOAD) => Ok(Loaded::Impossible(reason)),
        _ => Err(output.failure(session.host(), STEP, reason)),
    }
}

/// Logs in through new rules, after a pause if the host limits logins.
async fn log_in_again(host: &Host, runtime: &Path) -> Result<SshSession, BootstrapError> {
    match SshSession::connect_anew(host, runtime, CONNECT_LIMIT, &|_| ()).await {
        Err(error) if is_limited(&error) => SshSession::connect_anew(host, runtime, PAUSE, &|_| ()).await,
        outcome => outcome,
    }
}

fn is_limited(error: &BootstrapError) -> bool {
    matches!(error, BootstrapError::NoSsh { reason, .. } if reason.contains(LIMITED))
}

/// Returns whether a login has failed as it would through these rules, which drop packets and refuse
/// none.
fn is_silence(error: &BootstrapError) -> bool {
    matches!(error, BootstrapError::NoSsh { seconds: Some(_), .. }) && !is_limited(error)
}

/// What a host reports about its rules.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct RulesState {
    /// Whether it has Hoist's rules, now and at its next boot.
    pub is_loaded: bool,
    /// The encrypted networks whose rules its engine has lost.
    pub unencrypted: Vec<String>,
}

/// Asks a host about its rules, without changing it.
///
/// # Errors
///
/// The login fails, or the engine or `iptables` does not answer.
#[doc(hidden)]
pub async fn state(session: &SshSession) -> Result<RulesState, BootstrapError> {
    let output = session
        .run_as_root_to_success("reading the firewall rules", STATE)
        .await?
        .stdout;
    let unencrypted = output.lines().filter_map(|line| line.strip_prefix("unencrypted "));
    Ok(RulesState {
        is_loaded: output.lines().any(|line| line == "loaded"),
        unencrypted: unencrypted.map(str::to_owned).collect(),
    })
}

/// Returns why a host as it is could not load the rules, without changing it.
///
/// # Errors
///
/// The connection is lost.
#[doc(hidden)]
pub async fn can_load(
    session: &SshSession,
    rules: &Rules,
    settings: &BootstrapSettings,
) -> Result<Result<(), String>, BootstrapError> {
    Ok(match check(session, &rules.render(settings, 22), false).await? {
        Loaded::Impossible(reason) => Err(reason),
        Loaded::Changed | Loaded::Unchanged => Ok(()),
    })
}

/// Opens an existing firewall of the pool for more hosts and for the current port of the Docker
/// API, until the next [`apply`].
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
    let commands = commands.trim_end();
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
        &[("action", "admit"), ("pool", &settings.pool), ("rules", commands)],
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

/// Drops new connections from these addresses for some time, in place of those of an earlier call. Returns whether
/// any are dropped now.
///
/// # Errors
///
/// The login or `nft` fails.
#[doc(hidden)]
pub async fn hide(host: &Host, from: &[Ipv4Addr], time: Duration, runtime: &Path) -> Result<bool, BootstrapError> {
    let sources = Vec::from_iter(
        from.iter()
            .map(|address| format!("{address} timeout {}s", time.as_secs())),
    );
    let (session, variables) = (connect(host, runtime).await?, [("sources", &*sources.join(", "))]);
    let script = include_str!("../../../provision/firewall/hide.sh");
    let output = session
        .run_with_variables("hiding from a monitor", script, &variables)
        .await?;
    Ok(output.stdout.contains("hidden"))
}

/// Does the same as [`remove`] for a host that is about to leave its cluster. The rules apply until then.
///
/// # Errors
///
/// The login or systemd fails.
#[doc(hidden)]
pub async fn remove_on_leaving(host: &Host, runtime: &Path) -> Result<(), BootstrapError> {
    change(&connect(host, runtime).await?, &[("action", "leave")]).await
}

async fn connect(host: &Host, runtime: &Path) -> Result<SshSession, BootstrapError> {
    SshSession::connect(host, runtime, CONNECT_LIMIT, &|_| ()).await
}

async fn change(session: &SshSession, variables: &[(&str, &str)]) -> Result<(), BootstrapError> {
    session.run_with_variables(STEP, SCRIPT, variables).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::RULES;

    /// Kernels before 5.19 refuse the whole table otherwise.
    #[test]
    fn only_prerouting_reaches_the_test_of_the_interface() {
        let chains_with = |text: &str| -> Vec<&str> {
            let chains = RULES.split("  chain ").skip(1).filter(|chain| chain.contains(text));
            chains.filter_map(|chain| chain.split(' ').next()).collect()
        };
        assert_eq!(chains_with(" fib "), ["private_sources"]);
        assert_eq!(chains_with("goto private_sources"), ["prerouting"]);
        assert_eq!(chains_with("hook prerouting"), ["prerouting"]);
    }
}
