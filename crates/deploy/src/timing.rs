//! Measures the phases and steps of a command, for `up --timings` and for the log.

use std::time::Instant;

use tracing::{Instrument, Span};

use super::event::{Events, Timing, TimingLevel};

impl Events {
    pub(crate) const LONG_WAIT: std::time::Duration = std::time::Duration::from_secs(10);

    /// Runs `work`, which waits by its own means, and names its subject if that takes long.
    pub(crate) async fn awaiting<T>(&self, subject: &str, work: impl Future<Output = T>) -> T {
        let mut work = Box::pin(work);
        if let Ok(done) = tokio::time::timeout(Self::LONG_WAIT, &mut work).await {
            return done;
        }
        self.note(format!("waiting for {subject}"));
        work.await
    }

    /// Runs a phase of a command in a span of its own, and reports its time.
    pub(super) fn phase<T>(&self, name: &str, work: impl Future<Output = T>) -> impl Future<Output = T> {
        let span = tracing::debug_span!("phase", of = name);
        self.measure(TimingLevel::Phase, name, span, work)
    }

    /// Does the same as [`Events::phase`] for a step.
    pub(super) fn step<T>(&self, name: &str, work: impl Future<Output = T>) -> impl Future<Output = T> {
        let span = tracing::debug_span!("step", of = name);
        self.measure(TimingLevel::Step, name, span, work)
    }

    fn measure<T>(
        &self,
        level: TimingLevel,
        name: &str,
        span: Span,
        work: impl Future<Output = T>,
    ) -> impl Future<Output = T> {
        // An `async` block would hold the large future twice.
        let work = Box::pin(work);
        let measured = async move {
            let started = Instant::now();
            let outcome = work.await;
            let took = started.elapsed();
            tracing::debug!(took = %format_args!("{took:.0?}"), "ended");
            self.report_timing(Timing {
                level,
                name: name.to_owned(),
                started,
                took,
            });
            outcome
        };
        measured.instrument(span)
    }
}
