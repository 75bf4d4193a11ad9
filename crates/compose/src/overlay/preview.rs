//! Derives previews: environments that share one file, get none of the work that runs unattended, and expire.

mod guards;

use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::pool::ALERTS;
use super::{Derivation, is_name, remove};
use crate::findings::Findings;
use crate::model::PreviewSettings;
use crate::source::Source;
use crate::tree::Node;
use crate::typed::read::{duration, entries, flag, text};
use crate::{backup, parse, units};

/// The start of the name of each preview, and the word in the names of their files.
pub const NAME: &str = "preview";
const KEY: &str = "x-preview";
/// The key of [`KEY`] with which the project's own file allows previews on its pool.
const SHARE_POOL: &str = "share_pool";
/// The key with which the file of the previews accepts that a branch can delete the backups of `data`.
const SHARE_BACKUPS: &str = "share_backups";
/// The most characters of a branch that stay in a name. Project, preview and service must fit one label of DNS.
const STEM: usize = 28;

/// Returns whether an environment can be a preview.
pub fn is_in_family(name: &str) -> bool {
    name.strip_prefix(NAME)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

/// Turns a name such as `preview-Fix/login` into one that DNS accepts. A digest keeps two branches apart. Any other name
/// stays as it is.
pub fn safe_name(name: &str) -> String {
    let lower = name.to_ascii_lowercase();
    let words = Vec::from_iter(
        lower
            .split(|letter: char| !letter.is_ascii_alphanumeric())
            .filter(|word| !word.is_empty()),
    );
    if is_name(name) || !is_in_family(name) || words.len() < 2 {
        return name.to_owned();
    }
    let (stem, digest) = (format!("{:.STEM$}", words.join("-")), Sha256::digest(name));
    format!(
        "{}-{:02x}{:02x}{:02x}",
        stem.trim_end_matches('-'),
        digest[0],
        digest[1],
        digest[2]
    )
}

/// Returns whether the text of a Compose file has `x-preview`. The loader reports a file that is no YAML.
pub fn is_defined_in(text: &str) -> bool {
    let parsed = parse::parse(&Arc::new(Source::new(String::new(), text)));
    parsed.map_or(true, |all| all.iter().any(|document| document.get(KEY).is_some()))
}

impl Derivation<'_> {
    pub(super) fn is_preview(&self) -> bool {
        is_in_family(&self.overlay.name) && self.stated(&[KEY]).is_some()
    }

    /// The secrets of these settings belong to production. A shared pool has them already.
    pub(super) fn drop_receivers(&self, document: &mut Node) {
        if let Some(pool) = document.get_mut("x-pool").filter(|_| self.is_preview()) {
            remove(pool, &ALERTS);
            remove(pool, &["dns"]);
            pool.get_mut("acme")
                .into_iter()
                .for_each(|own| remove(own, &["external_account"]));
        }
    }

    /// Removes schedules and backups, and returns the checked settings.
    pub(super) fn finish_preview(&self, tree: &mut Node, findings: &mut Findings) -> Option<Node> {
        if !self.is_preview() {
            let settings = ["expires", "limit", "data"]
                .iter()
                .find_map(|key| self.stated(&[KEY, key]))?;
            let hint = "move it to `compose.preview.yaml`, and use `--env preview-NAME`";
            findings.warning_hint("`x-preview` has no effect on this environment", &settings.place, hint);
            return None;
        }
        if backup::settings(tree).is_some() {
            remove(tree, &["x-backup"]);
        }
        for service in tree.values_mut("services") {
            remove(service, &["x-backup"]);
            if let Some(triggers) = service.get_mut("triggers").filter(|own| own.get("schedule").is_some()) {
                remove(triggers, &["schedule", "manual", "x-timezone", "x-catch-up"]);
            }
        }
        let written = tree.get(KEY)?.clone();
        remove(tree, &[KEY]);
        Some(self.settings(&written, findings))
    }

    fn settings(&self, written: &Node, findings: &mut Findings) -> Node {
        const KEYS: &str = "write `x-preview: {expires: 3d, limit: 10, data: staging}`; each key is optional";
        if written.as_map().is_none() && !written.is_null() {
            findings.error_hint("`x-preview` must be a mapping", &written.place, KEYS);
        }
        for (key, entry) in written.as_map().into_iter().flatten() {
            let value = entry.value.scalar_text();
            let is = |is_valid: fn(&str) -> bool| value.as_deref().is_some_and(is_valid);
            let (message, hint) = match key.as_str() {
                "expires" if !is(|own| units::parse_duration(own).is_some_and(|time| time.as_secs() > 0)) => (
                    "`expires` must be a duration of a second or more",
                    "write it as `12h` or `3d`",
                ),
                "limit" if !is(|own| own.parse::<usize>().is_ok_and(|number| number > 0)) => {
                    ("`limit` must be a number of 1 or more", KEYS)
                }
                "data" if !is(|own| own.is_empty() || is_name(own)) => ("`data` must name an environment", KEYS),
                SHARE_POOL if self.stated(&[KEY, key]).is_some() => (
                    "only the project's own file can allow previews on its pool",
                    "move `x-preview: {share_pool: true}` to `compose.yaml`",
                ),
                SHARE_POOL if !is(|own| own == "true" || own == "false") => {
                    ("`share_pool` must be `true` or `false`", KEYS)
                }
                SHARE_BACKUPS if !matches!(value.as_deref(), Some("true" | "false")) => {
                    ("`share_backups` must be `true` or `false`", KEYS)
                }
                "expires" | "limit" | "data" | SHARE_POOL | SHARE_BACKUPS => continue,
                _ => ("`x-preview` has no such key", KEYS),
            };
            findings.error_hint(message, &entry.key, hint);
        }
        let place = &self.stated(&[KEY]).unwrap_or(written).place;
        let or = |key, default: &str| (key, Node::text(text(written, key).as_deref().unwrap_or(default), place));
        let is_allowed = self.of_base(&[KEY, SHARE_POOL]).and_then(Node::scalar_text).as_deref() == Some("true");
        let allowance = (SHARE_POOL, Node::boolean(is_allowed, place));
        let shares_backups = text(written, SHARE_BACKUPS).as_deref() == Some("true");
        let backups = shares_backups.then(|| (SHARE_BACKUPS, Node::boolean(true, place)));
        let settings = [or("expires", "3d"), or("limit", "10"), or("data", ""), allowance];
        Node::map(place, settings.into_iter().chain(backups))
    }

    /// Returns the top-level entries of a kind that only the project's files name.
    fn inherited<'t>(&self, tree: &'t Node, kind: &'t str) -> impl Iterator<Item = (&'t String, &'t Node)> {
        let all = entries(tree, kind).filter(move |(key, _)| self.stated(&[kind, key]).is_none());
        all.map(|(key, entry)| (key, &entry.value))
    }
}

/// Reads the result of [`Derivation::finish_preview`].
pub(super) fn read(node: &Node) -> Option<PreviewSettings> {
    Some(PreviewSettings {
        expires: duration(node, "expires")?,
        limit: text(node, "limit")?.parse().ok()?,
        data: text(node, "data").filter(|own| !own.is_empty()),
        may_share_pool: flag(node, SHARE_POOL),
        may_share_backups: flag(node, SHARE_BACKUPS),
    })
}
