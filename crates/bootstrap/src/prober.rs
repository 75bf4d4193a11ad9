//! Talks to `provision/doctor/probes.pl` on a host, which describes the requests.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crate::{BootstrapError, RootShell};
use hoist_engine::error::cause_chain;

const PROGRAM: &str = include_str!("../../../provision/doctor/probes.pl");

/// Time limit for a short step on a host.
pub const STEP_LIMIT: Duration = Duration::from_secs(15);
/// Time limit for all probes of a host.
const PROBES_LIMIT: Duration = Duration::from_secs(90);

pub const MANAGEMENT: u16 = 2377;
pub const GOSSIP: u16 = 7946;
pub const VXLAN: u16 = 4789;
/// Stands for ESP, which has no ports.
pub const ESP: u16 = 0;

/// The running program. After an error it is useless, because a late answer would be read as that of
/// the next request.
pub struct Prober {
    shell: RootShell,
    /// The versions of IP for which it records datagrams: `ipv4`, `ipv6`.
    records: Vec<String>,
}

/// Returns the result of a step on a host, or the reason why there is none in time.
pub async fn within<T>(limit: Duration, step: impl Future<Output = Result<T, BootstrapError>>) -> Result<T, String> {
    match tokio::time::timeout(limit, step).await {
        Ok(answer) => answer.map_err(|error| cause_chain(&error)),
        Err(_) => Err(format!("no answer over SSH within {} s", limit.as_secs())),
    }
}

impl Prober {
    /// Starts to record the datagrams that contain `token`.
    pub async fn start(mut shell: RootShell, token: u32) -> Result<Prober, String> {
        // The shell must read all of this before Perl reads the next request, so it is one command.
        let program = PROGRAM.replace('\'', r"'\''");
        let start = format!("export PROBES='{program}'; exec perl -e \"$PROBES\" listen {token}\n");
        let records = within(STEP_LIMIT, shell.ask(&start)).await?;
        Ok(Prober { shell, records })
    }

    /// Runs numbered probes, and returns their results by number.
    pub async fn run(&mut self, seconds: u8, probes: Vec<(usize, String)>) -> Result<BTreeMap<usize, String>, String> {
        let lines: String = probes
            .iter()
            .map(|(number, probe)| format!("{number} {probe}\n"))
            .collect();
        let printed = within(PROBES_LIMIT, self.shell.ask(&format!("probe {seconds}\n{lines}\n"))).await?;
        let results = printed.iter().filter_map(|line| line.split_once(' '));
        Ok(results
            .filter_map(|(number, result)| Some((number.parse().ok()?, result.to_owned())))
            .collect())
    }

    /// Waits, then returns sender, port and size of each datagram that has arrived at the host's
    /// `address` since the last call.
    pub async fn arrivals(&mut self, address: IpAddr, seconds: f32) -> Result<Vec<[u16; 3]>, String> {
        let all = self.arrivals_with_sources(address, seconds).await?;
        Ok(all.into_iter().map(|(numbers, _)| numbers).collect())
    }

    /// Does the same as [`Self::arrivals`], with the source address of each datagram.
    pub(crate) async fn arrivals_with_sources(
        &mut self,
        address: IpAddr,
        seconds: f32,
    ) -> Result<Vec<([u16; 3], IpAddr)>, String> {
        let family = if address.is_ipv4() { "ipv4" } else { "ipv6" };
        if !self.records.iter().any(|own| own == family) {
            return Err("it cannot record datagrams".to_owned());
        }
        let lines = within(STEP_LIMIT, self.shell.ask(&format!("arrivals {seconds}\n\n"))).await?;
        let parse = |line: &String| {
            let (numbers, source) = line.rsplit_once(' ')?;
            let numbers = Vec::from_iter(numbers.split(' ').filter_map(|number| number.parse::<u16>().ok()));
            Some((numbers.try_into().ok()?, source.parse().ok()?))
        };
        Ok(lines.iter().filter_map(parse).collect())
    }
}
