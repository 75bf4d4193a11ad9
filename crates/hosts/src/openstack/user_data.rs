//! Combines Hoist's and the user's `user_data` for cloud-init. Pure.
//!
//! Hoist sets the server's hostname and its SSH host key, so that it can verify even the first
//! connection. A `#cloud-config` of the user is merged with Hoist's into one. Any other format
//! (script, include, MIME archive) becomes a second part, as described in cloud-init's "User-data
//! formats".

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use super::resource_creator::fields;
use hoist_compose::parse::plain_1_1;

/// Maximum length in bytes that Nova accepts, after Base64 encoding.
const LIMIT: usize = 65_535;

/// The settings that Hoist passes to a server.
#[derive(Debug, Clone, Copy)]
pub struct ServerIdentity<'a> {
    pub hostname: &'a str,
    pub private_key: &'a str,
    pub public_key: &'a str,
}

/// Keys that the user must not set, because they would override the server's SSH host key.
const HOISTS_OWN: &[&str] = &["ssh_keys", "ssh_deletekeys", "ssh_genkeytypes"];

/// Returns the `user_data` of a server, encoded for Nova.
///
/// # Errors
///
/// The user's part is unreadable, sets a key that Hoist needs, or is too long.
pub fn user_data(identity: ServerIdentity<'_>, users: Option<&[u8]>) -> Result<String, String> {
    let own = fields(json!({
        "ssh_deletekeys": true,
        "ssh_genkeytypes": ["ed25519"],
        "ssh_keys": {"ed25519_private": identity.private_key, "ed25519_public": identity.public_key},
        "hostname": identity.hostname,
        "preserve_hostname": false,
        // Makes the hostname resolvable on the host itself, independent of the network's name
        // servers.
        "manage_etc_hosts": "localhost",
    }));
    let text = match users {
        None => cloud_config(own),
        Some(users) => together(own, users)?,
    };
    let encoded = STANDARD.encode(text);
    if encoded.len() > LIMIT {
        return Err(format!(
            "it has {} bytes when encoded with Hoist's part, but Nova accepts only {LIMIT}",
            encoded.len()
        ));
    }
    Ok(encoded)
}

fn together(own: Map<String, Value>, users: &[u8]) -> Result<String, String> {
    if users.starts_with(&[0x1f, 0x8b]) {
        return Err("it is compressed: use the uncompressed file".into());
    }
    let users = std::str::from_utf8(users)
        .map_err(|_| "it is not UTF-8 text")?
        .trim_start_matches('\u{feff}');
    if users.trim().is_empty() {
        return Ok(cloud_config(own));
    }
    let first = users.lines().next().unwrap_or_default().trim_end();
    if first == "#cloud-config" {
        return merged(own, users);
    }
    let kind = match first {
        _ if first.starts_with("#!") => "text/x-shellscript",
        "#cloud-boothook" => "text/cloud-boothook",
        "#cloud-config-archive" => "text/cloud-config-archive",
        "#include" => "text/x-include-url",
        "#include-once" => "text/x-include-once-url",
        "#part-handler" => "text/part-handler",
        "## template: jinja" => "text/jinja2",
        _ if is_mime(first) => return Ok(archive(&own, users.trim_end())),
        _ => {
            return Err(format!(
                "cloud-init does not support the first line `{first}`: it must be `#cloud-config`, `#!…`, `#include`, … or a MIME header"
            ));
        }
    };
    Ok(archive(&own, &part(kind, users)))
}

fn is_mime(first: &str) -> bool {
    let first = first.to_ascii_lowercase();
    first.starts_with("content-type: multipart/") || first.starts_with("mime-version:")
}

/// Merges both parts into one `#cloud-config`. The user's `hostname` wins, because Hoist does not
/// depend on it.
fn merged(mut own: Map<String, Value>, users: &str) -> Result<String, String> {
    let Value::Object(parsed) = plain_1_1("user_data", users)? else {
        return Err("it is not a mapping".into());
    };
    if let Some(key) = HOISTS_OWN.iter().find(|key| parsed.contains_key(**key)) {
        return Err(format!(
            "it sets `{key}`, but Hoist sets the SSH host key itself to verify the host on the first connection"
        ));
    }
    own.extend(parsed);
    Ok(cloud_config(own))
}

/// Formats the settings as JSON, which is valid YAML.
fn cloud_config(settings: Map<String, Value>) -> String {
    format!("#cloud-config\n{}\n", Value::Object(settings))
}

const BOUNDARY: &str = "=hoist-part-4e1b9c1d7a35=";

fn part(kind: &str, text: &str) -> String {
    format!("Content-Type: {kind}; charset=\"utf-8\"\nMIME-Version: 1.0\n\n{text}")
}

/// Combines both parts into a MIME archive. The user's part comes first, because cloud-init prefers
/// the last part in a conflict.
fn archive(own: &Map<String, Value>, users: &str) -> String {
    let own = part("text/cloud-config", &cloud_config(own.clone()));
    format!(
        "Content-Type: multipart/mixed; boundary=\"{BOUNDARY}\"\nMIME-Version: 1.0\n\n--{BOUNDARY}\n{users}\n--{BOUNDARY}\n{own}\n--{BOUNDARY}--\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDENTITY: ServerIdentity<'_> = ServerIdentity {
        hostname: "web-1",
        private_key: "-----BEGIN KEY-----\nabc\n-----END KEY-----\n",
        public_key: "ssh-ed25519 AAAA",
    };

    fn decoded(custom: Option<&str>) -> Result<String, String> {
        let encoded = user_data(IDENTITY, custom.map(str::as_bytes))?;
        Ok(String::from_utf8(STANDARD.decode(encoded).unwrap()).unwrap())
    }

    fn config(text: &str) -> Value {
        serde_json::from_str(text.strip_prefix("#cloud-config\n").unwrap()).unwrap()
    }

    #[test]
    fn user_data_sets_host_key_and_hostname() {
        let written = config(&decoded(None).unwrap());
        assert_eq!(written["ssh_keys"]["ed25519_private"], IDENTITY.private_key);
        assert_eq!(written["ssh_keys"]["ed25519_public"], "ssh-ed25519 AAAA");
        assert_eq!(written["hostname"], "web-1");
    }

    #[test]
    fn custom_cloud_config_is_merged() {
        let written = config(&decoded(Some("#cloud-config\npackages: [htop]\nhostname: mine\n")).unwrap());
        assert_eq!(written["packages"][0], "htop");
        assert_eq!(written["hostname"], "mine");
        assert_eq!(written["ssh_keys"]["ed25519_public"], "ssh-ed25519 AAAA");
        assert!(decoded(Some("#cloud-config\n")).is_ok());
    }

    #[test]
    fn custom_script_becomes_a_separate_mime_part() {
        let written = decoded(Some("#!/bin/sh\necho hello\n")).unwrap();
        let parts: Vec<&str> = written.split(&format!("--{BOUNDARY}")).collect();
        assert!(parts[0].starts_with("Content-Type: multipart/mixed"));
        assert!(parts[1].contains("text/x-shellscript") && parts[1].contains("echo hello"));
        assert!(parts[2].contains("text/cloud-config") && parts[2].contains("ssh_keys"));
        assert_eq!(parts[3], "--\n");
    }

    #[test]
    fn custom_mime_archive_is_preserved() {
        let custom = "Content-Type: multipart/mixed; boundary=\"x\"\nMIME-Version: 1.0\n\n--x\n\n#!/bin/sh\n--x--\n";
        assert!(decoded(Some(custom)).unwrap().contains(custom.trim_end()));
    }

    #[test]
    fn conflicting_or_unsupported_user_data_is_rejected() {
        assert!(
            decoded(Some("#cloud-config\nssh_keys: {}\n"))
                .unwrap_err()
                .contains("`ssh_keys`")
        );
        assert!(
            decoded(Some("packages: [htop]\n"))
                .unwrap_err()
                .contains("`packages: [htop]`")
        );
        assert!(
            decoded(Some("#cloud-config\n- a\n"))
                .unwrap_err()
                .contains("must be a mapping")
        );
        assert!(
            user_data(IDENTITY, Some(&[0x1f, 0x8b, 8]))
                .unwrap_err()
                .contains("compressed")
        );
        let long = format!("#!/bin/sh\n# {}\n", "x".repeat(LIMIT));
        assert!(decoded(Some(&long)).unwrap_err().contains("Nova accepts"));
    }

    #[test]
    fn no_is_false_as_in_cloud_init() {
        let merged = merged(Map::new(), "users: [{sudo: no}, {name: 'no'}]").unwrap();
        assert!(merged.contains(r#"[{"sudo":false},{"name":"no"}]"#), "{merged}");
    }
}
