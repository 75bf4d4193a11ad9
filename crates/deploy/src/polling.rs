//! Waits with a time limit, until the operator interrupts.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::event::Events;
use hoist_engine::{Progress, WaitError, wait_until};

/// The operator has interrupted.
#[derive(Debug, PartialEq, Eq)]
pub struct Interrupted;

/// Runs `work` until the operator interrupts.
pub fn interruptible<T>(
    interrupt: &CancellationToken,
    work: impl Future<Output = T>,
) -> impl Future<Output = Result<T, Interrupted>> {
    // Each `async fn` that passes a future on holds a copy of its state.
    interrupt
        .run_until_cancelled(Box::pin(work))
        .map(|done| done.ok_or(Interrupted))
}

/// A wait whose time limit has begun.
pub struct Wait<'a> {
    interrupt: &'a CancellationToken,
    started: Instant,
    limit: Duration,
    interval: Duration,
    events: Option<&'a Events>,
    subject: &'a str,
    has_said: AtomicBool,
}

impl<'a> Wait<'a> {
    /// `interval` is the pause between two checks.
    pub fn new(interrupt: &'a CancellationToken, limit: Duration, interval: Duration) -> Self {
        Wait {
            interrupt,
            started: Instant::now(),
            limit,
            interval,
            events: None,
            subject: "",
            has_said: false.into(),
        }
    }

    /// Makes it say what it waits for, once that takes long.
    pub(crate) fn saying(self, events: &'a Events, subject: &'a str) -> Self {
        let events = Some(events);
        Wait {
            events,
            subject,
            ..self
        }
    }

    fn say_if_long(&self, reason: &str) {
        if let Some(events) = self.events.filter(|_| self.started.elapsed() > Events::LONG_WAIT)
            && !self.has_said.swap(true, Ordering::Relaxed)
        {
            events.note(format!("waiting for {}{reason}", self.subject));
        }
    }

    /// Checks a condition until it is ready. The time limit and an interruption cancel a check.
    pub async fn until<T, E, Check: Future<Output = Result<Progress<T>, E>>>(
        self,
        mut condition: impl FnMut() -> Check,
    ) -> Result<Result<T, WaitError<E>>, Interrupted> {
        let say = |checked: &Result<Progress<T>, E>| match checked {
            // Without a reason, the condition reports its own progress.
            Ok(Progress::Pending(reason)) if !reason.is_empty() => self.say_if_long(&format!(": {reason}")),
            _ => {}
        };
        let condition = || condition().inspect(say);
        interruptible(self.interrupt, wait_until(self.limit, self.interval, condition)).await
    }

    /// Pauses before the next check of a loop whose checks must finish. Returns false at the time
    /// limit.
    pub async fn again(&self) -> Result<bool, Interrupted> {
        if self.started.elapsed() >= self.limit {
            return Ok(false);
        }
        self.say_if_long("");
        interruptible(self.interrupt, tokio::time::sleep(self.interval)).await?;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn loop_ends_at_the_limit_or_an_interruption() {
        let interrupt = CancellationToken::new();
        let wait = Wait::new(&interrupt, SECOND * 2, SECOND);
        for expected in [true, true, false] {
            assert_eq!(wait.again().await, Ok(expected));
        }
        interrupt.cancel();
        assert_eq!(Wait::new(&interrupt, SECOND, SECOND).again().await, Err(Interrupted));
    }

    #[tokio::test(start_paused = true)]
    async fn interruption_cancels_a_check_that_hangs() {
        let interrupt = CancellationToken::new();
        let waited = Wait::new(&interrupt, SECOND, SECOND).until(|| async {
            interrupt.cancel();
            std::future::pending::<Result<Progress<()>, ()>>().await
        });
        assert!(matches!(waited.await, Err(Interrupted)));
    }
}
