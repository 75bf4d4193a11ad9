//! Converts `volumes` and `tmpfs` of a service to mounts.

use indexmap::IndexMap;

use super::read::{flag, mode, text, texts, unsigned_bytes};
use crate::findings::Findings;
use crate::model::{Mount, MountKind, Recursive};
use crate::tree::Node;
use crate::units;

pub fn mounts(service: &Node, findings: &mut Findings) -> Vec<Mount> {
    let list = |key: &str| service.get(key).and_then(Node::as_list).unwrap_or_default();
    let volumes = list("volumes").iter().filter_map(|item| mount(item, findings));
    let mut mounts: Vec<Mount> = volumes.collect();
    for item in list("tmpfs") {
        if let Some(mount) = tmpfs(item, findings) {
            if mounts.iter().any(|other| other.target == mount.target) {
                findings.error(format!("`{}` is already mounted", mount.target), &item.place);
            }
            mounts.push(mount);
        }
    }
    mounts
}

/// Returns the targets of the bind mounts and anonymous volumes with `x-shared`.
pub fn shared(service: &Node, findings: &mut Findings) -> Vec<String> {
    let items = service.get("volumes").and_then(Node::as_list).unwrap_or_default();
    let mut targets = Vec::new();
    for item in items
        .iter()
        .filter(|item| text(item, "x-shared").as_deref() == Some("true"))
    {
        if text(item, "type").as_deref() == Some("bind") || text(item, "source").is_none() {
            targets.extend(text(item, "target"));
        } else {
            let message = "`x-shared` has no effect here: set it for the volume under the top-level `volumes`";
            findings.warning(message, &item.place);
        }
    }
    targets
}

fn mount(item: &Node, findings: &mut Findings) -> Option<Mount> {
    item.as_map()?;
    let kind = item.get("type")?;
    let Some(target) = text(item, "target") else {
        if !item.get("target").is_some_and(Node::is_invalid) {
            findings.error("a mount needs `target`, a path in the container", &item.place);
        }
        return None;
    };
    let source = text(item, "source");
    let empty = Node::empty_map(&item.place);
    let part = |key: &str| item.get(key).unwrap_or(&empty);
    let kind = match (kind.as_text()?, source) {
        ("volume", volume) => MountKind::Volume {
            volume,
            no_copy: flag(part("volume"), "nocopy"),
            subpath: text(part("volume"), "subpath"),
        },
        ("bind", Some(source)) => MountKind::Bind {
            source,
            create_host_path: part("bind").get("create_host_path").is_none_or(Node::is_true),
            propagation: text(part("bind"), "propagation"),
            recursive: match text(part("bind"), "recursive").as_deref() {
                Some("disabled") => Some(Recursive::Disabled),
                Some("writable") => Some(Recursive::Writable),
                Some("readonly") => Some(Recursive::Readonly),
                _ => None,
            },
        },
        ("bind", None) => return None,
        ("tmpfs", None) => MountKind::Tmpfs {
            size: unsigned_bytes(part("tmpfs"), "size"),
            mode: mode(part("tmpfs"), "mode", findings),
        },
        ("tmpfs", Some(_)) => {
            findings.error(
                "a mount of type `tmpfs` cannot have `source`",
                &item.get("source")?.place,
            );
            return None;
        }
        (other, _) => {
            findings.refuse(format!("mounts of type `{other}` are not supported"), &kind.place);
            return None;
        }
    };
    Some(Mount {
        kind,
        target,
        read_only: flag(item, "read_only"),
    })
}

/// Returns the first option of an entry of `tmpfs` that a mount of the Engine API cannot express.
pub fn option_beyond_mounts(entry: &str) -> Option<&str> {
    let mut options = entry.split_once(':')?.1.split(',');
    options.find(|option| match option.split_once('=') {
        Some(("size", size)) => size.ends_with('%'),
        Some((name, _)) => name != "mode",
        // The last three are the defaults.
        None => !["", "ro", "rw", "noexec", "nosuid", "nodev"].contains(option),
    })
}

pub fn tmpfs_options(service: &Node) -> IndexMap<String, String> {
    let entries = texts(service, "tmpfs");
    let special = entries.iter().filter(|entry| option_beyond_mounts(entry).is_some());
    let parts = special.filter_map(|entry| entry.split_once(':'));
    parts
        .map(|(target, options)| (target.to_owned(), options.to_owned()))
        .collect()
}

/// Parses `TARGET[:OPTIONS]`. The engine checks the options that are not read here.
fn tmpfs(item: &Node, findings: &mut Findings) -> Option<Mount> {
    let line = item.as_text()?;
    let (target, options) = line.split_once(':').unwrap_or((line, ""));
    let (mut size, mut mode, mut read_only) = (None, None, false);
    for option in options.split(',').filter(|option| !option.is_empty()) {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        match name {
            "size"
                if value
                    .strip_suffix('%')
                    .is_some_and(|share| share.parse::<u16>().is_ok()) => {}
            "size" => {
                size = units::parse_bytes(value).and_then(|bytes| u64::try_from(bytes).ok());
                if size.is_none() {
                    findings.error(
                        format!("`size` must be a size such as `64m`, not `{value}`"),
                        &item.place,
                    );
                }
            }
            "mode" => {
                mode = u32::from_str_radix(value, 8).ok().filter(|mode| *mode <= 0o7777);
                if mode.is_none() {
                    findings.error(format!("`mode` must be octal digits, not `{value}`"), &item.place);
                }
            }
            "ro" => read_only = true,
            "rw" => read_only = false,
            _ => {}
        }
    }
    Some(Mount {
        kind: MountKind::Tmpfs { size, mode },
        target: target.to_owned(),
        read_only,
    })
}
