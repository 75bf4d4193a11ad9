//! Adds the environment to fixed names. Volumes keep theirs: another name would be other data.

use std::collections::BTreeSet;

use super::at;
use crate::tree::{Node, Value};
use crate::typed::read::{entries, flag, text};

/// Gives the images that the environment builds tags of their own. Otherwise the next command of another
/// environment would deploy these builds.
pub(super) fn of_builds(tree: &mut Node, environment: &str) {
    let with_build = entries(tree, "services").filter(|(_, own)| own.value.get("build").is_some());
    let built = BTreeSet::from_iter(with_build.filter_map(|(_, own)| Some(with_tag(&text(&own.value, "image")?))));
    let rename = |image: &mut Node| {
        if let Value::Text(name) = &mut image.value
            && !name.contains('@')
        {
            *name = format!("{}-{environment}", with_tag(name));
        }
    };
    let rename_built = |user: &mut Node| {
        let is_built = |image: &&mut Node| image.as_text().is_some_and(|name| built.contains(&with_tag(name)));
        user.get_mut("image").filter(is_built).into_iter().for_each(rename);
    };
    for service in tree.values_mut("services") {
        rename_built(service);
        service.items_mut("pre_start").for_each(rename_built);
        if let Some(build) = service.get_mut("build") {
            build.items_mut("tags").for_each(rename);
        }
    }
}

fn with_tag(image: &str) -> String {
    let has_tag = image.rsplit('/').next().is_some_and(|last| last.contains(':'));
    if has_tag {
        image.to_owned()
    } else {
        format!("{image}:latest")
    }
}

/// On one network, the name of a service would lead to the replicas of both environments.
pub(super) fn of_resources(tree: &mut Node, base: &Node, environment: &str) {
    for kind in ["networks", "configs", "secrets"] {
        for (key, entry) in tree.entries_mut(kind) {
            if !flag(&entry.value, "external")
                && let Some(Value::Text(name)) = entry.value.get_mut("name").map(|own| &mut own.value)
                && at(base, &[kind, key, "name"]).and_then(Node::as_text) == Some(name)
            {
                *name = format!("{name}-{environment}");
            }
        }
    }
}
