//! Selects the lines of a router's log, which has requests, HAProxy's messages, and the samples of `traffic`.

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, future, stream};

use hoist_engine::logs::growing_tails;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::routers::Request;
use hoist_engine::traffic::samples::Sample;
use hoist_engine::{Engine, EngineError, LogLine, LogOptions, LogStream};

/// Which lines to show.
#[derive(Clone)]
pub(super) enum RouterLines {
    /// All but the samples.
    All,
    /// The requests for the Swarm services with these names.
    Requests(Arc<[String]>),
}

impl RouterLines {
    fn has(&self, line: &LogLine) -> bool {
        match self {
            RouterLines::All => Sample::of(line).is_none(),
            RouterLines::Requests(all) => {
                Request::of(line).is_some_and(|own| all.iter().any(|name| name == own.service))
            }
        }
    }

    /// Returns the selected lines. Only these count for `tail`.
    pub(super) fn read(&self, engine: &Engine, router: &ObservedContainer, options: &LogOptions) -> LogStream {
        let (own, engine, router, mut options) = (self.clone(), engine.clone(), router.clone(), options.clone());
        let opening = async move {
            if let Some(count) = options.tail.take_if(|count| *count > 0) {
                options.since = options.since.max(own.start_of_last(count, &engine, &router).await?);
            }
            let lines = engine.container_logs(&router, &options);
            Ok::<_, EngineError>(lines.try_filter(move |line| future::ready(own.has(line))))
        };
        stream::once(opening).try_flatten().boxed()
    }

    async fn start_of_last(
        &self,
        count: u64,
        engine: &Engine,
        router: &ObservedContainer,
    ) -> Result<Option<jiff::Timestamp>, EngineError> {
        let mut before = 0;
        for options in growing_tails(count.saturating_add(256)) {
            let (mut lines, mut times, mut read) = (engine.container_logs(router, &options), VecDeque::new(), 0);
            while let Some(line) = lines.try_next().await? {
                read += 1;
                times.extend(line.timestamp.filter(|_| self.has(&line)));
                times.drain(..times.len().saturating_sub(count as usize));
            }
            // A viewer gets fewer lines than it asks for, also from a longer log.
            if times.len() as u64 == count || (Some(read) < options.tail && read <= before) {
                return Ok(times.pop_front());
            }
            before = read;
        }
        Ok(None)
    }
}
