//! Translates user data.
//!
//! If the value is a file, `user_data` of the output refers to it. Any other value becomes a
//! comment, and the user copies the necessary parts to a file. Hoist itself needs no user data.

use serde_yaml::Value as Yaml;

use crate::conversion::OutputPath;
use hoist_compose::source::Place;

use super::functions::{HeatValue, LocatedValue, Piece};
use super::servers::ServerSettings;
use super::translator::{Properties, Translator};
use super::types;

const WHY: &str = "move the parts that the hosts need to a file, and set `user_data` to its path";
const WHY_DOCKER: &str = "Hoist installs Docker, opens its API and waits for it; move other parts that the hosts need \
                          to a file, and set `user_data` to its path";

/// Returns the instruction for a text that is not in the output.
fn why(text: &str) -> &'static str {
    match text.to_ascii_lowercase().contains("docker") {
        true => WHY_DOCKER,
        false => WHY,
    }
}

/// Translates the script or cloud-config that a server runs at its first start.
pub(crate) fn of_server(
    translator: &mut Translator<'_>,
    properties: &mut Properties,
    settings: &mut ServerSettings,
    here: &OutputPath,
) {
    let Some(found) = properties.take_to_show("user_data") else {
        return;
    };
    if let Some(file) = file_of(&found) {
        settings.insert("user_data", Yaml::from(file));
        return;
    }
    match configuration_name(translator, &found) {
        Some(name) => configuration_of(translator, name, here),
        None => show(translator, "user_data", &found, &found.place, here),
    }
}

/// Adds a comment with the text, and lists the placeholders in it.
fn show(translator: &mut Translator<'_>, what: &str, found: &LocatedValue, place: &Place, here: &OutputPath) {
    let mut shown = translator.outline(found);
    if matches!(found.value, HeatValue::Map(_)) {
        shown.insert_str(0, "#cloud-config\n");
    }
    let mut why = why(&shown).to_owned();
    let open = translator.placeholders(found);
    if !open.is_empty() {
        why.push_str(&format!("; fill in {}", open.join(", ")));
    }
    translator
        .conversion
        .not_converted_value(here.clone(), what, Some(&shown), &why, place);
}

/// Returns the file name if the value is exactly one file.
fn file_of(found: &LocatedValue) -> Option<String> {
    let HeatValue::Text(pieces) = &found.value else {
        return None;
    };
    let [Piece::File(file, _)] = pieces.as_slice() else {
        return None;
    };
    Some(if file.starts_with(['/', '.']) {
        file.clone()
    } else {
        format!("./{file}")
    })
}

fn configuration_name<'v>(translator: &Translator<'_>, found: &'v LocatedValue) -> Option<&'v str> {
    let kinds = [types::SOFTWARE_CONFIG, types::CLOUD_CONFIG, types::MULTIPART_MIME];
    let name = found.resource()?;
    kinds
        .iter()
        .any(|kind| translator.is_of_type(name, kind))
        .then_some(name)
}

fn configuration_of(translator: &mut Translator<'_>, name: &str, here: &OutputPath) {
    let mut opened = translator.open(name);
    let place = translator.template.resources[name].place.clone();
    for key in ["config", "cloud_config"] {
        if let Some(found) = opened.take_to_show(key) {
            show(translator, &format!("user_data ({name})"), &found, &place, here);
        }
    }
    for part in opened
        .take_to_show("parts")
        .map(LocatedValue::items)
        .unwrap_or_default()
    {
        if let HeatValue::Map(map) = &part.value
            && let Some((_, config)) = map.get("config")
        {
            match configuration_name(translator, config).filter(|inner| *inner != name) {
                Some(inner) => configuration_of(translator, inner, here),
                None => {
                    let what = format!("user_data (a part of {name})");
                    show(translator, &what, config, &config.place, here);
                }
            }
            for (key, (_, value)) in map.iter().filter(|(key, _)| *key != "config") {
                let what = format!("parts.{key} of {name}");
                translator.not_converted(here.clone(), &what, value, types::USER_DATA);
            }
        }
    }
    translator.leftover(here, name, opened);
}
