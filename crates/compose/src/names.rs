//! Checks and derives the names of projects, resources and host groups.
//!
//! The rules come from the Compose Specification (*name*) and from the engine.

use std::path::Path;

use sha2::{Digest, Sha256};

/// Returns the key of the named volume that a pool gives a service for an anonymous one: `db.var.lib.mysql`.
///
/// Dots stand for slashes, and two dots with a byte in hexadecimal for what else a volume's name cannot have. So the
/// path can be read from the key, which is all that a backup has.
pub fn implicit_volume_key(service: &str, path: &str) -> String {
    let mut key = service.to_owned();
    for byte in crate::normal_path(path).bytes() {
        match byte {
            b'/' => key.push('.'),
            b'-' | b'_' | b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' => key.push(char::from(byte)),
            other => key.push_str(&format!("..{other:02x}")),
        }
    }
    key
}

/// Returns whether a project name is valid without changes.
pub fn is_project_name(name: &str) -> bool {
    let mut characters = name.chars();
    characters
        .next()
        .is_some_and(|first| first.is_ascii_lowercase() || first.is_ascii_digit())
        && characters.all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '_' | '-'))
}

/// Converts a text to a project name: lower case, without invalid characters.
pub fn normalized(name: &str) -> String {
    let lower = name.to_lowercase();
    let kept: String = lower
        .chars()
        .filter(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '_' | '-'))
        .collect();
    kept.trim_start_matches(['_', '-']).to_owned()
}

/// Returns the project name for a directory, or `None` if no valid character is left.
pub fn from_directory(directory: &Path) -> Option<String> {
    let name = normalized(directory.file_name()?.to_str()?);
    (!name.is_empty()).then_some(name)
}

/// Returns whether a name of a service or resource is valid: letters, digits, `.`, `_` and `-`.
pub fn is_resource_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'))
}

/// Returns the name of a service or network in a cluster. If Swarm would refuse it (swarmkit,
/// `validateAnnotations`), this is a similar one that ends with a digest, so names stay distinct.
pub fn in_cluster(name: &str) -> String {
    let is_other = |c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_';
    let plain = name.replace(is_other, "-");
    let plain = plain.trim_matches(['-', '_']);
    if plain == name && name.len() <= 63 {
        return name.to_owned();
    }
    let digest: String = Sha256::digest(name)[..4]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    format!("{plain:.54}-{digest}").trim_start_matches('-').to_owned()
}

/// Returns whether a name of a host group or pool is valid. It becomes a part of host names.
pub fn is_group_name(name: &str) -> bool {
    !name.is_empty()
        && name.len() <= 50
        && !name.starts_with('-')
        && !name.ends_with('-')
        && name
            .chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn project_name_is_derived_from_directory() {
        assert_eq!(from_directory(Path::new("/srv/My App.2")).as_deref(), Some("myapp2"));
        assert_eq!(from_directory(Path::new("/srv/_x")).as_deref(), Some("x"));
        assert_eq!(from_directory(Path::new("/")), None);
        assert_eq!(from_directory(Path::new("/…")), None);
    }

    #[test]
    fn invalid_project_names_are_rejected() {
        assert!(is_project_name("my-app_2"));
        for name in ["", "My", "-a", "_a", "a.b", "a b"] {
            assert!(!is_project_name(name), "{name}");
        }
    }

    #[test]
    fn group_name_is_valid_in_host_name() {
        assert!(is_group_name("web-2"));
        for name in ["", "Web", "-a", "a-", "a_b", "a.b"] {
            assert!(!is_group_name(name), "{name}");
        }
    }

    #[test]
    fn names_that_swarm_refuses_stay_distinct() {
        for name in ["shop_web-1", "a", &"a".repeat(63)] {
            assert_eq!(in_cluster(name), name);
        }
        assert_eq!(in_cluster("meet.jitsi"), "meet-jitsi-36458617");
        let refused = ["a.b", "a b", "a_", "-a", "_", "grün", &"a".repeat(64), &"a".repeat(65)];
        let derived = std::collections::BTreeSet::from(refused.map(in_cluster));
        assert_eq!(derived.len(), refused.len());
        assert!(
            derived
                .iter()
                .all(|name| in_cluster(name) == *name && !refused.contains(&name.as_str()))
        );
    }
}
