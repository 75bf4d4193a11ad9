//! Polls the pool's servers while callers wait for them. One list per second serves all callers.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

use super::error::CloudError;
use super::mark;
use super::observed::Server;
use super::resource_creator::ResourceCreator;
use super::survey;

/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The last list of servers, shared by all callers.
#[derive(Debug, Default)]
pub struct LastServers(Mutex<Option<(Instant, Arc<Vec<Server>>)>>);

impl ResourceCreator {
    /// Returns a list of the pool's servers that was requested after `since`.
    async fn servers_after(&self, since: Instant) -> Result<Arc<Vec<Server>>, CloudError> {
        let mut last = self.last_servers.0.lock().await;
        if let Some((when, servers)) = &*last
            && *when > since
        {
            return Ok(Arc::clone(servers));
        }
        let when = Instant::now();
        let servers = Arc::new(survey::servers(self).await?);
        *last = Some((when, Arc::clone(&servers)));
        Ok(servers)
    }

    /// Returns the current server of the host.
    ///
    /// # Errors
    ///
    /// The cloud refuses the call or does not answer.
    pub async fn server(&self, host: &str) -> Result<Option<Server>, CloudError> {
        Ok(Server::of_host(&self.servers_after(Instant::now()).await?, host).cloned())
    }

    /// Polls once per second until `done` returns a result. `action` is a verb, for messages.
    ///
    /// # Errors
    ///
    /// [`CloudError::NeverActive`] with the server's last state, or the error of a refused call.
    pub async fn wait_for<T>(
        &self,
        host: &str,
        action: &str,
        within: Duration,
        done: impl Fn(Option<&Server>) -> Option<Result<T, CloudError>>,
    ) -> Result<T, CloudError> {
        let began = Instant::now();
        let polling = async {
            loop {
                let servers = self.servers_after(Instant::now() - POLL_INTERVAL / 2).await?;
                let server = Server::of_host(&servers, host);
                if let Some(outcome) = done(server) {
                    return outcome;
                }
                if began.elapsed() > within {
                    let status = server.map_or("missing".to_owned(), |server| match &server.task_state {
                        Some(task) => format!("{} ({task})", server.status),
                        None => server.status.clone(),
                    });
                    return Err(CloudError::NeverActive {
                        server: mark::host_resource(&self.pool, host),
                        status,
                        waited: began.elapsed(),
                    });
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let action = format!("{action} server `{}`", mark::host_resource(&self.pool, host));
        self.session.caller.wait(&action, polling).await
    }
}
