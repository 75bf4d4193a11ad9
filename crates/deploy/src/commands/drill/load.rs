//! Sends requests to the routes and published ports of the twin during a drill.
//!
//! The clients act like a load balancer with a perfect health check: they send nothing to the host
//! with the current fault. So a lost request is one that the remaining hosts did not answer. If the pool
//! has one address, the clients of routes know only that.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, timeout};

use crate::commands::drill::verdict::Sample;
use crate::wait::address_probe;
use crate::wait::published::{Probe, ProbeRequest};
use hoist_compose::Project;
use hoist_compose::model::{PoolAddress, Protocol};
use hoist_engine::in_memory;
use hoist_plan::ingress::{self, RouteProtocol};

/// Time between two requests to one target, whether or not the first has its answer.
const INTERVAL: Duration = Duration::from_millis(100);
/// A request without an answer in this time is lost.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// Some servers give this status for every `HEAD` request.
const NOT_IMPLEMENTED: u16 = 501;

/// A route or a published port.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub service: String,
    pub port: u16,
    /// `None` if the server does not speak HTTP. A connection then counts as an answer.
    request: Option<ProbeRequest>,
    /// A route answers on every host. A port may answer only on the hosts of replicas.
    is_route: bool,
    /// The protocol is not known to be HTTP.
    is_guess: bool,
    /// The pool's one address, which takes the place of the hosts'.
    address: Option<String>,
}

/// Returns the routes and the TCP ports with a fixed number.
pub(super) fn targets(project: &Project) -> Vec<Target> {
    let mut targets = Vec::new();
    for service in project.services.values() {
        let request = |host: Option<&String>, path: Option<&String>, tls| ProbeRequest {
            host: host.map_or_else(|| "localhost".to_owned(), |name| name.replace('*', "www")),
            path: path.map_or_else(|| "/".to_owned(), String::clone),
            tls,
        };
        targets.extend(ingress::routes(project, service).iter().map(|route| Target {
            service: service.name.clone(),
            port: route.listen,
            request: Some(request(route.hosts.first(), route.path.as_ref(), route.has_tls())),
            is_route: true,
            address: match project.pool.ingress.address {
                PoolAddress::Virtual(address) => Some(address.to_string()),
                _ => None,
            },
            is_guess: route.protocol != RouteProtocol::Http,
        }));
        let ports = service.ports.iter().filter(|port| port.protocol == Protocol::Tcp);
        targets.extend(ports.filter_map(|port| port.published).map(|port| Target {
            service: service.name.clone(),
            port,
            request: Some(request(None, None, false)),
            is_route: false,
            address: None,
            is_guess: true,
        }));
    }
    targets
}

impl Target {
    /// Returns the target as it answers before any fault; `None` if it does not.
    pub(super) async fn answering(mut self, addresses: &[String]) -> Option<Target> {
        for _ in 0..3 {
            if self.answers_everywhere(addresses).await {
                return Some(self);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        // The ingress accepts a connection for a route even if no replica does.
        if self.is_route || !self.is_guess {
            return None;
        }
        self.request = None;
        self.answers_everywhere(addresses).await.then_some(self)
    }

    /// Returns whether a route answers on all hosts, or a port on one.
    pub(super) async fn answers_everywhere(&self, addresses: &[String]) -> bool {
        let answers = join_all(addresses.iter().map(|address| self.ask(std::slice::from_ref(address)))).await;
        match self.is_route {
            true => !answers.contains(&false),
            false => answers.contains(&true),
        }
    }

    /// Sends one request, to the first of the hosts that has the port open.
    async fn ask(&self, addresses: &[String]) -> bool {
        let asking = async {
            for address in addresses {
                let probe = Probe {
                    host: self.address.as_ref().unwrap_or(address).clone(),
                    port: self.port,
                    request: self.request.clone(),
                };
                match address_probe::status(&probe).await {
                    Ok(status) => return status.is_none_or(|status| status < 500 || status == NOT_IMPLEMENTED),
                    Err(reason) if reason == address_probe::REFUSED && !self.is_route => {}
                    Err(_) => return false,
                }
            }
            false
        };
        timeout(ANSWER_LIMIT, asking).await.unwrap_or(false)
    }
}

/// Running clients. They stop when this value is dropped.
pub(super) struct Load {
    pub targets: Vec<Target>,
    pub began: Instant,
    /// The addresses of the hosts that get requests.
    addresses: Arc<Mutex<Vec<String>>>,
    /// By target.
    samples: Arc<Mutex<Vec<Vec<Sample>>>>,
    _clients: JoinSet<()>,
}

impl Load {
    pub(super) fn start(targets: Vec<Target>, addresses: Vec<String>) -> Load {
        let (began, mut clients) = (Instant::now(), JoinSet::new());
        let addresses = Arc::new(Mutex::new(addresses));
        let samples = Arc::new(Mutex::new(vec![Vec::new(); targets.len()]));
        for (index, target) in targets.iter().cloned().map(Arc::new).enumerate() {
            let (addresses, samples) = (Arc::clone(&addresses), Arc::clone(&samples));
            clients.spawn(in_memory::inherited(async move {
                let (mut ticks, mut requests) = (tokio::time::interval(INTERVAL), JoinSet::new());
                ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
                for turn in 0..usize::MAX {
                    ticks.tick().await;
                    while requests.try_join_next().is_some() {}
                    let mut order = addresses.lock().clone();
                    let first = turn.checked_rem(order.len()).unwrap_or(0);
                    order.rotate_left(first);
                    let (target, samples, at) = (Arc::clone(&target), Arc::clone(&samples), began.elapsed());
                    requests.spawn(in_memory::inherited(async move {
                        let is_good = target.ask(&order).await;
                        samples.lock()[index].push(Sample { at, is_good });
                    }));
                }
            }));
        }
        Load {
            targets,
            began,
            addresses,
            samples,
            _clients: clients,
        }
    }

    /// Sends further requests to these hosts only.
    pub(super) fn use_addresses(&self, addresses: Vec<String>) {
        *self.addresses.lock() = addresses;
    }

    /// Stops the clients, and returns the requests to each target with the target's service.
    pub(super) fn end(self) -> Vec<(String, Vec<Sample>)> {
        let samples = self.samples.lock().clone();
        self.targets
            .into_iter()
            .map(|target| target.service)
            .zip(samples)
            .collect()
    }
}
