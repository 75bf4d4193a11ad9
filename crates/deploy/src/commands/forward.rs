//! Runs `forward`: carries connections to a replica through the API of its engine.

mod helper;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use super::access::HostAccess;
use super::selection::Replica;
use crate::error::DeployError;
use helper::{Connection, Helper};
use hoist_engine::error::cause_chain;

/// How long a connection waits for a replica that is being replaced.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(500);

/// The way to one port of a service.
pub struct Forward<'a> {
    access: &'a HostAccess,
    port: u16,
    current: Mutex<Option<Arc<Helper>>>,
}

impl<'a> Forward<'a> {
    /// Fails if no replica runs, or its host cannot forward.
    pub fn start(access: &'a HostAccess, port: u16) -> LocalBoxFuture<'a, Result<Self, DeployError>> {
        Box::pin(async move {
            let helper = Helper::start(access.running().await?, access).await?;
            Ok(Forward {
                access,
                port,
                current: Mutex::new(Some(Arc::new(helper))),
            })
        })
    }

    /// Serves connections until `stop`.
    pub fn serve(self, listener: TcpListener, stop: CancellationToken) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let mut open = FuturesUnordered::new();
            loop {
                tokio::select! {
                    () = stop.cancelled() => break,
                    Some(()) = open.next() => {}
                    accepted = listener.accept() => match accepted {
                        Ok((client, _)) => open.push(self.carry(client)),
                        Err(error) => {
                            self.access.operator.events.warn(format!("cannot accept a connection: {error}"));
                            tokio::time::sleep(PAUSE).await;
                        }
                    },
                }
            }
            drop(open);
            if let Some(helper) = self.current.into_inner() {
                helper.remove().await;
            }
        })
    }

    async fn carry(&self, client: TcpStream) {
        let (operator, mut has_warned) = (&self.access.operator, false);
        let wait = operator.wait(REPLICA_TIMEOUT, PAUSE);
        loop {
            match self.connect().await {
                // A broken connection shows at the client.
                Ok(connection) => return drop(connection.carry(client).await),
                Err(reason) if !std::mem::replace(&mut has_warned, true) => {
                    operator.events.warn(format!(
                        "{reason}; the connection waits up to {} s",
                        REPLICA_TIMEOUT.as_secs()
                    ));
                }
                Err(_) => {}
            }
            if !matches!(wait.again().await, Ok(true)) {
                return;
            }
        }
    }

    async fn connect(&self) -> Result<Connection, String> {
        let helper = self.helper().await.map_err(|error| cause_chain(&error))?;
        helper.connect(self.port).await
    }

    /// Returns the helper of the present replica. That of a former one ends with its last connection.
    async fn helper(&self) -> Result<Arc<Helper>, DeployError> {
        let (access, mut renewed) = (self.access, None);
        let replica: Replica = match access.running().await {
            Ok(replica) => replica,
            // The replica may be on a new host, or a connection over SSH may have ended.
            Err(_) => {
                let again = HostAccess::connect(access.selection.clone(), access.operator.quiet()).await?;
                renewed.insert(again).running().await?
            }
        };
        let mut current = self.current.lock().await;
        match &*current {
            Some(helper) if helper.serves(&replica).await? => Ok(Arc::clone(helper)),
            _ => {
                *current = None;
                let helper = Helper::start(replica, renewed.as_ref().unwrap_or(access)).await?;
                Ok(Arc::clone(current.insert(Arc::new(helper))))
            }
        }
    }
}
