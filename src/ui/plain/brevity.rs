//! Keeps plain progress short: the details of work appear only if that work is slow or fails.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use crate::ui::words::StatusLine;
use hoist_deploy::event::{Event, HostProgress, ImageProgress, ServiceProgress};

const SLOW_TRANSFER: Duration = Duration::from_secs(3);
const SLOW_UPDATE: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub(super) struct Brevity {
    /// The lines that running builds hold back, by image. `None`: the build is slow.
    builds: HashMap<String, Option<Vec<StatusLine>>>,
    /// The starts of transfers, by image and host.
    transfers: HashMap<(String, String), Duration>,
    pulls: HashSet<(String, String)>,
    /// The starts of updates, by service.
    updates: HashMap<String, Duration>,
}

impl Brevity {
    /// Returns the lines to print for an event, of which `line` is the state. The first build and the first transfer
    /// show their start, so that a log says what the command is doing.
    pub fn due(&mut self, event: &Event, line: StatusLine, now: Duration) -> Vec<StatusLine> {
        let is_due = match event {
            Event::Host { progress, .. } => *progress != HostProgress::UpToDate,
            Event::Image { image, progress } => match progress {
                ImageProgress::Sending { host, .. } => {
                    let is_first = self.transfers.is_empty();
                    let started = self.transfers.entry((image.clone(), host.clone())).or_insert(now);
                    is_first || now - *started >= SLOW_TRANSFER
                }
                ImageProgress::Pulling { host, .. } => {
                    self.pulls.insert((image.clone(), host.clone()));
                    true
                }
                ImageProgress::Provided { host } => {
                    let key = (image.clone(), host.clone());
                    let is_slow = self
                        .transfers
                        .get(&key)
                        .is_some_and(|started| now - *started >= SLOW_TRANSFER);
                    is_slow || self.pulls.contains(&key)
                }
                _ => return self.of_build(image, progress, line),
            },
            Event::Service { service, progress } => match progress {
                ServiceProgress::Updating => {
                    self.updates.entry(service.clone()).or_insert(now);
                    true
                }
                ServiceProgress::Converging { .. } if line.detail.is_none() => self
                    .updates
                    .get(service)
                    .is_none_or(|started| now - *started >= SLOW_UPDATE),
                _ => true,
            },
            _ => true,
        };
        if is_due { vec![line] } else { Vec::new() }
    }

    pub fn end_build(&mut self, image: &str) {
        self.builds.remove(image);
    }

    fn of_build(&mut self, image: &str, progress: &ImageProgress, line: StatusLine) -> Vec<StatusLine> {
        let is_mark = matches!(progress, ImageProgress::Building { line } if line.is_empty());
        let is_first = self.builds.is_empty();
        match (progress, self.builds.get_mut(image)) {
            (_, None) if is_mark => {
                let (due, held) = if is_first {
                    (vec![line], Vec::new())
                } else {
                    (Vec::new(), vec![line])
                };
                self.builds.insert(image.to_owned(), Some(held));
                due
            }
            (_, Some(held)) if is_mark => held.take().unwrap_or_default(),
            (ImageProgress::Building { .. }, Some(Some(held))) => {
                held.push(line);
                Vec::new()
            }
            (ImageProgress::Failed { .. }, Some(_)) => {
                let held = self.builds.remove(image).flatten().unwrap_or_default();
                held.into_iter().chain([line]).collect()
            }
            _ => vec![line],
        }
    }
}
