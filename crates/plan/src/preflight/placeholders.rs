//! Checks placeholders such as `{{.Task.Slot}}`, which Swarm replaces in some attributes of its
//! services: `hostname`, `environment` and mounts (swarmkit, `ExpandContainerSpec`).
//!
//! In the host name and the mounts of a container, a placeholder cannot be meant literally, so it
//! is an error. In other texts it may be meant for the program, so there is only a note.

use super::PreflightError;
use crate::plan_builder::PlanBuilder;
use hoist_compose::model::{MountKind, Project, Service};

/// The objects of Swarm's placeholders.
const OBJECTS: [&str; 3] = [".Service.", ".Node.", ".Task."];

/// What Swarm can insert (swarmkit, `template.Context`).
const FIELDS: [&str; 10] = [
    ".Service.ID",
    ".Service.Name",
    ".Service.Labels",
    ".Node.ID",
    ".Node.Hostname",
    ".Node.Platform.Architecture",
    ".Node.Platform.OS",
    ".Task.ID",
    ".Task.Name",
    ".Task.Slot",
];

/// Returns the first of Swarm's placeholders in a text.
pub(crate) fn first(text: &str) -> Option<&str> {
    let mut rest = text;
    while let Some(start) = rest.find("{{") {
        let end = start + rest[start..].find("}}")? + 2;
        if OBJECTS.iter().any(|object| rest[start..end].contains(object)) {
            return Some(&rest[start..end]);
        }
        rest = &rest[end..];
    }
    None
}

/// Returns a value of the environment that Swarm expands to `text`, apart from its placeholders.
pub(crate) fn escaped(text: &str) -> String {
    let (mut value, mut rest) = (String::new(), text);
    while let Some(start) = rest.find("{{") {
        value.push_str(&rest[..start]);
        rest = &rest[start..];
        let inner = rest[2..].split_once("}}").map(|(inner, _)| inner);
        let Some(inner) = inner.filter(|inner| !inner.contains('{') && has_field(inner)) else {
            value.push_str(r#"{{"{"}}"#);
            rest = &rest[1..];
            continue;
        };
        // The `else` and `end` of a block have no field.
        let first = inner.trim_start_matches('-').split_whitespace().next();
        if matches!(first, Some("if" | "range" | "with")) {
            return text.to_owned();
        }
        value.push_str(&rest[..inner.len() + 4]);
        rest = &rest[inner.len() + 4..];
    }
    value + rest
}

fn has_field(action: &str) -> bool {
    let is_part = |letter: char| letter.is_alphanumeric() || "._".contains(letter);
    let is_field = |word: &str| FIELDS.contains(&word) || word.starts_with(".Service.Labels.");
    action.split(|letter| !is_part(letter)).any(is_field)
}

/// Returns whether Swarm can expand a text to `name`. Without placeholders, both must be equal.
pub fn expands_to(text: &str, name: &str) -> bool {
    let Some((before, after)) = first(text).and_then(|placeholder| text.split_once(placeholder)) else {
        return text == name;
    };
    name.strip_prefix(before).is_some_and(|rest| {
        let mut ends = (1..=rest.len()).filter_map(|length| rest.get(length..));
        ends.any(|end| expands_to(after, end))
    })
}

pub(super) fn check(builder: &mut PlanBuilder<'_>, service: &Service, as_containers: bool) -> Vec<PreflightError> {
    for (path, text) in literal_texts(service, as_containers) {
        if let Some(placeholder) = first(text) {
            let attribute = path.split('.').next().unwrap_or_default();
            let reason = match attribute {
                "environment" => "only Swarm services replace it, and this service runs as containers",
                _ => "Swarm replaces placeholders only in `hostname`, `environment` and `volumes`",
            };
            let message = format!(
                "service `{}`: `{placeholder}` in `{attribute}` stays as it is: {reason}",
                service.name
            );
            super::note(builder, service, message, format!("services.{}.{path}", service.name));
        }
    }
    if !as_containers {
        return Vec::new();
    }
    let texts = hostname_and_mounts(builder.project(), service).into_iter();
    let found = texts.filter_map(|(path, text)| {
        Some(PreflightError::Placeholder {
            service: service.name.clone(),
            path,
            placeholder: first(text)?.to_owned(),
        })
    });
    found.collect()
}

/// Returns the host name and the texts of the mounts, with their paths in the file.
fn hostname_and_mounts<'a>(project: &'a Project, service: &'a Service) -> Vec<(String, &'a str)> {
    let own = |path: &str| format!("services.{}.{path}", service.name);
    let mut texts: Vec<(String, &str)> = Vec::new();
    if let Some(hostname) = &service.hostname {
        texts.push((own("hostname"), hostname));
    }
    for (index, mount) in service.mounts.iter().enumerate() {
        texts.push((own(&format!("volumes.{index}.target")), &mount.target));
        match &mount.kind {
            MountKind::Bind { source, .. } => texts.push((own(&format!("volumes.{index}.source")), source)),
            MountKind::Volume { volume: Some(key), .. } => {
                let Some(volume) = project.volumes.get(key) else {
                    continue;
                };
                texts.push((format!("volumes.{key}.name"), &volume.name));
                for (name, value) in &volume.driver_opts {
                    texts.push((format!("volumes.{key}.driver_opts.{name}"), value));
                }
            }
            MountKind::Volume { volume: None, .. } | MountKind::Tmpfs { .. } => {}
        }
    }
    texts
}

/// Returns texts in which placeholders stay as they are, with their paths in the service.
fn literal_texts(service: &Service, as_containers: bool) -> Vec<(String, &str)> {
    let mut texts: Vec<(String, &str)> = Vec::new();
    for (attribute, words) in [("command", &service.command), ("entrypoint", &service.entrypoint)] {
        for (index, word) in words.iter().flatten().enumerate() {
            texts.push((format!("{attribute}.{index}"), word));
        }
    }
    for (attribute, text) in [("working_dir", &service.working_dir), ("user", &service.user)] {
        texts.extend(text.iter().map(|text| (attribute.to_owned(), text.as_str())));
    }
    for (name, value) in &service.labels {
        texts.push((format!("labels.{name}"), value));
    }
    for (name, value) in service.environment.iter().filter(|_| as_containers) {
        texts.extend(
            value
                .iter()
                .map(|value| (format!("environment.{name}"), value.as_str())),
        );
    }
    texts
}

#[cfg(test)]
mod tests {
    use super::{escaped, first};

    #[test]
    fn only_placeholders_of_swarm_are_found() {
        assert_eq!(first("web-{{.Task.Slot}}.example"), Some("{{.Task.Slot}}"));
        assert_eq!(first("{{.Names}} {{ .Node.Hostname }}"), Some("{{ .Node.Hostname }}"));
        for other in ["", "{{.Names}}", "{{.Task.Slot", "}} .Task. {{"] {
            assert_eq!(first(other), None, "{other}");
        }
    }

    #[test]
    fn only_placeholders_of_swarm_stay_templates() {
        for kept in [
            "plain { } }}",
            "web-{{.Task.Slot}}-{{ .Node.Hostname }}",
            r#"{{index .Service.Labels "a"}}"#,
            r#"{{ if eq .Task.Slot "1" }}first{{ else }}other{{ end }}"#,
        ] {
            assert_eq!(escaped(kept), kept);
        }
        for (text, value) in [
            ("s3{{cr3t", r#"s3{{"{"}}{cr3t"#),
            ("Hello {{ .Customer }}", r#"Hello {{"{"}}{ .Customer }}"#),
            ("{{ .Service.Port }}", r#"{{"{"}}{ .Service.Port }}"#),
            ("{{{.Task.Slot}}}", r#"{{"{"}}{{.Task.Slot}}}"#),
            ("{{a {{.Task.ID}}", r#"{{"{"}}{a {{.Task.ID}}"#),
        ] {
            assert_eq!(escaped(text), value);
        }
    }
}
