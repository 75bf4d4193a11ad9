//! Keeps the present passwords in a rollback. Like data, they are state of the world: a database or an outside service
//! no longer accepts the former ones.

use serde_json::Value;

use super::Revision;
use hoist_base::difference::confidential::is_confidential;
use hoist_compose::jobs::{as_services, as_written};
use hoist_compose::{plain_yaml, print};

/// Returns `former` with the secrets and the secret variables of `present`, and the names of those that differ.
///
/// # Errors
///
/// The parser's message if one of the projects is not valid YAML.
pub fn with_present_secrets(former: &Revision, present: &Revision) -> Result<(Revision, Vec<String>), String> {
    let read = |revision: &Revision| plain_yaml("revision", &revision.applied.project).map(as_services);
    let (mut document, now) = (read(former)?, read(present)?);
    let (mut kept, mut names) = (former.clone(), Vec::new());
    for (key, object) in &mut kept.applied.secrets {
        if let Some(present_object) = present.applied.secrets.get(key)
            && present_object != object
            && let Some(definition) = now["secrets"].get(key)
        {
            object.clone_from(present_object);
            document["secrets"][key] = definition.clone();
            names.push(format!("secret `{key}`"));
        }
    }
    let is_decrypted = |value: &Value| {
        let text = value.as_str().unwrap_or_default().replace("$$", "$");
        former.decrypted.contains(&text) || present.decrypted.contains(&text)
    };
    let services = document.get_mut("services").and_then(Value::as_object_mut);
    for (service, definition) in services.into_iter().flatten() {
        let variables = definition.get_mut("environment").and_then(Value::as_object_mut);
        for (name, value) in variables.into_iter().flatten() {
            let present_value = &now["services"][service]["environment"][name];
            let both = [&*value, present_value];
            if !present_value.is_null()
                && present_value != value
                && (is_confidential(name, both) || both.into_iter().any(is_decrypted))
            {
                value.clone_from(present_value);
                names.push(format!("`{name}` of `{service}`"));
            }
        }
    }
    if !names.is_empty() {
        kept.applied.project = print::as_loadable_yaml(&as_written(document));
        kept.decrypted.extend(present.decrypted.iter().cloned());
    }
    Ok((kept, names))
}
