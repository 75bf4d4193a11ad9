//! Keeps a request open on each host at all times, over HTTP/1.1 and over HTTP/2. Unlike `curl`, these
//! clients repeat a request only if the router says that it has not read it.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use hoist_controller::Failure;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::shared::site::Site;

#[derive(Default)]
struct Tally {
    answered: [usize; 2],
    failures: Vec<String>,
    certificates: BTreeSet<Vec<u8>>,
}

pub struct Clients {
    tally: Arc<Mutex<Tally>>,
    _tasks: JoinSet<()>,
}

impl Clients {
    /// `may_close`: the address of a host that may refuse new connections.
    pub fn start(site: &Site, may_close: Option<&str>) -> Clients {
        let (tally, mut tasks) = (Arc::<Mutex<Tally>>::default(), JoinSet::new());
        for (host, is_h2) in site.hosts.iter().flat_map(|host| [(host, false), (host, true)]) {
            let mut roots = rustls::RootCertStore::empty();
            roots
                .add(CertificateDer::from_pem_slice(site.ca.root.as_bytes()).unwrap())
                .unwrap();
            let mut tls =
                rustls::ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
                    .with_safe_default_protocol_versions()
                    .unwrap()
                    .with_root_certificates(roots)
                    .with_no_client_auth();
            tls.alpn_protocols = vec![if is_h2 { "h2".into() } else { "http/1.1".into() }];
            tls.resumption = rustls::client::Resumption::disabled();
            let (tls, address, tally) = (Arc::new(tls).into(), host.address.clone(), Arc::clone(&tally));
            let may_close = may_close == Some(&address);
            let client = async move {
                loop {
                    let outcome = match TcpStream::connect((address.as_str(), 443)).await {
                        Ok(stream) => use_connection(stream, &tls, is_h2, &tally).await,
                        Err(_) if may_close => return,
                        Err(error) => Err(error.into()),
                    };
                    if let Err(error) = outcome {
                        tally.lock().unwrap().failures.push(format!(
                            "{} {address}, HTTP/2 {is_h2}: {error:?}",
                            jiff::Timestamp::now()
                        ));
                        tokio::time::sleep(Duration::from_secs(1)).await;
                    }
                }
            };
            tasks.spawn_on(client, site.ca.runtime.handle());
        }
        Clients { tally, _tasks: tasks }
    }

    /// Returns the number of different certificates so far. Panics if a request has failed.
    #[track_caller]
    pub fn certificates(&self) -> usize {
        let tally = self.tally.lock().unwrap();
        assert_eq!(tally.failures, [""; 0]);
        tally.certificates.len()
    }

    /// Returns the numbers of answers over HTTP/1.1 and HTTP/2.
    #[track_caller]
    pub fn end(self) -> [usize; 2] {
        self.certificates();
        let answered = self.tally.lock().unwrap().answered;
        assert!(answered.iter().all(|number| *number > 10), "{answered:?}");
        answered
    }
}

/// Sends requests until the router closes the connection in order.
async fn use_connection(
    stream: TcpStream,
    tls: &tokio_rustls::TlsConnector,
    is_h2: bool,
    tally: &Mutex<Tally>,
) -> Result<(), Failure> {
    const LIMIT: Duration = Duration::from_secs(15);
    let stream = tokio::time::timeout(LIMIT, tls.connect("shop.test".try_into()?, stream)).await??;
    tally
        .lock()
        .unwrap()
        .certificates
        .insert(stream.get_ref().1.peer_certificates().unwrap()[0].to_vec());
    let request = |uri| {
        Request::get(uri)
            .header("host", "shop.test")
            .body(Empty::<Bytes>::new())
            .unwrap()
    };
    let read = async |answer: Response<Incoming>| -> Result<(), Failure> {
        let status = answer.status();
        answer.into_body().collect().await?;
        tally.lock().unwrap().answered[usize::from(is_h2)] += 1;
        Ok(status.is_success().then_some(()).ok_or(status.to_string())?)
    };
    if is_h2 {
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        while sender.ready().await.is_ok() {
            match tokio::time::timeout(LIMIT, sender.send_request(request("https://shop.test/slow"))).await? {
                Err(error) if error.is_canceled() || format!("{error:?}").contains("NO_ERROR, Remote") => break,
                answer => read(answer?).await?,
            }
        }
    } else {
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        while sender.ready().await.is_ok() {
            read(tokio::time::timeout(LIMIT, sender.send_request(request("/slow"))).await??).await?;
        }
    }
    Ok(())
}
