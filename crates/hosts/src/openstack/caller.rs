//! Reports waits for the cloud to the calling command, and lets that command cancel them.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, interval_at};
use tokio_util::sync::CancellationToken;

use super::error::CloudError;
use crate::Warn;

/// A wait is reported after this time, and then repeatedly.
const FIRST_REPORT: Duration = Duration::from_secs(10);
const NEXT_REPORT: Duration = Duration::from_secs(60);

/// The command that calls the cloud.
#[derive(Clone)]
pub struct Caller {
    /// Receives a line about each long wait.
    pub report: Arc<dyn Fn(String) + Send + Sync>,
    pub warn: Warn,
    pub interrupt: CancellationToken,
}

impl Default for Caller {
    fn default() -> Caller {
        Caller {
            report: Arc::new(drop),
            warn: Warn::default(),
            interrupt: CancellationToken::new(),
        }
    }
}

impl std::fmt::Debug for Caller {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Caller").finish_non_exhaustive()
    }
}

impl Caller {
    /// Waits for `work`, which has a time limit of its own. `action` is like `list networks`.
    ///
    /// # Errors
    ///
    /// That of `work`, or [`CloudError::Interrupted`].
    pub(super) async fn wait<T>(
        &self,
        action: &str,
        work: impl Future<Output = Result<T, CloudError>>,
    ) -> Result<T, CloudError> {
        let began = Instant::now();
        let mut reports = interval_at(began + FIRST_REPORT, NEXT_REPORT);
        let mut work = Box::pin(work);
        loop {
            tokio::select! {
                biased;
                () = self.interrupt.cancelled() => return Err(CloudError::Interrupted { action: action.to_owned() }),
                outcome = &mut work => return outcome,
                _ = reports.tick() => {
                    let seconds = began.elapsed().as_secs();
                    (self.report)(format!("waiting for the cloud ({seconds} s): {action}"));
                }
            }
        }
    }
}
