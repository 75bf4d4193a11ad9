//! Renders a project's revisions as a table or JSON, and the differences between two revisions.

use serde_json::json;

use super::tables::{self, Table};
use super::{style, text};
use hoist_deploy::commands::history::{History, RevisionComparison};
use hoist_engine::traffic::{Counts, percent};
use hoist_plan::operations::revision::{DiffSection, FailedChange, Obsolete, Revision};

/// Renders `hoist history`, newest first. Failed changes have no number, because a rollback cannot
/// restore them.
pub fn table(history: &History) -> String {
    let mut table = Table::new([
        "REVISION", "WHEN", "WHO", "COMMAND", "COMMIT", "CHANGED", "5XX", "RESULT",
    ])
    .dropping(&["CHANGED"]);
    for entry in entries(history) {
        match entry {
            HistoryEntry::Applied(revision) => table.row([
                revision.number.to_string(),
                revision.at.clone(),
                format!("{}@{}", revision.user, revision.machine),
                revision.command.clone(),
                revision.commit.as_ref().map_or_else(String::new, |commit| {
                    let subject = text::cut(&text::one_line(&commit.subject), LONGEST_SUBJECT);
                    format!("{} {subject}", commit.short())
                }),
                revision.changed.join(", "),
                history
                    .traffic
                    .get(&revision.number)
                    .map_or("-".to_owned(), |own| percent(own.error_share())),
                APPLIED.to_owned(),
            ]),
            HistoryEntry::Failed(change) => table.row([
                "-".to_owned(),
                change.at.clone(),
                format!("{}@{}", change.user, change.machine),
                change.command.clone(),
                String::new(),
                String::new(),
                String::new(),
                format!(
                    "{}: {}",
                    change.result.as_str(),
                    text::cut(&text::one_line(&change.reason), LONGEST_REASON)
                ),
            ]),
        }
    }
    let has_commits = history.revisions.iter().any(|revision| revision.commit.is_some());
    table
        .optional("5XX", !history.traffic.is_empty())
        .optional("COMMIT", has_commits)
        .render()
}

/// Renders `hoist history --format json`: an array of objects, newest first.
pub fn json(history: &History) -> String {
    tables::array(entries(history).into_iter().map(|entry| match entry {
        HistoryEntry::Applied(revision) => json!({
            "revision": revision.number,
            "at": revision.at,
            "user": revision.user,
            "machine": revision.machine,
            "command": revision.command,
            "result": APPLIED,
            "commit": revision.commit,
            "directory": revision.directory,
            "files": revision.files,
            "changed": revision.changed,
            "services": revision.applied.services,
            "requests": history.traffic.get(&revision.number).map(Counts::requests),
            "status_5xx": history.traffic.get(&revision.number).map(Counts::failed),
        }),
        HistoryEntry::Failed(change) => json!({
            "revision": null,
            "at": change.at,
            "user": change.user,
            "machine": change.machine,
            "command": change.command,
            "result": change.result.as_str(),
            "reason": change.reason,
        }),
    }))
}

/// Renders `hoist history prune`: one line for each revision, config and secret.
pub fn pruned(obsolete: &Obsolete, dry_run: bool) -> String {
    let verb = if dry_run { "would remove" } else { "removed" };
    let revisions = obsolete.revisions.iter();
    let mut lines: String = revisions.map(|number| format!("{verb} revision {number}\n")).collect();
    for (kind, objects) in [("config", &obsolete.configs), ("secret", &obsolete.secrets)] {
        lines.extend(
            objects
                .iter()
                .map(|object| format!("{verb} {kind} `{}`\n", object.name)),
        );
    }
    match lines.is_empty() {
        true => "no revision, config or secret to remove\n".to_owned(),
        false => lines,
    }
}

/// The result of a change that created a revision.
const APPLIED: &str = "applied";
/// Maximum length of a reason in the table. The JSON output has the full reason.
const LONGEST_REASON: usize = 100;
const LONGEST_SUBJECT: usize = 30;

enum HistoryEntry<'a> {
    Applied(&'a Revision),
    Failed(&'a FailedChange),
}

/// Returns all changes, newest first.
fn entries(history: &History) -> Vec<HistoryEntry<'_>> {
    let applied = history
        .revisions
        .iter()
        .map(|revision| (&revision.at, HistoryEntry::Applied(revision)));
    let failed = history
        .failed
        .iter()
        .map(|change| (&change.at, HistoryEntry::Failed(change)));
    let mut all: Vec<_> = applied.chain(failed).collect();
    all.sort_by_key(|(at, _)| *at);
    all.into_iter().rev().map(|(_, entry)| entry).collect()
}

/// Renders `hoist diff`: a heading for each side, then the attributes of each changed service,
/// network and so on. `-` marks values of the older side, `+` those of the newer one.
pub fn difference(comparison: &RevisionComparison) -> String {
    let RevisionComparison { old, new, sections } = comparison;
    let newer = new.as_ref().map_or_else(|| "the current file".to_owned(), heading);
    if sections.is_empty() {
        return format!("no differences between {} and {newer}\n", heading(old));
    }
    let mut rendered = format!("--- {}\n+++ {newer}\n", heading(old));
    for section in sections {
        rendered.push_str(&format!("\n{}\n", style::paint(style::BOLD, &title(section))));
        for change in &section.changes {
            let (sign, tone) = if change.added {
                ('+', style::GOOD)
            } else {
                ('-', style::BAD)
            };
            let value = text::one_line(&change.value);
            let line = match change.attribute.as_str() {
                "" => format!("{sign} {value}"),
                attribute => format!("{sign} {attribute}: {value}"),
            };
            rendered.push_str(&format!("{}\n", style::paint(tone, &line)));
        }
    }
    rendered
}

fn heading(revision: &Revision) -> String {
    let Revision {
        number,
        at,
        user,
        machine,
        command,
        ..
    } = revision;
    format!("revision {number}, {at}, {user}@{machine}, hoist {command}")
}

/// Returns the title of a section: `service web`, `network back` or `project shop`.
fn title(section: &DiffSection) -> String {
    let kind = match section.kind.as_str() {
        "" => "project",
        kind => kind.trim_suffix('s'),
    };
    format!("{kind} {}", section.name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_plan::operations::revision::{Applied, FailedResult, ValueChange};

    fn revision(number: u64, command: &str, changed: &[&str]) -> Revision {
        Revision {
            commit: None,
            number,
            at: format!("2026-05-04T10:11:{number:02}Z"),
            user: "ann".to_owned(),
            machine: "laptop".to_owned(),
            command: command.to_owned(),
            files: vec!["compose.yaml".to_owned()],
            directory: "/shop".to_owned(),
            changed: changed.iter().map(|name| (*name).to_owned()).collect(),
            promoted: [].into(),
            decrypted: [].into(),
            supplied: Default::default(),
            applied: Applied::default(),
        }
    }

    fn change(attribute: &str, value: &str, added: bool) -> ValueChange {
        ValueChange {
            attribute: attribute.to_owned(),
            value: value.to_owned(),
            added,
        }
    }

    #[test]
    fn history_lists_newest_revision_first() {
        let failed = FailedChange {
            goes_back: None,
            at: "2026-05-04T10:11:02Z".to_owned(),
            user: "bob".to_owned(),
            machine: "desk".to_owned(),
            command: "up --upgrade web".to_owned(),
            result: FailedResult::Failed,
            reason: "service `web` is not healthy: its healthcheck fails".to_owned(),
        };
        let history = History {
            revisions: vec![revision(1, "up", &["db", "web"]), revision(3, "scale web=3", &["web"])],
            failed: vec![failed],
            ..History::default()
        };
        insta::assert_snapshot!(table(&history), @r"
        REVISION   WHEN                   WHO          COMMAND            CHANGED   RESULT
        3          2026-05-04T10:11:03Z   ann@laptop   scale web=3        web       applied
        -          2026-05-04T10:11:02Z   bob@desk     up --upgrade web             failed: service `web` is not healthy: its healthcheck fails
        1          2026-05-04T10:11:01Z   ann@laptop   up                 db, web   applied
        ");
        let rows: serde_json::Value = serde_json::from_str(&json(&history)).unwrap();
        assert_eq!(rows[2]["changed"], json!(["db", "web"]));
        assert_eq!(rows[0]["revision"], 3);
        assert_eq!(
            (&rows[1]["revision"], &rows[1]["result"]),
            (&json!(null), &json!("failed"))
        );
    }

    #[test]
    fn comparison_lists_old_and_new_values_by_section() {
        let sections = vec![
            DiffSection {
                kind: "services".to_owned(),
                name: "web".to_owned(),
                changes: vec![
                    change("environment.MOOD", "calm", false),
                    change("environment.MOOD", "merry", true),
                ],
            },
            DiffSection {
                kind: "networks".to_owned(),
                name: "back".to_owned(),
                changes: vec![change("", "null", true)],
            },
        ];
        let mut comparison = RevisionComparison {
            old: revision(1, "up", &[]),
            new: None,
            sections,
        };
        let shown = anstream::adapter::strip_str(&difference(&comparison)).to_string();
        insta::assert_snapshot!(shown, @r"
        --- revision 1, 2026-05-04T10:11:01Z, ann@laptop, hoist up
        +++ the current file

        service web
        - environment.MOOD: calm
        + environment.MOOD: merry

        network back
        + null
        ");
        comparison.sections.clear();
        assert!(difference(&comparison).starts_with("no differences"));
    }
}
