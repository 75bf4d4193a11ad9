//! Computes the coordinates of charts and of the drawing of `depends_on`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use hoist_compose::Project;

/// The most time that a chart shows, and the least.
pub(crate) const CHART_SPAN: Duration = Duration::from_secs(300);
const SHORTEST_SPAN: Duration = Duration::from_secs(10);
/// Sizes in the drawing, in pixels.
const ROW: usize = 52;
const GAP: usize = 64;
const LETTER: usize = 8;

/// Returns the points of a line in a square of 100, with the value at its top. `samples`: the age and
/// the value of each, the oldest first.
pub(crate) fn chart(samples: impl Iterator<Item = (Duration, f64)> + Clone, least: f64) -> Value {
    let highest = samples.clone().map(|(_, value)| value).fold(least, f64::max);
    let power = 10_f64.powi(highest.log10() as i32);
    let top = [1.0, 2.0, 5.0]
        .map(|step| step * power)
        .into_iter()
        .find(|top| *top >= highest)
        .unwrap_or(10.0 * power);
    let oldest = samples.clone().map(|(age, _)| age).max().unwrap_or_default();
    let newest = samples.clone().map(|(age, _)| age).min().unwrap_or_default();
    let span = oldest.max(SHORTEST_SPAN);
    let x = |age: Duration| 100.0 - 100.0 * age.div_duration_f64(span);
    let points = samples
        .clone()
        .map(|(age, value)| format!("{:.1},{:.1} ", x(age), 100.0 - 100.0 * value / top));
    let points = String::from_iter(points);
    json!({"points": points, "start": x(oldest), "end": x(newest), "top": top, "seconds": span.as_secs(), "now": samples.last().map(|(_, value)| value.abs())})
}

/// Returns boxes and arrows, with each service left of those that it needs. `None` without any.
pub(crate) fn dependencies(project: &Project) -> Option<Value> {
    let edges = project
        .services
        .iter()
        .flat_map(|(name, own)| own.depends_on.keys().map(move |needed| (name, needed)));
    let edges = Vec::from_iter(edges.filter(|(_, needed)| project.services.contains_key(*needed)));
    let mut columns = BTreeMap::from_iter(edges.iter().flat_map(|(from, to)| [(*from, 0_usize), (*to, 0)]));
    for _ in 0..columns.len() {
        for (from, to) in &edges {
            columns.insert(to, columns[to].max(columns[from] + 1));
        }
    }
    // Short arrows cross less.
    for (name, _) in &edges {
        let needed = edges.iter().filter(|(from, _)| from == name).map(|(_, to)| columns[to]);
        columns.insert(name, needed.min()?.saturating_sub(1));
    }
    let width = columns.keys().map(|name| name.len() * LETTER + 44).max()?;
    let mut heights: BTreeMap<usize, usize> = BTreeMap::new();
    let mut next_row = |column: usize| *heights.entry(column).and_modify(|y| *y += ROW).or_insert(ROW / 2);
    let places = BTreeMap::from_iter(
        columns
            .iter()
            .map(|(name, column)| (*name, (column * (width + GAP) + 2, next_row(*column)))),
    );
    let arrows = Vec::from_iter(edges.iter().map(|(from, to)| {
        let (mut x, mut y) = (places[from].0 + width, places[from].1);
        let mut path = format!("M{x} {y}");
        // An arrow passes other columns in a row of its own.
        for column in columns[from] + 1..=columns[to] {
            let (next, further) = if column == columns[to] {
                (places[to].1, 0)
            } else {
                (next_row(column), width)
            };
            path += &format!(" C{0} {y} {0} {next} {1} {next} h{further}", x + GAP / 2, x + GAP);
            (x, y) = (x + GAP + further, next);
        }
        json!({"from": from, "to": to, "path": path})
    }));
    let (right, bottom) = (places.values().map(|(x, _)| x).max()?, heights.values().max()?);
    Some(
        json!({"places": places, "arrows": arrows, "box": width, "width": right + width + 2, "height": bottom + ROW / 2}),
    )
}
