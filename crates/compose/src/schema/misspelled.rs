//! Finds `x-` keys that are meant to be Hoist's own, but are misspelled or in the wrong place.
//!
//! Any `x-` key is valid, so the name alone is not enough: the value must resemble Hoist's too,
//! and no alias may use it.

use super::attached::MOUNT;
use super::attribute::{Key, Object, Syntax};
use super::resources::ROOT;
use super::scalar::ScalarRule;
use super::service::SERVICE;
use crate::nearest::distance;
use crate::source::Diagnostic;
use crate::tree::{Entry, Node, Value};

const PLACES: [(&Object, &str); 3] = [
    (&ROOT, "to the top level of the file"),
    (&SERVICE, "directly below the name of a service"),
    (&MOUNT, "to a bind mount, or to an entry of the top-level `volumes`"),
];

/// Returns the warning for an unknown `x-` key of an object.
pub fn warning(name: &str, entry: &Entry, object: &Object) -> Option<Diagnostic> {
    let is_meant = |key: &&'static Key| {
        let Some((own, written)) = key.name.strip_prefix("x-").zip(name.strip_prefix("x-")) else {
            return false;
        };
        // `x-tool: {name: …}` is no pool, and `x-shard: true` may be anything.
        let first = entry.value.as_list().and_then(<[Node]>::first).unwrap_or(&entry.value);
        let says_little = (first.as_map()).is_none_or(|keys| keys.keys().all(|key| key == "name"));
        let is_near = match distance(written, own) {
            0 => true,
            1 => !says_little || written.starts_with(&own[..1]),
            2 => !says_little,
            _ => false,
        };
        is_near && resembles(&entry.value, &key.syntax)
    };
    let (message, hint) = match object.keys.iter().find(is_meant) {
        Some(key) => (
            format!("`{name}` has no effect"),
            format!("did you mean `{}`?", key.name),
        ),
        None => PLACES.iter().find_map(|(other, place)| {
            let key = other.keys.iter().find(is_meant)?;
            Some((
                format!("`{name}` has no effect here"),
                format!("move `{}` {place}", key.name),
            ))
        })?,
    };
    (!has_used_anchor(&entry.value)).then(|| Diagnostic::warning(message, Some(entry.key.clone())).hint(hint))
}

fn resembles(node: &Node, syntax: &'static Syntax) -> bool {
    match (&node.value, syntax) {
        (_, Syntax::Either(choices)) => choices.iter().any(|choice| resembles(node, choice)),
        (_, Syntax::Optional(inner)) => resembles(node, inner),
        (Value::List(items), Syntax::List(item)) => items.iter().any(|node| resembles(node, item)),
        // With a key in the singular, people also leave out the level of the names.
        (Value::Map(entries), Syntax::Map(_, inner)) => {
            resembles(node, inner) || entries.values().any(|entry| resembles(&entry.value, inner))
        }
        (Value::Map(entries), Syntax::Object(object)) => {
            let fits = |(name, entry): &(&String, &Entry)| {
                object
                    .key(name)
                    .is_some_and(|key| key.syntax.accepts(&entry.value.value))
            };
            2 * entries.iter().filter(fits).count() > entries.len()
        }
        (Value::Text(text), Syntax::Scalar(scalar)) => {
            matches!(scalar.rule, ScalarRule::Choice(words) if words.contains(&text.as_str()))
        }
        (Value::Bool(_), Syntax::Scalar(_)) => syntax.accepts(&node.value),
        _ => false,
    }
}

/// Returns whether the value itself defines an anchor for an alias.
fn has_used_anchor(node: &Node) -> bool {
    let source = &node.place.source;
    let is_copy = source.trail.iter().any(|(_, used)| used.source.name == source.name);
    let anchor = source
        .text
        .get(node.place.start..)
        .and_then(|rest| rest.strip_prefix('&'));
    let anchor = anchor.and_then(|rest| rest.split_whitespace().next());
    !is_copy && anchor.is_some_and(|name| source.text.contains(&format!("*{name}")))
}

#[cfg(test)]
mod tests {
    use crate::testing::warnings;

    fn of(top: &str, service: &str) -> String {
        warnings(&format!("{top}\nservices: {{web: {{image: web, {service}}}}}")).join("\n")
    }

    #[test]
    fn typo_is_reported_with_the_nearest_key() {
        for (top, service, hint) in [
            ("x-host: {web: {ssh: [a.example]}}", "", "did you mean `x-hosts`?"),
            ("x-host: {ssh: [a.example]}", "", "did you mean `x-hosts`?"),
            ("x-Hosts: {lab: {count: 3, local: {}}}", "", "did you mean `x-hosts`?"),
            ("x-hsots: &unused {lab: {local: {}}}", "", "did you mean `x-hosts`?"),
            ("x-pools: {name: shared}", "", "did you mean `x-pool`?"),
            ("x-open-stack: {cloud: mine}", "", "did you mean `x-openstack`?"),
            ("", "x-ingres: {port: 80}", "did you mean `x-ingress`?"),
            ("", "x-ingresses: [{port: 80}]", "did you mean `x-ingress`?"),
            ("", "x-runtme: container", "did you mean `x-runtime`?"),
            ("", "x-hosts: {lab: {local: {}}}", "move `x-hosts` to the top level"),
            ("", "deploy: {x-ingress: {port: 80}}", "move `x-ingress` directly below"),
        ] {
            assert!(of(top, service).contains(hint), "{top}{service}: {}", of(top, service));
        }
    }

    #[test]
    fn own_extensions_and_anchors_are_silent() {
        for (top, service) in [
            ("x-host: db.example", ""),
            ("x-host: &host {network_mode: host}", "<<: *host"),
            ("x-ports: ['80:80']", ""),
            ("x-tool: {name: make}", ""),
            ("x-build: {context: .}", ""),
            ("x-host: &small {count: 1, local: {}}\nx-hosts: {lab: *small}", ""),
            ("", "x-egress: {port: 80, allow: all}"),
        ] {
            assert_eq!(of(top, service), "", "{top}{service}");
        }
    }
}
