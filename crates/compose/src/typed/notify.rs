//! Reads the settings of `x-pool` that the controller gets in a secret.

mod zones;

use std::collections::BTreeMap;

use crate::findings::Findings;
use crate::model::{FileSource, Notify};
use crate::source::Diagnostic;
use crate::tree::Node;
use crate::typed::read::{list, text};
use crate::typed::resources::secret;

/// Returns the entries of `notify`, and that of `heartbeat`.
fn receivers(tree: &Node) -> (&[Node], Option<&Node>) {
    tree.get("x-pool")
        .map_or((&[], None), |pool| (list(pool, "notify"), pool.get("heartbeat")))
}

fn metrics(tree: &Node) -> Option<&Node> {
    tree.get("x-pool")?.get("metrics")
}

fn external_account(tree: &Node) -> Option<&Node> {
    tree.get("x-pool")?.get("acme")?.get("external_account")
}

/// Returns the keys of the secrets that they name.
pub fn secrets(tree: &Node) -> Vec<String> {
    let (webhooks, heartbeat) = receivers(tree);
    webhooks
        .iter()
        .chain(heartbeat)
        .chain(metrics(tree))
        .chain(zones::listed(tree))
        .chain(external_account(tree))
        .filter_map(|one| text(one, "secret"))
        .collect()
}

pub fn read(tree: &Node, variables: &BTreeMap<String, String>, findings: &mut Findings) -> Notify {
    let has_secret = |own: &&Node| text(own, "secret").is_some();
    if let Some(own) = metrics(tree).filter(|own| !has_secret(own)) {
        let hint = "write `metrics: {secret: NAME}`, and define that secret under the top-level `secrets:`";
        findings.error_hint("the metrics need a token", &own.place, hint);
    }
    let mut zones = zones::read(tree, findings);
    let mut source = |node: &Node| match (text(node, "url"), text(node, "secret")) {
        (Some(url), None) => Some(FileSource::Content(url)),
        (None, Some(key)) => {
            let found = tree
                .get("secrets")
                .and_then(|all| all.get(&key))
                .map(|own| secret(own, variables).source);
            found.filter(|own| *own != FileSource::External).or_else(|| {
                let hint = "define it under the top-level `secrets:`, with `file`, `environment` or `x-command`";
                findings.error_hint(
                    "this secret is not defined, or external",
                    &node.get("secret")?.place,
                    hint,
                );
                None
            })
        }
        _ => {
            // With a place, the message would quote the URL.
            let message = "each entry of `x-pool.notify` and `x-pool.heartbeat` needs either `url` or `secret`";
            findings.push(Diagnostic::error(message, None));
            None
        }
    };
    let (webhooks, heartbeat) = receivers(tree);
    let format = |one| text(one, "format").unwrap_or_else(|| "json".to_owned());
    for (zone, node) in zones.iter_mut().zip(zones::listed(tree)) {
        zone.secret = Some(node).filter(has_secret).and_then(&mut source);
    }
    Notify {
        zones,
        external_account: external_account(tree)
            .filter(has_secret)
            .and_then(|own| text(own, "id").zip(source(own))),
        webhooks: webhooks
            .iter()
            .filter_map(|one| Some((source(one)?, format(one))))
            .collect(),
        heartbeat: heartbeat.and_then(&mut source),
        metrics: metrics(tree).filter(has_secret).and_then(source),
    }
}
