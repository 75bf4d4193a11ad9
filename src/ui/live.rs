//! Shows live progress: one row for each host, image, resource and service, redrawn in place.
//!
//! [`Board`] contains the rows and renders them without I/O. [`Live`] draws them ten times a
//! second. Hoist uses no progress bar library, because those handle each bar separately. On a small
//! terminal, all rows together decide which ones are hidden.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use indexmap::IndexMap;

use super::output::{Output, Stream};
use super::words::{self, Section, StatusLine, Tone};
use super::{measure, plural, style, text};
use hoist_deploy::event::Event;

const TICK: Duration = Duration::from_millis(100);
/// Time before the first drawing. A command that ends earlier does not flicker.
const DRAW_DELAY: Duration = Duration::from_millis(80);
const SPINNER: [&str; 10] = ["⠋", "⠙", "⠹", "⠸", "⠼", "⠴", "⠦", "⠧", "⠇", "⠏"];
const LONGEST_NAME: usize = 40;

/// All rows, in the order of their first events.
#[derive(Debug, Default)]
pub struct Board {
    rows: IndexMap<(Section, &'static str, String), BoardRow>,
    /// Messages that follow the rows at the end.
    closing: Vec<String>,
}

#[derive(Debug, Default)]
struct BoardRow {
    /// The states by host, if there may be several at the same time; otherwise one entry.
    parts: IndexMap<Option<String>, StatusLine>,
    /// Duration of earlier work. Pauses between two periods of work do not count.
    before: Duration,
    /// Start of the current work.
    since: Option<Duration>,
}

impl Board {
    /// Updates the row of an event. Returns a message that must be printed at once, above the rows.
    pub fn apply(&mut self, event: &Event, now: Duration) -> Option<String> {
        if let Some(line) = words::line(event) {
            let key = (line.section, line.kind, line.name.clone());
            let row = self.rows.entry(key).or_default();
            if row.tone() == Tone::Waiting {
                row.since = Some(now);
            }
            row.since.get_or_insert(now);
            row.parts.insert(line.on.clone(), line);
            if row.tone().is_final() {
                row.before = row.took(now);
                row.since = None;
            }
            return None;
        }
        let status_text = words::remark(event)?;
        if matches!(
            event,
            Event::Published { .. } | Event::Preview(_) | Event::Finished { .. }
        ) {
            self.closing.push(status_text);
            return None;
        }
        Some(status_text)
    }

    /// Renders the current rows. No line is wider than `width`, and there are fewer lines than
    /// `height`.
    pub fn render(&self, width: usize, height: usize, now: Duration) -> Vec<String> {
        let budget = height.saturating_sub(1).max(1);
        let folded = self.folded(budget);
        let mut lines = self.lines(width.saturating_sub(1).max(20), now, &folded, false);
        if lines.len() > budget {
            lines.drain(..lines.len() - budget);
        }
        lines
    }

    /// Renders the final state: every row, full reasons, and the closing messages. The error
    /// message that follows contains the logs.
    pub fn render_final(&self, width: usize, now: Duration) -> Vec<String> {
        let none_folded = vec![false; self.rows.len()];
        let mut lines = self.lines(width.saturating_sub(1).max(20), now, &none_folded, true);
        lines.extend(self.closing.iter().cloned());
        lines
    }

    fn lines(&self, width: usize, now: Duration, folded: &[bool], is_final: bool) -> Vec<String> {
        let names = self.rows.iter().zip(folded).filter(|(_, folded)| !**folded);
        let name_width = names
            .map(|((key, _), _)| text::width(&shown_name(key)))
            .max()
            .map_or(0, |longest| longest.min(LONGEST_NAME).min(width / 3));
        let mut lines = Vec::new();
        for section in Section::ALL {
            let rows: Vec<_> = (self.rows.iter().zip(folded))
                .filter(|((key, _), _)| key.0 == section)
                .collect();
            if rows.is_empty() {
                continue;
            }
            lines.push(header(section, rows.iter().map(|((_, row), _)| row.tone())));
            for ((key, row), _) in rows.iter().filter(|(_, folded)| !**folded) {
                lines.extend(row.lines(&shown_name(key), name_width, width, now, is_final));
            }
            let hidden = rows.iter().filter(|(_, folded)| **folded);
            lines.extend(fold_line(hidden.map(|((_, row), _)| row.tone()), width));
        }
        lines
    }

    /// Decides which rows to hide so that the others fit: first completed rows, then waiting,
    /// active and failed ones. Of the completed rows, the oldest ones are hidden first; of the
    /// others, the last ones.
    fn folded(&self, budget: usize) -> Vec<bool> {
        let rows: Vec<(Section, Tone)> = self.rows.iter().map(|(key, row)| (key.0, row.tone())).collect();
        let mut folded = vec![false; rows.len()];
        let mut lines: usize = (Section::ALL.iter())
            .map(|section| rows.iter().filter(|row| row.0 == *section).count())
            .map(|rows| if rows == 0 { 0 } else { rows + 1 })
            .sum();
        for tone in [Tone::Good, Tone::Waiting, Tone::Active, Tone::Failed] {
            for section in Section::ALL {
                let mut candidates: Vec<usize> = (0..rows.len()).filter(|i| rows[*i] == (section, tone)).collect();
                if tone != Tone::Good {
                    candidates.reverse();
                }
                for index in candidates {
                    if lines <= budget {
                        return folded;
                    }
                    let first = !(0..rows.len()).any(|i| folded[i] && rows[i].0 == section);
                    folded[index] = true;
                    // The first hidden row of a section is replaced by the line that counts the
                    // hidden rows.
                    lines -= usize::from(!first);
                }
            }
        }
        folded
    }
}

impl BoardRow {
    fn tone(&self) -> Tone {
        self.parts.values().map(|line| line.tone).max().unwrap_or(Tone::Waiting)
    }

    fn took(&self, now: Duration) -> Duration {
        self.before + self.since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// Returns the parts that determine the row's text: those in the most severe state. If all are
    /// good, those with a host.
    fn leading(&self) -> Vec<&StatusLine> {
        let tone = self.tone();
        let leading: Vec<&StatusLine> = self.parts.values().filter(|line| line.tone == tone).collect();
        let on_hosts: Vec<&StatusLine> = leading.iter().copied().filter(|line| line.on.is_some()).collect();
        if tone == Tone::Good && !on_hosts.is_empty() {
            on_hosts
        } else {
            leading
        }
    }

    /// Returns the state and the text that follows it.
    fn status_text(&self) -> (String, String) {
        let leading = self.leading();
        let Some(line) = leading.first() else {
            return Default::default();
        };
        match (line.tone, leading.len()) {
            (Tone::Good, 2..) => (
                format!("ready on {}", plural::count(leading.len(), "host")),
                String::new(),
            ),
            (_, many) => {
                let amount = line.detail.as_ref().or(line.amount.as_ref());
                let mut more = amount.cloned().unwrap_or_default();
                if many > 1 {
                    more.push_str(&format!(
                        "{}and {} more",
                        if more.is_empty() { "" } else { " " },
                        many - 1
                    ));
                }
                (line.state.clone(), more)
            }
        }
    }

    fn lines(&self, name: &str, name_width: usize, width: usize, now: Duration, is_final: bool) -> Vec<String> {
        let tone = self.tone();
        let glyph = match tone {
            Tone::Good => "✔",
            Tone::Failed => "✘",
            Tone::Waiting => "·",
            Tone::Active if is_final => "·",
            Tone::Active => SPINNER[(now.as_millis() / TICK.as_millis()) as usize % SPINNER.len()],
        };
        let took = self.took(now);
        let elapsed = if tone.is_final() && took < Duration::from_millis(50) || tone == Tone::Waiting {
            String::new()
        } else {
            measure::duration(took)
        };
        let name = text::pad(&text::cut(name, name_width), name_width);
        let before = format!("{glyph} {name} {elapsed:>9}  ");
        let available = width.saturating_sub(text::width(&before) + 1);
        let (state, more) = self.status_text();
        let state = text::cut(&state, available);
        let available = available.saturating_sub(text::width(&state) + 2);
        let fits = text::width(&more) <= available;

        let mut line = format!(
            " {} {name} {}  {}",
            style::paint(tone.style(), glyph),
            style::paint(style::DIM, &format!("{elapsed:>9}")),
            style::paint(tone.style(), &state)
        );
        let in_full_below = is_final && tone == Tone::Failed && !fits;
        if !in_full_below && !more.is_empty() && available > 3 {
            line.push_str(&format!("  {}", style::paint(style::DIM, &text::cut(&more, available))));
        }
        let mut lines = vec![line];
        if in_full_below {
            lines.push(format!("     {more}"));
        }
        lines
    }
}

/// Returns the displayed name of a row. For resources, it includes the kind, because several kinds
/// share the section.
fn shown_name((section, kind, name): &(Section, &'static str, String)) -> String {
    match section {
        Section::Resources => format!("{kind} {name}"),
        Section::Hosts | Section::Images | Section::Containers | Section::Services => name.clone(),
    }
}

fn header(section: Section, tones: impl Iterator<Item = Tone>) -> String {
    let tones: Vec<Tone> = tones.collect();
    let good = tones.iter().filter(|tone| **tone == Tone::Good).count();
    let title = style::paint(style::BOLD, section.title());
    format!("{title} {good}/{}", tones.len())
}

fn fold_line(tones: impl Iterator<Item = Tone>, width: usize) -> Option<String> {
    let tones: Vec<Tone> = tones.collect();
    if tones.is_empty() {
        return None;
    }
    let words = [
        (Tone::Good, "done"),
        (Tone::Waiting, "waiting"),
        (Tone::Active, "active"),
        (Tone::Failed, "failed"),
    ];
    let counts = words.iter().filter_map(|(tone, word)| {
        let count = tones.iter().filter(|other| *other == tone).count();
        (count > 0).then(|| format!("{count} {word}"))
    });
    let counts = counts.collect::<Vec<_>>().join(", ");
    let line = text::cut(&format!(" … and {counts}"), width);
    Some(style::paint(style::DIM, &line))
}

/// Draws a [`Board`] on stderr until it is dropped. The final state stays on the terminal.
pub struct Live {
    shared: Arc<SharedDisplay>,
    stop: Option<mpsc::Sender<()>>,
    drawer: Option<JoinHandle<()>>,
}

struct SharedDisplay {
    output: Output,
    began: Instant,
    /// `None` after the end.
    board: Mutex<Option<Board>>,
}

impl Live {
    pub fn start(output: &Output) -> Self {
        let shared = Arc::new(SharedDisplay {
            output: output.clone(),
            began: Instant::now(),
            board: Mutex::new(Some(Board::default())),
        });
        let (stop, stopped) = mpsc::channel();
        let drawn = Arc::clone(&shared);
        let drawer = std::thread::spawn(move || {
            while stopped.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                drawn.draw();
            }
        });
        Live {
            shared,
            stop: Some(stop),
            drawer: Some(drawer),
        }
    }

    /// Returns the function that receives the events. After the end, it still prints messages but
    /// ignores states.
    pub fn reader(&self) -> impl Fn(Event) + Send + Sync + use<> {
        let shared = Arc::clone(&self.shared);
        move |event| shared.take(&event)
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(drawer) = self.drawer.take() {
            // If the drawing thread panicked, the panic has already been reported.
            let _ = drawer.join();
        }
        self.shared.end();
    }
}

impl SharedDisplay {
    fn take(&self, event: &Event) {
        let status_text = match self.lock().as_mut() {
            Some(board) => board.apply(event, self.began.elapsed()),
            None => words::remark(event),
        };
        if let Some(status_text) = status_text {
            self.output.message(&status_text);
        }
    }

    fn draw(&self) {
        let now = self.began.elapsed();
        let Some((width, height)) = self.output.size(Stream::Stderr) else {
            return;
        };
        let render = |board: &Board| board.render(width, height, now);
        let lines = self.lock().as_ref().map(render).unwrap_or_default();
        if !lines.is_empty() && now >= DRAW_DELAY {
            self.output.draw(&lines);
        }
    }

    fn end(&self) {
        let board = self.lock().take().unwrap_or_default();
        if std::thread::panicking() {
            // The panic's message is below the region. Do not overwrite it.
            self.output.release();
        }
        let width = self.output.width(Stream::Stderr);
        self.output.settle(&board.render_final(width, self.began.elapsed()));
    }

    fn lock(&self) -> MutexGuard<'_, Option<Board>> {
        self.board.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
