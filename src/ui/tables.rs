//! Renders tables for `hosts ls` and other lists, and the same rows as JSON.
//!
//! The format is that of Docker: headings in capitals, three spaces between columns, no lines. In a
//! file or a pipe, rows are never wrapped or cut, so that programs can search and split them.

mod fit;

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{style, text};
use hoist_deploy::commands::lists::{HostStatus, VolumeStatus};
use hoist_plan::operations::rebalance::ReplicaMove;

tokio::task_local! {
    /// The columns of the terminal that shows the tables of a command. `None` for a file or a pipe.
    pub static TERMINAL_WIDTH: Option<usize>;
}

/// Returns [`TERMINAL_WIDTH`], or `None` outside a command.
pub(crate) fn terminal_width() -> Option<usize> {
    TERMINAL_WIDTH.try_get().ok().flatten()
}

/// Rows with headings. Cells may contain escape codes.
#[derive(Debug, Clone)]
pub struct Table {
    headings: Vec<String>,
    rows: Vec<Vec<String>>,
    narrowest: usize,
    gap: usize,
    width: Option<usize>,
    dispensable: &'static [&'static str],
}

impl Table {
    pub fn new<'a>(headings: impl IntoIterator<Item = &'a str>) -> Self {
        Table {
            headings: headings.into_iter().map(str::to_owned).collect(),
            rows: Vec::new(),
            narrowest: 0,
            gap: 3,
            width: terminal_width(),
            dispensable: &[],
        }
    }

    /// Creates a table whose columns are as wide as those of `docker ps`.
    pub fn like_docker<'a>(headings: impl IntoIterator<Item = &'a str>) -> Self {
        Table::new(headings).spaced(7, 3)
    }

    /// Sets the least width of a column, and the spaces between two.
    pub fn spaced(self, narrowest: usize, gap: usize) -> Self {
        Table { narrowest, gap, ..self }
    }

    /// Names the columns that a narrow terminal leaves out, the least useful first.
    pub fn dropping(self, dispensable: &'static [&'static str]) -> Self {
        Table { dispensable, ..self }
    }

    /// With `whole`, ignores the width of the terminal.
    pub fn whole(self, whole: bool) -> Self {
        let width = if whole { None } else { self.width };
        Table { width, ..self }
    }

    /// Removes a column from all rows, unless it is `shown`.
    pub fn optional(mut self, heading: &str, shown: bool) -> Self {
        if let Some(column) = self.headings.iter().position(|own| own == heading && !shown) {
            for row in self
                .rows
                .iter_mut()
                .chain([&mut self.headings])
                .filter(|row| column < row.len())
            {
                row.remove(column);
            }
        }
        self
    }

    /// Adds a row. Missing cells are empty. A line break in a cell cannot forge another row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let cells = cells.into_iter().map(|cell| crate::visible::without_breaks(&cell));
        self.rows.push(cells.collect());
    }

    /// Renders the table. The headings are printed even without rows.
    pub fn render(&self) -> String {
        match self.width {
            Some(width) if self.total(&self.widths()) > width => self.clone().fitted(width).lines(),
            _ => self.lines(),
        }
    }

    fn every_row(&self) -> impl Iterator<Item = &Vec<String>> {
        std::iter::once(&self.headings).chain(&self.rows)
    }

    fn widths(&self) -> Vec<usize> {
        let widest = |column: usize| {
            let cells = self.every_row().filter_map(|row| row.get(column));
            cells.map(|cell| text::width(cell)).fold(self.narrowest, usize::max)
        };
        (0..self.headings.len()).map(widest).collect()
    }

    fn total(&self, widths: &[usize]) -> usize {
        widths.iter().sum::<usize>() + self.gap * widths.len().saturating_sub(1)
    }

    fn lines(&self) -> String {
        let widths = self.widths();
        let mut rendered = String::new();
        for row in self.every_row() {
            let cells = row.iter().zip(&widths).map(|(cell, width)| text::pad(cell, *width));
            rendered.push_str(cells.collect::<Vec<_>>().join(&" ".repeat(self.gap)).trim_end());
            rendered.push('\n');
        }
        rendered
    }
}

/// Renders `hoist rebalance --dry-run`.
pub fn moves(moves: &[ReplicaMove]) -> String {
    let mut table = Table::new(["REPLICA", "FROM", "TO"]);
    for one in moves {
        let replica = format!("{}.{}", one.service, one.number);
        table.row([replica, one.from.clone(), one.to.clone()]);
    }
    table.render()
}

/// Renders `hoist rebalance --dry-run --format json`: an array of objects.
pub fn moves_json(moves: &[ReplicaMove]) -> String {
    array(
        moves
            .iter()
            .map(|one| json!({"service": one.service, "replica": one.number, "from": one.from, "to": one.to})),
    )
}

/// Renders the output of `--quiet`: each value once, on its own line.
pub fn distinct<'a>(values: impl Iterator<Item = &'a str>) -> String {
    let values: indexmap::IndexSet<&str> = values.filter(|value| !value.is_empty()).collect();
    values
        .into_iter()
        .map(|value| crate::visible::line(value) + "\n")
        .collect()
}

/// Renders `hoist hosts ls`.
pub fn hosts(rows: &[HostStatus]) -> String {
    let headings = [
        "NAME", "GROUP", "PROVIDER", "ADDRESS", "ROLE", "STATE", "ENGINE", "REPLICAS", "LABELS",
    ];
    let mut table = Table::new(headings).dropping(&["LABELS", "GROUP", "PROVIDER", "ENGINE"]);
    for row in rows {
        table.row([
            row.name.clone(),
            row.group.clone(),
            row.provider.clone(),
            row.address.clone(),
            row.role.clone(),
            host_state(&row.state),
            row.engine_version.clone(),
            row.replicas.to_string(),
            row.labels.join(","),
        ]);
    }
    table.render()
}

/// Renders `hoist hosts ls --format json`: an array of objects.
pub fn hosts_json(rows: &[HostStatus]) -> String {
    array(rows.iter().map(|row| {
        json!({
            "name": row.name,
            "group": row.group,
            "provider": row.provider,
            "address": row.address,
            "role": row.role,
            "state": row.state,
            "engine_version": row.engine_version,
            "labels": row.labels,
            "replicas": row.replicas,
        })
    }))
}

/// Renders `hoist hosts ls -q`.
pub fn host_names(rows: &[HostStatus]) -> String {
    rows.iter().map(|row| format!("{}\n", row.name)).collect()
}

/// Renders `hoist volumes ls`.
pub fn volumes(rows: &[VolumeStatus]) -> String {
    let mut table = Table::new(["NAME", "VOLUME", "HOST", "DRIVER", "SERVICES"]).dropping(&["DRIVER", "VOLUME"]);
    for row in rows {
        table.row([
            row.name.clone(),
            row.volume.clone(),
            row.host.clone(),
            row.driver.clone(),
            row.services.join(", "),
        ]);
    }
    table.render()
}

/// Renders `hoist volumes ls --format json`: an array of objects.
pub fn volumes_json(rows: &[VolumeStatus]) -> String {
    array(rows.iter().map(|row| {
        json!({
            "name": row.name,
            "volume": row.volume,
            "host": row.host,
            "driver": row.driver,
            "services": row.services,
        })
    }))
}

pub(super) fn host_state(state: &str) -> String {
    let tone = match state {
        "ready" => style::GOOD,
        "down" | "stopped" => style::BAD,
        _ => style::WARN,
    };
    style::paint(tone, state)
}

/// Renders labels as Docker's lists do: `a=1,b=2`.
pub(super) fn joined_labels(labels: &BTreeMap<String, String>) -> String {
    let pairs: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    pairs.join(",")
}

/// Renders one JSON object per line.
pub(super) fn json_lines(objects: impl IntoIterator<Item = Value>) -> String {
    objects.into_iter().map(|object| object.to_string() + "\n").collect()
}

/// Renders a JSON array with one object per line.
pub(crate) fn array(objects: impl Iterator<Item = Value>) -> String {
    let objects: Vec<String> = objects.map(|object| format!("  {object}")).collect();
    if objects.is_empty() {
        return "[]\n".to_owned();
    }
    format!("[\n{}\n]\n", objects.join(",\n"))
}

#[cfg(test)]
mod tests;
