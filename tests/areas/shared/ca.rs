//! Runs Debian's `pebble` with a DNS server, behind a proxy that counts requests and adds faults.

use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use hoist_test_support::{Cleanup, CommandResult, Project, docker, isolated, run, wait_for};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::runtime::Runtime;

pub const EXTERNAL_KEY: &str = "c2VjcmV0LW9mLXRoZS1leHRlcm5hbC1hY2NvdW50LW9mLWFubg";

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub enum Fault {
    #[default]
    None,
    Down,
    /// Status 429 for new orders, with a pause of ten seconds.
    RateLimit,
    /// The download of a signed certificate never ends.
    HoldsCertificate,
}

#[derive(Default)]
struct Proxy {
    fault: Fault,
    /// The status and the path of each request. The status of a held one is 0.
    requests: Vec<String>,
}

pub struct Ca {
    /// An address of this machine that hosts reach. DNS listens there.
    pub address: String,
    /// The root of the issued certificates, also in the project's `root.pem`.
    pub root: String,
    pub runtime: Runtime,
    port: u16,
    dns: String,
    client: reqwest::Client,
    proxy: Arc<Mutex<Proxy>>,
    _cleanup: Cleanup,
}

/// Gives this machine the address `198.18.NUMBER.1`, which local hosts reach, through a network.
pub fn own_address(cleanup: &Cleanup, network: &str, number: u8) -> String {
    cleanup.network(network);
    let subnet = format!("--subnet=198.18.{number}.0/28");
    docker(&[
        "network",
        "create",
        &subnet,
        "--opt=com.docker.network.bridge.enable_ip_masquerade=false",
        network,
    ]);
    format!("198.18.{number}.1")
}

/// Requests a URL from one address, and trusts only the project's [`Ca`].
pub fn curl(project: &Project, address: &str, url: &str, more: &[&str]) -> CommandResult {
    let mut command = isolated(Command::new("curl"));
    command.args([
        "--silent",
        "--show-error",
        "--max-time",
        "10",
        "--noproxy",
        "*",
        "--connect-to",
        &format!("::{address}:"),
    ]);
    run(command
        .arg("--cacert")
        .arg(project.path("root.pem"))
        .args(more)
        .arg(url))
}

impl Ca {
    /// Starts a CA at `198.18.NUMBER.1`, which refuses every third nonce. Each test needs its own
    /// number. The `pebble` of Debian 13 suggests times for renewals, and that of 12 does not.
    pub fn start(project: &Project, number: u8, debian: u8, lifetime: u32) -> Ca {
        Ca::run(project, number, debian, lifetime, None)
    }

    /// Starts one that requires the external account `ann` with the key in `ca.key`, and leaves port 53 to the test.
    pub fn of_company(project: &Project, number: u8) -> Ca {
        project.write("ca.key", EXTERNAL_KEY);
        Ca::run(project, number, 13, 90 * 24 * 3600, Some(EXTERNAL_KEY))
    }

    fn run(project: &Project, number: u8, debian: u8, lifetime: u32, external: Option<&str>) -> Ca {
        let image = format!("hoist-test-pebble:{debian}");
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/areas/shared/pebble");
        docker(&[
            "build",
            "--quiet",
            "--tag",
            &image,
            &format!("--build-arg=DEBIAN={debian}"),
            folder,
        ]);
        let (name, cleanup) = (format!("{}-ca", project.name), Cleanup::default());
        let address = own_address(cleanup.container(&name), &name, number);
        let own = rcgen::generate_simple_self_signed([address.clone(), "127.0.0.1".to_owned()]).unwrap();
        project.write("ca.pem", &own.cert.pem());
        let [acme, management, dns] = [(); 3]
            .map(|()| TcpListener::bind("127.0.0.1:0").unwrap())
            .map(|free| free.local_addr().unwrap().to_string());
        let settings = json!({"pebble": {
            "listenAddress": acme, "managementListenAddress": management, "certificate": "/own", "privateKey": "/own",
            "httpPort": 80, "tlsPort": 443, "certificateValidityPeriod": lifetime,
            "externalAccountBindingRequired": external.is_some(), "externalAccountMACKeys": external.map(|key| json!({"ann": key})),
        }});
        let script = format!(
            "echo '{}{}' >/own; echo '{settings}' >/settings
            {} || pebble-challtestsrv -dns01 {address}:53 -management {dns} -defaultIPv4= -defaultIPv6= \\
              -http01= -https01= -tlsalpn01= {} &
            export PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 PEBBLE_WFE_NONCEREJECT=33
            exec pebble -config /settings -dnsserver {address}:53",
            own.cert.pem(),
            own.signing_key.serialize_pem(),
            external.is_some(),
            if debian > 12 { "-doh=" } else { "" },
        );
        docker(&[
            "run",
            "--detach",
            "--network=host",
            "--name",
            &name,
            &image,
            "sh",
            "-c",
            &script,
        ]);

        let runtime = Runtime::new().unwrap();
        let roots = [reqwest::Certificate::from_der(own.cert.der()).unwrap()];
        let client = reqwest::Client::builder()
            .no_proxy()
            .tls_certs_only(roots)
            .build()
            .unwrap();
        let (root, _) = wait_for("the CA", Duration::from_secs(60), || {
            let root = async {
                client
                    .get(format!("https://{management}/roots/0"))
                    .send()
                    .await?
                    .text()
                    .await
            };
            runtime.block_on(root).map_err(|error| format!("{error:?}"))
        });
        project.write("root.pem", &root);
        let listener = runtime
            .block_on(tokio::net::TcpListener::bind((address.as_str(), 0)))
            .unwrap();
        let (port, proxy) = (listener.local_addr().unwrap().port(), Arc::default());
        let key = own.signing_key.serialize_der().try_into().unwrap();
        let tls = rustls::ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![own.cert.der().clone()], key);
        runtime.spawn(serve(
            listener,
            Arc::new(tls.unwrap()).into(),
            Arc::new((Arc::clone(&proxy), client.clone(), acme)),
        ));
        Ca {
            address,
            root,
            runtime,
            port,
            dns,
            client,
            proxy,
            _cleanup: cleanup,
        }
    }

    /// Returns the entries of `x-pool` that use this CA and its DNS.
    pub fn settings(&self) -> String {
        let Ca { address, port, .. } = self;
        format!(
            "acme: {{directory: 'https://{address}:{port}/dir', ca: ca.pem, email: admin@shop.test}}, docker: {{daemon: {{dns: [{address}]}}}}"
        )
    }

    /// Replaces the DNS record of a name.
    pub fn point(&self, name: &str, address: &str) {
        for action in ["clear-a", "add-a"] {
            let request = self.client.post(format!("http://{}/{action}", self.dns));
            let request = request.body(json!({"host": name, "addresses": [address]}).to_string());
            self.runtime
                .block_on(async { request.send().await })
                .unwrap()
                .error_for_status()
                .unwrap();
        }
    }

    pub fn set(&self, fault: Fault) {
        self.proxy.lock().unwrap().fault = fault;
    }

    /// Counts the requests whose `STATUS PATH` starts with this text.
    pub fn count(&self, start: &str) -> usize {
        self.proxy
            .lock()
            .unwrap()
            .requests
            .iter()
            .filter(|one| one.starts_with(start))
            .count()
    }

    pub fn orders(&self) -> usize {
        self.count("201 /order-plz")
    }
}

type Upstream = Arc<(Arc<Mutex<Proxy>>, reqwest::Client, String)>;

async fn serve(listener: tokio::net::TcpListener, tls: tokio_rustls::TlsAcceptor, upstream: Upstream) {
    while let Ok((stream, _)) = listener.accept().await {
        let (accepting, upstream) = (tls.accept(stream), Arc::clone(&upstream));
        tokio::spawn(async move {
            let service = hyper::service::service_fn(|request| forward(request, Arc::clone(&upstream)));
            let stream = TokioIo::new(accepting.await.ok()?);
            hyper::server::conn::http1::Builder::new()
                .serve_connection(stream, service)
                .await
                .ok()
        });
    }
}

async fn forward(
    request: Request<Incoming>,
    upstream: Upstream,
) -> Result<Response<Full<Bytes>>, hoist_controller::Failure> {
    let ((proxy, client, acme), (parts, body)) = (&*upstream, request.into_parts());
    let (path, fault) = (parts.uri.path(), proxy.lock().unwrap().fault);
    let note = |status: u16| proxy.lock().unwrap().requests.push(format!("{status} {path}"));
    match fault {
        Fault::Down => Err("down".into()),
        Fault::RateLimit if path == "/order-plz" => {
            note(429);
            let problem = json!({"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many new orders"});
            Ok(Response::builder()
                .status(429)
                .header("retry-after", "10")
                .body(problem.to_string().into())?)
        }
        Fault::HoldsCertificate if path.starts_with("/certZ") => {
            note(0);
            std::future::pending().await
        }
        _ => {
            let request = client
                .request(parts.method, format!("https://{acme}{path}"))
                .headers(parts.headers);
            let answer = request.body(body.collect().await?.to_bytes()).send().await?;
            note(answer.status().as_u16());
            let (parts, body) = Response::from(answer).into_parts();
            Ok(Response::from_parts(parts, body.collect().await?.to_bytes().into()))
        }
    }
}
