//! Draws the tables and the log of `hoist monitor`.

use ratatui::Frame;
use ratatui::layout::Constraint::{Fill, Length, Min};
use ratatui::layout::{Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::Line;
use ratatui::widgets::{Block, Borders, Paragraph, Row, Table};

use super::{InputMode, View};
use crate::ui::measure::{binary_size, decimal_size};
use crate::visible;
use hoist_deploy::commands::monitor::{COMPLETED, MeasuredReplica};
use hoist_engine::observation::Health;

const BOLD: Style = Style::new().add_modifier(Modifier::BOLD);

impl View {
    /// Draws the whole screen.
    pub fn draw(&mut self, frame: &mut Frame<'_>) {
        let [body, message, keys] = Layout::vertical([Fill(1), Length(1), Length(1)]).areas(frame.area());
        if let InputMode::Logs(service) = &self.mode {
            let height = usize::from(body.height.saturating_sub(1));
            let hidden = self.log.len().saturating_sub(height);
            self.scrolled = self.scrolled.min(hidden);
            let lines = self.log.iter().skip(hidden - self.scrolled).take(height);
            let lines: Vec<Line<'_>> = lines.map(|line| Line::raw(line.as_str())).collect();
            frame.render_widget(Paragraph::new(lines).block(titled(&format!("Logs of {service}"))), body);
        } else {
            self.draw_tables(frame, body);
        }
        let notice = match (&self.failure, &self.snapshot) {
            (Some(reason), _) => format!("out of date: {reason}"),
            (None, None) => "measuring".to_owned(),
            (None, Some(_)) => self.message.clone(),
        };
        frame.render_widget(Line::styled(notice, Color::Yellow), message);
        let help = match &self.mode {
            InputMode::List => "↑↓ select   / filter   l logs   r restart   q quit".to_owned(),
            InputMode::Filter => format!("Filter: {}_   Enter keep   Esc clear", self.filter),
            InputMode::Confirm(service) => format!("Restart service {service}? y yes   any other key no"),
            InputMode::Logs(_) => "↑↓ scroll   End follow   Esc back   q quit".to_owned(),
        };
        frame.render_widget(Line::styled(visible::line(&help), BOLD), keys);
    }

    fn draw_tables(&mut self, frame: &mut Frame<'_>, area: Rect) {
        let Some(snapshot) = &self.snapshot else { return };
        let entries = self.entries();
        let selected = self.selected();
        let height = u16::try_from(snapshot.hosts.len() + 2)
            .unwrap_or(u16::MAX)
            .min(area.height / 2);
        let [above, below] = Layout::vertical([Length(height), Fill(1)]).areas(area);
        // If not all hosts fit, the table scrolls to that of the selected replica.
        let replica = entries.get(selected).and_then(|entry| entry.replica);
        let position = replica.and_then(|one| snapshot.hosts.iter().position(|(host, _)| *host == one.host));
        let skipped = (position.unwrap_or(0) + 3).saturating_sub(usize::from(height));
        let hosts = snapshot.hosts.iter().skip(skipped).map(|(host, state)| {
            let replicas: Vec<&MeasuredReplica> = snapshot
                .services
                .values()
                .flatten()
                .filter(|one| one.host == *host && one.state != COMPLETED)
                .collect();
            let row = row([host, &running(&replicas), state], &replicas, Style::new());
            if *state == "ready" { row } else { row.style(Color::Red) }
        });
        let title = format!("Hosts ({})", snapshot.hosts.len());
        frame.render_widget(table(&title, ["HOST", "REPLICAS"], hosts.collect()), above);

        let rows = entries.iter().map(|entry| match entry.replica {
            Some(one) => row(
                [&format!("  {}", one.name), &one.host, &one.state],
                &entry.summed,
                Style::new(),
            ),
            None => row([entry.service, "", &running(&entry.summed)], &entry.summed, BOLD),
        });
        let title = match self.filter.as_str() {
            "" => format!("Services of {}", self.project),
            filter => format!("Services of {} that match `{filter}`", self.project),
        };
        let services = table(&title, ["SERVICE", "HOST"], rows.collect());
        self.table.select(Some(selected));
        frame.render_stateful_widget(services, below, &mut self.table);
    }
}

fn titled(title: &str) -> Block<'static> {
    Block::new()
        .borders(Borders::TOP)
        .title(visible::line(&format!("{title} ")))
}

fn table(title: &str, first: [&'static str; 2], rows: Vec<Row<'static>>) -> Table<'static> {
    let headings = first
        .into_iter()
        .chain(["STATE", "HEALTH", "CPU", "MEMORY", "IN/s", "OUT/s", "RESTARTS"]);
    let widths = [
        Min(12),
        Min(8),
        Length(10),
        Length(9),
        Length(6),
        Length(8),
        Length(6),
        Length(6),
        Length(8),
    ];
    Table::new(rows, widths)
        .header(Row::new(headings).style(BOLD))
        .block(titled(title))
        .row_highlight_style(Modifier::REVERSED)
}

fn running(replicas: &[&MeasuredReplica]) -> String {
    let running = replicas.iter().filter(|one| one.state == "running").count();
    match replicas.iter().filter(|one| one.state != COMPLETED).count() {
        0 if !replicas.is_empty() => COMPLETED.to_owned(),
        wanted => format!("{running}/{wanted} up"),
    }
}

/// Returns a row with the sums of these replicas and their worst health.
fn row(first: [&str; 3], replicas: &[&MeasuredReplica], style: Style) -> Row<'static> {
    let sum = |value: fn(&MeasuredReplica) -> u64| replicas.iter().copied().map(value).sum::<u64>();
    let (health, colour) = [
        (Health::Unhealthy, ("unhealthy", Color::Red)),
        (Health::Starting, ("starting", Color::Yellow)),
        (Health::Healthy, ("healthy", Color::Reset)),
    ]
    .into_iter()
    .find(|(health, _)| replicas.iter().any(|one| one.health == Some(*health)))
    .map_or(("-", Color::Reset), |(_, appearance)| appearance);
    let measured = [
        health.to_owned(),
        format!("{:.1}%", replicas.iter().fold(0.0, |sum, one| sum + one.cpu_percent)),
        binary_size(sum(|one| one.memory)),
        decimal_size(sum(|one| one.receiving)),
        decimal_size(sum(|one| one.sending)),
        sum(|one| one.restarts).to_string(),
    ];
    Row::new(first.map(visible::line).into_iter().chain(measured)).style(style.fg(colour))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completed_replicas_are_not_down() {
        let [up, done, failed] = ["running", COMPLETED, "exited"].map(|state| MeasuredReplica {
            state: state.to_owned(),
            ..MeasuredReplica::default()
        });
        assert_eq!(running(&[&done]), "completed");
        assert_eq!(running(&[&up, &done, &failed]), "1/2 up");
    }
}
