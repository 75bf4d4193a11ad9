//! Waits until a condition holds.
//!
//! A condition is a closure that checks once and returns [`Progress`]. The caller sets the time
//! limit.

use std::fmt;
use std::future::Future;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;

/// The result of one check of a condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress<T> {
    /// The condition holds.
    Ready(T),
    /// The condition does not hold yet. The text describes what is missing; the error message of a
    /// timeout contains it.
    Pending(String),
}

/// Why a wait ended before its condition held.
#[derive(Debug)]
pub enum WaitError<E> {
    /// The time limit was exceeded.
    TimedOut {
        /// Time since the first check.
        waited: Duration,
        /// What was missing in the last check ([`Progress::Pending`]).
        last: String,
    },
    /// A check failed with an error that does not go away by waiting.
    Failed(E),
}

impl<E> fmt::Display for WaitError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WaitError::TimedOut { waited, last } => write!(f, "still waiting after {} s: {last}", waited.as_secs()),
            WaitError::Failed(_) => f.write_str("checking the state failed"),
        }
    }
}

impl<E: std::error::Error + 'static> std::error::Error for WaitError<E> {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            WaitError::TimedOut { .. } => None,
            WaitError::Failed(error) => Some(error),
        }
    }
}

/// Checks `condition` immediately and then after each `interval`, until it is ready or `deadline`
/// has passed (counted from now). A check that is running at the deadline is cancelled.
///
/// # Errors
///
/// [`WaitError::Failed`] at the first error of the condition; [`WaitError::TimedOut`] at the
/// deadline.
pub async fn wait_until<T, E, F, Check>(deadline: Duration, interval: Duration, condition: F) -> Result<T, WaitError<E>>
where
    F: FnMut() -> Check,
    Check: Future<Output = Result<Progress<T>, E>>,
{
    let started = Instant::now();
    let mut condition = condition;
    let mut last = String::from("the state could not be checked");
    let polling = async {
        loop {
            match Box::pin(condition()).await {
                Ok(Progress::Ready(value)) => return Ok(value),
                Ok(Progress::Pending(missing)) => last = missing,
                Err(error) => return Err(WaitError::Failed(error)),
            }
            tokio::time::sleep(interval).await;
        }
    };
    match tokio::time::timeout(deadline, polling).await {
        Ok(outcome) => outcome,
        Err(_) => Err(WaitError::TimedOut {
            waited: started.elapsed(),
            last,
        }),
    }
}

/// Runs futures concurrently, and returns their outcomes in the original order. After an outcome
/// that `counts`, the others get `grace`, or the time that has passed so far if that is longer.
/// `None` stands for a future that took longer. A silent host then does not block the others, and a
/// busy one still has time to answer.
pub async fn gather<T>(
    all: impl IntoIterator<Item = impl Future<Output = T>>,
    grace: Duration,
    counts: impl Fn(&T) -> bool,
) -> Vec<Option<T>> {
    let started = Instant::now();
    let numbered = all.into_iter().enumerate();
    let mut running: FuturesUnordered<_> = numbered.map(|(index, one)| async move { (index, one.await) }).collect();
    let mut outcomes: Vec<Option<T>> = (0..running.len()).map(|_| None).collect();
    let mut end: Option<Instant> = None;
    loop {
        let next = match end {
            None => running.next().await,
            Some(end) => tokio::time::timeout_at(end, running.next()).await.unwrap_or(None),
        };
        let Some((index, outcome)) = next else {
            return outcomes;
        };
        if counts(&outcome) {
            end = Some(Instant::now() + grace.max(started.elapsed()));
        }
        outcomes[index] = Some(outcome);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn condition_is_checked_until_ready() {
        let mut checks = 0;
        let found = wait_until(Duration::from_secs(5), Duration::from_millis(1), || {
            checks += 1;
            let check = checks;
            async move {
                Ok::<_, std::io::Error>(if check == 3 {
                    Progress::Ready(check)
                } else {
                    Progress::Pending(format!("{check} of 3"))
                })
            }
        })
        .await;
        assert_eq!(found.unwrap(), 3);
    }

    #[tokio::test]
    async fn timeout_error_contains_the_last_pending_text() {
        let error = wait_until(Duration::from_millis(20), Duration::from_millis(5), || async {
            Ok::<Progress<()>, std::io::Error>(Progress::Pending("1 of 2 healthy".into()))
        })
        .await
        .unwrap_err();
        assert!(error.to_string().ends_with("1 of 2 healthy"), "{error}");
    }

    #[tokio::test]
    async fn hanging_check_is_cancelled_at_the_deadline() {
        let waiting = wait_until(Duration::from_millis(20), Duration::from_millis(5), || async {
            std::future::pending::<()>().await;
            Ok::<Progress<()>, std::io::Error>(Progress::Ready(()))
        });
        let error = tokio::time::timeout(Duration::from_secs(2), waiting)
            .await
            .unwrap()
            .unwrap_err();
        assert!(matches!(error, WaitError::TimedOut { .. }));
    }

    #[tokio::test]
    async fn gather_skips_futures_that_exceed_the_grace_time() {
        let after = |milliseconds: u64| async move {
            tokio::time::sleep(Duration::from_millis(milliseconds)).await;
            milliseconds
        };
        let grace = Duration::from_millis(200);
        let all = gather([5, 60_000, 1].map(after), grace, |_| true);
        assert_eq!(all.await, [Some(5), None, Some(1)]);
        // No outcome counts, so the function waits for all.
        let all = gather([300, 1].map(after), grace, |_| false);
        assert_eq!(all.await, [Some(300), Some(1)]);
    }
}
