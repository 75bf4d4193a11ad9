//! Renders plain progress for logs and pipes: one line for each change of a state. The logs of a
//! failed replica are not included, because the error at the end of the command contains them.

mod brevity;

use std::collections::HashMap;
use std::time::Duration;

use self::brevity::Brevity;
use super::words::{self, Section, StatusLine, Tone};
use super::{measure, style, text};
use hoist_deploy::event::{Event, ImageProgress};

/// Longer names exceed the column.
const WIDEST_PREFIX: usize = 40;
const NARROWEST_PREFIX: usize = 16;

/// The last text of each object.
#[derive(Debug, Default)]
pub struct Plain {
    printed: HashMap<(&'static str, String, Option<String>), PrintedState>,
    prefix: usize,
    brevity: Brevity,
}

#[derive(Debug)]
struct PrintedState {
    phrase: String,
    /// Start of the work. Waiting does not count.
    since: Duration,
    waits: bool,
}

impl Plain {
    /// Returns the text for an event; `None` if nothing changed. `now` is the time since the start
    /// of the command.
    pub fn text(&mut self, event: &Event, now: Duration) -> Option<String> {
        if let Event::Image {
            image,
            progress: ImageProgress::Built,
        } = event
        {
            self.brevity.end_build(image);
            self.printed.remove(&("image", image.clone(), None));
            // Scripts for Docker Compose search for the end of this line.
            return Some(format!(" Image {image}  {}", style::paint(Tone::Good.style(), "Built")));
        }
        let Some(line) = words::line(event) else {
            return words::remark(event);
        };
        let due = self.brevity.due(event, line, now);
        let lines: Vec<String> = due.iter().filter_map(|line| self.change(line, now)).collect();
        (!lines.is_empty()).then(|| lines.join("\n"))
    }

    fn change(&mut self, line: &StatusLine, now: Duration) -> Option<String> {
        let key = (line.kind, line.name.clone(), line.on.clone());
        let phrase = line.phrase();
        let waits = line.tone == Tone::Waiting;
        let since = match self.printed.get(&key) {
            Some(printed) if printed.phrase == phrase => return None,
            Some(printed) if !printed.waits => printed.since,
            _ => now,
        };
        let printed = PrintedState {
            phrase: phrase.clone(),
            since,
            waits,
        };
        self.printed.insert(key, printed);
        Some(self.written(line, &phrase, now.saturating_sub(since)))
    }

    fn written(&mut self, line: &StatusLine, phrase: &str, took: Duration) -> String {
        let prefix = format!("{} {}", line.kind, line.name);
        // Scripts for Docker Compose search for exactly these lines.
        if line.section == Section::Containers {
            return format!(" {prefix}  {}", style::paint(line.tone.style(), phrase));
        }
        if line.section == Section::Resources && ["network", "volume"].contains(&line.kind) && line.detail.is_none() {
            let state = style::paint(line.tone.style(), &capitalised(phrase));
            return format!(" {}  {state}", capitalised(&prefix));
        }
        let wanted = text::width(&prefix).clamp(NARROWEST_PREFIX, WIDEST_PREFIX);
        self.prefix = self.prefix.max(wanted);
        let mut written = format!(
            " {}  {}",
            text::pad(&prefix, self.prefix),
            style::paint(line.tone.style(), phrase)
        );
        if line.tone == Tone::Good && took >= Duration::from_millis(50) {
            written.push_str(&style::paint(style::DIM, &format!("  {}", measure::duration(took))));
        }
        written
    }
}

fn capitalised(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).collect()
}

#[cfg(test)]
mod tests {
    use super::super::samples::{self, converging, host, image, service};
    use super::*;
    use hoist_deploy::event::{HostProgress, ImageProgress, ServiceProgress};

    fn printed(events: impl IntoIterator<Item = (u64, Event)>) -> String {
        let mut plain = Plain::default();
        let texts = events
            .into_iter()
            .filter_map(|(at, event)| plain.text(&event, Duration::from_millis(at)));
        let text = texts.collect::<Vec<_>>().join("\n");
        anstream::adapter::strip_str(&text).to_string()
    }

    #[test]
    fn each_event_is_printed_as_a_line() {
        insta::assert_snapshot!(printed(samples::every_event().into_iter().map(|event| (0, event))), @"
         host lab-1        preparing (host image)
         host lab-1        creating
         host lab-1        booting
         host lab-1        waiting for SSH
         host lab-1        waiting for SSH (connection refused)
         host lab-1        waiting for cloud-init
         host lab-1        reading facts
         host lab-1        installing Docker
         host lab-1        installing Docker (attempt 2)
         host lab-1        writing files
         host lab-1        starting Docker
         host lab-1        reloading Docker settings
         host lab-1        waiting for other hosts (engine restart: its Docker settings change)
         host lab-1        verifying the Docker API
         host lab-1        starting a test container
         host lab-1        ready (Docker 20.10.24)
         host lab-1        ready (Docker 20.10.24, unchanged)
         host lab-1        joining the cluster
         host lab-1        reconnecting to the cluster
         host lab-1        in the cluster
         host lab-1        draining
         host lab-1        drained
         host lab-1        active
         host lab-1        labelled
         host lab-1        removing
         host lab-1        removed
         host lab-1        failed: no space left
         image shop-web    building (1/2 FROM debian)
         Image shop-web  Built
         image shop-web    pulling on lab-1
         image shop-web    sending to lab-1
         image shop-web    ready on lab-1
         image shop-web    failed: manifest unknown
         Network shop_default  Creating
         Network shop_default  Created
         Network shop_default  Removing
         Network shop_default  Removed
         network shop_default  failed: it is in use
         Volume shop_data  Created
         config shop_data      created
         secret shop_data      created
         service web           waiting for db, cache
         service web           running pre_start[0]
         service web           creating
         service web           updating
         service web           1 of 2 running (no suitable node)
         service web           healthy (2 replicas)
         service web           running
         service web           completed
         service web           up to date
         service web           failed: exited with code 1
         service web           skipped
         service web           removing
         service web           removed
        warning: host `lab-1` has no IPVS
          hint: load the module `ip_vs`
        note: `web` runs as containers: `privileged`
        step: blue 2, green 4
        web answers on 10.0.0.1:80, 10.0.0.2:80
        preview `preview-42` runs at https://preview-42.preview.example.org until 1970-01-01T00:00:00Z
        `up` of `shop`: 3 changes in 12.3 s
        `up` of `shop`: nothing to change (12.3 s)
        ");
    }

    #[test]
    fn unchanged_states_are_printed_once() {
        let pulling = |status: &str| {
            let (host, status) = ("lab-1".to_owned(), status.to_owned());
            image("nginx:1.27", ImageProgress::Pulling { host, status })
        };
        let web = |running, message| service("web", converging(running, 2, message));
        let events = [
            (0, pulling("10%")),
            (100, pulling("60%")),
            (200, web(0, None)),
            (300, web(0, None)),
            (400, web(1, Some("no suitable node"))),
            (500, web(1, Some("no suitable node"))),
        ];
        insta::assert_snapshot!(printed(events), @"
        image nginx:1.27  pulling on lab-1
        service web       0 of 2 running
        service web       1 of 2 running (no suitable node)
        ");
    }

    #[test]
    fn build_shows_its_steps_if_it_fails_or_is_slow() {
        let building = |name, line: &str| image(name, ImageProgress::Building { line: line.to_owned() });
        let names = ["quick", "slow", "broken"];
        let starts = names.map(|name| building(name, ""));
        let steps = names.map(|name| building(name, "#5 [1/2] RUN make"));
        let reason = "the build failed".to_owned();
        let ends = [
            image("quick", ImageProgress::Built),
            building("slow", ""),
            building("slow", "#6 [2/2] COPY . ."),
            image("broken", ImageProgress::Failed { reason }),
        ];
        insta::assert_snapshot!(printed(starts.into_iter().chain(steps).chain(ends).map(|event| (0, event))), @"
        image quick       building
        Image quick  Built
        image slow        building
        image slow        building (1/2 RUN make)
        image slow        building (2/2 COPY . .)
        image broken      building
        image broken      building (1/2 RUN make)
        image broken      failed: the build failed
        ");
    }

    #[test]
    fn final_state_includes_the_duration() {
        let events = [
            (
                1000,
                host("lab-1", HostProgress::Create(crate::hosts::CreateProgress::Creating)),
            ),
            (
                4200,
                host(
                    "lab-1",
                    HostProgress::Bootstrap(crate::bootstrap::BootstrapProgress::Joined),
                ),
            ),
        ];
        insta::assert_snapshot!(printed(events), @"
        host lab-1        creating
        host lab-1        in the cluster  3.2 s
        ");
    }

    #[test]
    fn name_column_grows_up_to_a_limit() {
        let named = |name: &str| (0, service(name, ServiceProgress::Creating));
        let long = "n".repeat(60);
        insta::assert_snapshot!(printed([named("a"), named("a-rather-long-name"), named(&long), named("b")]), @"
        service a         creating
        service a-rather-long-name  creating
        service nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn  creating
        service b                                 creating
        ");
    }
}
