//! Runs `traffic`, and gives `status` and `history` their part of the figures.

use std::collections::BTreeMap;

use super::selection::Selection;
use crate::error::DeployError;
use crate::pool::Pool;
use hoist_engine::traffic::verdicts::{self, PRESENT, Verdict};
use hoist_engine::traffic::{Counts, DAY, Figures, Route};
use hoist_engine::{EngineError, Engines, Observation, labels};
use hoist_plan::operations::revision::Revision;
use hoist_plan::problem::{Problem, Severity};
use hoist_plan::shell::word;

/// The requests of a time span.
#[derive(Debug)]
pub struct Report {
    /// In seconds since 1970.
    pub span: std::ops::Range<i64>,
    pub routes: Vec<(Route, Counts)>,
    /// The hosts whose newest requests it lacks, each with the reason.
    pub missing: BTreeMap<String, String>,
    /// A sentence for each stored part that cannot be read.
    pub damaged: Vec<String>,
}

async fn routes(project: &str, engines: &Engines) -> Result<Vec<Route>, EngineError> {
    let Some(manager) = &engines.manager else {
        return Ok(Vec::new());
    };
    Ok(Route::all(
        &manager
            .services(&[labels::INGRESS, &format!("{}={project}", labels::PROJECT)])
            .await?,
    ))
}

/// Sums the last seconds for each route of the selected services.
///
/// # Errors
///
/// No manager answers.
pub async fn report(selection: &Selection, pool: &Pool, seconds: i64) -> Result<Report, DeployError> {
    let (mut routes, mut figures) = tokio::try_join!(
        routes(&selection.project.name, &pool.engines),
        Figures::read(&pool.engines, seconds)
    )?;
    routes.retain(|route| selection.has_service(&route.service));
    let hosts = pool.nodes.iter().map(|node| node.host_name().to_owned());
    figures.missing.extend(
        hosts
            .filter(|host| !pool.engines.hosts.contains_key(host))
            .map(|host| (host, "no answer".to_owned())),
    );
    let counted = |route: &Route| (route.clone(), figures.history.sum([route], figures.since..i64::MAX));
    Ok(Report {
        span: figures.start()..figures.now,
        routes: routes.iter().map(counted).collect(),
        missing: figures.missing,
        damaged: figures.damaged,
    })
}

/// Returns the HTTP requests from each revision to the next. The step in which one ends counts for neither.
pub(super) async fn by_revision(
    project: &str,
    engines: &Engines,
    all: &[Revision],
) -> Result<BTreeMap<u64, Counts>, EngineError> {
    let mut routes = routes(project, engines).await?;
    routes.retain(|route| route.is_http);
    if routes.is_empty() {
        return Ok(BTreeMap::new());
    }
    let history = Figures::read(engines, DAY).await?.history;
    let time = |own: &Revision| own.at.parse().map_or(0, jiff::Timestamp::as_second);
    let ends = all
        .iter()
        .skip(1)
        .map(time)
        .map(|end| end - end % history.step_since(end));
    let counts = all
        .iter()
        .zip(ends.chain([i64::MAX]))
        .map(|(own, end)| (own.number, history.sum(&routes, time(own)..end)));
    Ok(counts.filter(|(_, own)| own.requests() > 0).collect())
}

/// Returns what the alerts say about the routes of a project.
pub(super) fn of_routes(figures: &Figures, observed: &Observation) -> Vec<Problem> {
    let problem = |route: Route| {
        let Verdict::Bad(text) = verdicts::of_route(figures.history.routes.get(&route.key)?, figures.now) else {
            return None;
        };
        let command = format!("hoist logs --since 15m {}", word(&route.service));
        Some(Problem::new(
            Severity::Warning,
            &route.service,
            format!("route `{}` {text}", route.name),
            command,
        ))
    };
    Route::all(&observed.services).into_iter().filter_map(problem).collect()
}

/// Returns what they say about disks, and the hosts without figures.
pub(super) fn of_hosts(figures: &Figures, observed: &Observation) -> Vec<Problem> {
    let problem = |host: &str| match figures
        .history
        .hosts
        .get(host)
        .map(|own| verdicts::of_disk(own, figures.now))
    {
        Some(Verdict::Bad(text)) => Some(Problem::new(
            Severity::Warning,
            host,
            format!("its disk {text}"),
            format!("hoist hosts ssh {} sudo docker system df", word(host)),
        )),
        _ => Some(Problem::new(
            Severity::Note,
            host,
            format!("its traffic is not known: {}", figures.missing.get(host)?),
            "hoist traffic",
        )),
    };
    observed
        .nodes()
        .iter()
        .filter(|node| node.ready)
        .filter_map(|node| problem(node.host_name()))
        .collect()
}

/// Returns the engines that have answered an observation. `None` if the pool has no routers.
pub(super) fn sources(engines: &Engines, observed: &Observation) -> Option<Engines> {
    let mut own = (!observed.ingress.system.is_empty()).then(|| engines.clone())?;
    own.hosts.retain(|host, _| observed.images.contains_key(host));
    Some(own)
}

/// Returns the problems for `status`. Only a route with many errors needs the whole day.
pub(super) async fn problems(engines: &Engines, observed: &Observation) -> Result<Vec<Problem>, EngineError> {
    let Some(engines) = &sources(engines, observed) else {
        return Ok(Vec::new());
    };
    let mut figures = Figures::read(engines, PRESENT).await?;
    let mut present = Route::all(&observed.services)
        .into_iter()
        .map(|route| figures.history.sum([&route], figures.since..i64::MAX));
    if present.any(|own| own.failed() >= verdicts::LEAST_ERRORS) {
        figures = Figures::read(engines, DAY).await?;
    }
    Ok([of_hosts(&figures, observed), of_routes(&figures, observed)].concat())
}
