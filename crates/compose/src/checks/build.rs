//! Checks `build` of a service for undefined references and contradictions.

use super::CheckedProject;
use crate::findings::Findings;
use crate::tree::Node;
use crate::typed::read::{entries, list};

pub fn check(whole: &CheckedProject<'_>, name: &str, service: &Node, findings: &mut Findings) {
    let Some(build) = service.get("build") else { return };
    if let (Some(_), Some(inline)) = (
        non_empty_text(build, "dockerfile"),
        non_empty_text(build, "dockerfile_inline"),
    ) {
        let message = "`dockerfile` and `dockerfile_inline` are mutually exclusive";
        findings.error(message, &inline.place);
    }
    for (context, entry) in entries(build, "additional_contexts") {
        let node = &entry.value;
        if let Some(other) = node.as_text().and_then(|text| text.strip_prefix("service:")) {
            whole.service_exists(other, &node.place, findings);
            let other_service = whole.section("services").and_then(|services| services.get(other));
            if other_service.is_some_and(|other| other.value.as_map().is_some() && other.value.get("build").is_none()) {
                let message =
                    format!("the additional context `{context}` refers to the service `{other}`, which has no `build`");
                findings.error(message, &node.place);
            }
        }
    }
    for secret in list(build, "secrets") {
        if let Some(source) = secret.get("source")
            && let Some(text) = source.as_text()
        {
            whole.defined("secrets", "secret", text, &source.place, findings);
        }
    }
    let platforms = list(build, "platforms");
    if let Some(platform) = non_empty_text(service, "platform")
        && !platforms.is_empty()
        && !platforms.iter().any(|node| node.as_text() == platform.as_text())
    {
        let message = format!("`build.platforms` of the service `{name}` must include its `platform`");
        findings.error(message, &platform.place);
    }
}

/// Returns an attribute if it is a non-empty string.
fn non_empty_text<'a>(node: &'a Node, key: &str) -> Option<&'a Node> {
    node.get(key)
        .filter(|node| node.as_text().is_some_and(|text| !text.is_empty()))
}
