//! Describes the holder of a lock: user, machine, command and start time. Detects whether its
//! process has ended.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use hoist_base::machine;
use hoist_engine::labels;

/// The namespace on a system without `/proc`, such as macOS. There, `ps` describes the processes.
const NO_NAMESPACE: &str = "none";

static THIS_PROCESS: LazyLock<ProcessIdentity> = LazyLock::new(|| match std::fs::read_link("/proc/self/ns/pid") {
    Ok(namespace) => ProcessIdentity::of_this(&namespace.to_string_lossy()),
    // Linux has namespaces even if it hides them.
    Err(_) if cfg!(target_os = "linux") => ProcessIdentity::of_this(""),
    Err(_) => ProcessIdentity::of_this(NO_NAMESPACE),
});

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
    /// Start time of the process in clock ticks since boot (`/proc/PID/stat`, field 22), or as
    /// `ps` prints it in UTC.
    start: String,
    /// The machine's boot id, which is new after each boot.
    boot: String,
    /// The PID namespace. A container counts process ids separately from its host.
    namespace: String,
}

impl Holder {
    /// Returns the holder for this process.
    pub(crate) fn this_process(user: &str, machine: &str, command: &str) -> Holder {
        let now = jiff::Timestamp::now();
        Holder {
            user: user.to_owned(),
            machine: machine.to_owned(),
            command: command.to_owned(),
            since: now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            process: THIS_PROCESS.clone(),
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
    pub(crate) fn labels(&self) -> BTreeMap<String, String> {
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
    pub(crate) fn of_labels(found: &BTreeMap<String, String>) -> Holder {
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
    pub(crate) fn is_gone(&self) -> bool {
        self.process.has_ended(&THIS_PROCESS)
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
    fn of_this(namespace: &str) -> ProcessIdentity {
        let id = std::process::id();
        let [own] = states(namespace, [id]);
        ProcessIdentity {
            id: id.to_string(),
            start: own.map(|(_, start)| start).unwrap_or_default(),
            boot: machine::boot_id().unwrap_or_default(),
            namespace: namespace.to_owned(),
        }
    }

    /// Returns whether the running process `own` can tell that this one has ended.
    fn has_ended(&self, own: &ProcessIdentity) -> bool {
        let Ok(id) = self.id.parse::<u32>() else {
            return false;
        };
        let comparable = [&self.start, &self.boot, &self.namespace];
        if self == own
            || comparable.iter().any(|value| value.is_empty())
            || (&self.boot, &self.namespace) != (&own.boot, &own.namespace)
        {
            return false;
        }
        // Process 1 always exists. Without it, `ps` has failed or the processes of other users are
        // hidden (`hidepid`), so an invisible one may still run.
        let [init, holder] = states(&self.namespace, [1, id]);
        init.is_some() && holder.is_none_or(|(state, start)| matches!(state, 'Z' | 'X') || start != self.start)
    }
}

/// Returns the state and start time of each process; `None` for one that is not visible.
fn states<const N: usize>(namespace: &str, ids: [u32; N]) -> [Option<(char, String)>; N] {
    if namespace == NO_NAMESPACE {
        let table = machine::ask("ps", &["-A", "-o", "pid=", "-o", "state=", "-o", "lstart="]).unwrap_or_default();
        return ids.map(|id| parse_ps(&table, id));
    }
    ids.map(|id| parse_stat(&std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?))
}

/// Finds a process in lines such as `4711 S+ Mon May  4 10:11:12 2026`.
fn parse_ps(table: &str, id: u32) -> Option<(char, String)> {
    table.lines().find_map(|line| {
        let mut fields = line.split_whitespace();
        if fields.next()?.parse::<u32>().ok()? != id {
            return None;
        }
        let state = fields.next()?.chars().next()?;
        Some((state, fields.collect::<Vec<_>>().join(" ")))
    })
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
    fn proc_and_ps_tell_a_live_process_from_a_dead_one() {
        for own in [THIS_PROCESS.clone(), ProcessIdentity::of_this(NO_NAMESPACE)] {
            let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
            let [found] = states(&own.namespace, [child.id()]);
            let holder = ProcessIdentity {
                id: child.id().to_string(),
                start: found.map(|(_, start)| start).unwrap_or_default(),
                ..own.clone()
            };
            let before = holder.has_ended(&own);
            child.kill().unwrap();
            child.wait().unwrap();
            assert_eq!((before, holder.has_ended(&own)), (false, true), "{holder:?}");
        }
    }

    #[test]
    fn process_is_found_in_the_output_of_ps() {
        let table = "    1 Ss   Sun May  3 08:00:00 2026    \n 4711 Z+   Mon May  4 10:11:12 2026    ";
        assert_eq!(parse_ps(table, 4711), Some(('Z', "Mon May 4 10:11:12 2026".to_owned())));
        assert_eq!(parse_ps(table, 47), None);
    }

    #[test]
    fn process_name_can_contain_spaces_and_parentheses() {
        let text = "12 (a ) R 1) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4242 20";
        assert_eq!(parse_stat(text), Some(('S', "4242".to_owned())));
    }
}
