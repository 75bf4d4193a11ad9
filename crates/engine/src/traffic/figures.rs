//! Reads the figures for a command: the stored pages, and the later lines from the engine of each host.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::samples::{self, Cursors, SILENCE, Sample};
use super::{DAY, HOUR, History, MINUTE};
use crate::error::{EngineError, cause_chain};
use crate::state::observation::ObservedTask;
use crate::state::{acme, labels};
use crate::transport::connection::{Engine, Engines};

const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// The figures of a pool from some time on.
#[derive(Debug, Clone, Default)]
pub struct Figures {
    /// It may begin before [`Self::since`].
    pub history: History,
    /// The start of the first step that was asked for.
    pub since: i64,
    /// The time of the last reading, by a manager's clock.
    pub now: i64,
    /// The hosts whose newest figures are missing, each with the reason.
    pub missing: BTreeMap<String, String>,
    /// A sentence for each stored page that cannot be read.
    pub damaged: Vec<String>,
    cursors: Cursors,
    /// The newest router of each host is left out.
    only_former: bool,
}

impl Figures {
    /// Returns figures without the stored pages, to which [`Self::update`] adds the lines from a time on.
    pub fn of_logs(since: i64) -> Figures {
        Figures {
            since,
            ..Figures::default()
        }
    }

    /// Reads the figures of the last seconds, at most of a day. One engine has none.
    pub async fn read(engines: &Engines, seconds: i64) -> Result<Figures, EngineError> {
        let mut own = Figures::default();
        let Some(manager) = &engines.manager else {
            return Ok(own);
        };
        let (pages, now) = tokio::join!(manager.traffic_pages(), Figures::clock(engines));
        let since = now - seconds.clamp(0, DAY);
        let readable = pages?
            .rev()
            .filter_map(|page| page.map_err(|text| own.damaged.push(text)).ok());
        let pages = Vec::from_iter(readable.take_while(|page| page.written >= since - HOUR));
        for page in pages.into_iter().rev() {
            own.history.join(page.history);
            own.cursors = page.cursors;
        }
        own.since = since - since % own.history.step_since(since - since % MINUTE);
        own.update(engines, |_| ()).await;
        Ok(own)
    }

    /// Stores the lines of former routers, whose logs Swarm deletes when it replaces the present ones.
    pub async fn keep_former(engines: &Engines, manager: &Engine, tasks: &[ObservedTask]) -> Result<(), EngineError> {
        let (pages, now) = tokio::join!(manager.traffic_pages(), Figures::clock(engines));
        let mut page = pages?.flatten().next_back().unwrap_or_default().next(now);
        let mut own = Figures {
            cursors: page.cursors,
            only_former: true,
            ..Figures::of_logs(now - DAY)
        };
        own.update(engines, |_| ()).await;
        own.cursors.retain(|id, _| tasks.iter().any(|task| task.id == *id));
        (page.cursors, page.history) = (own.cursors, own.history);
        if page.history.routes.is_empty() {
            return Ok(());
        }
        match manager.store_traffic(page).await {
            // The other writer has these lines too.
            Err(error) if error.is_conflict() || error.is_out_of_sequence() => Ok(()),
            outcome => outcome.map(drop),
        }
    }

    /// Returns a manager's time, or else that of this machine.
    pub async fn clock(engines: &Engines) -> i64 {
        Engine::clock(engines.manager.as_ref()).await
    }

    /// Returns the time from which there are figures.
    pub fn start(&self) -> i64 {
        self.since.max(self.history.began.unwrap_or(self.now))
    }

    /// Adds the lines since the last call, and also passes each on.
    pub async fn update(&mut self, engines: &Engines, each: impl FnMut(Sample)) {
        let shared = parking_lot::Mutex::new((&mut self.history, each));
        let (cursors, since) = (parking_lot::Mutex::new(&mut self.cursors), self.since);
        let hosts = Vec::from_iter(engines.hosts.iter().map(|(host, engine)| {
            let shared = &shared;
            of_host(engine, &cursors, since, self.only_former, move |sample| {
                let (history, each) = &mut *shared.lock();
                history.add(host, &sample);
                each(sample);
            })
        }));
        let (outcomes, now) = tokio::join!(join_all(hosts), Figures::clock(engines));
        self.now = now;
        self.missing.clear();
        for (host, outcome) in engines.hosts.keys().zip(outcomes) {
            let limit = now - SILENCE - self.history.step_since(now - SILENCE);
            let last = self.history.hosts.get(host).and_then(|own| own.keys().next_back());
            let reason = match outcome {
                Ok(Some(created)) if created.max(since) < limit && last < Some(&limit) => {
                    "its router has stopped counting".to_owned()
                }
                Ok(_) => continue,
                Err(reason) => reason,
            };
            self.missing.insert(host.clone(), reason);
        }
    }
}

/// Reads the logs of a host's routers. Returns when the newest one was created, if it runs.
async fn of_host(
    engine: &Engine,
    cursors: &parking_lot::Mutex<&mut Cursors>,
    since: i64,
    only_former: bool,
    mut each: impl FnMut(Sample),
) -> Result<Option<i64>, String> {
    let own = format!("{}={}", labels::TASK_SERVICE_NAME, acme::ROUTERS);
    let listed = engine.with_timeout(ANSWER_LIMIT).containers(&[&own]).await;
    let mut routers = listed.map_err(|error| cause_chain(&error))?;
    routers.sort_by_key(|own| own.created);
    for router in &routers[..routers.len().saturating_sub(only_former.into())] {
        if let Some(task) = router.labels.get(labels::TASK)
            && router.labels.contains_key(labels::TRAFFIC)
        {
            let mut cursor = cursors.lock().get(task).copied().unwrap_or(0);
            let outcome = samples::read(
                |options| engine.logs_of(&router.id, options),
                &mut cursor,
                since,
                &mut each,
            )
            .await;
            cursors.lock().insert(task.clone(), cursor);
            outcome?;
        }
    }
    match routers.pop().filter(|own| own.state == "running") {
        Some(own) if !own.labels.contains_key(labels::TRAFFIC) => {
            Err("its router counts only after the next `hoist up`".to_owned())
        }
        newest => Ok(newest.map(|own| own.created)),
    }
}
