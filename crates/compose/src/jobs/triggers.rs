//! Reads the `triggers` of a job.
//!
//! `schedule` is a list, as in Docker Compose. It can also be a string, which has `x-timezone` and
//! `x-catch-up` next to it, and other defaults.

use crate::findings::Findings;
use crate::model::{Concurrency, Job};
use crate::schedule::{self, Schedule};
use crate::tree::Node;
use crate::typed::read::{duration, flag, optional_flag, text};

/// The keys next to a string, each with the key of a list's entry that has its purpose.
const KEYS_OF_A_STRING: [(&str, &str); 2] = [("x-timezone", "timezone"), ("x-catch-up", "missed_fires")];

pub(super) fn read(node: &Node, findings: &mut Findings) -> Job {
    let entries = node.get("schedule").and_then(Node::as_list);
    let job = Job {
        timeout: duration(node, "x-timeout").filter(|own| !own.is_zero()),
        is_only_scheduled: optional_flag(node, "manual") == Some(false),
        ..match entries {
            Some([entry, ..]) => of_entry(entry, findings),
            _ => of_string(node, findings),
        }
    };
    if let Some([first, others @ ..]) = entries {
        // An override file may repeat the entry in its short form.
        if let Some(other) = others.iter().find(|other| other.to_json() != first.to_json()) {
            let message = "a second entry of `schedule` is not supported, as in docker compose: \
                use a second job, or `schedule: !override` to replace that of another file";
            findings.refuse(message, &other.place);
        }
    }
    for (key, entry) in node.as_map().into_iter().flatten() {
        let replacement = KEYS_OF_A_STRING.iter().find(|(own, _)| own == key);
        match (key.as_str(), replacement) {
            ("manual", _) if flag(node, key) && job.schedule.is_some() => {
                let message = "`manual: true` is not supported with `schedule`, as in docker compose: \
                    remove it; `hoist run` also starts a scheduled job";
                findings.refuse(message, &entry.key);
            }
            ("manual", _) if job.is_only_scheduled && job.schedule.is_none() => {
                findings.warning(
                    "the job never runs: it has `manual: false` and no `schedule`",
                    &entry.key,
                );
            }
            ("manual" | "schedule", _) => {}
            _ if node.get("schedule").is_none() || entries.is_some_and(<[_]>::is_empty) => {
                findings.warning(format!("`{key}` has no effect without `schedule`"), &entry.key);
            }
            (_, Some((_, replacement))) if entries.is_some() => {
                let hint = format!("remove it, and set `{replacement}` in the entry of `schedule`");
                findings.error_hint(format!("`{key}` does not apply to a list"), &entry.key, hint);
            }
            _ => {}
        }
    }
    job
}

fn of_entry(entry: &Node, findings: &mut Findings) -> Job {
    let job = Job {
        schedule: text(entry, "cron"),
        timezone: text(entry, "timezone")
            .filter(|own| !own.is_empty())
            .unwrap_or_else(|| "UTC".to_owned()),
        catch_up: text(entry, "missed_fires").as_deref() != Some("skip"),
        concurrency: Some(match text(entry, "concurrency").as_deref() {
            Some("queue") => Concurrency::Queue,
            _ => Concurrency::Forbid,
        }),
        ..Job::default()
    };
    check_times(&job, entry, ["cron", "timezone"], findings);
    job
}

fn of_string(node: &Node, findings: &mut Findings) -> Job {
    let job = Job {
        // An unset variable turns the schedule off.
        schedule: text(node, "schedule").filter(|own| !own.is_empty()),
        timezone: text(node, "x-timezone").unwrap_or_else(|| "UTC".to_owned()),
        catch_up: flag(node, "x-catch-up"),
        ..Job::default()
    };
    check_times(&job, node, ["schedule", "x-timezone"], findings);
    job
}

/// `expression` and `zone` are the keys of `node` that the job has them from.
fn check_times(job: &Job, node: &Node, [expression, zone]: [&str; 2], findings: &mut Findings) {
    let place = |key| &node.get(key).unwrap_or(node).place;
    if !schedule::is_zone(&job.timezone) {
        let hint = "write a name such as `Europe/Berlin` or `UTC`";
        findings.error_hint(format!("`{}` is no time zone", job.timezone), place(zone), hint);
    }
    if let Some(Err(reason)) = job.schedule.as_ref().map(|own| Schedule::parse(own, "UTC")) {
        let hint = "write minute, hour, day, month and weekday, such as `0 3 * * *`";
        findings.error_hint(
            format!("`{expression}` is no cron expression: {reason}"),
            place(expression),
            hint,
        );
    }
}
