//! Translates the volumes of a service, which are directories of the host or named volumes.
//!
//! Compose does not replace variables in keys. A volume with a variable in its name therefore gets
//! a key without variables, to which the service's mount refers. The original name becomes the
//! `name` of the volume.

use docker_compose_types::{MapOrEmpty, Volumes};
use serde_yaml::{Mapping, Value as Yaml};

use crate::conversion::{Conversion, at, empty_volume, named_volume};
use hoist_compose::interpolate;
use hoist_compose::source::Place;
use hoist_compose::tree::Node;

use super::affinity::varies;
use super::resources::check_driver;
use super::stack::{ServiceKeys, Stack, place_of};
use super::values;

/// Returns the source of a mount, and the text after its colon.
pub(crate) fn parts(mount: &str) -> (&str, Option<&str>) {
    values::cut(mount, ':')
}

/// Type of a mount source.
#[derive(Debug, PartialEq, Eq)]
enum MountSource {
    /// A directory of the host, written as a path.
    Folder,
    /// Probably a directory. The variable at its start can also contain the name of a volume.
    Unknown,
    /// A directory relative to the file, written without `./`.
    Relative,
    Named,
    /// No source, because the answer for the variable is empty.
    Empty,
}

fn source(text: &str) -> MountSource {
    const PATH: [char; 3] = ['/', '.', '~'];
    if text.starts_with(PATH) {
        return MountSource::Folder;
    }
    if text.is_empty() {
        return MountSource::Empty;
    }
    if !varies(text) {
        return if text.contains('/') {
            MountSource::Relative
        } else {
            MountSource::Named
        };
    }
    let expressions = interpolate::expressions(text);
    let first = &expressions[0];
    if !text.starts_with('$') {
        return if plain(text).contains('/') {
            MountSource::Relative
        } else {
            MountSource::Named
        };
    }
    if first.operator == "-" && first.word.starts_with(PATH) {
        return MountSource::Folder;
    }
    if plain(text).contains('/') {
        return MountSource::Unknown;
    }
    let whole = plain(text).is_empty() && expressions.len() == 1 && first.operator != "-";
    let name = first.name.to_ascii_lowercase();
    let path = ["dir", "path", "folder", "root", "home", "pwd", "mount", "host"];
    match whole && path.iter().any(|word| name.contains(word)) {
        true => MountSource::Unknown,
        false => MountSource::Named,
    }
}

/// Returns the text without its variables.
fn plain(text: &str) -> String {
    let (mut depth, mut output, mut rest) = (0_usize, String::new(), text.chars().peekable());
    while let Some(character) = rest.next() {
        match character {
            '$' if rest.peek() == Some(&'{') => {}
            '$' if depth == 0 => while rest.next_if(|c| c.is_ascii_alphanumeric() || *c == '_').is_some() {},
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            _ if depth == 0 => output.push(character),
            _ => {}
        }
    }
    output
}

/// Translates `volumes` of a service, and declares its named volumes.
pub(crate) fn translate(conversion: &mut Conversion, stack: &mut Stack, name: &str, node: &Node) {
    let items = node.as_list().map_or_else(|| vec![node], |list| list.iter().collect());
    let mut mounts = Vec::new();
    for item in items {
        if values::is_long(item) {
            let is_volume = item.get("type").and_then(Node::as_text) == Some("volume");
            let source = item.get("source").and_then(values::text);
            if let Some(source) = source.filter(|source| is_volume && !stack.declares_volume(source)) {
                conversion.volume(&source);
            }
            mounts.push(values::yaml(item));
            continue;
        }
        for mount in values::texts(item, ':') {
            mounts.push(one(conversion, stack, name, &mount, &item.place));
        }
    }
    if mounts.iter().any(Yaml::is_mapping) {
        // The types print `null` for missing options in the long syntax.
        conversion.untyped(at(["services", name, "volumes"]), Yaml::Sequence(mounts.clone()));
    }
    let short = mounts.iter().filter_map(Yaml::as_str).map(str::to_owned);
    conversion.service(name).volumes = short.map(Volumes::Simple).collect();
}

fn one(conversion: &mut Conversion, stack: &mut Stack, name: &str, mount: &str, place: &Place) -> Yaml {
    // `c:\data` is a path of Windows, not the volume `c`.
    if mount.get(1..3) == Some(":\\") {
        return Yaml::from(mount);
    }
    let (text, Some(rest)) = parts(mount) else {
        return Yaml::from(mount);
    };
    let here = at(["services", name, "volumes"]);
    match source(text) {
        MountSource::Folder => Yaml::from(mount),
        MountSource::Relative => {
            let why = format!("`{text}` is not a volume name: the output uses the directory `./{text}`");
            conversion.warn(here, &why, place);
            Yaml::from(format!("./{mount}"))
        }
        MountSource::Empty => {
            let why = format!("the mount `{mount}` has no source: it becomes an anonymous volume");
            conversion.warn(here, &why, place);
            Yaml::from(parts(rest).0)
        }
        MountSource::Unknown => {
            let why = format!("`{text}` can be a directory or a volume name: the output uses it as a directory");
            conversion.warn_of_variable(here, &why, place);
            folder(text, rest).map_or_else(|| Yaml::from(mount), Yaml::Mapping)
        }
        MountSource::Named => {
            let key = stack.key("volumes", text);
            if text.contains('$') {
                let volume = named_volume(text);
                conversion.compose.volumes.0.entry(key.clone()).or_insert(volume);
                if plain(text).is_empty() && varies(text) && !text.contains(":-") {
                    let why =
                        format!("`{text}` can be a directory or a volume name: the output uses it as a volume name");
                    conversion.warn_of_variable(here, &why, place);
                }
            } else if stack.declares_volume(text) {
                conversion.compose.volumes.0.entry(key.clone()).or_default();
            } else {
                // Rancher passes an undeclared name to the engine, so the volume's name has no
                // prefix.
                let volume = named_volume(text);
                conversion.compose.volumes.0.entry(key.clone()).or_insert(volume);
            }
            Yaml::from(format!("{key}:{rest}"))
        }
    }
}

/// Returns a bind mount in the long syntax, which accepts any text as a path. Returns `None` if an
/// option has no equivalent there.
fn folder(source: &str, rest: &str) -> Option<Mapping> {
    let (target, options) = parts(rest);
    let mut bind = Mapping::from_iter([(Yaml::from("create_host_path"), Yaml::from(true))]);
    let mut read_only = false;
    for option in options.into_iter().flat_map(|options| options.split(',')) {
        match option {
            "rw" | "" => {}
            "ro" => read_only = true,
            "z" | "Z" => {
                bind.insert(Yaml::from("selinux"), Yaml::from(option));
            }
            "shared" | "rshared" | "slave" | "rslave" | "private" | "rprivate" => {
                bind.insert(Yaml::from("propagation"), Yaml::from(option));
            }
            _ => return None,
        }
    }
    let source = match interpolate::expressions(source).as_slice() {
        // An empty path is not valid, so the variable must be set.
        [variable] if variable.operator.is_empty() && plain(source).is_empty() => {
            let target = target.replace(['$', '{', '}'], " ");
            format!("${{{}:?directory to mount at {target}}}", variable.name)
        }
        _ => source.to_owned(),
    };
    let mut mount = Mapping::from_iter([
        (Yaml::from("type"), Yaml::from("bind")),
        (Yaml::from("source"), Yaml::from(source)),
        (Yaml::from("target"), Yaml::from(target)),
    ]);
    if read_only {
        mount.insert(Yaml::from("read_only"), Yaml::from(true));
    }
    mount.insert(Yaml::from("bind"), Yaml::Mapping(bind));
    Some(mount)
}

/// Translates `volume_driver`, the driver of the service's named volumes.
pub(crate) fn driver(keys: &mut ServiceKeys, name: &str, conversion: &mut Conversion) {
    let Some(place) = keys.get("volume_driver").map(|node| node.place.clone()) else {
        return;
    };
    let Some(driver) = keys.scalar("volume_driver").filter(|driver| !driver.is_empty()) else {
        return;
    };
    let mounts = conversion.service(name).volumes.clone();
    let mut named = 0;
    for mount in mounts {
        let Volumes::Simple(mount) = mount else { continue };
        let (source, Some(_)) = parts(&mount) else { continue };
        if source.starts_with(['/', '.', '~']) || varies(source) {
            continue;
        }
        named += 1;
        let volume = conversion.compose.volumes.0.entry(source.to_owned()).or_default();
        if matches!(volume, MapOrEmpty::Empty) {
            *volume = MapOrEmpty::Map(empty_volume());
        }
        if let MapOrEmpty::Map(volume) = volume {
            volume.driver.get_or_insert_with(|| driver.clone());
        }
    }
    if named == 0 {
        let why = "the service has no named volume that can use the driver";
        conversion.not_converted_value(place_of(name), "volume_driver", Some(&driver), why, &place);
    } else {
        check_driver(&driver, &place, place_of(name), conversion);
    }
}

#[cfg(test)]
mod tests {
    use super::{MountSource, parts, source};

    #[test]
    fn type_of_mount_source_is_detected() {
        for (text, expected) in [
            ("/srv", MountSource::Folder),
            ("./x", MountSource::Folder),
            ("${D:-/srv}", MountSource::Folder),
            ("${D:-./x}/y", MountSource::Folder),
            ("data/x", MountSource::Relative),
            ("data/${x}", MountSource::Relative),
            ("${a}/${b}", MountSource::Unknown),
            ("${DATA_DIR}", MountSource::Unknown),
            ("$HOST_PATH", MountSource::Unknown),
            ("data", MountSource::Named),
            ("${stack}-data", MountSource::Named),
            ("data_$stack", MountSource::Named),
            ("${VOLUME:-data}", MountSource::Named),
            ("${VOLUME}", MountSource::Named),
            ("", MountSource::Empty),
        ] {
            assert_eq!(source(text), expected, "{text}");
        }
        assert_eq!(parts("${D:-/srv}:/x:ro"), ("${D:-/srv}", Some("/x:ro")));
        assert_eq!(parts("/x"), ("/x", None));
    }
}
