//! Holds the state of `hoist monitor` and reacts to keys.

mod draw;
pub mod screen;

use std::collections::VecDeque;

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use ratatui::widgets::TableState;

use crate::visible;
use hoist_deploy::commands::monitor::{MeasuredReplica, Snapshot};

/// Number of log lines that the view keeps.
pub const LOG_LINES: usize = 1000;
/// Number of characters that it keeps of each.
const LOG_COLUMNS: usize = 1000;
/// Number of lines that Page Up and Page Down move.
const PAGE: isize = 10;

/// The action that a key requests.
#[derive(Debug, PartialEq, Eq)]
pub enum KeyAction {
    Quit,
    FollowLogs(String),
    CloseLogs,
    Restart(String),
}

#[derive(Default)]
enum InputMode {
    #[default]
    List,
    Filter,
    /// The operator must confirm the restart of this service.
    Confirm(String),
    Logs(String),
}

/// The content of the screen.
#[derive(Default)]
pub struct View {
    project: String,
    /// `None` until the first measurement.
    snapshot: Option<Snapshot>,
    /// Why the snapshot is out of date.
    failure: Option<String>,
    message: String,
    mode: InputMode,
    filter: String,
    table: TableState,
    log: VecDeque<String>,
    /// Number of log lines below the screen. With 0, the view follows the log.
    scrolled: usize,
}

/// A row of the table of services: a service with its replicas, or one replica.
struct TableRow<'a> {
    service: &'a str,
    replica: Option<&'a MeasuredReplica>,
    summed: Vec<&'a MeasuredReplica>,
}

impl TableRow<'_> {
    fn key(&self) -> (String, Option<String>) {
        (
            self.service.to_owned(),
            self.replica.map(|replica| replica.name.clone()),
        )
    }
}

impl View {
    pub fn new(project: &str) -> View {
        View {
            project: project.to_owned(),
            ..View::default()
        }
    }

    /// Shows a new snapshot, or why there is none. The same row stays selected.
    pub fn update(&mut self, snapshot: Result<Snapshot, String>) {
        let selected = self.entries().get(self.selected()).map(TableRow::key);
        self.failure = snapshot.as_ref().err().map(|reason| visible::line(reason));
        self.snapshot = snapshot.ok().or(self.snapshot.take());
        let position = self.entries().iter().position(|entry| Some(entry.key()) == selected);
        self.table.select(position.or(self.table.selected()));
    }

    /// Shows a message until the next one.
    pub fn show_message(&mut self, message: &str) {
        self.message = visible::line(message);
    }

    /// Adds a line to the log.
    pub fn log(&mut self, line: &str) {
        if self.log.len() == LOG_LINES {
            self.log.pop_front();
        }
        let kept: String = line.chars().take(LOG_COLUMNS).collect();
        self.log.push_back(visible::line(&kept.replace('\t', "    ")));
        self.scrolled += usize::from(self.scrolled > 0);
    }

    /// Handles a key.
    pub fn press(&mut self, key: KeyEvent) -> Option<KeyAction> {
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            return (key.code == KeyCode::Char('c')).then_some(KeyAction::Quit);
        }
        match (&self.mode, key.code) {
            (InputMode::Confirm(service), code) => {
                let request = (code == KeyCode::Char('y')).then(|| KeyAction::Restart(service.clone()));
                self.mode = InputMode::List;
                return request;
            }
            (InputMode::Filter, KeyCode::Char(character)) => {
                self.filter.push(character);
                self.table.select(Some(0));
            }
            (InputMode::Filter, KeyCode::Backspace) => {
                self.filter.pop();
            }
            (InputMode::Filter, KeyCode::Enter) => self.mode = InputMode::List,
            (InputMode::Filter | InputMode::List, KeyCode::Esc) => {
                self.filter.clear();
                self.mode = InputMode::List;
            }
            (InputMode::Logs(_), KeyCode::Esc | KeyCode::Char('l')) => {
                self.mode = InputMode::List;
                return Some(KeyAction::CloseLogs);
            }
            (InputMode::List, KeyCode::Char('/')) => self.mode = InputMode::Filter,
            (InputMode::List, KeyCode::Char('r')) => self.mode = InputMode::Confirm(self.selected_service()?),
            (InputMode::List, KeyCode::Char('l') | KeyCode::Enter) => {
                let service = self.selected_service()?;
                self.log.clear();
                self.scrolled = 0;
                self.mode = InputMode::Logs(service.clone());
                return Some(KeyAction::FollowLogs(service));
            }
            (_, KeyCode::Char('q')) => return Some(KeyAction::Quit),
            (_, KeyCode::Up | KeyCode::Char('k')) => self.scroll(-1),
            (_, KeyCode::Down | KeyCode::Char('j')) => self.scroll(1),
            (_, KeyCode::PageUp) => self.scroll(-PAGE),
            (_, KeyCode::PageDown) => self.scroll(PAGE),
            (_, KeyCode::Home) => self.scroll(-isize::MAX),
            (_, KeyCode::End) => self.scroll(isize::MAX),
            _ => {}
        }
        None
    }

    fn scroll(&mut self, down: isize) {
        match self.mode {
            InputMode::Logs(_) => self.scrolled = self.scrolled.saturating_add_signed(-down).min(self.log.len()),
            _ => self.table.select(Some(self.selected().saturating_add_signed(down))),
        }
    }

    fn selected(&self) -> usize {
        self.table
            .selected()
            .unwrap_or(0)
            .min(self.entries().len().saturating_sub(1))
    }

    fn selected_service(&self) -> Option<String> {
        self.entries()
            .get(self.selected())
            .map(|entry| entry.service.to_owned())
    }

    /// Returns the rows that match the filter.
    fn entries(&self) -> Vec<TableRow<'_>> {
        let filter = self.filter.to_lowercase();
        let matches = |text: &str| text.to_lowercase().contains(&filter);
        let mut entries = Vec::new();
        for (service, replicas) in self.snapshot.iter().flat_map(|snapshot| &snapshot.services) {
            let is_shown = |one: &&MeasuredReplica| {
                [service, &one.name, &one.host, &one.state]
                    .iter()
                    .any(|text| matches(text))
            };
            let shown: Vec<&MeasuredReplica> = replicas.iter().filter(is_shown).collect();
            if matches(service) || !shown.is_empty() {
                entries.push(TableRow {
                    service,
                    replica: None,
                    summed: shown.clone(),
                });
            }
            entries.extend(shown.into_iter().map(|one| TableRow {
                service,
                replica: Some(one),
                summed: vec![one],
            }));
        }
        entries
    }
}
