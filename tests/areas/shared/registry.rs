//! Runs a real registry for local hosts, behind a proxy that counts requests and can refuse them
//! as a rate limit does.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hoist_test_support::{Cleanup, docker, wait_for};

/// The user `ann` with the password `swordfish`.
const USERS: &str = "ann:$2y$04$abcdefghijklmnopqrstuugIEnm3ZbWF6xb2GcoE3L1CoGJFMKtu.";
const REFUSAL: &str = r#"{"errors":[{"code":"TOOMANYREQUESTS","message":"You have reached your pull rate limit."}]}"#;

pub struct Registry {
    /// The address of the proxy, for hosts.
    pub address: String,
    /// The address for the engine of this machine, which accepts no other without TLS.
    pub loopback: String,
    proxy: Arc<Proxy>,
    _cleanup: Cleanup,
}

#[derive(Default)]
struct Proxy {
    is_limited: AtomicBool,
    /// The first line of each request.
    requests: Mutex<Vec<String>>,
}

impl Registry {
    /// Starts a registry at `198.18.NUMBER.1`. Each test needs its own number.
    pub fn start(name: &str, number: u8, has_password: bool) -> Registry {
        let label = format!("--label=dev.hoist.test={name}");
        let cleanup = Cleanup::default();
        cleanup.label(&format!("dev.hoist.test={name}"));
        // The gateway address of an empty bridge network belongs to this machine only.
        let (subnet, gateway) = (format!("--subnet=198.18.{number}.0/28"), format!("198.18.{number}.1"));
        let network = format!("{name}-registry");
        docker(&["network", "create", &subnet, "--gateway", &gateway, &label, &network]);
        let loopback = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .to_string();
        let login = "REGISTRY_AUTH=htpasswd REGISTRY_AUTH_HTPASSWD_REALM=test REGISTRY_AUTH_HTPASSWD_PATH=/users";
        let login = if has_password { login } else { "" };
        let script = format!(
            "echo '{USERS}' >/users; REGISTRY_HTTP_ADDR={loopback} {login} exec registry serve /etc/docker/registry/config.yml"
        );
        docker(&[
            "run",
            "--detach",
            "--network=host",
            &label,
            "--entrypoint=sh",
            "registry:3",
            "-c",
            &script,
        ]);
        wait_for("the registry", Duration::from_secs(30), || {
            TcpStream::connect(&loopback).map_err(|error| error.to_string())
        });
        let listener = TcpListener::bind((gateway.as_str(), 0)).unwrap();
        let registry = Registry {
            address: listener.local_addr().unwrap().to_string(),
            loopback: loopback.clone(),
            proxy: Arc::default(),
            _cleanup: cleanup,
        };
        let proxy = Arc::clone(&registry.proxy);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (proxy, server) = (Arc::clone(&proxy), TcpStream::connect(&loopback).unwrap());
                std::thread::spawn(move || proxy.serve(client, server));
            }
        });
        registry
    }

    /// Returns a `config.json` with the login for [`Registry::address`].
    pub fn login(&self) -> String {
        serde_json::json!({"auths": {&self.address: {"username": "ann", "password": "swordfish"}}}).to_string()
    }

    /// Answers all requests for manifests with status 429 from now on.
    pub fn reach_limit(&self) {
        self.proxy.is_limited.store(true, Ordering::SeqCst);
    }

    /// Returns the first lines of the requests since the last call.
    pub fn requests(&self) -> Vec<String> {
        std::mem::take(&mut self.proxy.requests.lock().unwrap())
    }
}

impl Proxy {
    fn serve(&self, mut client: TcpStream, mut server: TcpStream) -> std::io::Result<()> {
        let (mut from, mut to) = (server.try_clone()?, client.try_clone()?);
        std::thread::spawn(move || std::io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Both)));
        let mut buffer = [0; 16384];
        // Engines send the head of a request in one piece, so a request starts where a piece does.
        while let count @ 1.. = client.read(&mut buffer)? {
            let text = String::from_utf8_lossy(&buffer[..count]);
            let line = text.lines().next().unwrap_or_default();
            self.requests.lock().unwrap().push(line.to_owned());
            if line.contains("/manifests/") && self.is_limited.load(Ordering::SeqCst) {
                let body = if line.starts_with("HEAD") { "" } else { REFUSAL };
                let head = "HTTP/1.1 429 Too Many Requests\r\nContent-Type: application/json\r\nConnection: close";
                write!(client, "{head}\r\nContent-Length: {}\r\n\r\n{body}", REFUSAL.len())?;
                break;
            }
            server.write_all(&buffer[..count])?;
        }
        server.shutdown(Shutdown::Both)
    }
}
