//! Sets up and steers keepalived on one host: `docs/manual/address.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use sha2::{Digest, Sha256};

use super::{BootstrapError, SshSession};
use hoist_hosts::Host;

const SCRIPT: &str = concat!(
    include_str!("../../../provision/functions.sh"),
    include_str!("../../../provision/address/change.sh")
);
const CHECK: &str = include_str!("../../../provision/address/check");
const STEP: &str = "managing the virtual address";
const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// What a host finds on the network of the address.
pub struct Link {
    /// `None` if the host is not on that network.
    pub own: Option<Ipv4Addr>,
    /// All networks of the host, for a message.
    pub networks: String,
    /// Hoist has set this address up there.
    pub is_configured: bool,
    /// Who else has the address.
    pub taken: Option<String>,
}

/// The part of a host in the election.
#[derive(Clone, Copy)]
pub struct State {
    pub runs: bool,
    /// It may hold the address.
    pub serves: bool,
    pub holds: bool,
}

/// Returns a digest that changes with the settings of the hosts. `members` are their own addresses.
pub fn digest(address: Ipv4Addr, members: &BTreeSet<Ipv4Addr>) -> String {
    short_digest(&format!("{address} {members:?} {SCRIPT} {CHECK}"))
}

fn short_digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..4])
}

/// One host. Each method fails if its script does.
#[derive(Clone, Copy)]
pub struct Member<'a> {
    host: &'a Host,
    address: Ipv4Addr,
    runtime: &'a Path,
}

impl<'a> Member<'a> {
    pub fn new(host: &'a Host, address: Ipv4Addr, runtime: &'a Path) -> Self {
        Member { host, address, runtime }
    }

    async fn run(&self, action: &str, more: &[(&str, &str)]) -> Result<BTreeMap<String, String>, BootstrapError> {
        let session = SshSession::connect(self.host, self.runtime, CONNECT_LIMIT, &|_| ()).await?;
        let address = self.address.to_string();
        let variables = [&[("action", action), ("address", &address)], more].concat();
        let output = session.run_with_variables(STEP, SCRIPT, &variables).await?.stdout;
        let pairs = output.lines().filter_map(|line| line.split_once('='));
        Ok(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    pub async fn examine(&self) -> Result<Link, BootstrapError> {
        let mut found = self.run("examine", &[]).await?;
        Ok(Link {
            own: found.get("own").and_then(|text| text.parse().ok()),
            networks: found.remove("networks").unwrap_or_default().replace(' ', ", "),
            is_configured: found.contains_key("configured"),
            taken: found.remove("taken"),
        })
    }

    /// Starts keepalived, or reloads it. The password is derived from `cluster`, the id of the cluster.
    pub async fn apply(
        &self,
        own: Ipv4Addr,
        members: &BTreeSet<Ipv4Addr>,
        cluster: &str,
        may_install: bool,
    ) -> Result<(), BootstrapError> {
        let peers = Vec::from_iter(members.iter().filter(|other| **other != own).map(Ipv4Addr::to_string));
        // A lower priority waits longer for a free address, so wide steps keep two hosts from taking it at once.
        let priority = 254 - members.range(..own).count() * 250 / members.len().max(4);
        let variables = [
            ("own", &*own.to_string()),
            ("peers", &peers.join(" ")),
            ("priority", &priority.to_string()),
            ("password", &short_digest(cluster)),
            ("check", CHECK),
            ("install", if may_install { "yes" } else { "no" }),
        ];
        self.run("apply", &variables).await.map(drop)
    }

    pub async fn state(&self) -> Result<State, BootstrapError> {
        let found = self.run("state", &[]).await?;
        let [runs, serves, holds] = ["runs", "serves", "holds"].map(|key| found.contains_key(key));
        Ok(State { runs, serves, holds })
    }

    /// If this host gets the address, it passes the packets of open connections on to the `former` holder.
    pub async fn relay(&self, former: Ipv4Addr, limit: Duration) -> Result<(), BootstrapError> {
        let variables = [
            ("former", &*former.to_string()),
            ("seconds", &limit.as_secs().to_string()),
        ];
        self.run("relay", &variables).await.map(drop)
    }

    /// Gives the address up, and does not take it again.
    pub async fn leave(&self, limit: Duration) -> Result<(), BootstrapError> {
        self.run("leave", &[("seconds", &limit.as_secs().to_string())])
            .await
            .map(drop)
    }

    /// Ends [`Self::relay`] and [`Self::leave`] before their limit.
    pub async fn resume(&self) -> Result<(), BootstrapError> {
        self.run("resume", &[]).await.map(drop)
    }

    pub async fn remove(&self) -> Result<(), BootstrapError> {
        self.run("remove", &[]).await.map(drop)
    }
}
