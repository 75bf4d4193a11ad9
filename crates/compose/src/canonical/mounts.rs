//! Converts mounts from the short form `[SOURCE:]TARGET[:OPTIONS]`.

use crate::findings::Findings;
use crate::paths::normal;
use crate::source::Place;
use crate::tree::{Mapping, Node, Put, Value};

/// Converts the volumes of a service to long form. If `written` is set (interpolation is off), an
/// invalid string stays unchanged.
pub fn canonical(node: &mut Node, written: bool, findings: &mut Findings) {
    let Some(list) = node.as_list_mut() else { return };
    for item in list {
        let Some(text) = item.as_text().map(str::to_owned) else {
            continue;
        };
        match ShortMount::parse(&text) {
            Ok(spec) => item.value = Value::map(spec.long(&item.place, findings)),
            Err(_) if written => {}
            Err(why) => {
                let message = format!("invalid volume `{text}`: {why}");
                let hint = "write `[SOURCE:]TARGET[:OPTIONS]`";
                findings.error_hint(message, &item.place, hint);
                item.value = Value::Invalid;
            }
        }
    }
}

/// A parsed short form.
#[derive(Debug, PartialEq, Eq)]
struct ShortMount {
    source: Option<String>,
    target: String,
    options: Option<String>,
    /// Whether the text has one or two bytes. Such a text is always a target, even with a colon.
    is_very_short: bool,
}

impl ShortMount {
    fn parse(text: &str) -> Result<ShortMount, &'static str> {
        if text.len() <= 2 {
            return match text {
                "" => Err("it is empty"),
                _ => Ok(ShortMount {
                    source: None,
                    target: text.to_owned(),
                    options: None,
                    is_very_short: true,
                }),
            };
        }
        let parts = parts(text);
        if parts.iter().any(String::is_empty) {
            return Err("empty section between colons");
        }
        let (source, target, options) = match &parts[..] {
            [target] => (None, target, None),
            [source, target] => (Some(source), target, None),
            [source, target, options] => (Some(source), target, Some(options)),
            _ => return Err("too many colons"),
        };
        Ok(ShortMount {
            source: source.cloned(),
            target: target.clone(),
            options: options.cloned(),
            is_very_short: false,
        })
    }

    /// Returns the drive letter of `v:/target` and `v:/target:ro`, where it is probably the name of
    /// a volume.
    fn drive_without_target(&self) -> Option<char> {
        let first = match &self.source {
            None => &self.target,
            Some(source) if !self.target.contains(['/', '\\']) => source,
            Some(_) => return None,
        };
        let (drive, path) = first.split_once(':')?;
        (is_drive(drive) && path.starts_with('/')).then(|| drive.chars().next())?
    }

    fn long(self, place: &Place, findings: &mut Findings) -> Mapping {
        if let Some(letter) = self.drive_without_target() {
            let message = format!("`{letter}` is read as a Windows drive, not as the name of a volume");
            findings.warning_hint(message, place, "use a name with at least two characters");
        }
        let is_path = self.source.as_deref().is_some_and(is_path);
        let mut mount = Mapping::default();
        mount.put("type", Node::text(if is_path { "bind" } else { "volume" }, place));
        if let Some(source) = &self.source {
            mount.put("source", Node::text(source, place));
        }
        mount.put("target", Node::text(normal(&self.target), place));
        let mut bind = Mapping::default();
        let mut volume = Mapping::default();
        let mut read_only = false;
        for option in self.options.iter().flat_map(|options| options.split(',')) {
            match option {
                "ro" => read_only = true,
                "rw" => read_only = false,
                "nocopy" => volume.put("nocopy", Node::boolean(true, place)),
                "private" | "rprivate" | "shared" | "rshared" | "slave" | "rslave" => {
                    bind.put("propagation", Node::text(option, place));
                }
                "z" | "Z" => {
                    findings.warning(format!("`{option}` has no effect"), place);
                    bind.put("selinux", Node::text(option, place));
                }
                "cached" | "delegated" | "consistent" => {
                    findings.warning(format!("`{option}` has no effect on Linux"), place);
                }
                _ => {
                    let message = format!("unknown mount option `{option}`: it has no effect");
                    findings.warning(message, place);
                }
            }
        }
        if read_only {
            mount.put("read_only", Node::boolean(true, place));
        }
        if is_path {
            bind.put("create_host_path", Node::boolean(true, place));
        }
        if !bind.is_empty() {
            mount.put("bind", Node::new(Value::map(bind), place.clone()));
        }
        if (!is_path && !self.is_very_short) || !volume.is_empty() {
            mount.put("volume", Node::new(Value::map(volume), place.clone()));
        }
        mount
    }
}

/// Splits a mount at its colons, except the colon of a Windows drive (`C:`) and colons in `${…}`.
fn parts(text: &str) -> Vec<String> {
    let mut parts = Vec::new();
    let mut part = String::new();
    let mut within_variable = 0_u32;
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '$' if characters.peek() == Some(&'{') => within_variable += 1,
            '}' if within_variable > 0 => within_variable -= 1,
            ':' if is_drive(&part) => {}
            ':' if within_variable == 0 => {
                parts.push(std::mem::take(&mut part));
                continue;
            }
            _ => {}
        }
        part.push(character);
    }
    parts.push(part);
    parts
}

/// Returns whether a part is a single letter, like the name of a Windows drive.
fn is_drive(part: &str) -> bool {
    let mut characters = part.chars();
    characters.next().is_some_and(char::is_alphabetic) && characters.next().is_none()
}

/// Returns whether a source is a host path; otherwise it is a volume name.
fn is_path(source: &str) -> bool {
    if source.starts_with(['.', '/', '~']) || source.starts_with(r"\\") {
        return true;
    }
    match source.split_once(':') {
        Some((drive, _)) => is_drive(drive),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, &'static str> {
        let spec = ShortMount::parse(text)?;
        let part = |part: Option<String>| part.unwrap_or_else(|| "-".to_owned());
        Ok(format!("{} {} {}", part(spec.source), spec.target, part(spec.options)))
    }

    #[test]
    fn short_form_is_split_into_source_target_and_options() {
        for (text, expected) in [
            ("/data", Ok("- /data -")),
            ("a", Ok("- a -")),
            ("data:/data", Ok("data /data -")),
            ("./data:/data:ro,z", Ok("./data /data ro,z")),
            (r"C:\data:/data", Ok(r"C:\data /data -")),
            ("x:/data", Ok("- x:/data -")),
            ("${A:-b}:/data", Ok("${A:-b} /data -")),
            ("", Err("it is empty")),
            ("aa::b", Err("empty section between colons")),
            ("data:/data:ro:z", Err("too many colons")),
        ] {
            assert_eq!(read(text).as_deref(), expected.as_ref().copied(), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn parser_never_panics(text in "[a-z:/.,\\\\~${}]{0,20}|\\PC{0,20}") {
            drop(read(&text));
        }
    }
}
