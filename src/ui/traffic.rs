//! Renders `hoist traffic`.

use std::time::Duration;

use serde_json::{Value, json};

use super::measure;
use super::tables::{self, Table};
use hoist_deploy::commands::traffic::Report;
use hoist_engine::jobs::time_text;
use hoist_engine::traffic::{Counts, percent};

fn seconds(report: &Report) -> u64 {
    (report.span.end - report.span.start).max(1).unsigned_abs()
}

fn rate(report: &Report, counts: &Counts) -> f64 {
    counts.requests() as f64 / seconds(report) as f64
}

/// Renders one row for each route, and the span.
pub fn table(report: &Report) -> String {
    let headings = [
        "SERVICE",
        "ROUTE",
        "REQUESTS",
        "PER SECOND",
        "4XX",
        "5XX",
        "P50",
        "P95",
        "P99",
    ];
    let mut table = Table::new(headings).dropping(&["P99", "REQUESTS", "P50"]);
    for (route, counts) in &report.routes {
        let share = |part| {
            if route.is_http && counts.requests() > 0 {
                percent(counts.share(part))
            } else {
                "-".to_owned()
            }
        };
        let first = [
            route.service.clone(),
            route.name.clone(),
            counts.requests().to_string(),
            format!("{:.2}", rate(report, counts)),
            share(counts.refused()),
            share(counts.failed()),
        ];
        table.row(
            first
                .into_iter()
                .chain([50, 95, 99].map(|own| counts.percentile_text(own))),
        );
    }
    let length = measure::duration(Duration::from_secs(seconds(report)));
    format!(
        "{}\nin {length}, since {}\n",
        table.render(),
        time_text(report.span.start)
    )
}

/// Renders the array that `docs/reference/schemas/traffic.json` describes.
pub fn json(report: &Report) -> String {
    tables::array(report.routes.iter().map(|(route, counts)| {
        let within = counts.within().map(|(bound, count)| (bound.to_string(), count));
        json!({
            "service": route.service,
            "route": route.name,
            "protocol": if route.is_http { "http" } else { "tcp" },
            "since": time_text(report.span.start),
            "seconds": seconds(report),
            "requests": counts.requests(),
            "per_second": rate(report, counts),
            "status_4xx": counts.refused(),
            "status_5xx": counts.failed(),
            "within_ms": Value::from_iter(within),
            "missing_hosts": Vec::from_iter(report.missing.keys()),
        })
    }))
}
