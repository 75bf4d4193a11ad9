//! Shows the events of a deployment in the selected progress mode.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use super::json;
use super::live::Live;
use super::output::{Output, Stream};
use super::plain::Plain;
use super::timings::Timings;
use hoist_deploy::event::{Event, Events, ImageProgress};

/// The values of `--progress`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum ProgressMode {
    /// Live on a terminal, otherwise plain.
    #[default]
    Auto,
    /// Rows that are redrawn in place; plain without a terminal.
    #[value(alias = "tty")]
    Live,
    /// One line for each change.
    Plain,
    /// One JSON object per line.
    Json,
    /// Only warnings.
    Quiet,
}

/// Shows the events of a command. When it is dropped, live progress prints its final state and
/// shows the cursor again.
#[must_use = "progress ends when it is dropped"]
pub struct ProgressDisplay {
    events: Events,
    live: Option<Live>,
    /// Follows `live`, because fields are dropped in their order.
    timings: Option<TimingsReport>,
}

/// Prints the times of a command when it is dropped.
struct TimingsReport {
    timings: Arc<Mutex<Timings>>,
    as_json: bool,
    stream: Stream,
    output: Output,
}

impl Drop for TimingsReport {
    fn drop(&mut self) {
        let mut timings = self.timings.lock().unwrap_or_else(PoisonError::into_inner);
        timings.finish(Instant::now());
        if self.as_json {
            for object in timings.json(&timestamp()) {
                self.output.line(self.stream, &object.to_string());
            }
        } else {
            self.output.line(self.stream, timings.table().render().trim_end());
        }
    }
}

impl ProgressDisplay {
    /// Shows events in the given mode. Live progress needs stderr. If `output` is quiet, `auto`
    /// means quiet.
    pub fn start(mode: ProgressMode, stream: Stream, output: &Output) -> Self {
        let mut display = match mode {
            ProgressMode::Auto if output.is_quiet() => ProgressDisplay::quiet(output),
            ProgressMode::Auto | ProgressMode::Live if stream == Stream::Stderr && output.is_terminal(stream) => {
                ProgressDisplay::live(output)
            }
            ProgressMode::Auto | ProgressMode::Live | ProgressMode::Plain => ProgressDisplay::plain(stream, output),
            ProgressMode::Json => ProgressDisplay::json(stream, output),
            ProgressMode::Quiet => ProgressDisplay::quiet(output),
        };
        display.events = display.events().with_dialogue(output.clone());
        display
    }

    /// Writes events as JSON lines to the given stream.
    pub fn json(stream: Stream, output: &Output) -> Self {
        let output = output.clone();
        ProgressDisplay::of(move |event| {
            let line = json::object(&event, &timestamp()).to_string();
            output.line(stream, &line);
        })
    }

    fn plain(stream: Stream, output: &Output) -> Self {
        let output = output.clone();
        let began = Instant::now();
        let plain = Mutex::new(Plain::default());
        ProgressDisplay::of(move |event| {
            // Hold the lock while writing, so that the lines stay in the order of their events.
            let mut plain = plain.lock().unwrap_or_else(PoisonError::into_inner);
            if let Event::Image {
                progress: ImageProgress::Output { line },
                ..
            } = &event
            {
                output.data(line);
            } else if let Some(text) = plain.text(&event, began.elapsed()) {
                output.line(stream, &text);
            }
        })
    }

    fn quiet(output: &Output) -> Self {
        let output = output.clone();
        // Failures are reported once, by the error at the end of the command.
        ProgressDisplay::of(move |event| {
            if let Event::Warning { message, hint } = &event {
                output.warning(message, hint.as_deref());
            }
        })
    }

    fn live(output: &Output) -> Self {
        let live = Live::start(output);
        ProgressDisplay {
            events: Events::new(live.reader()),
            live: Some(live),
            timings: None,
        }
    }

    fn of(reader: impl Fn(Event) + Send + Sync + 'static) -> Self {
        ProgressDisplay {
            events: Events::new(reader),
            live: None,
            timings: None,
        }
    }

    /// Makes the display end with the times of all phases and steps.
    pub fn with_timings(mut self, mode: ProgressMode, stream: Stream, output: &Output) -> Self {
        let timings = Arc::new(Mutex::new(Timings::new(Instant::now())));
        let (of_hosts, of_steps, shown) = (Arc::clone(&timings), Arc::clone(&timings), self.events);
        let events = Events::new(move |event| {
            (of_hosts.lock().unwrap_or_else(PoisonError::into_inner)).note(&event, Instant::now());
            shown.emit(event);
        });
        self.events = events
            .with_dialogue(output.clone())
            .with_timing_reader(move |timing| of_steps.lock().unwrap_or_else(PoisonError::into_inner).add(timing));
        self.timings = Some(TimingsReport {
            timings,
            as_json: mode == ProgressMode::Json,
            stream,
            output: output.clone(),
        });
        self
    }

    /// Returns the receiver for the events of `deploy`.
    pub fn events(&self) -> Events {
        self.events.clone()
    }

    /// Ends the display. Dropping the value has the same effect.
    pub fn finish(mut self) {
        drop(self.live.take());
    }
}

/// Returns the current time in UTC with milliseconds.
fn timestamp() -> String {
    format!("{:.3}", jiff::Timestamp::now())
}

#[cfg(test)]
mod tests {
    use super::super::output::tests::{captured, plain, terminal};
    use super::super::samples::{every_event, service};
    use super::*;
    use hoist_deploy::event::ServiceProgress;

    fn stderr_of(mode: ProgressMode, on_terminal: bool, quiet: bool) -> String {
        let capabilities = if on_terminal { terminal(80, 24) } else { plain() };
        let (output, _, err) = captured(capabilities, quiet);
        let progress = ProgressDisplay::start(mode, Stream::Stderr, &output);
        progress.events().emit(service("web", ServiceProgress::Creating));
        progress.events().emit(service("web", ServiceProgress::Completed));
        progress.finish();
        err.text()
    }

    #[test]
    fn auto_mode_is_live_only_on_a_terminal() {
        assert!(stderr_of(ProgressMode::Auto, true, false).starts_with("services 1/1\n"));
        let plain = " service web       creating\n service web       completed\n";
        assert_eq!(stderr_of(ProgressMode::Auto, false, false), plain);
        assert_eq!(stderr_of(ProgressMode::Plain, true, false), plain);
        assert_eq!(stderr_of(ProgressMode::Live, false, false), plain);
        assert_eq!(stderr_of(ProgressMode::Auto, true, true), "");
    }

    #[test]
    fn json_progress_is_written_to_the_chosen_stream() {
        let (output, out, err) = captured(plain(), false);
        let events = ProgressDisplay::json(Stream::Stdout, &output).events();
        for event in every_event() {
            events.emit(event);
        }
        assert_eq!(err.text(), "");
        let objects: Vec<serde_json::Value> = out
            .text()
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        assert_eq!(objects.len(), every_event().len());
        let time = objects[0]["time"].as_str().unwrap();
        assert!(time.parse::<jiff::Timestamp>().is_ok() && time.len() == 24, "{time}");
    }

    #[test]
    fn quiet_mode_prints_only_warnings() {
        let (output, _, err) = captured(plain(), false);
        let progress = ProgressDisplay::start(ProgressMode::Quiet, Stream::Stderr, &output);
        for event in every_event() {
            progress.events().emit(event);
        }
        insta::assert_snapshot!(err.text(), @"
        warning: host `lab-1` has no IPVS
          hint: load the module `ip_vs`
        ");
    }
}
