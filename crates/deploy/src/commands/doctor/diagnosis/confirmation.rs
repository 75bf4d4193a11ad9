//! Decides which findings are reported: those that several examinations in a row agree on.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Check, Finding, Severity, sort};

/// The pauses before further examinations. Engines exchange changes of their networks within them.
const PAUSES: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(4), Duration::from_secs(4)];

type Sign = (Check, String, String);

/// The findings of the examinations so far.
#[derive(Debug, Default)]
pub struct Confirmation {
    examinations: usize,
    /// In how many of the last examinations each piece of evidence was seen.
    seen: BTreeMap<Sign, usize>,
    last: Vec<Finding>,
}

impl Confirmation {
    /// Adds the findings of an examination. Returns the pause before the next one, if it is needed.
    pub fn add(&mut self, findings: Vec<Finding>) -> Option<Duration> {
        let counted = |sign: Sign| {
            let times = self.seen.get(&sign).map_or(1, |times| times + 1);
            (sign, times)
        };
        self.seen = findings.iter().flat_map(signs).map(counted).collect();
        self.last = findings;
        self.examinations += 1;
        let pause = PAUSES.get(self.examinations - 1).copied();
        pause.filter(|_| !self.last.iter().all(|finding| self.is_confirmed(finding)))
    }

    /// Returns the findings of the last examination. Those without confirmation become notes or
    /// incomplete checks.
    pub fn findings(&self) -> Vec<Finding> {
        let reported = |finding: &Finding| match self.is_confirmed(finding) {
            true => finding.clone(),
            false => Finding {
                severity: match finding.check {
                    // No deployment causes these, so a pool with one of them is not known to be healthy.
                    Check::Host | Check::Data | Check::Quorum => Severity::Unknown,
                    _ => Severity::Note,
                },
                cause: format!("not confirmed, because the pool is changing: {}", finding.cause),
                command: "hoist doctor".to_owned(),
                cure: None,
                ..finding.clone()
            },
        };
        let mut findings: Vec<Finding> = self.last.iter().map(reported).collect();
        sort(&mut findings);
        findings
    }

    fn is_confirmed(&self, finding: &Finding) -> bool {
        let needed = match finding.check {
            _ if finding.severity == Severity::Note => 1,
            // A deployment or a busy host does not cause these.
            Check::Certificate | Check::Clock | Check::Disk | Check::Inodes | Check::Port | Check::Mtu => 2,
            Check::Updates => 1,
            _ => 3,
        };
        signs(finding).any(|sign| self.seen.get(&sign).is_some_and(|times| *times >= needed))
    }
}

fn signs(finding: &Finding) -> impl Iterator<Item = Sign> {
    (finding.evidence.iter()).map(|evidence| (finding.check, finding.subject.clone(), evidence.clone()))
}
