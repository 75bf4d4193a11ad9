//! Lists the releases of Docker Engine that have known bugs in their networking or are out of
//! support. `docs/reference/engines.md` explains each entry.
//!
//! If a source names no first affected release, all older releases count as affected.

use std::collections::BTreeMap;
use std::ops::Range;

pub use super::preflight::engine_versions::attributes::Release;
use hoist_engine::observation::ObservedNode;

/// The oldest major version that the Moby project maintains.
pub const OLDEST_MAINTAINED: u32 = 29;
/// The list of maintained release branches.
pub const SUPPORT_SOURCE: &str = "https://github.com/moby/moby/blob/master/project/BRANCHES-AND-TAGS.md";
/// It has none of [`KNOWN_BUGS`], and is the first whose AppArmor profile lets processes of `exec` send signals on
/// Ubuntu 26.04.
pub const RECOMMENDED: Release = Release(29, 10, 1);

const ANY: Release = Release(0, 0, 0);

/// Releases that derive other ids for their IPsec associations. They exchange encrypted traffic only
/// among themselves.
const OTHER_ENCRYPTION: &[(Release, Release)] = &[
    (Release(25, 0, 13), Release(25, 0, 15)),
    (Release(28, 2, 2), Release(28, 3, 0)),
    (Release(29, 0, 0), Release(29, 2, 1)),
];

/// The bytes above which a leader splits a snapshot.
pub const LARGEST_SAFE_SNAPSHOT: usize = 4 << 20;

/// The releases that corrupt a snapshot when they split it.
const CORRUPT_SNAPSHOTS: Range<Release> = Release(29, 1, 0)..Release(29, 5, 0);

/// A bug that loses, misroutes or exposes traffic between containers.
#[derive(Debug, PartialEq, Eq)]
pub struct KnownBug {
    /// The symptom, as a clause.
    pub summary: &'static str,
    /// Pairs of the first affected release and the first one with the fix.
    pub affected: &'static [(Release, Release)],
    /// The address of the report or the fix.
    pub source: &'static str,
}

/// All known bugs, in the order of their fixes.
pub const KNOWN_BUGS: &[KnownBug] = &[
    KnownBug {
        summary: "encrypted overlay networks can accept or send unencrypted packets",
        affected: &[(ANY, Release(20, 10, 24)), (Release(23, 0, 0), Release(23, 0, 3))],
        source: "https://github.com/moby/moby/releases/tag/v20.10.24",
    },
    KnownBug {
        summary: "the engine and its DNS can hang when containers of one network stop together",
        affected: &[(ANY, Release(23, 0, 0))],
        source: "https://github.com/moby/moby/issues/46661",
    },
    KnownBug {
        summary: "some services cannot be resolved or reached from other hosts",
        affected: &[(Release(28, 2, 0), Release(28, 3, 0))],
        source: "https://github.com/moby/moby/issues/50129",
    },
    KnownBug {
        summary: "the network database does not always converge, which leaves wrong DNS answers",
        affected: &[(ANY, Release(29, 0, 0))],
        source: "https://github.com/moby/moby/issues/47728",
    },
    KnownBug {
        summary: "containers on bridge networks lose DNS once their host is in a cluster",
        affected: &[(Release(29, 0, 0), Release(29, 0, 1))],
        source: "https://github.com/moby/moby/pull/51515",
    },
    KnownBug {
        summary: "containers on bridge networks cannot resolve external names",
        affected: &[(Release(29, 1, 0), Release(29, 1, 1))],
        source: "https://github.com/moby/moby/issues/51614",
    },
    KnownBug {
        summary: "service names stay unresolvable after a host reconnects",
        affected: &[(Release(29, 0, 0), Release(29, 8, 0))],
        source: "https://github.com/moby/moby/issues/53141",
    },
    KnownBug {
        summary: "users of a host can inject packets into encrypted overlay networks",
        affected: &[(ANY, Release(29, 8, 2))],
        source: "https://github.com/moby/moby/security/advisories/GHSA-6m9p-4h64-m6vh",
    },
    KnownBug {
        summary: "other hosts can drop a restarted engine from DNS and load balancing",
        affected: &[(ANY, Release(29, 9, 0))],
        source: "https://github.com/moby/moby/pull/53688",
    },
    KnownBug {
        summary: "overlay peers can become unreachable after a host rejoins",
        affected: &[(ANY, Release(29, 9, 0))],
        source: "https://github.com/moby/moby/pull/53663",
    },
    KnownBug {
        summary: "overlay networks lose their encryption when firewalld reloads",
        affected: &[(ANY, Release(29, 9, 3))],
        source: "https://github.com/moby/moby/security/advisories/GHSA-6jhp-7446-hf7f",
    },
];

impl KnownBug {
    /// Returns the first later release with the fix. `None` if `release` is not affected.
    pub fn fixed_in(&self, release: Release) -> Option<Release> {
        let mut ranges = self.affected.iter();
        let found = ranges.find(|(first, fixed)| (*first..*fixed).contains(&release));
        found.map(|(_, fixed)| *fixed)
    }
}

/// The known problems of one version.
#[derive(Debug, PartialEq, Eq)]
pub struct Assessment {
    pub release: Release,
    /// Whether the Moby project has ended its maintenance. A distribution may still add fixes.
    pub out_of_support: bool,
    pub bugs: Vec<&'static KnownBug>,
}

/// Assesses a version such as `20.10.24+dfsg1`. `None` if it names no release, so nothing is known.
pub fn assess(version: &str) -> Option<Assessment> {
    let release = Release::parse(version)?;
    let bugs = KNOWN_BUGS.iter().filter(|bug| bug.fixed_in(release).is_some());
    Some(Assessment {
        release,
        out_of_support: release.0 < OLDEST_MAINTAINED,
        bugs: bugs.collect(),
    })
}

impl Assessment {
    /// Returns the problems as the end of a sentence about the version. `None` if it has none.
    pub fn problems(&self) -> Option<String> {
        let support = self.out_of_support.then(|| "is out of support".to_owned());
        let bugs = match self.bugs.len() {
            0 => None,
            1 => Some("has 1 known networking bug".to_owned()),
            count => Some(format!("has {count} known networking bugs")),
        };
        let snapshots = CORRUPT_SNAPSHOTS
            .contains(&self.release)
            .then(|| "corrupts large Raft snapshots".to_owned());
        let all: Vec<String> = support.into_iter().chain(bugs).chain(snapshots).collect();
        (!all.is_empty()).then(|| all.join(" and "))
    }
}

/// Returns whether a manager corrupts snapshots of more than [`LARGEST_SAFE_SNAPSHOT`] bytes.
pub fn corrupts_snapshots(version: &str) -> bool {
    Release::parse(version).is_some_and(|release| CORRUPT_SNAPSHOTS.contains(&release))
}

fn has_other_encryption(release: Release) -> bool {
    OTHER_ENCRYPTION
        .iter()
        .any(|(first, fixed)| (*first..*fixed).contains(&release))
}

/// Describes two hosts between which encrypted networks pass nothing. Takes names with versions.
pub fn encryption_conflict<'a>(hosts: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<String> {
    let mut sides = [None, None];
    for (host, version) in hosts {
        if let Some(release) = newest_of(version) {
            sides[usize::from(has_other_encryption(release))].get_or_insert_with(|| format!("{version} on {host}"));
        }
    }
    let [usual, other] = sides;
    Some(format!(
        "Docker {} exchanges no encrypted traffic with {}",
        other?, usual?
    ))
}

/// Describes the conflict that begins when one host gets the engine `version`. A cluster that has
/// one already can only gain.
pub fn conflict_of_update(nodes: &[ObservedNode], host: &str, version: &str) -> Option<String> {
    let now = || {
        nodes
            .iter()
            .map(|node| (node.host_name(), node.engine_version.as_str()))
    };
    let then = now().map(|(name, own)| (name, if name == host { version } else { own }));
    encryption_conflict(then).filter(|_| encryption_conflict(now()).is_none())
}

/// Returns the last release that a version such as `29.1` or `28.*` can stand for.
fn newest_of(version: &str) -> Option<Release> {
    let Release(major, minor, patch) = Release::parse(version)?;
    let numbers = version
        .split('.')
        .take_while(|part| part.starts_with(|c: char| c.is_ascii_digit()));
    Some(match numbers.count() {
        1 => Release(major, u32::MAX, 0),
        2 => Release(major, minor, u32::MAX),
        _ => Release(major, minor, patch),
    })
}

/// Returns the hint for a conflict of encryption.
pub fn one_version() -> String {
    format!(
        "give all hosts the same engine: set `x-pool.docker.version`, best to \"{RECOMMENDED}\", and run \
         `hoist up --all-at-once`, which interrupts all services"
    )
}

/// Returns one warning for each release with problems. `versions` has one entry for each host.
pub fn warnings<'a>(versions: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut releases: BTreeMap<Release, (Assessment, usize)> = BTreeMap::new();
    for found in versions.into_iter().filter_map(assess) {
        releases.entry(found.release).or_insert((found, 0)).1 += 1;
    }
    let warning = |(found, count): (Assessment, usize)| {
        let hosts = if count == 1 { "host" } else { "hosts" };
        Some(format!(
            "Docker {} on {count} {hosts} {}",
            found.release,
            found.problems()?
        ))
    };
    releases.into_values().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has(version: &str, source: &str) -> bool {
        let bugs = assess(version).unwrap().bugs;
        bugs.iter().any(|bug| bug.source.ends_with(source))
    }

    #[test]
    fn bug_affects_releases_from_its_first_to_its_fix() {
        assert!(!has("28.1.1", "50129") && has("28.2.0", "50129"));
        assert!(has("28.2.2", "50129") && !has("28.3.0", "50129"));
        assert!(has("20.10.23", "v20.10.24") && !has("20.10.24+dfsg1", "v20.10.24"));
        assert!(has("23.0.2", "v20.10.24") && !has("23.0.3", "v20.10.24"));
        assert_eq!(assess("dev"), None);
    }

    #[test]
    fn recommended_release_has_no_problems() {
        assert_eq!(assess(&RECOMMENDED.to_string()).unwrap().problems(), None);
        let fixes = KNOWN_BUGS.iter().flat_map(|bug| bug.affected).map(|(_, fixed)| *fixed);
        assert!(fixes.max().is_some_and(|last| last <= RECOMMENDED));
    }

    #[test]
    fn hosts_with_one_release_share_a_warning() {
        assert_eq!(
            warnings(["29.8.1", "20.10.24+dfsg1", "29.9.3", "20.10.24", ""]),
            [
                "Docker 20.10.24 on 2 hosts is out of support and has 6 known networking bugs",
                "Docker 29.8.1 on 1 host has 4 known networking bugs"
            ]
        );
    }

    #[test]
    fn page_of_engines_has_each_bug_with_its_source() {
        let page = include_str!("../../../docs/reference/engines.md");
        assert!(page.contains(SUPPORT_SOURCE));
        for bug in KNOWN_BUGS {
            let row = page.lines().find(|line| line.contains(bug.summary)).expect(bug.summary);
            assert!(row.contains(bug.source), "{row}");
            for (_, fixed) in bug.affected {
                assert!(row.contains(&fixed.to_string()), "{row}");
            }
        }
    }

    #[test]
    fn some_releases_encrypt_only_among_themselves() {
        let conflict = |one, other| encryption_conflict([("a", one), ("b", other)]).is_some();
        for version in ["25.0.13", "25.0.14", "28.2.2", "29.0.0", "29.1", "29.2.0"] {
            assert!(conflict(version, "29.2.1") && !conflict(version, "29.1.3"), "{version}");
        }
        for version in ["20.10.24+dfsg1", "25.0.12", "28.2.1", "28.5.2", "29", "29.2"] {
            assert!(!conflict(version, "29.2.1") && conflict(version, "29.1.3"), "{version}");
        }
    }
}
