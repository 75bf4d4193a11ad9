//! Reads `x-pool.registry_mirror`.

use crate::findings::Findings;
use crate::tree::Node;

const DOCKER_HUB: &str = "https://registry-1.docker.io";

/// Returns the URL of the registry that the pool caches; `None` if it has no cache.
pub(super) fn upstream(pool: &Node, findings: &mut Findings) -> Option<String> {
    let mirror = pool.get("registry_mirror")?;
    let Some(node) = mirror.get("upstream") else {
        return (mirror.is_true() || mirror.as_map().is_some()).then(|| DOCKER_HUB.to_owned());
    };
    let url = node.as_text()?.trim_end_matches('/');
    let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    // A password in the URL would be visible in the definition of the service.
    let is_part_of_host = |c: char| c.is_ascii_alphanumeric() || ".-_:[]".contains(c);
    if !host.is_some_and(|host| !host.is_empty() && host.chars().all(is_part_of_host)) {
        let hint = format!("use only a scheme, a host and a port, such as `{DOCKER_HUB}`");
        findings.error_hint("`upstream` is not the URL of a registry", &node.place, hint);
        return None;
    }
    Some(url.to_owned())
}

#[cfg(test)]
mod tests {
    use crate::testing::{errors, loaded};

    fn file(value: &str) -> String {
        format!("x-hosts: {{a: {{local: {{}}}}}}\nx-pool: {{registry_mirror: {value}}}\nservices: {{a: {{image: x}}}}")
    }

    #[test]
    fn upstream_is_docker_hub_or_a_url_without_a_login() {
        let upstream = |value| loaded(&file(value)).project.pool.docker.registry_mirror;
        assert_eq!(upstream("false"), None);
        assert_eq!(upstream("true").unwrap(), super::DOCKER_HUB);
        assert_eq!(
            upstream("{upstream: 'http://r.example:5000/'}").unwrap(),
            "http://r.example:5000"
        );
        for url in ["r.example", "https://ann:secret@r.example"] {
            assert!(errors(&file(&format!("{{upstream: '{url}'}}")))[0].contains("not the URL"));
        }
    }
}
