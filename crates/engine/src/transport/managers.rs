//! Sends cluster calls of one engine handle to any manager of the cluster.
//!
//! This module decides which calls concern the whole cluster, after which errors it tries another
//! manager, and which calls it can repeat. If the cluster has lost its leader, a call waits for the
//! election, which takes seconds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::{Method, Request, Response};
use http_body_util::Either;
use hyper::body::Incoming;

use super::http_client::{Body, HttpClient, SendError};
use super::request::{ORIGIN, empty_body, lost_quorum};
use super::retry::{RetryPolicy, retry};
use super::whole_response;

/// The retry policy during an election; each attempt asks all managers. Managers elect a new leader
/// 10 to 20 s after the last one stopped responding.
const ELECTION: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(500),
    longest: Duration::from_millis(500),
    attempts: u32::MAX,
    limit: Duration::from_secs(45),
};
/// The retry policy for a connection that breaks during a call, if no other manager answers instead.
const BROKEN: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(50),
    longest: Duration::from_millis(100),
    attempts: 3,
    limit: Duration::from_secs(5),
};
/// If a manager has not answered a read after this time, another one is asked too.
const HEDGE: Duration = Duration::from_secs(2);
/// Interval between pings to a manager that processes a change, and time limit for each ping.
const ALIVE: Duration = Duration::from_secs(5);

/// The engines that an engine handle sends its calls to.
#[derive(Debug, Clone)]
pub(super) enum CallRoute {
    Engine(Arc<HttpClient>),
    /// Cluster calls go to any of several engines.
    Cluster(Arc<Managers>),
}

impl CallRoute {
    pub(super) async fn send(self, request: Request<Body>) -> Result<Response<Incoming>, SendError> {
        match self {
            CallRoute::Engine(http_client) => match ClusterCall::of(request) {
                // Commands find their manager with such a read.
                Ok(call) if call.kind == ClusterCallKind::Read => {
                    let read = || async { call.receive(http_client.send(call.request()).await?).await };
                    let is_truncated = |failure: &ManagerFailure| matches!(failure.error(), SendError::Truncated(_));
                    (retry(BROKEN, is_truncated, read).await).map_err(ManagerFailure::into_error)
                }
                Ok(call) => http_client.send(call.request()).await,
                Err(request) => http_client.send(*request).await,
            },
            CallRoute::Cluster(managers) => managers.send(request).await,
        }
    }

    /// Returns the connection to the engine that the handle is named after.
    pub(super) fn own(&self) -> &Arc<HttpClient> {
        match self {
            CallRoute::Engine(http_client) => http_client,
            CallRoute::Cluster(managers) => &managers.http_clients[0],
        }
    }
}

/// The connections to several engines of one cluster.
#[derive(Debug)]
pub(super) struct Managers {
    /// The first connection belongs to the engine that the handle is named after. Calls that
    /// concern only one engine use it.
    http_clients: Vec<Arc<HttpClient>>,
    /// Index of the connection that answered the last cluster call.
    current: AtomicUsize,
}

impl Managers {
    /// Creates the route. `own` receives all kinds of calls, `others` only cluster calls.
    pub(super) fn new(own: Arc<HttpClient>, others: impl IntoIterator<Item = Arc<HttpClient>>) -> Managers {
        let mut http_clients = vec![own];
        http_clients.extend(others);
        Managers {
            http_clients,
            current: AtomicUsize::new(0),
        }
    }

    async fn send(&self, request: Request<Body>) -> Result<Response<Incoming>, SendError> {
        let call = match ClusterCall::of(request) {
            Ok(call) => call,
            Err(of_one_engine) => return self.http_clients[0].send(*of_one_engine).await,
        };
        let has_no_leader = |failure: &ManagerFailure| matches!(failure, ManagerFailure::NoLeader(_));
        let round = || async {
            match call.kind {
                ClusterCallKind::Read => self.read(&call).await,
                ClusterCallKind::Change { .. } => self.change(&call).await,
            }
        };
        retry(ELECTION, has_no_leader, || {
            retry(BROKEN, ManagerFailure::is_broken_connection, round)
        })
        .await
        .map_err(ManagerFailure::into_error)
    }

    /// Asks each manager once, starting with the one that answered last. Asks the next one when a
    /// manager fails or takes long.
    async fn read(&self, call: &ClusterCall) -> Result<Response<Incoming>, ManagerFailure> {
        let mut order = self.order();
        let mut asked = FuturesUnordered::new();
        let mut last = ManagerFailure::TryAnother(SendError::Silent);
        loop {
            if asked.is_empty() {
                match order.next() {
                    Some(index) => asked.push(self.ask(index, call)),
                    None => return Err(last),
                }
            }
            match tokio::time::timeout(HEDGE, asked.next()).await {
                // A long body is no reason to ask another manager, so it has no part in the time limit.
                Ok(Some((index, Ok(response)))) => match call.receive(response).await {
                    Ok(response) => {
                        self.current.store(index, Ordering::Relaxed);
                        return Ok(response);
                    }
                    Err(failure) => last = last.or(failure),
                },
                Ok(Some((_, Err(ManagerFailure::Permanent(error))))) => return Err(ManagerFailure::Permanent(error)),
                Ok(Some((_, Err(failure)))) => last = last.or(failure),
                Ok(None) => {}
                Err(_) => asked.extend(order.next().map(|index| self.ask(index, call))),
            }
        }
    }

    /// Sends a change to one manager after the other until one answers. A change that may already
    /// have taken effect is repeated only if it is idempotent.
    async fn change(&self, call: &ClusterCall) -> Result<Response<Incoming>, ManagerFailure> {
        let mut last = ManagerFailure::TryAnother(SendError::Silent);
        for index in self.order() {
            let answered = tokio::select! {
                answered = async { call.receive(self.ask(index, call).await.1?).await } => answered,
                () = self.until_unreachable(index) => Err(ManagerFailure::TryAnother(SendError::Silent)),
            };
            match answered {
                Ok(response) => {
                    self.current.store(index, Ordering::Relaxed);
                    return Ok(response);
                }
                Err(ManagerFailure::Permanent(error)) => return Err(ManagerFailure::Permanent(error)),
                Err(failure) if call.may_follow(failure.error()) => last = last.or(failure),
                Err(failure) => return Err(ManagerFailure::Permanent(failure.into_error())),
            }
        }
        Err(last)
    }

    fn order(&self) -> impl Iterator<Item = usize> + use<> {
        let (first, count) = (self.current.load(Ordering::Relaxed), self.http_clients.len());
        (0..count).map(move |step| (first + step) % count)
    }

    async fn ask(&self, index: usize, call: &ClusterCall) -> (usize, Result<Response<Incoming>, ManagerFailure>) {
        let answered = self.http_clients[index].send(call.request()).await;
        (index, answered.map_err(ManagerFailure::from))
    }

    /// Returns when the engine no longer answers a ping.
    async fn until_unreachable(&self, index: usize) {
        loop {
            tokio::time::sleep(ALIVE).await;
            let ping = Request::get(format!("{ORIGIN}/_ping")).body(empty_body());
            let Ok(ping) = ping else { return };
            match tokio::time::timeout(ALIVE, self.http_clients[index].send(ping)).await {
                Ok(Ok(_) | Err(SendError::Refused { .. })) => {}
                Ok(Err(_)) | Err(_) => return,
            }
        }
    }
}

#[derive(Debug)]
enum ManagerFailure {
    /// The cluster itself refused the call.
    Permanent(SendError),
    /// Another manager may answer.
    TryAnother(SendError),
    /// The cluster currently has no leader.
    NoLeader(SendError),
}

impl From<SendError> for ManagerFailure {
    fn from(error: SendError) -> ManagerFailure {
        let SendError::Refused { status, message } = &error else {
            return ManagerFailure::TryAnother(error);
        };
        if lost_quorum(Some(*status), message) || is_between_leaders(message) {
            ManagerFailure::NoLeader(error)
        } else if is_no_manager(message) {
            ManagerFailure::TryAnother(error)
        } else {
            ManagerFailure::Permanent(error)
        }
    }
}

impl ManagerFailure {
    /// Returns the more specific of two failures: a missing leader before a manager that does not
    /// answer.
    fn or(self, next: ManagerFailure) -> ManagerFailure {
        match (&self, &next) {
            (ManagerFailure::NoLeader(_), ManagerFailure::TryAnother(_)) => self,
            _ => next,
        }
    }

    /// Returns whether the engine was reached, and the call may be sent to it again.
    fn is_broken_connection(&self) -> bool {
        match self {
            ManagerFailure::TryAnother(SendError::Truncated(_)) => true,
            ManagerFailure::TryAnother(SendError::Connection(error)) => !error.is_connect(),
            _ => false,
        }
    }

    fn error(&self) -> &SendError {
        match self {
            ManagerFailure::Permanent(error) | ManagerFailure::TryAnother(error) | ManagerFailure::NoLeader(error) => {
                error
            }
        }
    }

    fn into_error(self) -> SendError {
        match self {
            ManagerFailure::Permanent(error) | ManagerFailure::TryAnother(error) | ManagerFailure::NoLeader(error) => {
                error
            }
        }
    }
}

/// A cluster call that can be sent several times.
struct ClusterCall {
    kind: ClusterCallKind,
    method: Method,
    uri: http::Uri,
    headers: http::HeaderMap,
    body: http_body_util::Full<bytes::Bytes>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClusterCallKind {
    Read,
    Change {
        /// Whether sending the change twice has the same effect as sending it once. This is true if
        /// it names the version that it changes, removes an object, or creates one with a unique
        /// name. The second response is then a conflict or "not found". Callers handle both,
        /// because other operators can cause them too.
        repeatable: bool,
    },
}

impl ClusterCall {
    /// Returns the request unchanged as an error if it concerns only one engine, or if its body is
    /// a stream.
    fn of(request: Request<Body>) -> Result<ClusterCall, Box<Request<Body>>> {
        let Some(kind) = kind(request.method(), request.uri()) else {
            return Err(Box::new(request));
        };
        let (head, body) = request.into_parts();
        match body {
            Either::Left(body) => Ok(ClusterCall {
                kind,
                method: head.method,
                uri: head.uri,
                headers: head.headers,
                body,
            }),
            Either::Right(_) => Err(Box::new(Request::from_parts(head, body))),
        }
    }

    fn request(&self) -> Request<Body> {
        let mut request = Request::new(Either::Left(self.body.clone()));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = self.headers.clone();
        request
    }

    /// Waits for the end of a response. A log is a stream, which its caller reads as it arrives.
    async fn receive(&self, response: Response<Incoming>) -> Result<Response<Incoming>, ManagerFailure> {
        if self.uri.path().split('/').nth(3) == Some("logs") {
            return Ok(response);
        }
        let whole = whole_response::receive(response).await;
        whole.map_err(|error| SendError::Truncated(error).into())
    }

    /// Returns whether the call may be sent again after this error.
    fn may_follow(&self, error: &SendError) -> bool {
        self.kind != ClusterCallKind::Change { repeatable: false } || error.was_not_executed()
    }
}

fn kind(method: &Method, uri: &http::Uri) -> Option<ClusterCallKind> {
    let mut parts = uri.path().trim_start_matches('/').split('/');
    let (first, second) = (parts.next().unwrap_or_default(), parts.next());
    let of_cluster = match (first, second) {
        ("services" | "tasks" | "nodes" | "configs" | "secrets", _) => true,
        // Creating, joining, leaving and unlocking a cluster concern only one engine.
        ("swarm", None | Some("update" | "unlockkey")) => true,
        ("networks", _) => !matches!(parts.next(), Some("connect" | "disconnect")),
        ("distribution", _) => true,
        _ => false,
    };
    let versioned = || {
        uri.query()
            .is_some_and(|query| query.split('&').any(|pair| pair.starts_with("version=")))
    };
    let named = || second == Some("create") && first != "networks";
    of_cluster.then(|| match *method {
        Method::GET | Method::HEAD => ClusterCallKind::Read,
        _ => ClusterCallKind::Change {
            repeatable: method == Method::DELETE || versioned() || named(),
        },
    })
}

/// Returns whether the message is from an engine that cannot answer for the cluster (moby:
/// `daemon/cluster/errors.go`, `errNoManager`).
fn is_no_manager(message: &str) -> bool {
    let words = [
        "This node is not a swarm manager",
        "not part of a swarm",
        "needs to be unlocked",
        "certificates have expired",
    ];
    words.iter().any(|words| message.contains(words))
}

/// Returns whether a manager, or the leader to which it passes calls, starts or stops. A change may
/// have taken effect before that (swarmkit: `raft.ErrStopped`, `raft.ErrNoRaftMember`, and the
/// context of a proposal, which ends with the node; gRPC's codes for a closed connection; etcd:
/// `raft.ErrProposalDropped`).
fn is_between_leaders(message: &str) -> bool {
    let words = [
        "Manager is being prepared",
        "code = Unavailable",
        "code = Canceled",
        "code = Unknown desc = context canceled",
        "node is stopped",
        "not yet part of a raft cluster",
        "raft proposal dropped",
    ];
    words.iter().any(|words| message.contains(words))
}

impl SendError {
    /// Returns whether the call certainly changed nothing.
    fn was_not_executed(&self) -> bool {
        match self {
            SendError::Connection(error) => error.is_connect(),
            SendError::Refused { message, .. } => message.contains("does not have a leader") || is_no_manager(message),
            SendError::Truncated(_) | SendError::Silent => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::{Endpoint, Engine};

    const NO_LEADER: (u16, &str) = (500, "The swarm does not have a leader.");
    const WORKER: (u16, &str) = (503, "This node is not a swarm manager. Worker nodes can't be used");

    /// Starts an engine that returns these answers in order, and then repeats the last one. Status
    /// 0 closes the connection without a response, and a `|` in a body closes it there. Also
    /// returns the counter of its calls.
    async fn engine(name: &str, answers: Vec<(u16, &'static str)>) -> (Engine, Arc<AtomicUsize>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let calls = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&calls);
        tokio::spawn(async move {
            while let Ok((mut connection, _)) = listener.accept().await {
                let mut request = Vec::new();
                let mut buffer = [0; 4096];
                // The client sends each of these requests in one write.
                let read = connection.read(&mut buffer).await.unwrap_or(0);
                request.extend_from_slice(&buffer[..read]);
                let call = counter.fetch_add(1, Ordering::Relaxed);
                let (status, body) = answers[call.min(answers.len() - 1)];
                if status == 0 {
                    continue;
                }
                let answer = format!(
                    "HTTP/1.1 {status} Test\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                );
                let sent = answer.split('|').next().unwrap();
                connection.write_all(sent.as_bytes()).await.ok();
            }
        });
        let address = "127.0.0.1".to_owned();
        let engine = Engine::new(name, &Endpoint::Tcp { address, port }).unwrap();
        (engine, calls)
    }

    fn network() -> crate::models::NetworkCreateRequest {
        crate::models::NetworkCreateRequest {
            name: "front".to_owned(),
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn failed_read_goes_to_another_manager() {
        let (first, _) = engine("lab-1", vec![NO_LEADER]).await;
        let (worker, _) = engine("lab-2", vec![WORKER]).await;
        let (second, calls) = engine("lab-3", vec![(200, "[]")]).await;
        let manager = first.backed_by([&worker, &second]);
        assert!(manager.nodes().await.unwrap().is_empty());
        // The next call goes to the engine that answered.
        assert!(manager.tasks(&[]).await.unwrap().is_empty());
        assert_eq!(calls.load(Ordering::Relaxed), 2);
    }

    #[tokio::test]
    async fn change_waits_for_the_election_of_a_leader() {
        let (only, calls) = engine("lab-1", vec![NO_LEADER, NO_LEADER, (201, r#"{"Id":"c1"}"#)]).await;
        let manager = only.backed_by([]);
        assert_eq!(manager.create_config("one", &BTreeMap::new(), b"").await.unwrap(), "c1");
        assert_eq!(calls.load(Ordering::Relaxed), 3);
    }

    #[tokio::test]
    async fn calls_outlast_a_leader_that_stops() {
        const CLOSING: (u16, &str) = (503, "rpc error: code = Unavailable desc = transport is closing");
        const CANCELED: (u16, &str) = (500, "rpc error: code = Canceled desc = the connection is closing");
        let (leader, _) = engine("lab-1", vec![CLOSING]).await;
        let (follower, _) = engine("lab-2", vec![CANCELED, (200, "[]"), CLOSING, (201, r#"{"Id":"c1"}"#)]).await;
        let manager = leader.backed_by([&follower]);
        assert!(manager.nodes().await.unwrap().is_empty());
        assert_eq!(manager.create_config("one", &BTreeMap::new(), b"").await.unwrap(), "c1");

        // The first network may exist, and older engines would create a second one of that name.
        let (leader, calls) = engine("lab-1", vec![CLOSING, (201, r#"{"Id":"n1","Warning":""}"#)]).await;
        leader.backed_by([]).create_network(network()).await.unwrap_err();
        assert_eq!(calls.load(Ordering::Relaxed), 1);
    }

    #[tokio::test]
    async fn change_outlasts_a_leader_that_stops_while_it_commits() {
        const STOPS: (u16, &str) = (500, "rpc error: code = Unknown desc = context canceled");
        let (leader, _) = engine("lab-1", vec![STOPS]).await;
        let (follower, calls) = engine("lab-2", vec![STOPS, (204, "")]).await;
        leader.backed_by([&follower]).remove_config("c1").await.unwrap();
        assert_eq!(calls.load(Ordering::Relaxed), 2);
    }

    #[tokio::test]
    async fn object_is_missing_only_if_a_list_confirms_it() {
        const MISSING: (u16, &str) = (404, r#"{"message":"config lock not found"}"#);
        let listed = r#"[{"ID":"c2","Spec":{"Name":"lock-2"}},{"ID":"c1","Spec":{"Name":"lock"}}]"#;
        let (manager, _) = engine("lab-1", vec![MISSING, (200, listed), MISSING, (200, "[]")]).await;
        let found = manager.versioned_config("lock").await.unwrap();
        assert_eq!(found.map(|config| config.id).as_deref(), Some("c1"));
        assert!(manager.versioned_config("lock").await.unwrap().is_none());

        let listed = r#"[{"ID":"s1","Spec":{"Name":"shop_web"}}]"#;
        let (manager, _) = engine("lab-1", vec![MISSING, (200, listed), MISSING, (500, "busy")]).await;
        let found = manager.service("shop_web").await.unwrap();
        assert_eq!(found.map(|service| service.id).as_deref(), Some("s1"));
        manager.service("shop_web").await.unwrap_err();
    }

    #[tokio::test]
    async fn network_list_without_the_leader_is_repeated() {
        let own = r#"[{"Id":"n0","Name":"bridge","Scope":"local"}]"#;
        let all = r#"[{"Id":"n0","Name":"bridge","Scope":"local"},{"Id":"n1","Name":"ingress","Scope":"swarm"},
            {"Id":"n2","Name":"shop_default","Scope":"swarm"}]"#;
        let service = r#"{"ID":"s1","Spec":{"Name":"shop_web","TaskTemplate":{"Networks":[{"Target":"n2"}]}}}"#;
        let (manager, calls) = engine("lab-1", vec![(200, service), (200, own), (200, all)]).await;
        let service = manager.service("shop_web").await.unwrap().unwrap();
        let networks = manager.cluster_networks(&[service]).await.unwrap();
        let names: Vec<&str> = networks.iter().map(|network| network.name.as_str()).collect();
        assert_eq!(names, ["ingress", "shop_default"]);
        assert_eq!(calls.load(Ordering::Relaxed), 3);
    }

    #[tokio::test]
    async fn refusal_by_the_cluster_is_not_retried() {
        let (first, _) = engine("lab-1", vec![(409, r#"{"message":"name conflicts"}"#)]).await;
        let (second, calls) = engine("lab-2", vec![(201, r#"{"Id":"c1"}"#)]).await;
        let error = first
            .backed_by([&second])
            .create_config("one", &BTreeMap::new(), b"")
            .await;
        assert!(error.unwrap_err().is_conflict());
        assert_eq!(calls.load(Ordering::Relaxed), 0);
    }

    #[tokio::test]
    async fn interrupted_change_is_repeated_only_if_idempotent() {
        let (broken, _) = engine("lab-1", vec![(0, "")]).await;
        let (second, calls) = engine("lab-2", vec![(201, r#"{"Id":"x1","Warning":""}"#)]).await;
        let manager = broken.backed_by([&second]);
        assert!(manager.create_network(network()).await.unwrap_err().is_unreachable());
        assert_eq!(calls.load(Ordering::Relaxed), 0);
        assert_eq!(manager.create_config("one", &BTreeMap::new(), b"").await.unwrap(), "x1");
    }

    #[tokio::test]
    async fn truncated_answer_to_a_read_goes_to_another_manager() {
        let (first, _) = engine("lab-1", vec![(200, "[|]")]).await;
        let (second, _) = engine("lab-2", vec![(500, "The swarm does| not have a leader.")]).await;
        // The answer is larger than the buffer of the connection in memory.
        let many = format!("[{}]", vec![r#"{"ID":"n1"}"#; 10_000].join(","));
        let (third, _) = engine("lab-3", vec![(200, many.leak())]).await;
        let nodes = first.backed_by([&second, &third]).nodes().await.unwrap();
        assert_eq!(nodes.len(), 10_000);
    }

    #[tokio::test]
    async fn truncated_change_is_repeated_only_if_idempotent() {
        let (broken, _) = engine("lab-1", vec![(201, r#"{"Id":|"x0"}"#)]).await;
        let (second, calls) = engine("lab-2", vec![(201, r#"{"Id":"x1"}"#)]).await;
        let manager = broken.backed_by([&second]);
        assert!(manager.create_network(network()).await.unwrap_err().is_unreachable());
        assert_eq!(calls.load(Ordering::Relaxed), 0);
        assert_eq!(manager.create_config("one", &BTreeMap::new(), b"").await.unwrap(), "x1");
    }

    #[tokio::test]
    async fn engine_specific_call_goes_only_to_its_engine() {
        let (first, _) = engine("lab-1", vec![(503, "busy")]).await;
        let (second, calls) = engine("lab-2", vec![(200, "{}")]).await;
        let manager = first.backed_by([&second]);
        manager.info().await.unwrap_err();
        manager.leave_cluster(false).await.unwrap_err();
        assert_eq!(calls.load(Ordering::Relaxed), 0);
    }
}
