//! Describes what is wrong with a pool or a project.

/// How urgent a finding is, from least to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Nothing is broken.
    Note,
    /// A check could not run.
    Unknown,
    /// A failure is near, or the pool has lost redundancy.
    Warning,
    /// A part of the pool does not work.
    Error,
}

impl Severity {
    pub fn as_str(self) -> &'static str {
        match self {
            Severity::Note => "note",
            Severity::Unknown => "unknown",
            Severity::Warning => "warning",
            Severity::Error => "error",
        }
    }
}

/// Something that an operator should know, with the way on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub severity: Severity,
    /// A host, a service, `project` or `pool`.
    pub subject: String,
    pub cause: String,
    /// The command that fixes it. If only a person can decide, the one that shows more.
    pub command: String,
}

impl Problem {
    pub fn new(severity: Severity, subject: &str, cause: impl Into<String>, command: impl Into<String>) -> Problem {
        Problem {
            severity,
            subject: subject.to_owned(),
            cause: cause.into(),
            command: command.into(),
        }
    }

    /// Returns a problem of the pool as a whole.
    pub(crate) fn of_pool(severity: Severity, cause: impl Into<String>, command: impl Into<String>) -> Problem {
        Problem::new(severity, "pool", cause, command)
    }
}
