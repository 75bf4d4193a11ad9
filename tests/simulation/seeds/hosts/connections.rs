//! Connects an operator to simulated machines: SSH, and the TLS of their engines.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use futures_util::future::BoxFuture;
use hoist::bootstrap::{ScriptOutput, SharedLogins, in_memory as ssh};
use hoist::hosts::openstack::in_memory::CLOUD;
use hoist_engine::in_memory as tcp;
use hoist_simulated_engine::{Client, Fault, VirtualPool};
use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, copy_bidirectional};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;

use super::cloud;
use super::machine::{CA, CERTIFICATE, File, KEY, Machines, has_tls, listen_address};
use super::script::{Kind, Script};
use super::shell::{Shell, Stop};
use crate::seeds::files::HOSTS;

/// The first byte of a TLS connection.
const HANDSHAKE: u8 = 0x16;

/// Runs `work` as a client that reaches the machines. Returns `None` if a fault kills it.
pub async fn run_as<T>(user: &str, machines: &Machines, work: impl Future<Output = T>) -> Option<T> {
    let client = machines.pool.client(user);
    let (own, all) = (client.clone(), machines.clone());
    let log_in: ssh::Connect = Arc::new(move |address| {
        let login = tokio::spawn(log_in(own.clone(), all.clone(), host_at(address)));
        Box::pin(async { login.await.unwrap() })
    });
    let work = async {
        let connect = with_tls(tcp::current().unwrap(), machines.clone());
        tcp::connecting_with(
            connect,
            ssh::connecting_with(log_in, SharedLogins::default().scope(work)),
        )
        .await
    };
    let cloud = cloud::of_client(client.clone(), machines.clone());
    client.run(CLOUD.scope(cloud, work)).await
}

fn host_at(address: &str) -> usize {
    let host = (0..HOSTS.len()).find(|host| VirtualPool::address(*host) == address || address == cloud::FLOATING_IP);
    host.unwrap_or_else(|| panic!("no simulated host has the address {address}"))
}

async fn log_in(client: Client, machines: Machines, host: usize) -> Result<Box<dyn ssh::Connection>, String> {
    let timed_out = |_| "ssh: Connection timed out".to_owned();
    let mut sent = client.clone().send_script(host, "login").await.map_err(timed_out)?;
    if sent.fault == Some(Fault::Error) {
        let until = Instant::now() + sent.duration(1000..=80_000);
        machines.with(host, |machine, _| machine.refuses_logins_until = Some(until));
    }
    let is_cut = !sent.has_arrived || matches!(sent.fault, Some(Fault::CutAfter | Fault::Truncated));
    let boot = machines.with(host, |machine, state| match state.boot(machine.name) {
        None => Err("ssh: No route to host"),
        Some(_) if machine.refuses_logins_until > Some(Instant::now()) => Err("ssh: Connection refused"),
        Some(_) if is_cut => Err("ssh: Connection reset by peer"),
        Some(boot) => Ok(boot),
    });
    sent.answer().await.map_err(timed_out)?;
    Ok(Box::new(Connection {
        client,
        machines,
        host,
        boot: boot?,
        is_lost: Arc::default(),
    }))
}

#[derive(Clone)]
struct Connection {
    client: Client,
    machines: Machines,
    host: usize,
    /// The boot in which it was opened.
    boot: u64,
    is_lost: Arc<AtomicBool>,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection to {}", HOSTS[self.host])
    }
}

impl ssh::Connection for Connection {
    fn run(&self, script: &str) -> BoxFuture<'static, io::Result<ScriptOutput>> {
        let (connection, script) = (self.clone(), Script::of(script));
        Box::pin(async move {
            let (output, received) = oneshot::channel();
            if connection.is_open() {
                // In a task of its own, a script continues when Hoist no longer waits or is killed.
                tokio::spawn(connection.clone().carry(script, output));
            } else {
                drop(output);
            }
            let received = received.await;
            connection.is_lost.store(received.is_err(), Ordering::Relaxed);
            received.map_err(|_| io::ErrorKind::ConnectionReset.into())
        })
    }

    fn is_open(&self) -> bool {
        !self.is_lost.load(Ordering::Relaxed)
    }
}

impl Connection {
    /// Runs a script on the host. Dropping `output` ends the connection.
    async fn carry(self, script: Script, output: oneshot::Sender<ScriptOutput>) -> io::Result<()> {
        let Connection { host, boot, .. } = self;
        if script.kind != Kind::Firewall || script.variable("action") != "check" {
            self.client.announce(&format!("SSH /{}", script.name), "");
        }
        let mut sent = self.client.send_script(host, script.name).await?;
        if !sent.has_arrived {
            return sent.answer().await;
        }
        // With `Truncated`, the connection ends while the script runs.
        let mut output = (sent.fault != Some(Fault::Truncated)).then_some(output);
        let mut shell = Shell {
            machines: self.machines,
            host,
            boot,
            sent,
        };
        let ended = |status, stdout, stderr: &str| ScriptOutput {
            status: Some(status),
            stdout,
            stderr: stderr.to_owned(),
        };
        let result = match shell.run(&script).await {
            Ok(stdout) => ended(0, stdout, ""),
            Err(Stop::Failed(message)) => ended(1, String::new(), message),
            Err(Stop::PowerLost) => {
                // OpenSSH gives up after a minute, or when the host is back and resets the connection.
                shell.sent.pause(2000..=60_000).await;
                return shell.sent.answer().await;
            }
        };
        if shell.sent.fault == Some(Fault::CutAfter) {
            output = None;
        }
        let answer = shell.sent.answer();
        let reboots = script.kind == Kind::Reboot && result.success();
        tokio::spawn(async move {
            answer.await.ok()?;
            output?.send(result).ok()
        });
        if reboots {
            // A host that dies meanwhile has its reboot that way.
            let _ = shell.reboot(&script).await;
        }
        Ok(())
    }
}

/// Puts the TLS of an engine before the connections that verify its API. Those of the engine client
/// carry plain HTTP/1.1 in a simulation, and pass.
fn with_tls(connect: tcp::Connect, machines: Machines) -> tcp::Connect {
    Arc::new(move |endpoint| {
        let (address, port) = endpoint.trim_start_matches("tcp://").split_once(':').unwrap();
        let (host, machines, engine) = (host_at(address), machines.clone(), connect(endpoint));
        let port: u16 = port.parse().unwrap();
        if !VirtualPool::API_PORTS.contains(&port) {
            return engine;
        }
        Box::pin(async move {
            let engine = engine.await?;
            let listen = machines.with(host, |machine, _| listen_address(&machine.loaded));
            if !listen.ends_with(&format!(":{port}")) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let (near, far) = tokio::io::duplex(64 * 1024);
            tokio::spawn(serve(far, engine, machines, host));
            Ok(near)
        })
    })
}

async fn serve(client: DuplexStream, mut engine: DuplexStream, machines: Machines, host: usize) -> io::Result<()> {
    let mut client = BufReader::new(client);
    let first = client.fill_buf().await?;
    let is_handshake = first.first() == Some(&HANDSHAKE);
    let verifies = is_handshake || first.starts_with(b"GET /version HTTP/1.0");
    let files = verifies.then(|| machines.with(host, |machine, _| machine.loaded.clone()));
    match files.filter(has_tls) {
        None => copy_bidirectional(&mut client, &mut engine).await.map(drop),
        Some(files) if is_handshake => {
            let mut client = acceptor(&files).accept(client).await?;
            copy_bidirectional(&mut client, &mut engine).await.map(drop)
        }
        Some(_) => client.write_all(b"HTTP/1.0 400 Bad Request\r\n\r\n").await,
    }
}

fn acceptor(files: &BTreeMap<String, File>) -> TlsAcceptor {
    let certificate = |path: &str| CertificateDer::from_pem_slice(files[path].text.as_bytes()).unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate(CA)).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let key = PrivateKeyDer::from_pem_slice(files[KEY].text.as_bytes()).unwrap();
    let config = (ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions())
        .unwrap()
        .with_client_cert_verifier(clients.build().unwrap())
        .with_single_cert(vec![certificate(CERTIFICATE)], key);
    TlsAcceptor::from(Arc::new(config.unwrap()))
}
