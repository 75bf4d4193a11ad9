//! Reads `pre_start`, `post_start`, `pre_stop` and `develop.watch`.

use super::read::{flag, list, optional_text_map, text, texts};
use crate::findings::Findings;
use crate::model::{Hook, PreStart, WatchAction, WatchRule};
use crate::tree::Node;

pub fn hooks(service: &Node, key: &str) -> Vec<Hook> {
    list(service, key).iter().map(hook).collect()
}

pub fn pre_start(service: &Node, findings: &mut Findings) -> Vec<PreStart> {
    let own = text(service, "image");
    let read = |item: &Node| {
        if let Some(node) = item.get("per_replica").filter(|node| node.is_true()) {
            let message = "`per_replica` is not supported, as in docker compose: remove it, or use the `entrypoint`";
            findings.refuse(message, &node.place);
        }
        PreStart {
            image: text(item, "image").filter(|image| Some(image) != own.as_ref()),
            hook: hook(item),
        }
    };
    list(service, "pre_start").iter().map(read).collect()
}

fn hook(item: &Node) -> Hook {
    Hook {
        command: texts(item, "command"),
        user: text(item, "user"),
        privileged: flag(item, "privileged"),
        working_dir: text(item, "working_dir"),
        environment: optional_text_map(item, "environment"),
    }
}

pub fn watch_rules(service: &Node, findings: &mut Findings) -> Vec<WatchRule> {
    let rules = service
        .get("develop")
        .into_iter()
        .flat_map(|develop| list(develop, "watch"));
    rules.map(|item| watch_rule(item, findings)).collect()
}

fn watch_rule(item: &Node, findings: &mut Findings) -> WatchRule {
    if let Some(former) = item.get("x-initialSync") {
        findings.warning("`x-initialSync` is deprecated: use `initial_sync`", &former.place);
    }
    WatchRule {
        path: text(item, "path").unwrap_or_default().into(),
        action: match text(item, "action").as_deref() {
            Some("sync+restart") => WatchAction::SyncRestart,
            Some("sync+exec") => WatchAction::SyncExec,
            Some("restart") => WatchAction::Restart,
            Some("rebuild") => WatchAction::Rebuild,
            _ => WatchAction::Sync,
        },
        target: text(item, "target"),
        exec: item.get("exec").map(hook),
        include: texts(item, "include"),
        ignore: texts(item, "ignore"),
        initial_sync: flag(item, "initial_sync") || flag(item, "x-initialSync"),
    }
}
