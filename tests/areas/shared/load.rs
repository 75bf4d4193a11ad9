//! Sends HTTP requests to hosts continuously and counts failures: each response other than 200, and
//! each missing response. Each address gets requests on a kept connection and on new connections.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use http_body_util::{BodyExt, Empty};
use hyper::body::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

/// Pause between two requests of one client. With two clients for each of three hosts, this gives 100
/// to 150 requests per second, and leaves CPU time for the hosts on the same machine.
const PAUSE: Duration = Duration::from_millis(40);
/// Time limit for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time after which a client with several addresses tries the next one, as browsers do.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// Pause from one request of a client with several addresses to its next one.
const PERIOD: Duration = Duration::from_millis(200);
/// Maximum number of failures to store as text.
const MAX_REASONS: usize = 20;

/// Results of the requests so far.
#[derive(Debug, Default, Clone)]
pub struct Tally {
    pub requests: u64,
    pub failures: u64,
    /// The failures of clients that keep their connection.
    pub failures_of_kept: u64,
    /// Connections that an address did not accept, so that the client tried the next one.
    pub failovers: u64,
    /// New connections of such clients that ended without an answer while the port closed. They are no
    /// failures: see "Changes without failed requests" in docs/manual/ingress.md.
    pub resets_at_close: u64,
    /// Time, address and reason of the first failures.
    pub reasons: Vec<String>,
    /// Time and address of each failure.
    pub failed_at: Vec<(Instant, String)>,
    /// Number of successful responses for each response body.
    pub answers: BTreeMap<String, u64>,
}

/// A service whose page `/cgi-bin/client` takes half a second, and has the address of the client.
pub const SLOW_PAGE: &str = "
services:
  web:
    image: busybox:latest
    command:
      - sh
      - -c
      - |
        mkdir -p /www/cgi-bin; echo up >/www/index.html
        printf '#!/bin/sh\\nsleep 0.5; echo; echo $$HTTP_X_REAL_IP' >/www/cgi-bin/client; chmod +x /www/cgi-bin/client
        trap 'sleep 2; exit 0' TERM
        httpd -f -p 8000 -h /www & wait
    deploy: {replicas: 3}
    x-ingress: [{port: 8000}]
";

/// Returns whether `status` shows all hosts and replicas of [`SLOW_PAGE`]. After several kills, it also warns.
pub fn is_whole(status: &str, hosts: usize) -> bool {
    status.contains(" 3/3 ") && status.matches("  ready  ").count() == hosts && !status.contains("error: ")
}

/// Asserts that no request to [`SLOW_PAGE`] at one address fails during `work`. Some are open at any time.
pub fn loses_nothing<T>(what: &str, address: &str, work: impl FnOnce() -> T) -> T {
    let load = Load::on(&vec![format!("{address}:80"); 3], "shop.test", "/cgi-bin/client");
    let done = work();
    std::thread::sleep(Duration::from_secs(3));
    let tally = load.end();
    println!("{what}: {} of {} requests failed", tally.failures, tally.requests);
    assert!(
        tally.failures == 0 && tally.requests > 0,
        "{what}: {:#?}",
        tally.reasons
    );
    done
}

/// Sends ten requests a second for 20 s, each on a new connection with a limit of 1 s. Returns the times of the
/// first one that was answered, and of the one from which all were.
pub fn recovery(address: &str) -> [Duration; 2] {
    let step = Duration::from_millis(100);
    let requests = Vec::from_iter((0..200).map(|_| {
        let (address, began) = (format!("{address}:80"), Instant::now());
        let request =
            std::thread::spawn(move || hoist_test_support::get(&address, "/").is_ok() && began.elapsed().as_secs() < 1);
        std::thread::sleep(step);
        request
    }));
    let answered = Vec::from_iter(requests.into_iter().map(|request| request.join().unwrap()));
    assert!(
        answered.ends_with(&[true; 10]),
        "{address} does not answer again: {answered:?}"
    );
    println!(
        "{}",
        String::from_iter(answered.iter().map(|good| if *good { '.' } else { 'x' }))
    );
    let all = answered.iter().rposition(|good| !good).map_or(0, |last| last + 1);
    [answered.iter().position(|good| *good).unwrap(), all].map(|index| step * index as u32)
}

/// A running load.
pub struct Load {
    stop: Arc<AtomicBool>,
    tally: Arc<Mutex<Tally>>,
    thread: Option<JoinHandle<()>>,
}

impl Load {
    /// Starts two clients for each `ADDRESS:PORT`: one keeps its connection, the other one opens a
    /// new connection for each request.
    pub fn on(addresses: &[String], host: &str, path: &str) -> Load {
        Load::with_pause(addresses, host, path, PAUSE)
    }

    /// Does the same as [`Load::on`], with this pause between two requests of a client.
    pub fn with_pause(addresses: &[String], host: &str, path: &str, pause: Duration) -> Load {
        let clients = addresses
            .iter()
            .flat_map(|address| [true, false].map(|keep_alive| (vec![address.clone()], keep_alive)));
        Load::start(clients, host, path, pause)
    }

    /// Sends `rate` requests a second to a name that has all these addresses. If one accepts no
    /// connection, the client tries the next one. It never repeats a request that it has sent.
    /// Half of the clients keep their connection.
    pub fn with_failover(addresses: &[String], rate: usize) -> Load {
        let count = rate * PERIOD.as_millis() as usize / 1000;
        let clients = (0..count).map(|number| {
            let mut own = addresses.to_vec();
            own.rotate_left(number / 2 % addresses.len());
            (own, number % 2 == 0)
        });
        Load::start(clients, "anything.example.net", "/", PERIOD)
    }

    fn start(clients: impl Iterator<Item = (Vec<String>, bool)>, host: &str, path: &str, pause: Duration) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let tally = Arc::new(Mutex::new(Tally::default()));
        let clients: Vec<Client> = clients
            .map(|(mut addresses, keep_alive)| Client {
                address: addresses.remove(0),
                others: addresses,
                host: host.to_owned(),
                path: path.to_owned(),
                keep_alive,
                pause,
                stop: Arc::clone(&stop),
                tally: Arc::clone(&tally),
                began: Instant::now(),
            })
            .collect();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(futures_util::future::join_all(clients.into_iter().map(Client::run)));
        });
        Load {
            stop,
            tally,
            thread: Some(thread),
        }
    }

    /// Returns the current results.
    pub fn so_far(&self) -> Tally {
        self.tally.lock().unwrap().clone()
    }

    /// Stops the load and returns its results.
    pub fn end(mut self) -> Tally {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap();
        }
        self.so_far()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

struct Client {
    address: String,
    /// The addresses to try next.
    others: Vec<String>,
    host: String,
    path: String,
    keep_alive: bool,
    pause: Duration,
    stop: Arc<AtomicBool>,
    tally: Arc<Mutex<Tally>>,
    began: Instant,
}

impl Client {
    async fn run(mut self) {
        let mut kept: Option<SendRequest<Empty<Bytes>>> = None;
        // The clients start at different moments, and catch up after a slow answer.
        let offset = self.pause.mul_f64(fastrand::f64());
        let mut schedule = tokio::time::interval_at(tokio::time::Instant::now() + offset, self.pause);
        while !self.stop.load(Ordering::Relaxed) {
            let is_new = kept.as_ref().is_none_or(SendRequest::is_closed);
            let asked = tokio::time::timeout(RESPONSE_TIMEOUT, self.ask(&mut kept)).await;
            let outcome = asked.unwrap_or_else(|_| Err("no answer in time".to_owned()));
            if outcome.is_err() {
                kept = None;
            }
            match is_new && self.has_met_the_close(&outcome).await {
                true => self.tally.lock().unwrap().resets_at_close += 1,
                false => self.count(outcome),
            }
            match self.others.is_empty() {
                true => tokio::time::sleep(self.pause).await,
                false => _ = schedule.tick().await,
            }
        }
    }

    async fn has_met_the_close(&self, outcome: &Result<String, String>) -> bool {
        let is_reset = outcome.as_ref().is_err_and(|reason| reason.contains("ConnectionReset"));
        if !is_reset || self.others.is_empty() {
            return false;
        }
        let again = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(&self.address)).await;
        !matches!(again, Ok(Ok(_)))
    }

    fn count(&self, outcome: Result<String, String>) {
        let mut tally = self.tally.lock().unwrap();
        tally.requests += 1;
        match outcome {
            Ok(body) => *tally.answers.entry(body).or_default() += 1,
            Err(reason) => {
                tally.failures += 1;
                tally.failures_of_kept += u64::from(self.keep_alive);
                tally.failed_at.push((Instant::now(), self.address.clone()));
                if tally.reasons.len() < MAX_REASONS {
                    let kind = if self.keep_alive { "kept" } else { "new" };
                    let at = self.began.elapsed();
                    tally
                        .reasons
                        .push(format!("{at:.1?} {} ({kind} connection): {reason}", self.address));
                }
            }
        }
    }

    async fn ask(&mut self, kept: &mut Option<SendRequest<Empty<Bytes>>>) -> Result<String, String> {
        // If the server closed a kept connection between two requests, this is no failure: HTTP
        // allows it.
        let usable = match kept.as_mut() {
            Some(sender) => sender.ready().await.is_ok(),
            None => false,
        };
        if !usable {
            *kept = Some(self.connect().await?);
        }
        let sender = kept.as_mut().ok_or("no connection")?;
        let mut request = hyper::Request::get(&self.path).header("Host", &self.host);
        if !self.keep_alive {
            request = request.header("Connection", "close");
        }
        let request = request.body(Empty::new()).map_err(|error| error.to_string())?;
        let answer = sender
            .send_request(request)
            .await
            .map_err(|error| format!("{error:?}"))?;
        let status = answer.status();
        let body = answer
            .into_body()
            .collect()
            .await
            .map_err(|error| format!("{error:?}"))?;
        let body = String::from_utf8_lossy(&body.to_bytes()).trim().to_owned();
        if !self.keep_alive {
            *kept = None;
        }
        match status.as_u16() {
            200 => Ok(body),
            status => Err(format!("{status}: {body}")),
        }
    }

    /// Connects to the first address that accepts, and uses that one from now on.
    async fn open(&mut self) -> std::io::Result<TcpStream> {
        for _ in 0..self.others.len() {
            if let Ok(Ok(stream)) = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(&self.address)).await {
                return Ok(stream);
            }
            self.tally.lock().unwrap().failovers += 1;
            let refused = std::mem::replace(&mut self.address, self.others.remove(0));
            self.others.push(refused);
        }
        TcpStream::connect(&self.address).await
    }

    async fn connect(&mut self) -> Result<SendRequest<Empty<Bytes>>, String> {
        let stream = self.open().await.map_err(|error| error.to_string())?;
        let (sender, connection) = handshake(TokioIo::new(stream))
            .await
            .map_err(|error| error.to_string())?;
        tokio::spawn(async move {
            // The request reports a failed connection, so this result is not needed.
            let _ = connection.await;
        });
        Ok(sender)
    }
}
