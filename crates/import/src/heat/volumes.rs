//! Translates the Cinder volumes that servers do not boot from.

use serde_yaml::{Mapping, Value as Yaml};

use super::functions::LocatedValue;
use super::translator::Translator;
use super::types;
use crate::conversion::at;

pub(crate) const ATTACHMENT: &str =
    "Hoist attaches a volume with `driver: cinder` to the host of the service that mounts it";

/// Comes after the servers, which have taken their boot volumes.
pub(crate) fn translate(translator: &mut Translator<'_>) {
    for name in translator.of_type(types::VOLUME) {
        let mut sources = ["image", "imageRef", "snapshot_id", "backup_id", "source_volid"].into_iter();
        // An empty volume must not stand in for one with content.
        if translator.has_servers
            && !translator.is_used(&name)
            && sources.all(|key| translator.peek(&name, key).is_none())
        {
            volume(translator, &name);
        }
    }
    attachments(translator);
}

fn volume(translator: &mut Translator<'_>, name: &str) {
    let mut key = name.replace(|c: char| !c.is_ascii_alphanumeric() && !"_.-".contains(c), "_");
    while translator.conversion.compose.volumes.0.contains_key(&key) {
        key.push_str("-cinder");
    }
    let (here, mut opened, mut options) = (at(["volumes", &key]), translator.open(name), Mapping::new());
    let id = translator.existing_id(name);
    let size = opened.take("size").and_then(|size| translator.number(&size, &here));
    let size = size.or_else(|| id.is_none().then(|| Yaml::from(translator.variable_for(name, "size"))));
    options.extend(size.map(|size| (Yaml::from("size"), size)));
    for (option, found) in [("type", opened.take("volume_type")), ("id", id)] {
        let text = found.and_then(|found| translator.text(&found, &here));
        options.extend(text.map(|text| (Yaml::from(option), Yaml::from(text))));
    }
    translator.leftover(&here, name, opened);
    let defined = [("driver", Yaml::from("cinder")), ("driver_opts", Yaml::from(options))];
    let defined = Mapping::from_iter(defined.map(|(key, value)| (Yaml::from(key), value)));
    let conversion = &mut *translator.conversion;
    conversion.volume(&key);
    conversion.untyped(here.clone(), Yaml::from(defined));
    let advice = format!("add `{key}:/PATH` to `volumes` of the service that keeps its data on `{name}`");
    conversion.warn(here, &advice, &translator.template.resources[name].place);
}

/// Adds a comment for each attachment to its host.
fn attachments(translator: &mut Translator<'_>) {
    for name in translator.of_type(types::VOLUME_ATTACHMENT) {
        let server = translator.peek(&name, "instance_uuid");
        let group = server
            .as_ref()
            .and_then(LocatedValue::resource)
            .and_then(|server| translator.group_of(server));
        let here = group.map_or_else(|| at([]), |group| at(["x-hosts", &group]));
        // This call reports unknown properties as errors.
        translator.open(&name);
        let template = translator.template;
        let resource = &template.resources[&name];
        let shown = translator.outline_properties(resource);
        let what = format!("{name} ({})", resource.kind);
        translator
            .conversion
            .not_converted_value(here, &what, shown.as_deref(), ATTACHMENT, &resource.place);
    }
}
