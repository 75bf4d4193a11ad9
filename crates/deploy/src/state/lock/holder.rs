//! Describes the holder of a lock: user, machine, command and start time. Detects whether its
//! process has ended.

use std::collections::BTreeMap;
use std::fmt;

use hoist_engine::labels;

/// The holder of a lock: one run of Hoist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    pub user: String,
    /// The machine's host name.
    pub machine: String,
    /// The command with its options, such as `up --build`.
    pub command: String,
    /// Start time of the command by the clock of its machine. Only for display.
    pub since: String,
    process: ProcessIdentity,
}

/// Identifies a process, even if its id is reused later. Fields are empty if the machine does not
/// provide them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct ProcessIdentity {
    id: String,
    /// Start time of the process in clock ticks since boot (`/proc/PID/stat`, field 22).
    start: String,
    /// The machine's boot id, which is new after each boot.
    boot: String,
    /// The PID namespace. A container counts process ids separately from its host.
    namespace: String,
}

impl Holder {
    /// Returns the holder for this process.
    pub(super) fn this_process(user: &str, machine: &str, command: &str) -> Holder {
        let now = jiff::Timestamp::now();
        Holder {
            user: user.to_owned(),
            machine: machine.to_owned(),
            command: command.to_owned(),
            since: now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            process: ProcessIdentity::of_this(),
        }
    }

    /// Returns the same holder each time, for tests that compare messages.
    #[doc(hidden)]
    pub fn example() -> Holder {
        Holder {
            user: "ann".to_owned(),
            machine: "laptop".to_owned(),
            command: "up".to_owned(),
            since: "2026-05-04T10:11:12Z".to_owned(),
            process: ProcessIdentity {
                id: "4711".to_owned(),
                ..ProcessIdentity::default()
            },
        }
    }

    /// Returns the holder as labels.
    pub(super) fn labels(&self) -> BTreeMap<String, String> {
        let value_of = [
            (labels::LOCK_USER, &self.user),
            (labels::LOCK_MACHINE, &self.machine),
            (labels::LOCK_COMMAND, &self.command),
            (labels::LOCK_SINCE, &self.since),
            (labels::LOCK_PROCESS, &self.process.id),
            (labels::LOCK_PROCESS_START, &self.process.start),
            (labels::LOCK_BOOT, &self.process.boot),
            (labels::LOCK_NAMESPACE, &self.process.namespace),
        ];
        value_of
            .into_iter()
            .map(|(label, value)| (label.to_owned(), value.clone()))
            .collect()
    }

    /// Reads the holder from labels. Missing labels become empty fields.
    pub(super) fn of_labels(found: &BTreeMap<String, String>) -> Holder {
        let value_of = |label: &str| found.get(label).cloned().unwrap_or_default();
        Holder {
            user: value_of(labels::LOCK_USER),
            machine: value_of(labels::LOCK_MACHINE),
            command: value_of(labels::LOCK_COMMAND),
            since: value_of(labels::LOCK_SINCE),
            process: ProcessIdentity {
                id: value_of(labels::LOCK_PROCESS),
                start: value_of(labels::LOCK_PROCESS_START),
                boot: value_of(labels::LOCK_BOOT),
                namespace: value_of(labels::LOCK_NAMESPACE),
            },
        }
    }

    /// Returns whether the process has certainly ended. This is only known for processes of this
    /// machine since its last boot.
    pub(super) fn is_gone(&self) -> bool {
        let (holder, own) = (&self.process, ProcessIdentity::of_this());
        let comparable = [&holder.id, &holder.start, &holder.boot, &holder.namespace];
        if comparable.iter().any(|value_of| value_of.is_empty())
            || (&holder.boot, &holder.namespace) != (&own.boot, &own.namespace)
        {
            return false;
        }
        // If the processes of other users are hidden (`hidepid`), an invisible one may still run.
        if stat("1").is_none() {
            return false;
        }
        stat(&holder.id).is_none_or(|(state, start)| matches!(state, 'Z' | 'X') || start != holder.start)
    }
}

/// Returns what the lock with this name protects, such as ``project `shop` ``.
pub fn locked_subject(name: &str) -> String {
    match name {
        labels::LOCK_OF_POOL => "the pool".to_owned(),
        project => format!("project `{project}`"),
    }
}

/// For example: ``ann@laptop (`hoist up`, process 4711, since 2026-05-04T10:11:12Z)``.
impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.user.is_empty() {
            return f.write_str("an unknown user");
        }
        let Holder {
            user,
            machine,
            command,
            since,
            process,
        } = self;
        write!(
            f,
            "{user}@{machine} (`hoist {command}`, process {}, since {since})",
            process.id
        )
    }
}

impl ProcessIdentity {
    fn of_this() -> ProcessIdentity {
        let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default().trim().to_owned();
        let namespace = std::fs::read_link("/proc/self/ns/pid").unwrap_or_default();
        let id = std::process::id().to_string();
        ProcessIdentity {
            start: stat(&id).map(|(_, start)| start).unwrap_or_default(),
            id,
            boot: read("/proc/sys/kernel/random/boot_id"),
            namespace: namespace.display().to_string(),
        }
    }
}

/// Returns the state and start time of a process.
fn stat(id: &str) -> Option<(char, String)> {
    parse_stat(&std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?)
}

/// Parses `/proc/PID/stat` (`proc(5)`). The second field is the program's name in parentheses,
/// which may itself contain spaces and parentheses.
fn parse_stat(text: &str) -> Option<(char, String)> {
    let (_, rest) = text.rsplit_once(')')?;
    let mut fields = rest.split_whitespace();
    let state = fields.next()?.chars().next()?;
    Some((state, fields.nth(18)?.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holder_is_restored_from_labels() {
        let holder = Holder::this_process("ann", "laptop", "up");
        assert_eq!(Holder::of_labels(&holder.labels()), holder);
        let shown = holder.to_string();
        let id = std::process::id();
        assert!(
            shown.starts_with(&format!("ann@laptop (`hoist up`, process {id}, since 2")),
            "{shown}"
        );
        let unknown = Holder::of_labels(&BTreeMap::new());
        assert_eq!(unknown.to_string(), "an unknown user");
        assert!(!unknown.is_gone());
    }

    #[test]
    fn holder_counts_as_gone_only_if_process_end_is_certain() {
        let running = Holder::this_process("ann", "laptop", "up");
        assert!(!running.is_gone());

        // Another process has the same id by now.
        let mut reused = running.clone();
        reused.process.start = "1".to_owned();
        assert!(reused.is_gone());

        let mut child = std::process::Command::new("true").spawn().unwrap();
        let mut ended = running.clone();
        ended.process.id = child.id().to_string();
        child.wait().unwrap();
        assert!(ended.is_gone());

        let mut elsewhere = ended.clone();
        elsewhere.process.boot = "another".to_owned();
        assert!(!elsewhere.is_gone());
        let mut in_a_container = ended;
        in_a_container.process.namespace = "pid:[1]".to_owned();
        assert!(!in_a_container.is_gone());
    }

    #[test]
    fn process_name_can_contain_spaces_and_parentheses() {
        let text = "12 (a ) R 1) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4242 20";
        assert_eq!(parse_stat(text), Some(('S', "4242".to_owned())));
    }
}
