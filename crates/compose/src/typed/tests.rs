//! Compares the attribute tables of `schema` with the typed project.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use super::{ProjectContext, project};
use crate::findings::Findings;
use crate::model::Project;
use crate::profiles::Disabled;
use crate::schema::{Implementer, Support};
use crate::support::table;
use crate::testing::loaded;
use crate::tree::Node;

/// A project that sets every honoured attribute to a value other than its default.
const FILE: &str = include_str!("tests/every-attribute.yaml");

fn typed(tree: Node) -> Project {
    let frame = ProjectContext {
        name: "app".to_owned(),
        directory: PathBuf::from("/srv/app"),
        files: Vec::new(),
        variables: &BTreeMap::new(),
    };
    project(
        Arc::new(tree),
        &Disabled::default(),
        frame,
        &mut Findings::default(),
        &mut Findings::default(),
    )
}

fn is_same(one: &Project, other: &Project) -> bool {
    one.services == other.services
        && one.networks == other.networks
        && one.volumes == other.volumes
        && one.configs == other.configs
        && one.secrets == other.secrets
}

/// Removes an attribute such as `services.*.ports[].target` everywhere. Returns whether there was
/// one.
fn remove(node: &mut Node, attribute: &str) -> bool {
    let (first, rest) = attribute.split_once('.').unwrap_or((attribute, ""));
    let (name, is_list) = first.strip_suffix("[]").map_or((first, false), |name| (name, true));
    let Some(mapping) = node.as_map_mut() else { return false };
    if rest.is_empty() {
        return mapping.shift_remove(name).is_some();
    }
    let values = mapping.iter_mut().filter(|(key, _)| name == "*" || *key == name);
    let mut found = false;
    for (_, entry) in values {
        if is_list {
            for item in entry.value.as_list_mut().into_iter().flatten() {
                found |= remove(item, rest);
            }
        } else {
            found |= remove(&mut entry.value, rest);
        }
    }
    found
}

/// Removes each attribute from the loaded tree. The typed project must then differ.
#[test]
fn typed_project_has_every_honoured_attribute() {
    let tree = loaded(FILE).canonical.tree().clone();
    let whole = typed(tree.clone());
    let mut missing = Vec::new();
    let mut unread = Vec::new();
    for row in table::table() {
        let honoured = match row.support {
            Support::Honoured(by) => by != Implementer::Loader,
            Support::Services(_) | Support::Containers(_) => true,
            Support::Approximated(_) | Support::Refused(_) => false,
        };
        let is_key = !row.path.ends_with("[]") && !row.path.ends_with(".*");
        if !honoured || !is_key {
            continue;
        }
        let mut rest = tree.clone();
        if !remove(&mut rest, &row.path) {
            missing.push(row.path);
        } else if is_same(&typed(rest), &whole) {
            unread.push(row.path);
        }
    }
    assert!(missing.is_empty(), "add to `every-attribute.yaml`: {missing:#?}");
    assert!(unread.is_empty(), "`typed/` does not read: {unread:#?}");
}
