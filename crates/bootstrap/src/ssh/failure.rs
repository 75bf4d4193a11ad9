//! Classifies failed SSH connections by the messages of `ssh`: whether a retry can help, and which
//! error to report.
//!
//! The messages must be in English, so `ssh` has to run with `LC_ALL=C`.

use std::time::Duration;

use crate::BootstrapError;
use hoist_hosts::Host;

/// Parts of reasons that have a hint of their own.
pub(crate) const LIMITED: &str = "a limit on logins, such as `ufw limit ssh`";
pub(crate) const UNAPPROVED: &str = "the host has answered, but the login did not end";
pub(crate) const TOO_MANY_KEYS: &str = "Too many authentication failures";

/// Why one connection attempt failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConnectFailure {
    pub kind: FailureKind,
    pub reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailureKind {
    /// Reset, unreachable, timed out or still booting. A retry may succeed.
    NoAnswer,
    /// sshd does not listen yet, or a firewall rejects the connection.
    Refused,
    /// The host has answered, but the login did not end.
    Unapproved,
    /// The name does not resolve. A new name may not be published yet; a wrong one never resolves.
    NameUnknown,
    LoginRefused,
    UnknownHostKey,
    ChangedHostKey,
    /// A problem on the local machine, such as an unreadable SSH configuration. A retry cannot
    /// help.
    Hopeless,
}

impl ConnectFailure {
    pub fn unapproved(seconds: u64) -> ConnectFailure {
        ConnectFailure {
            kind: FailureKind::Unapproved,
            reason: format!("{UNAPPROVED} within {seconds} s"),
        }
    }

    /// Adds the likely cause to a refused connection.
    pub fn limited(self, has_answered: bool) -> ConnectFailure {
        let cause = if has_answered {
            "it has answered before, so the likely cause is"
        } else {
            "either sshd does not run, or the cause is"
        };
        ConnectFailure {
            reason: format!("{}; {cause} {LIMITED}, and Hoist leaves it alone for 30 s", self.reason),
            ..self
        }
    }

    pub fn into_error(self, host: &Host, waited: Duration) -> BootstrapError {
        let (host, address, reason) = (host.name.clone(), host.login.address.clone(), self.reason);
        match self.kind {
            FailureKind::NoAnswer
            | FailureKind::Refused
            | FailureKind::NameUnknown
            | FailureKind::Unapproved
            | FailureKind::Hopeless => BootstrapError::NoSsh {
                host,
                address,
                seconds: (!matches!(self.kind, FailureKind::Unapproved | FailureKind::Hopeless))
                    .then_some(waited.as_secs()),
                reason,
            },
            FailureKind::LoginRefused => BootstrapError::LoginRefused { host, address, reason },
            FailureKind::UnknownHostKey => BootstrapError::UnknownHostKey { host, address, reason },
            FailureKind::ChangedHostKey => BootstrapError::ChangedHostKey { host, address, reason },
        }
    }
}

/// Classifies the log of a failed `ssh`. `pinned` means that Hoist knows the host's key, so any
/// other key counts as a changed one.
pub(crate) fn classify(log: &str, pinned: bool) -> ConnectFailure {
    let log = &without_debugging(log);
    let logged = |words: &str| log.contains(words);
    let kind = if logged("REMOTE HOST IDENTIFICATION HAS CHANGED") {
        FailureKind::ChangedHostKey
    } else if logged("host key is known for") || logged("Host key verification failed") {
        if pinned {
            FailureKind::ChangedHostKey
        } else {
            FailureKind::UnknownHostKey
        }
    } else if logged("System is booting up") || logged("System is going down") {
        FailureKind::NoAnswer
    } else if logged("Permission denied (") || logged(TOO_MANY_KEYS) {
        FailureKind::LoginRefused
    } else if logged("Connection refused") {
        FailureKind::Refused
    } else if logged("Could not resolve hostname") {
        FailureKind::NameUnknown
    } else if logged("Bad configuration option") || logged("Bad owner or permissions") || logged("terminating, ") {
        FailureKind::Hopeless
    } else {
        FailureKind::NoAnswer
    };
    ConnectFailure {
        kind,
        reason: reason(log, kind),
    }
}

/// Removes the lines that only the log level `DEBUG1` has.
fn without_debugging(log: &str) -> String {
    let is_debugging = |line: &&str| line.starts_with("debug1: ") || line.starts_with("OpenSSH_");
    Vec::from_iter(log.lines().filter(|line| !is_debugging(line))).join("\n")
}

/// Returns the most informative line of the log, without the box of `@` that OpenSSH draws around
/// warnings.
fn reason(log: &str, kind: FailureKind) -> String {
    let lines = || {
        log.lines().map(str::trim).filter(|line| {
            !line.is_empty() && !line.starts_with('@') && !line.starts_with("Warning: Permanently added")
        })
    };
    let key_line = lines().find(|line| line.contains("host key is known for") || line.starts_with("Offending"));
    let missing_identity = lines().find(|line| line.contains("no such identity") || line.contains("UNPROTECTED"));
    let last = (lines().find(|line| line.contains(TOO_MANY_KEYS))).or(lines().next_back());
    let line = match (kind, key_line, missing_identity, last) {
        (FailureKind::UnknownHostKey | FailureKind::ChangedHostKey, Some(line), ..) => line.to_string(),
        (FailureKind::LoginRefused, _, Some(identity), Some(last)) => format!("{last} ({identity})"),
        (.., Some(last)) => last.to_string(),
        (.., None) => "`ssh` failed without output".to_string(),
    };
    line.trim_prefix("ssh: ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(log: &str) -> FailureKind {
        classify(log, false).kind
    }

    #[test]
    fn ssh_failures_are_classified_by_message() {
        assert_eq!(
            kind("ssh: connect to host 10.0.0.1 port 22: Connection refused\n"),
            FailureKind::Refused
        );
        assert_eq!(
            kind("kex_exchange_identification: Connection closed by remote host\n"),
            FailureKind::NoAnswer
        );
        assert_eq!(
            kind(
                "\"System is booting up. Unprivileged users are not permitted to log in yet.\"\nConnection closed by 10.0.0.1 port 22\n"
            ),
            FailureKind::NoAnswer
        );
        assert_eq!(kind(""), FailureKind::NoAnswer);
        assert_eq!(
            kind("debian@10.0.0.1: Permission denied (publickey).\r\n"),
            FailureKind::LoginRefused
        );
        assert_eq!(
            kind("ssh: Could not resolve hostname nowhere: Name or service not known\r\n"),
            FailureKind::NameUnknown
        );
        assert_eq!(
            kind("/home/u/.ssh/config: line 3: Bad configuration option: usr\r\n"),
            FailureKind::Hopeless
        );
    }

    #[test]
    fn unknown_and_changed_host_keys_are_distinguished() {
        let unknown = "No ED25519 host key is known for 10.0.0.1 and you have requested strict checking.\r\nHost key verification failed.\r\n";
        assert_eq!(kind(unknown), FailureKind::UnknownHostKey);
        assert_eq!(classify(unknown, true).kind, FailureKind::ChangedHostKey);
        let changed = "@@@@@@@@@\r\n@    WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!     @\r\n@@@@\r\nOffending ED25519 key in /x/known_hosts:1\r\nHost key verification failed.\r\n";
        let failure = classify(changed, false);
        assert_eq!(failure.kind, FailureKind::ChangedHostKey);
        assert_eq!(failure.reason, "Offending ED25519 key in /x/known_hosts:1");
    }

    #[test]
    fn failure_reason_is_the_most_specific_line() {
        let log = "no such identity: /x/id: No such file or directory\r\ndebian@h: Permission denied (publickey).\r\n";
        assert_eq!(
            classify(log, false).reason,
            "debian@h: Permission denied (publickey). (no such identity: /x/id: No such file or directory)"
        );
        let log = "Warning: Permanently added 'h' (ED25519) to the list of known hosts.\nssh: connect to host h port 22: No route to host\n";
        assert_eq!(
            classify(log, false).reason,
            "connect to host h port 22: No route to host"
        );
    }
}
