//! Gives the SSH logins and scripts of a client the latencies and faults of its calls.
//!
//! The test decides what a script does. For faults, it is a call such as `SSH /activate.sh`.

use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;

use super::Client;
use super::transport::SentCall;
use crate::call::ApiCall;
use crate::fault::{Fault, hash};

/// A login or a script that a client has sent.
///
/// Its futures must not be cancelled, because later calls wait for their turn. Run it in a task of
/// its own, which also lets it continue when the client is killed.
pub struct SentScript {
    client: Client,
    key: u64,
    random: fastrand::Rng,
    /// Its fault. The test has to act on `Error`, `CutAfter` and `Truncated`.
    pub fault: Option<Fault>,
    /// Whether it has reached the address of its host.
    pub has_arrived: bool,
}

impl Client {
    /// Sends a login or a script to the host with this index, and waits until it arrives.
    ///
    /// # Errors
    ///
    /// The client is offline for too long.
    pub async fn send_script(self, host: usize, name: &str) -> io::Result<SentScript> {
        self.until_online().await?;
        let sent = SentCall {
            host,
            call: ApiCall::new("SSH", &format!("/{name}"), Bytes::new(), 0),
            text: format!("SSH /{name}"),
            name: String::new(),
            key: self.key(hash((&self.name, host, name))),
        };
        let mut random = fastrand::Rng::with_seed(sent.key);
        self.travel(&sent, &mut random).await;
        let fault = self.fault_for(&sent, &mut random);
        let has_arrived = self.arrives(fault, &mut random).await;
        let marked = fault.map_or_else(String::new, |fault| format!(" <== {fault:?}"));
        let (client, host) = (&self.name, &self.pool.0.hosts[host]);
        self.pool.note(format_args!("{client} > {host} {}{marked}", sent.text));
        Ok(SentScript {
            client: self,
            key: sent.key,
            random,
            fault,
            has_arrived,
        })
    }
}

impl SentScript {
    /// Returns a duration in this range of milliseconds. The seed decides it.
    pub fn duration(&mut self, milliseconds: RangeInclusive<u64>) -> Duration {
        Duration::from_millis(self.random.u64(milliseconds))
    }

    /// Lets time pass.
    pub async fn pause(&mut self, milliseconds: RangeInclusive<u64>) {
        let duration = self.duration(milliseconds);
        self.client.wait_in_order(duration, self.key).await;
    }

    /// Waits until the client has the answer, which a killed one never has.
    ///
    /// # Errors
    ///
    /// The client is offline for too long.
    pub fn answer(&mut self) -> impl Future<Output = io::Result<()>> + use<> {
        let latency = self.duration(self.client.pool.0.latency.clone());
        let (client, key) = (self.client.clone(), self.key);
        async move {
            client.wait_in_order(latency, !key).await;
            client.until_online().await?;
            // The delays between retries then depend on this answer, not on the order of earlier ones.
            fastrand::seed(key);
            Ok(())
        }
    }
}
