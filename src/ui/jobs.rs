//! Renders jobs and backups as tables or JSON.

use std::time::Duration;

use serde_json::json;

use super::tables::{self, Table};
use super::{measure, style, text};
use hoist_deploy::commands::backup::{RestorePlan, Snapshot};
use hoist_deploy::commands::status::{BackupSummary, JobSummary};
use hoist_engine::jobs::time_text;

/// Renders `hoist jobs ls`.
pub fn table(jobs: &[JobSummary]) -> String {
    let mut table = Table::new(["JOB", "SCHEDULE", "STATE", "LAST RUN", "RESULT", "TOOK", "NEXT RUN"])
        .dropping(&["SCHEDULE", "STATE"]);
    for job in jobs {
        let missed = job.missed.as_ref().filter(|_| job.result() == Some("missed"));
        let last = job.last.as_ref().filter(|_| missed.is_none());
        let cells = [
            Some(text::one_line(&job.name)),
            job.schedule
                .as_ref()
                .map(|(times, zone)| text::one_line(&format!("{times} {zone}"))),
            Some(job.state.to_owned()),
            missed
                .map(|own| own.due)
                .or(last.map(|own| own.started))
                .map(measure::ago),
            job.result()
                .map(|word| style::paint(if word == "succeeded" { style::GOOD } else { style::BAD }, word)),
            last.map(|own| measure::duration(Duration::from_secs(own.seconds)).replace(".0 ", " ")),
            job.next.map(time_text),
        ];
        table.row(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())));
    }
    table.render()
}

/// Renders the age of the last backup of each volume.
pub fn backups(all: &[BackupSummary]) -> String {
    let mut table = Table::new(["VOLUME", "LAST BACKUP"]);
    for one in all {
        table.row([
            text::one_line(&one.volume),
            one.saved
                .map_or_else(|| style::paint(style::WARN, "none yet"), measure::ago),
        ]);
    }
    table.render()
}

/// Renders `hoist backup ls`.
pub fn snapshots(all: &[Snapshot]) -> String {
    let mut table = Table::new([
        "VOLUME",
        "TIME",
        "HOST",
        "CONTENT",
        "SIZE",
        "SNAPSHOT",
        "POOL",
        "GENERATION",
    ]);
    for one in all {
        let (content, size) = (
            match (one.is_replaced, one.has_dump) {
                (true, _) => "replaced files",
                (_, true) => "dump, files",
                _ => "files",
            },
            one.bytes.map(measure::size).unwrap_or_default(),
        );
        table.row(
            [
                &one.volume,
                &one.time.to_string(),
                &one.host,
                content,
                &size,
                &format!("{:.8}", one.id),
                &format!(
                    "{}{}",
                    one.pool.as_deref().unwrap_or("-"),
                    if one.is_foreign() { " (another)" } else { "" }
                ),
                &one.generation.to_string(),
            ]
            .map(text::one_line),
        );
    }
    table.render()
}

/// Renders `hoist backup restore --dry-run`.
pub(crate) fn restore(planned: &RestorePlan, replaces: bool) -> String {
    let (services, mut lines) = (&planned.services, Vec::new());
    let place = if replaces { "next to" } else { "as" };
    for copy in &planned.copies {
        lines.push(format!(
            "restore {} {place} `{}` on {}",
            copy.snapshot, copy.source.key, copy.host
        ));
    }
    if replaces {
        lines.extend(services.users.iter().map(|name| format!("stop service `{name}`")));
        let fate = if planned.deletes_replaced {
            "delete what it replaces"
        } else {
            "keep what it replaces as a snapshot"
        };
        lines.push(format!("swap the data, and {fate}"));
    }
    lines.extend(services.users.iter().map(|name| format!("start service `{name}`")));
    lines.extend(
        services
            .restarting
            .iter()
            .map(|name| format!("restart service `{name}`")),
    );
    lines.extend(
        services
            .routed
            .keys()
            .map(|name| format!("wait for the routes of service `{name}`")),
    );
    lines.iter().map(|line| text::one_line(line) + "\n").collect()
}

/// Renders `hoist backup ls --format json`.
pub fn snapshots_json(all: &[Snapshot]) -> String {
    tables::array(all.iter().map(|one| {
        json!({
            "volume": one.volume, "time": one.time.to_string(), "host": one.host, "dump": one.has_dump,
            "bytes": one.bytes, "snapshot": one.id, "pool": one.pool, "other_pool": one.is_foreign(),
            "generation": one.generation, "replaced": one.is_replaced,
        })
    }))
}
