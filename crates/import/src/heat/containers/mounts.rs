//! Translates the volumes and devices of a container.

use docker_compose_types::Volumes;
use indexmap::IndexMap;

use crate::conversion::OutputPath;
use crate::heat::functions::{HeatValue, LocatedValue};
use crate::heat::translator::{Properties, Translator};
use hoist_compose::source::Place;

pub(crate) fn volumes(
    translator: &mut Translator<'_>,
    properties: &mut Properties,
    called: &IndexMap<String, String>,
    name: &str,
    here: &OutputPath,
) {
    if let Some(found) = properties.take("volumes") {
        match &found.value {
            HeatValue::Map(map) => {
                for (source, (place, target)) in map {
                    if let Some(mount) = mount(translator, source, place, target, here) {
                        translator.conversion.service(name).volumes.push(Volumes::Simple(mount));
                    }
                }
            }
            _ => properties.put_back("volumes", found),
        }
    }
    let Some(found) = properties.take("volumes_from") else {
        return;
    };
    let texts = translator.texts(found, here);
    let sources = texts.into_iter().map(|text| {
        let (from, mode) = text
            .split_once(':')
            .map_or((text.as_str(), None), |(from, mode)| (from, Some(mode)));
        let from = match called.get(from) {
            Some(service) => service.clone(),
            None if called.values().any(|service| service == from) => from.to_owned(),
            None => format!("container:{from}"),
        };
        mode.map_or_else(|| from.clone(), |mode| format!("{from}:{mode}"))
    });
    translator.conversion.service(name).volumes_from = sources.collect();
}

/// Translates a volume: `{/host: /container}`, `{/host: {bind: /container, ro: true}}`, or
/// `{/container: {}}`.
fn mount(
    translator: &mut Translator<'_>,
    source: &str,
    place: &Place,
    target: &LocatedValue,
    here: &OutputPath,
) -> Option<String> {
    let source = source.replace('$', "$$");
    if !source.starts_with(['/', '.', '~', '$']) {
        translator.conversion.volume(&source);
    }
    let HeatValue::Map(map) = &target.value else {
        return match &target.value {
            HeatValue::Null => Some(source),
            _ => translator.text(target, here).map(|target| format!("{source}:{target}")),
        };
    };
    let mut take = |key: &str| map.get(key).and_then(|(_, found)| translator.text(found, here));
    let (bind, mode, read_only) = (take("bind"), take("mode"), take("ro"));
    for (key, (place, _)) in map {
        if !["bind", "mode", "ro"].contains(&key.as_str()) {
            translator.conversion.not_converted(
                here.clone(),
                &format!("volumes.{key}"),
                "it has no equivalent in Compose",
                place,
            );
        }
    }
    let Some(bind) = bind else {
        if !map.is_empty() {
            translator
                .conversion
                .error("a volume requires `bind`, the path in the container", place, None);
        }
        return Some(source);
    };
    let mode = mode.or_else(|| (read_only.as_deref() == Some("true")).then(|| "ro".to_owned()));
    let mode = mode.map(|mode| format!(":{mode}")).unwrap_or_default();
    Some(format!("{source}:{bind}{mode}"))
}

pub(crate) fn devices(translator: &mut Translator<'_>, properties: &mut Properties, name: &str, here: &OutputPath) {
    let Some(found) = properties.take("devices") else {
        return;
    };
    const KEYS: [&str; 3] = ["path_on_host", "path_in_container", "permissions"];
    for item in found.items() {
        let HeatValue::Map(map) = &item.value else {
            translator
                .conversion
                .error("a device must be a mapping with `path_on_host`", &item.place, None);
            continue;
        };
        for (key, (place, _)) in map.iter().filter(|(key, _)| !KEYS.contains(&key.as_str())) {
            let hint = crate::did_you_mean(key, KEYS);
            translator
                .conversion
                .error(format!("unknown key `{key}` in a device"), place, hint);
        }
        let mut take = |key: &str| map.get(key).and_then(|(_, found)| translator.text(found, here));
        let (host, inside, permissions) = (take(KEYS[0]), take(KEYS[1]), take(KEYS[2]));
        let Some(host) = host else {
            translator
                .conversion
                .error("a device requires `path_on_host`", &item.place, None);
            continue;
        };
        let inside = inside.unwrap_or_else(|| host.clone());
        let permissions = permissions
            .map(|permissions| format!(":{permissions}"))
            .unwrap_or_default();
        translator
            .conversion
            .service(name)
            .devices
            .push(format!("{host}:{inside}{permissions}"));
    }
}
