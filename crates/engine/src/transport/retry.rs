//! Retries operations that may fail temporarily. The caller decides which errors are temporary.

use std::future::Future;
use std::time::Duration;

use backon::{ExponentialBuilder, Retryable};
use tokio::time::Instant;
use tracing::{Instrument, Span};

/// Delays and limits for retries. The delays double from `first` up to `longest`. Each one is
/// shortened at random by up to half, so that many clients do not retry at the same time. Retries
/// end after `attempts` attempts. The last possible one begins when `limit` has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetryPolicy {
    /// Delay after the first attempt, before it is shortened.
    pub first: Duration,
    /// Maximum delay between two attempts.
    pub longest: Duration,
    /// Maximum number of attempts, including the first one.
    pub attempts: u32,
    /// Maximum time from the first attempt to the start of the last one.
    pub limit: Duration,
}

/// For changes of an object that someone else changed at the same time. During an update, the
/// cluster itself changes the version of a service several times a second.
pub(crate) const CHANGED_MEANWHILE: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(50),
    longest: Duration::from_millis(500),
    attempts: 40,
    limit: Duration::from_secs(20),
};

impl Default for RetryPolicy {
    fn default() -> Self {
        RetryPolicy {
            first: Duration::from_millis(200),
            longest: Duration::from_secs(5),
            attempts: 8,
            limit: Duration::from_secs(30),
        }
    }
}

impl RetryPolicy {
    /// Returns the policy with another time limit.
    pub const fn within(self, limit: Duration) -> RetryPolicy {
        RetryPolicy { limit, ..self }
    }

    /// Returns the delays between attempts. `backon` lengthens each delay at random by up to its
    /// own length, so it gets half of each.
    fn delays(&self) -> ExponentialBuilder {
        ExponentialBuilder::new()
            .with_min_delay(self.first / 2)
            .with_max_delay(self.longest / 2)
            .with_max_times(self.attempts.saturating_sub(1) as usize)
            .with_jitter()
    }
}

/// Repeats `operation` until it succeeds, fails with a permanent error, or the policy ends.
/// `is_temporary` returns whether a retry can help against an error.
///
/// # Errors
///
/// The error of the last attempt.
pub async fn retry<T, E, F, Attempt>(
    policy: RetryPolicy,
    is_temporary: impl FnMut(&E) -> bool,
    mut operation: F,
) -> Result<T, E>
where
    F: FnMut() -> Attempt,
    Attempt: Future<Output = Result<T, E>>,
{
    let started = Instant::now();
    let mut number = 0;
    let attempt = || {
        number += 1;
        // The log numbers only repeated attempts.
        let span = match number {
            1 => Span::none(),
            _ => tracing::debug_span!("attempt", number),
        };
        // The box keeps the state of an attempt out of the futures of all callers.
        Box::pin(span.in_scope(&mut operation)).instrument(span)
    };
    attempt
        .retry(policy.delays())
        .when(is_temporary)
        .adjust(|_, delay| {
            let left = policy.limit.saturating_sub(started.elapsed());
            delay.map(|delay| delay.min(left)).filter(|_| !left.is_zero())
        })
        .await
}

#[cfg(test)]
mod tests {
    use backon::BackoffBuilder;

    use super::*;

    const QUICK: RetryPolicy = RetryPolicy {
        first: Duration::from_millis(1),
        longest: Duration::from_millis(4),
        attempts: 5,
        limit: Duration::from_secs(5),
    };

    async fn count_tries(passes: bool, succeed_at: u32) -> (Result<u32, String>, u32) {
        let mut tries = 0;
        let outcome = retry(
            QUICK,
            |_: &String| passes,
            || {
                tries += 1;
                let number = tries;
                async move {
                    if number >= succeed_at {
                        Ok(number)
                    } else {
                        Err(format!("try {number}"))
                    }
                }
            },
        )
        .await;
        (outcome, tries)
    }

    #[tokio::test]
    async fn temporary_error_is_retried() {
        assert_eq!(count_tries(true, 3).await, (Ok(3), 3));
    }

    #[tokio::test]
    async fn permanent_error_is_not_retried() {
        assert_eq!(count_tries(false, 3).await, (Err("try 1".into()), 1));
    }

    #[tokio::test]
    async fn attempts_are_limited_and_the_last_error_is_returned() {
        assert_eq!(count_tries(true, 99).await, (Err("try 5".into()), 5));
    }

    #[tokio::test]
    async fn no_attempt_begins_after_the_limit() {
        let mut tries = 0;
        let outcome: Result<(), ()> = retry(
            QUICK.within(Duration::ZERO),
            |()| true,
            || {
                tries += 1;
                async { Err(()) }
            },
        )
        .await;
        assert_eq!((outcome, tries), (Err(()), 1));
    }

    #[test]
    fn delays_stay_within_limits_and_vary() {
        let policy = RetryPolicy {
            attempts: 30,
            ..RetryPolicy::default()
        };
        let delays = || policy.delays().build();
        assert_eq!(delays().count(), 29);
        assert!(delays().all(|delay| delay <= policy.longest));
        let first: std::collections::BTreeSet<_> = (0..16).filter_map(|_| delays().next()).collect();
        assert!(
            first
                .iter()
                .all(|delay| (policy.first / 2..=policy.first).contains(delay))
        );
        assert!(first.len() > 1);
    }
}
