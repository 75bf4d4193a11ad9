//! Reads the routers' samples through the manager, and stores them every five minutes.
//!
//! A successor continues at the stored cursors, so only the lines of a lost host can be missing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;

use crate::outside::Outside;
use hoist_engine::acme::ROUTERS;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_engine::traffic::pages::{PAUSE, Page};
use hoist_engine::traffic::samples::{self, Sample};
use hoist_engine::traffic::verdicts::PRESENT;
use hoist_engine::traffic::{Counts, DAY, HOUR, History};
use hoist_engine::{Engine, EngineError, labels};

const INTERVAL: Duration = Duration::from_secs(15);
/// The number of logs that are read at once.
const PARALLEL: usize = 8;

/// What the alerts and the metrics use.
#[derive(Default)]
pub(crate) struct Recorded {
    history: History,
    /// The logs have been read since the pages. The pages alone are minutes old, and would end a new problem.
    is_current: bool,
    /// The requests since this process has started, by the key of the route.
    pub totals: BTreeMap<String, Counts>,
    /// The lines that `totals` has.
    counted: samples::Cursors,
    /// The last write, with the cursors and figures for the next one.
    page: Page,
    /// The routers that have ended and are read.
    finished: BTreeSet<String>,
}

impl Recorded {
    pub(crate) fn history(&self) -> Option<&History> {
        self.is_current.then_some(&self.history)
    }

    /// Keeps only the steps that the verdicts need.
    fn shrink(&mut self, now: i64) {
        self.history.widen(PAUSE, now - DAY..now - PRESENT);
        self.history.widen(HOUR, now - DAY..now - 2 * HOUR);
    }
}

struct Recorder<'a> {
    engine: &'a Engine,
    recorded: &'a Mutex<Recorded>,
    started: i64,
}

/// Never ends.
pub(crate) async fn run(engine: &Engine, recorded: &Mutex<Recorded>, outside: &impl Outside) {
    let (own, mut is_loaded) = (
        Recorder {
            engine,
            recorded,
            started: outside.now(),
        },
        false,
    );
    loop {
        let round = async {
            if !is_loaded {
                own.load(outside.now()).await?;
                is_loaded = true;
            }
            own.read(outside.now()).await?;
            recorded.lock().is_current = true;
            is_loaded = own.store(outside.now()).await?;
            Ok::<_, EngineError>(())
        };
        if let Err(error) = round.await {
            tracing::warn!("{}", cause_chain(&error));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

impl Recorder<'_> {
    async fn load(&self, now: i64) -> Result<(), EngineError> {
        let pages = self.engine.traffic_pages().await?;
        let own = &mut *self.recorded.lock();
        (own.history, own.page, own.finished, own.is_current) = Default::default();
        for mut page in pages.filter_map(|page| page.inspect_err(|text| tracing::warn!("{text}")).ok()) {
            own.history.join(std::mem::take(&mut page.history));
            own.page = page;
            own.shrink(now);
        }
        Ok(())
    }

    async fn read(&self, now: i64) -> Result<(), EngineError> {
        let Some(routers) = self.engine.service(ROUTERS).await? else {
            return Ok(());
        };
        let (mut tasks, nodes) = (self.engine.tasks_of(&[&routers.id]).await?, self.engine.nodes().await?);
        {
            let (own, exists) = (&mut *self.recorded.lock(), |id: &String| {
                tasks.iter().any(|task| task.id == *id)
            });
            own.page.cursors.retain(|id, _| exists(id));
            own.counted.retain(|id, _| exists(id));
            own.finished.retain(exists);
            tasks.retain(|task| {
                task.labels.contains_key(labels::TRAFFIC)
                    && task.state >= TaskState::Running
                    && !own.finished.contains(&task.id)
            });
        }
        // A manager would wait for the log of a host that is down.
        let readings = Vec::from_iter(tasks.iter().rev().filter_map(|task| {
            let node = nodes
                .iter()
                .find(|node| node.ready && task.node_id.as_ref() == Some(&node.id))?;
            Some(self.read_router(task, node.host_name(), now))
        }));
        stream::iter(readings).buffer_unordered(PARALLEL).count().await;
        Ok(())
    }

    async fn read_router(&self, task: &ObservedTask, host: &str, now: i64) {
        let mut cursor = self.recorded.lock().page.cursors.get(&task.id).copied().unwrap_or(0);
        let add = |sample: Sample| {
            let own = &mut *self.recorded.lock();
            own.history.add(host, &sample);
            own.page.history.add(host, &sample);
            // A scraper has the earlier ones from the controller before.
            if sample.time >= self.started && own.counted.get(&task.id) < Some(&sample.number) {
                own.counted.insert(task.id.clone(), sample.number);
                sample
                    .routes
                    .into_iter()
                    .for_each(|(key, counts)| *own.totals.entry(key).or_default() += &counts);
            }
        };
        let outcome = samples::read(
            |options| self.engine.task_logs(&task.id, options),
            &mut cursor,
            now - HOUR,
            add,
        )
        .await;
        let own = &mut *self.recorded.lock();
        own.page.cursors.insert(task.id.clone(), cursor);
        // A manager may cut a log short, so it is read several times.
        let limit = if outcome.is_ok() { 45 } else { PAUSE };
        if task.state > TaskState::Running && now - self.started.max(task.since as i64) > limit {
            own.finished.insert(task.id.clone());
        }
        if let Err(reason) = outcome
            && task.state == TaskState::Running
        {
            tracing::warn!("the traffic of host `{host}` cannot be read: {reason}");
        }
    }

    /// Returns false if the cluster has another write than this process knows.
    async fn store(&self, now: i64) -> Result<bool, EngineError> {
        let (next, history) = {
            let own = &mut *self.recorded.lock();
            if (now - own.page.written).abs() < PAUSE || own.page.history.began.is_none() {
                return Ok(true);
            }
            own.shrink(now);
            (own.page.next(now), own.page.history.clone())
        };
        let is_stored = self
            .engine
            .store_traffic(Page {
                history,
                ..next.clone()
            })
            .await?;
        self.recorded.lock().page = next;
        Ok(is_stored)
    }
}
