//! Converts the figures of routes and hosts to charts, with a mark at each revision.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use crate::drawings;
use hoist_deploy::commands::ui::Overview;
use hoist_engine::traffic::{Counts, Figures, HOUR, MINUTE, Route, Series, Usage, percent};
use hoist_plan::operations::revision::Revision;

const MOST_POINTS: i64 = 150;
/// The least distance between the numbers of two marks, in hundredths of the width.
const LABEL_GAP: f64 = 7.0;

pub(crate) fn charts(figures: &Figures, overview: &Overview, revisions: &BTreeMap<String, Vec<Revision>>) -> Value {
    let projects = overview.projects.iter().map(|own| {
        let (name, routes) = (&own.summary.project, Route::all(&own.observed.services));
        let of = |routes| of_routes(figures, routes, revisions.get(name).map_or(&[], Vec::as_slice));
        let services = routes
            .chunk_by(|one, other| one.service == other.service)
            .map(|own| (&own[0].service, of(own)));
        (
            name,
            json!({"all": of(&routes), "services": Value::from_iter(services)}),
        )
    });
    let hosts = figures
        .history
        .hosts
        .iter()
        .map(|(name, series)| (name, of_host(figures, series)));
    json!({"projects": Value::from_iter(projects), "hosts": Value::from_iter(hosts)})
}

fn age(figures: &Figures, time: i64) -> Duration {
    Duration::from_secs((figures.now - time).max(0).unsigned_abs())
}

fn of_host(figures: &Figures, series: &Series<Usage>) -> Value {
    let chart = |value: fn(&Usage) -> (f64, f64)| {
        let points = series
            .range(figures.since..)
            .map(|(time, own)| (age(figures, *time), value(own).0));
        drawings::chart(points, series.values().map(|own| value(own).1).fold(1.0, f64::max))
    };
    match series.range(figures.since..).next() {
        Some(_) => json!({"load": chart(Usage::load), "memory": chart(Usage::memory), "disk": chart(Usage::disk)}),
        None => Value::Null,
    }
}

fn of_routes(figures: &Figures, routes: &[Route], revisions: &[Revision]) -> Option<Value> {
    let (routes, start, now) = (routes.iter().filter(|own| own.is_http), figures.start(), figures.now);
    routes.clone().next()?;
    let least = figures.history.step_since(start).max((now - start) / MOST_POINTS);
    let step = [MINUTE, 300, 900].into_iter().find(|own| *own >= least).unwrap_or(HOUR);
    // A step that has only just begun would show too few requests, so it extends the one before.
    let mut edges = Vec::from_iter((start - start % step..(now - MINUTE / 2).max(start + 1)).step_by(step as usize));
    edges.push(now + 1);
    let steps = Vec::from_iter(edges.windows(2).map(|own| {
        (
            own[0].max(start),
            own[1],
            figures.history.sum(routes.clone(), own[0]..own[1]),
        )
    }));
    let chart = |value: fn(&Counts, f64) -> f64, least| {
        let points = steps.iter().flat_map(|(from, to, counts)| {
            [*from, *to].map(|time| (age(figures, time), value(counts, (to - from).max(1) as f64)))
        });
        drawings::chart(points, least)
    };
    let mut labelled = f64::MAX;
    let marks = revisions.iter().rev().filter_map(|own| {
        let time = Some(own.at.parse::<jiff::Timestamp>().ok()?.as_second()).filter(|time| *time >= start)?;
        let x = 100.0 - 100.0 * age(figures, time).as_secs_f64() / (now - start).max(1) as f64;
        let has_label = labelled - x >= LABEL_GAP;
        labelled = if has_label { x } else { labelled };
        Some(json!({"x": format!("{x:.1}"), "number": own.number, "has_label": has_label}))
    });
    let (_, _, last) = steps.last()?;
    Some(json!({
        "marks": Value::from_iter(marks),
        "rate": chart(|own, seconds| own.requests() as f64 / seconds, 1.0),
        "refused": chart(|own, _| 100.0 * own.share(own.refused()), 1.0),
        "failed": chart(|own, _| 100.0 * own.error_share(), 1.0),
        "time": chart(|own, _| own.percentile(95).unwrap_or(0.0).min(15_000.0), 10.0),
        "last": {
            "refused": percent(last.share(last.refused())),
            "failed": percent(last.error_share()),
            "time": last.percentile_text(95),
        },
    }))
}
