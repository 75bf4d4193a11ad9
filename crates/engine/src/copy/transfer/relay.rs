//! Passes an archive from host to host, so that it leaves the operator's machine only once.
//!
//! Each host runs `relay.sh` in a container that has an empty image and mounts the host's programs.
//! The hosts authenticate each other by mutual TLS with keys that are valid nowhere else.

mod network;
mod removal;

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncWriteExt, WriteHalf};

use super::{Chunks, STALL_LIMIT, stalled};
use crate::api::attach::OutputReader;
use crate::api::host_paths::{EMPTY, read_only_mount};
use crate::copy::archive_digest::sha256;
use crate::error::{EngineError, cause_chain};
use crate::models;
use crate::state::labels;
use crate::transport::connection::Engine;
pub use network::BlockedRecord;
pub(super) use network::RelayNetwork;
use removal::{PREFIX, Removal};

const SCRIPT: &str = include_str!("relay.sh");
/// The ports on which a relay may listen. By default, Linux uses none for outgoing connections.
const PORTS: std::ops::Range<i32> = 61_000..65_000;
/// Minimum size of a block in bytes. A host verifies a whole block before it passes it on.
const BLOCK: usize = 4 << 20;
/// Time limit for the start of the containers.
const START_LIMIT: Duration = Duration::from_secs(20);
/// Maximum length of a script's error output in a message.
const LONGEST_REASON: usize = 2000;

/// A relay. The caller must call [`Relay::remove`], even if the start has failed.
pub(super) struct Relay<'a> {
    manager: &'a Engine,
    /// In the order in which they get the archive.
    hosts: &'a [&'a Engine],
    network: RelayNetwork,
    name: String,
    port: i32,
    inputs: Vec<ScriptInput<'a>>,
    outputs: Vec<ScriptOutput<'a>>,
}

impl<'a> Relay<'a> {
    pub(super) fn new(manager: &'a Engine, hosts: &'a [&'a Engine], network: RelayNetwork) -> Relay<'a> {
        let now = jiff::Timestamp::now();
        Relay {
            manager,
            hosts,
            network,
            name: format!("{PREFIX}{}-{}", now.as_second(), now.subsec_nanosecond()),
            // Relays of several images run at the same time.
            port: PORTS.start + now.subsec_microsecond() % (PORTS.end - PORTS.start),
            inputs: Vec::new(),
            outputs: Vec::new(),
        }
    }

    /// Starts the containers and connects them.
    pub(super) async fn start(&mut self) -> Result<(), String> {
        let late = |what: &str, limit: Duration| format!("{what} within {} s", limit.as_secs());
        let started = tokio::time::timeout(START_LIMIT, self.start_containers()).await;
        let addresses = started.map_err(|_| late("the containers did not start", START_LIMIT))??;
        let limit = self.network.connect_limit();
        let connected = tokio::time::timeout(limit, self.connect(&addresses)).await;
        connected.map_err(|_| late("the hosts did not reach each other", limit))?
    }

    /// Returns the address of each container.
    async fn start_containers(&mut self) -> Result<Vec<String>, String> {
        let (network, known) = match self.network {
            RelayNetwork::OfHosts => ("host", network::host_addresses(self.manager, self.hosts).await?),
            RelayNetwork::Overlay => {
                let created = network::create_overlay(self.manager, &self.name).await;
                created.map_err(|error| cause_chain(&error))?;
                (self.name.as_str(), Vec::new())
            }
        };
        let started = self.hosts.iter().enumerate().map(async |(position, host)| {
            let image = format!("{EMPTY}:{}", self.name);
            let (has_lib64, ()) = tokio::try_join!(host.has_path("/lib64"), host.create_empty_image(&image))?;
            let listen = known.get(position).map_or("0.0.0.0", String::as_str);
            let arguments = [&position.to_string(), listen, &self.port.to_string()];
            let body = container(image, network, &arguments, has_lib64);
            let name = format!("{}-{position}", self.name);
            host.create_container(&name, None, body).await?;
            let streams = host.attach(&name, false, true, None).await?;
            host.start_container(&name).await?;
            let address = match known.get(position) {
                Some(address) => address.clone(),
                None => network::container_address(host, &name).await?,
            };
            Ok::<_, EngineError>((*host, streams, address))
        });
        // No call may still create something when the removal begins.
        let started: Result<Vec<_>, _> = join_all(started).await.into_iter().collect();
        let mut addresses = Vec::new();
        for (host, streams, address) in started.map_err(|error| cause_chain(&error))? {
            self.inputs.push(ScriptInput(host, streams.input));
            self.outputs.push(ScriptOutput {
                host,
                reader: streams.output,
                errors: Vec::new(),
            });
            addresses.push(address);
        }
        Ok(addresses)
    }

    async fn connect(&mut self, addresses: &[String]) -> Result<(), String> {
        let keys = key_lines(self.hosts.len()).map_err(|error| error.to_string())?;
        for (input, keys) in self.inputs.iter_mut().zip(keys) {
            input.line(&keys).await?;
        }
        try_join_all(self.outputs.iter_mut().map(|output| output.expect("listening"))).await?;
        for (position, input) in self.inputs.iter_mut().enumerate() {
            input
                .line(addresses.get(position + 1).map_or("", String::as_str))
                .await?;
        }
        try_join_all(self.outputs.iter_mut().map(|output| output.expect("connected"))).await?;
        Ok(())
    }

    /// Loads an archive on all hosts. Calls `count` with the size of each block.
    pub(super) async fn load(&mut self, mut archive: Chunks, count: impl Fn(u64)) -> Result<(), String> {
        let inputs = &mut self.inputs;
        let send = async move {
            loop {
                let (mut block, mut size) = (Vec::new(), 0);
                while size < BLOCK
                    && let Some(chunk) = archive.recv().await
                {
                    let chunk = chunk.map_err(|error| error.to_string())?;
                    size += chunk.len();
                    block.push(chunk);
                }
                let line = format!("{size} {}", sha256(block.iter().map(AsRef::as_ref)));
                try_join_all(inputs.iter_mut().map(|input| input.line(&line))).await?;
                if size == 0 {
                    return Ok(());
                }
                for chunk in block {
                    inputs[0].write(&chunk).await?;
                }
                count(size as u64);
            }
        };
        let loaded = try_join_all(self.outputs.iter_mut().map(|output| output.expect("loaded")));
        tokio::try_join!(loaded, send).map(drop)
    }

    /// Removes the objects of this relay, and those that killed commands have left.
    pub(super) async fn remove(&mut self) {
        // Without their streams, the scripts end even if the removal fails.
        self.inputs.clear();
        self.outputs.clear();
        let removal = Removal {
            manager: self.manager,
            hosts: self.hosts,
            name: &self.name,
        };
        removal.run().await;
    }
}

/// Creates a key and a certificate for each host. Returns the first lines of each script's input.
fn key_lines(hosts: usize) -> Result<Vec<String>, rcgen::Error> {
    let identities = (0..hosts).map(|_| rcgen::generate_simple_self_signed([]));
    let identities: Vec<_> = identities.collect::<Result<_, _>>()?;
    let certificate = |position: usize| identities.get(position).map(|one| one.cert.pem()).unwrap_or_default();
    let lines = |position: usize| {
        let key = identities[position].signing_key.serialize_pem();
        let certificates = [position, position.wrapping_sub(1), position + 1].map(certificate);
        let files = [key].into_iter().chain(certificates);
        files.map(|pem| pem.replace('\n', "\\n")).collect::<Vec<_>>().join("\n")
    };
    Ok((0..hosts).map(lines).collect())
}

fn container(image: String, network: &str, arguments: &[&str], has_lib64: bool) -> models::ContainerCreateBody {
    let paths = ["/bin", "/lib", "/usr", "/var/run/docker.sock"].into_iter();
    let strings = |words: &[&str]| Some(words.iter().map(|word| (*word).to_owned()).collect());
    models::ContainerCreateBody {
        image: Some(image),
        cmd: strings(&[&["/bin/sh", "-c", SCRIPT, "relay"], arguments].concat()),
        env: strings(&["OPENSSL_CONF=/dev/null"]),
        labels: Some([(labels::RELAY.into(), "true".into())].into()),
        attach_stdin: Some(true),
        open_stdin: Some(true),
        // The input then ends with Hoist's connection, and so does the script.
        stdin_once: Some(true),
        host_config: Some(models::HostConfig {
            auto_remove: Some(true),
            network_mode: Some(network.to_owned()),
            mounts: Some(
                paths
                    .chain(has_lib64.then_some("/lib64"))
                    .map(read_only_mount)
                    .collect(),
            ),
            tmpfs: Some([("/tmp".into(), "size=16m".into())].into()),
            readonly_rootfs: Some(true),
            cap_drop: strings(&["ALL"]),
            // SELinux and user namespaces would deny access to the engine's socket.
            security_opt: strings(&["no-new-privileges", "label=disable"]),
            userns_mode: Some("host".into()),
            log_config: Some(models::HostConfigLogConfig {
                typ: Some("none".into()),
                config: None,
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

struct ScriptInput<'a>(&'a Engine, WriteHalf<TokioIo<Upgraded>>);

impl ScriptInput<'_> {
    async fn line(&mut self, line: &str) -> Result<(), String> {
        self.write(format!("{line}\n").as_bytes()).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        let ScriptInput(host, stream) = self;
        let write = async {
            stream.write_all(bytes).await?;
            stream.flush().await
        };
        let written = tokio::time::timeout(STALL_LIMIT, write).await.map_err(|_| stalled())?;
        written.map_err(|error| format!("the relay on {} has ended: {error}", host.name))
    }
}

struct ScriptOutput<'a> {
    host: &'a Engine,
    reader: OutputReader,
    errors: Vec<u8>,
}

impl ScriptOutput<'_> {
    /// Waits for the script's next answer. Fails with its error output if it ends instead.
    async fn expect(&mut self, word: &str) -> Result<(), String> {
        while let Some(chunk) = self.reader.read().await.map_err(|error| cause_chain(&error))? {
            if !chunk.stderr && chunk.bytes.starts_with(word.as_bytes()) {
                return Ok(());
            }
            self.errors.extend_from_slice(&chunk.bytes);
            self.errors.truncate(LONGEST_REASON);
        }
        let errors = String::from_utf8_lossy(&self.errors);
        Err(format!("the relay on {} has ended: {}", self.host.name, errors.trim()))
    }
}

#[cfg(test)]
mod tests;
