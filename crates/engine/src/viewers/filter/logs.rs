//! Passes logs on. That of a router has lines of all projects.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, future};
use serde_json::{Value, json};

use super::Filter;
use crate::api::logs::{LogLine, LogOptions};
use crate::error::cause_chain;
use crate::state::{acme, labels};
use crate::viewers::HIDDEN;
use crate::viewers::call::Lines;
use crate::viewers::fields::text;

/// The viewer's entries of [`labels::ROUTE_OWNERS`]. `None`: the viewer sees all projects.
pub(super) struct Routes(Option<BTreeSet<String>>);

impl Routes {
    fn has(&self, place: usize, wanted: &str) -> bool {
        (self.0.as_ref()).is_none_or(|all| all.iter().any(|own| own.split('/').nth(place) == Some(wanted)))
    }

    pub(super) fn has_service(&self, name: &str) -> bool {
        self.has(2, name)
    }

    /// Adds the labels by which commands know a router. One that does not name the owners counts nothing for a project.
    pub(super) fn describe(&self, whole: &Value, own: &mut Value) {
        own[labels::SERVED_ROUTES] = json!(HIDDEN);
        own[labels::ROUTE_OWNERS] = json!(Vec::from_iter(self.0.iter().flatten().cloned()).join(" "));
        if whole.get(labels::TRAFFIC).is_some() && (self.0.is_none() || whole.get(labels::ROUTE_OWNERS).is_some()) {
            own[labels::TRAFFIC] = json!("true");
        }
    }

    /// Leaves the samples with the viewer's counts and the host's usage, and the requests for its services.
    fn reduce(&self, mut line: LogLine) -> Option<LogLine> {
        if self.0.is_none() {
            return Some(line);
        }
        if crate::traffic::samples::Sample::of(&line).is_some() {
            let is_own = |word: &&str| {
                word.split_once(':')
                    .is_none_or(|(key, _)| key == "host" || self.has(0, key))
            };
            line.text = Vec::from_iter(line.text.split(' ').filter(is_own)).join(" ");
            return Some(line);
        }
        let service = crate::routers::Request::of(&line)?.service;
        self.has_service(service).then_some(line)
    }
}

/// Hoist's helpers, and restic when an operator runs it, may print files.
pub(super) fn is_readable(container: &Value) -> bool {
    let own = &container["Labels"];
    own.get(labels::TASK).is_some()
        || own[labels::SERVICE]
            .as_str()
            .is_some_and(|name| name != crate::jobs::BACKUP)
}

fn frame(stream: u8, text: &str) -> Bytes {
    let length = u32::try_from(text.len()).unwrap_or(u32::MAX).to_be_bytes();
    [&[stream, 0, 0, 0], &length[..], text.as_bytes()].concat().into()
}

impl Filter {
    /// Returns `None` unless these are the labels of a router.
    pub(super) fn routes_in(&self, all: &Value) -> Option<Routes> {
        let own = |project: &String| {
            let entries = text(&all[labels::ROUTE_OWNERS]).split(' ');
            let own = entries.filter(|own| own.split('/').nth(1) == Some(project));
            own.map(str::to_owned).collect()
        };
        (all[labels::TASK_SERVICE_NAME] == acme::ROUTERS).then(|| Routes(self.project.as_ref().map(own)))
    }

    pub(super) fn routes_of(&self, container: &Value) -> Option<Routes> {
        self.routes_in(&container["Labels"])
    }

    pub(super) fn log(&self, id: &str, container: &Value, lines: &Lines) -> BoxStream<'static, Bytes> {
        let options = LogOptions {
            follow: lines.follow,
            timestamps: lines.timestamps,
            tail: lines.tail,
            since: lines.since,
            until: lines.until,
        };
        let routes = self.routes_of(container).unwrap_or(Routes(None));
        let framed = self.engine.logs_of(id, &options).filter_map(move |line| {
            future::ready(match line {
                Ok(line) => routes.reduce(line).map(|own| {
                    let time = String::from_iter(own.timestamp.map(|time| format!("{time:.9} ")));
                    frame(1 + u8::from(own.stderr), &format!("{time}{}\n", own.text))
                }),
                // Swarm has removed the container since the list.
                Err(error) if error.is_not_found() || error.is_conflict() => None,
                Err(error) => Some(frame(3, &format!("{}\n", cause_chain(&error)))),
            })
        });
        framed.boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_other_projects_stay_behind() {
        let routes = Routes(Some(["k1/shop/shop_web".to_owned()].into()));
        for (stderr, text, expected) in [
            (true, "traffic-1 7 k1:3 k2:4 host:1,2", "traffic-1 7 k1:3 host:1,2"),
            (
                false,
                "10.0.0.1 GET 200 shop_web.0 10.1.0.2",
                "10.0.0.1 GET 200 shop_web.0 10.1.0.2",
            ),
            (false, "10.0.0.1 GET \"/ shop_web.0 x\" 200 shop_x_web.0 10.1.0.2", ""),
            (false, "Server blog_web.0/replica1 is UP shop_web.0 x", ""),
        ] {
            let line = LogLine {
                service: None,
                source: String::new(),
                host: String::new(),
                stderr,
                timestamp: None,
                text: text.to_owned(),
            };
            assert_eq!(routes.reduce(line).map(|own| own.text).unwrap_or_default(), expected);
        }
    }
}
