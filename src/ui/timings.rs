//! Collects the times of phases and steps for `up --timings`, and renders them.
//!
//! The steps of a host are the states of its progress: each lasts until the next one.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::tables::Table;
use super::words::{self, Tone};
use hoist_deploy::event::{Event, Timing, TimingLevel};

/// The number of columns that stand for the whole command.
const TIMELINE: usize = 30;

/// The measurements of one command.
#[derive(Debug)]
pub struct Timings {
    began: Instant,
    measured: Vec<Timing>,
    /// The current step of each host and its start, by host name.
    hosts: BTreeMap<String, (String, Instant)>,
}

impl Timings {
    /// Creates an empty collection for a command that started at `began`.
    pub fn new(began: Instant) -> Self {
        Timings {
            began,
            measured: Vec::new(),
            hosts: BTreeMap::new(),
        }
    }

    pub fn add(&mut self, timing: Timing) {
        self.measured.push(timing);
    }

    /// Ends the step of a host if the event reports another state of it.
    pub fn note(&mut self, event: &Event, now: Instant) {
        let Event::Host { host, .. } = event else { return };
        let Some(line) = words::line(event) else { return };
        let name = format!("host `{}`: {}", line.name, line.state);
        if self.hosts.get(host).is_some_and(|(current, _)| *current == name) {
            return;
        }
        if let Some(step) = self.hosts.remove(host) {
            self.end_step(step, now);
        }
        if matches!(line.tone, Tone::Active | Tone::Waiting) {
            self.hosts.insert(host.clone(), (name, now));
        }
    }

    fn end_step(&mut self, (name, started): (String, Instant), now: Instant) {
        self.add(Timing {
            level: TimingLevel::Step,
            name,
            started,
            took: now - started,
        });
    }

    /// Ends the steps that an interruption has left open, and sorts all by their start.
    pub fn finish(&mut self, now: Instant) {
        for step in std::mem::take(&mut self.hosts).into_values() {
            self.end_step(step, now);
        }
        self.measured.sort_by_key(|timing| (timing.started, timing.level));
    }

    /// Returns a table with a timeline, in which waits show as gaps and as long bars.
    pub fn table(&self) -> Table {
        let end = |timing: &Timing| timing.started - self.began + timing.took;
        let total = self.measured.iter().map(end).max().unwrap_or_default();
        let column = |time: Duration| (time.as_micros() * TIMELINE as u128 / (total.as_micros() + 1)) as usize;
        let mut table = Table::new(["START", "DURATION", "TIMELINE", "PHASE OR STEP"]);
        for timing in &self.measured {
            let start = timing.started - self.began;
            let (mark, indent) = match timing.level {
                TimingLevel::Phase => ("#", ""),
                TimingLevel::Step => ("-", "  "),
            };
            let bar = " ".repeat(column(start)) + &mark.repeat(column(end(timing)) - column(start) + 1);
            table.row([
                format!("{:7.3} s", start.as_secs_f64()),
                format!("{:7.3} s", timing.took.as_secs_f64()),
                format!("|{bar:TIMELINE$}|"),
                format!("{indent}{}", timing.name),
            ]);
        }
        table
    }

    /// Returns one object of the JSON progress for each measurement. `time` is in RFC 3339.
    pub fn json(&self, time: &str) -> Vec<Value> {
        let seconds = |duration: Duration| (duration.as_secs_f64() * 1000.0).round() / 1000.0;
        let object = |timing: &Timing| {
            let level = match timing.level {
                TimingLevel::Phase => "phase",
                TimingLevel::Step => "step",
            };
            let start = seconds(timing.started - self.began);
            json!({
                "time": time, "kind": "timing", "name": timing.name, "level": level,
                "start": start, "seconds": seconds(timing.took),
            })
        };
        self.measured.iter().map(object).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::BootstrapProgress;
    use hoist_deploy::event::HostProgress;

    fn timings() -> Timings {
        let began = Instant::now();
        let at = |milliseconds| began + Duration::from_millis(milliseconds);
        let mut timings = Timings::new(began);
        let waiting = |reason: &str| BootstrapProgress::WaitingForSsh {
            reason: Some(reason.to_owned()),
        };
        for (time, host, progress) in [
            (0, "lab-1", waiting("no route")),
            (400, "lab-1", waiting("refused")),
            (1000, "lab-1", BootstrapProgress::Joining),
            (1500, "lab-1", BootstrapProgress::Joined),
            (2500, "lab-2", BootstrapProgress::Joining),
        ] {
            let (host, progress) = (host.to_owned(), HostProgress::Bootstrap(progress));
            timings.note(&Event::Host { host, progress }, at(time));
        }
        timings.add(Timing {
            level: TimingLevel::Phase,
            name: "prepare hosts".to_owned(),
            started: began,
            took: Duration::from_secs(3),
        });
        timings.finish(at(3000));
        timings
    }

    #[test]
    fn table_shows_start_and_duration_in_order() {
        insta::assert_snapshot!(anstream::adapter::strip_str(&timings().table().render()), @"
        START       DURATION    TIMELINE                           PHASE OR STEP
          0.000 s     3.000 s   |##############################|   prepare hosts
          0.000 s     1.000 s   |----------                    |     host `lab-1`: waiting for SSH
          1.000 s     0.500 s   |         ------               |     host `lab-1`: joining the cluster
          2.500 s     0.500 s   |                        ------|     host `lab-2`: joining the cluster
        ");
    }

    #[test]
    fn json_matches_the_schema_of_progress() {
        let mut schema: Value =
            serde_json::from_str(include_str!("../../docs/reference/schemas/progress.json")).unwrap();
        schema["additionalProperties"] = false.into();
        let objects = timings().json("T");
        assert!(objects.iter().all(|object| jsonschema::is_valid(&schema, object)));
        assert_eq!(
            (&objects[2]["start"], &objects[2]["seconds"]),
            (&json!(1.0), &json!(0.5))
        );
    }
}
